// The canvas of a chart, with a cursor that all charts share, and zooming by dragging.
import { html, store, useLayoutEffect, useRef, useState } from "../ui/index.js";
import { followSize } from "../ui/print.js";
import { columnsOf, optionsOf, shapeOf, tracksOf } from "./draw.js";
import { t } from "./words.js";

/** @typedef {import("./draw.js").Scene} Scene */

// A shorter movement of the pointer is a click, not a selection.
const dragMin = 12;

/** The time under the cursor. */
export const cursor = store(/** @type {number|null} */ (null));

/** @param {Scene} scene @returns {number[]} the drawn rows that have a value */
export const filledRows = (scene) => {
  const columns = tracksOf(scene).map(({ track }) => track.values || track.stays?.[0] || []);
  return scene.data.rows.flatMap((row, i) => row.from && columns.some((c) => (c[i] ?? null) !== null) ? [i] : []);
};
/** @param {Scene} scene @param {number[]} filled @param {number|null} at @returns {number} the row at a time, or -1 */
export function rowAt({ data }, filled, at) {
  const own = at === null ? -1 : data.rows.findIndex((r) => r.from <= at && at < r.to);
  const near = filled.reduce((best, i) => Math.abs(i - own) < Math.abs(best - own) ? i : best, Infinity);
  return own >= 0 && Math.abs(near - own) <= data.rows.length / 50 ? near : own;
}

/**
 * @param {{scene: Scene, filled: number[], row: number, name: string, valueText: string,
 *   onZoom?: (from: number, to: number) => void}} props
 */
export function Plot({ scene, filled, row, name, valueText, onZoom }) {
  const area = useRef(), canvas = useRef(), plot = useRef(), current = useRef(scene);
  const { data } = current.current = scene;
  const [drag, setDrag] = useState(/** @type {number[]|null} */ (null)); // two times
  useLayoutEffect(() => {
    const size = () => ({ width: area.current.clientWidth || 300, height: area.current.clientHeight || 200 });
    const create = () => {
      plot.current?.destroy();
      const options = { ...optionsOf(() => current.current), ...size() };
      plot.current = new /** @type {any} */ (globalThis).uPlot(options, columnsOf(current.current), canvas.current);
    };
    create();
    const stop = followSize(area.current, () => plot.current.setSize(size()), create);
    return () => {
      stop();
      plot.current.destroy();
      plot.current = undefined;
    };
  }, [shapeOf(scene)]);
  useLayoutEffect(() => plot.current.setData(columnsOf(scene)),
    [scene.chart, JSON.stringify([scene.marks, scene.thresholds, scene.zone])]);

  const timeOf = (/** @type {PointerEvent} */ e) => {
    const box = plot.current.over.getBoundingClientRect();
    return data.from + (data.to - data.from - 1) * Math.min(1, Math.max(0, (e.clientX - box.left) / box.width));
  };
  const middle = (/** @type {number} */ i) => (data.rows[i].from + data.rows[i].to) / 2;
  const events = {
    onPointerDown(/** @type {PointerEvent} */ e) {
      cursor.set(timeOf(e));
      if (e.button || !onZoom) return;
      area.current.setPointerCapture(e.pointerId);
      setDrag([timeOf(e), timeOf(e)]);
    },
    onPointerMove(/** @type {PointerEvent} */ e) {
      cursor.set(timeOf(e));
      if (drag) setDrag([drag[0], timeOf(e)]);
    },
    onPointerUp(/** @type {PointerEvent} */ e) {
      const [from, to] = [drag?.[0] ?? timeOf(e), timeOf(e)].sort((a, b) => a - b);
      setDrag(null);
      if ((to - from) / (data.to - data.from) * plot.current.over.clientWidth >= dragMin) onZoom?.(from, to);
    },
    onPointerCancel: () => setDrag(null),
    onPointerLeave(/** @type {PointerEvent} */ e) { if (e.pointerType === "mouse") cursor.set(null); },
    onBlur: () => cursor.set(null),
    onKeyDown(/** @type {KeyboardEvent} */ e) {
      const i = filled.includes(row) ? filled.indexOf(row) : filled.length;
      const to = {
        ArrowLeft: i - 1, ArrowDown: i - 1, ArrowRight: i + 1, ArrowUp: i + 1,
          PageDown: i - 20, PageUp: i + 20, Home: 0,
        End: filled.length,
      }[e.key];
      if (e.key === "Escape") cursor.set(null);
      if (to === undefined || !filled.length) return;
      e.preventDefault();
      cursor.set(middle(filled[Math.min(filled.length - 1, Math.max(0, to))]));
    },
  };
  const [from, to] = drag?.toSorted((a, b) => a - b) || (row < 0 ? [] : [data.rows[row].from, data.rows[row].to]);
  const over = plot.current?.over, perMs = over?.clientWidth / (data.to - data.from);
  const style = over && from && {
    left: `${over.offsetLeft + (from - data.from) * perMs}px`, width: `${(to - from) * perMs}px`,
    top: over.style.top, height: over.style.height,
  };
  return html`
    <div ref=${area} class="plot ${scene.chart.show}" style=${{ "--lanes": tracksOf(scene).length }} tabindex="0"
      role="slider" aria-label=${t("cursor", { name })} aria-valuemin=${data.from} aria-valuemax=${data.to}
      aria-valuenow=${row < 0 ? data.to : data.rows[row].from} aria-valuetext=${valueText} ...${events}>
      <div ref=${canvas} />
      ${style ? html`<div class="cursor" style=${style} />` : ""}
    </div>`;
}
