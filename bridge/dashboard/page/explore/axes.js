// The scales and axes of charts. Labels follow the page's language, and an axis is as wide as its longest label.
import { dayMs, number, themeColour, timeFormat } from "../ui/index.js";
import { instant, isMidnight, wall } from "./calendar.js";

/** @param {number[]} values @param {number[]} thresholds @returns {[number, number]} */
export function valueRange(values, thresholds) {
  let low = values.reduce((a, v) => Math.min(a, v), Infinity);
  let high = values.reduce((a, v) => Math.max(a, v), -Infinity);
  // A distant threshold would flatten the line. It is then only named below the chart.
  const reach = low < high ? 10 * (high - low) : Infinity;
  const near = thresholds.filter((v) => !values.length || v >= low - reach && v <= high + reach);
  [low, high] = [Math.min(low, ...near), Math.max(high, ...near)];
  if (low > high) return [0, 1];
  const usual = low < high ? (high - low) * 0.08 : Math.min(1, Math.abs(high) / 10) || 1;
  // Large integers can differ by less than a float can count.
  const margin = Math.max(usual, Math.abs(high) * 1e-12);
  return [low >= 0 ? Math.max(0, low - margin) : low - margin, high + margin];
}
/** @param {number} low @param {number} high @returns {number[]} about five round values */
function valueSteps(low, high) {
  const rough = (high - low) / 6, power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5].map((f) => f * power).find((s) => s >= rough) || 10 * power, first = Math.ceil(low / step);
  return Array.from({ length: Math.floor(high / step) - first + 1 }, (_, i) => (first + i) * step || 0);
}
/**
 * @param {import("./calendar.js").Span} span @param {number} most @param {number} least distance @param {string} zone
 * @returns {number[]} round local times
 */
function timeSteps({ from, to }, most, least, zone) {
  const fits = (/** @type {number} */ ms) => (to - from) / ms <= most && ms >= least;
  const minutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].find((m) => fits(m * 60000));
  const days = [1, 2, 3, 7, 14, 31, 62, 93, 186, 372, 744].find((d) => fits(d * dayMs)) || 1860;
  const out = new Set(), at = wall(from, zone), [start, end] = [Number(at), Number(wall(to, zone))];
  at.setUTCHours(0, 0, 0, 0);
  if (!minutes && days >= 31) at.setUTCMonth(0, 1);
  while (Number(at) < end) {
    if (Number(at) >= start) out.add(instant(at, zone));
    if (minutes) at.setUTCMinutes(at.getUTCMinutes() + minutes);
    else if (days >= 31) at.setUTCMonth(at.getUTCMonth() + days / 31);
    else at.setUTCDate(at.getUTCDate() + days);
  }
  return [...out];
}
/** @param {number[]} steps @param {string} zone @returns {string[]} with the coarser part below, where it changes */
function timeLabels(steps, zone) {
  const days = steps.every((ms) => isMidnight(ms, zone));
  const months = days && steps.length > 1 && steps.every((ms) => wall(ms, zone).getUTCDate() === 1);
  /** @type {Intl.DateTimeFormatOptions[]} */
  const formats = months ? [{ month: "short" }, { year: "numeric" }]
    : days ? [{ weekday: "short" }, { month: "short", year: "numeric" }]
    : [{ hour: "2-digit", minute: "2-digit" }, { day: "numeric", month: "short" }];
  const [fine, coarse] = formats.map((f) => steps.map((ms) => timeFormat({ ...f, timeZone: zone }).format(ms)));
  const date = (/** @type {number} */ i) => days && !months ? " " + wall(steps[i], zone).getUTCDate() : "";
  return fine.map((text, i) => text + date(i) + (coarse[i] === coarse[i - 1] ? "" : "\n" + coarse[i]));
}
/** @param {number} rem @returns {string} */
export const canvasFont = (rem) => `${Math.round(0.75 * rem)}px ${getComputedStyle(document.body).fontFamily}`;
/** @param {number} rem */
const axisStyle = (rem) => ({
  stroke: themeColour("--soft"), font: canvasFont(rem), grid: { stroke: themeColour("--edge"), width: 1 },
  ticks: { show: false }, gap: rem / 2,
});

/**
 * @param {() => {data: import("./data.js").Exploration, zone: string}} current @param {number} rem
 * @param {boolean} bars which need no grid
 */
export function timeAxis(current, rem, bars) {
  const style = axisStyle(rem);
  let starts = /** @type {number[]} */ ([]);
  const splits = (/** @type {any} */ plot) => {
    const { data, zone } = current(), least = { day: dayMs, month: 31 * dayMs }[data.step] || 0;
    starts = timeSteps(data, Math.max(2, plot.bbox.width / devicePixelRatio / (4 * rem)), least, zone);
    // Days and months are drawn and labelled in their middle.
    return starts.map((ms) => least ? (ms + (data.rows.find((r) => r.from === ms)?.to || ms)) / 2 : ms);
  };
  return {
    ...style, size: 2.6 * rem, lineGap: 1.25, grid: { ...style.grid, show: !bars }, splits,
    values: () => timeLabels(starts, current().zone),
  };
}
/** @param {number} rem */
export function valueAxis(rem) {
  const style = axisStyle(rem);
  return {
    ...style,
    splits: (/** @type {any} */ plot) => valueSteps(plot.scales.y.min, plot.scales.y.max),
    values: (/** @type {any} */ _, /** @type {number[]} */ steps) => {
      const decimals = Math.min(20, Math.max(0, Math.ceil(-Math.log10(steps[1] - steps[0] || 1) - 1e-6)));
      return steps.map((v) => number(v, decimals));
    },
    size: (/** @type {any} */ plot, /** @type {string[]|null} */ labels) => {
      plot.ctx.save();
      plot.ctx.font = style.font;
      const widths = (labels || []).map((label) => plot.ctx.measureText(label).width);
      plot.ctx.restore();
      return Math.ceil(Math.max(2 * rem, ...widths) + 0.75 * rem);
    },
  };
}
