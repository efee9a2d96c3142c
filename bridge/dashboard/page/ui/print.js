// Printing. Charts and maps must be drawn at the paper's width, which they cannot measure while the browser prints. So
// the page takes the layout and the colours of print.css just before, and they are drawn again at once.

addEventListener("beforeprint", () => document.documentElement.classList.add("printing"));
addEventListener("afterprint", () => document.documentElement.classList.remove("printing"));

/**
 * @param {Element} element @param {() => void} resize @param {() => void} [redraw] before and after printing
 * @returns {() => void} stops following the element's size
 */
export function followSize(element, resize, redraw = resize) {
  const observer = new ResizeObserver(resize);
  observer.observe(element);
  addEventListener("beforeprint", redraw);
  addEventListener("afterprint", redraw);
  return () => {
    observer.disconnect();
    removeEventListener("beforeprint", redraw);
    removeEventListener("afterprint", redraw);
  };
}
