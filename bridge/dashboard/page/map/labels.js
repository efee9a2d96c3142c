// Keeps the names of zones and devices off the marks, and off each other.

// The positions that a name may take around its point, the best first, in steps of its own width and height.
const zoneSpots = [0, -1, 1, -2, 2, -3, 3].flatMap((y) => [0, -0.5, 0.5, -1, 1].map((x) => [x, y]))
  .sort(([ax, ay], [bx, by]) => Math.hypot(3 * ax, ay) - Math.hypot(3 * bx, by));
const deviceSpots = [[0, 1], [0, -1], [0.5, 0], [-0.5, 0]];
// Pixels between a device and a name beside it.
const margin = 10;

/** @param {DOMRect} a @param {DOMRect} b @returns {number} the area that they share */
const overlap = (a, b) => Math.max(0, Math.min(a.right, b.right) - Math.max(a.left, b.left)) *
  Math.max(0, Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top));

/**
 * A device's name without a free position is hidden: its mark still has it as a title. A zone's name then takes the
 * best position, under the marks.
 * @param {any} map
 */
export function arrangeLabels(map) {
  const all = (/** @type {string} */ selector) =>
    /** @type {HTMLElement[]} */ ([...map.getContainer().querySelectorAll(selector)]);
  const labels = [...all(".device-name:not(:empty)"), ...all(".zone-name")];
  for (const label of labels) label.style.transform = "";
  const taken = all(".mark").map((mark) => mark.getBoundingClientRect());
  const boxes = labels.map((label) => label.getBoundingClientRect());
  labels.forEach((label, i) => {
    const { left, top, width, height } = boxes[i], isZone = label.matches(".zone-name");
    const best = (isZone ? zoneSpots : deviceSpots).map(([x, y]) => {
      const box = new DOMRect(left + x * width + (isZone ? 0 : Math.sign(x) * margin), top + y * height, width, height);
      return { box, covered: taken.reduce((sum, other) => sum + overlap(box, other), 0) };
    }).reduce((a, b) => b.covered < a.covered ? b : a);
    const shown = isZone || !best.covered;
    label.style.transform = `translate(${best.box.left - left}px, ${best.box.top - top}px)`;
    label.style.visibility = shown ? "" : "hidden";
    if (shown) taken.push(best.box);
  });
}
