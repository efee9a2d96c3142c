"use strict";
// A chart of one series: the average as a line, the lowest and highest values as a band, alerts behind them, and a hand that shows the values at a time.

/** @typedef {{t: number, a: number, l: number, h: number, n: number}} Point */
/** @typedef {{from: number, to: number, step: number, unit: string, points: Point[], alerts: any[]}} ChartData */

const margin = { left: 56, right: 10, top: 8, bottom: 24 };

// niceSteps are the values at the axis: round ones, five or so.
/** @param {number} low @param {number} high @returns {number[]} */
function niceSteps(low, high) {
  const rough = (high - low) / 4, power = 10 ** Math.floor(Math.log10(rough));
  const step = [1, 2, 5, 10].map((f) => f * power).find((s) => s >= rough * (1 - 1e-9)) || 10 * power;
  const out = [];
  for (let v = Math.ceil(low / step) * step; v <= high + step / 1e6; v += step) out.push(Math.abs(v) < step / 1e6 ? 0 : v);
  return out;
}
// stepDecimals is how many decimals tell the values at the axis apart.
/** @param {number} low @param {number} high */
const stepDecimals = (low, high) => Math.min(12, Math.max(0, Math.ceil(-Math.log10((high - low) / 4))));
// timeSteps are the times at the axis, whole ones on the clock of who looks.
/** @param {number} from @param {number} to @param {number} most @returns {number[]} */
function timeSteps(from, to, most) {
  const minutes = [1, 2, 5, 10, 15, 30, 60, 120, 180, 360, 720].find((m) => (to - from) / (m * 60000) <= most);
  const days = [1, 2, 7, 14, 31, 62, 92].find((d) => (to - from) / (d * dayMs) <= most) || 184;
  const out = [], at = new Date(from);
  at.setHours(0, 0, 0, 0);
  if (!minutes && days >= 31) at.setDate(1);
  while (at.getTime() <= to && out.length < 100) {
    if (at.getTime() >= from) out.push(at.getTime());
    if (minutes) at.setMinutes(at.getMinutes() + minutes);
    else if (days >= 31) at.setMonth(at.getMonth() + Math.round(days / 31));
    else at.setDate(at.getDate() + days);
  }
  return out;
}
/** @param {number} t @param {number} span */
function axisTime(t, span) {
  const at = new Date(t), midnight = at.getHours() + at.getMinutes() === 0;
  if (span > 100 * dayMs) return timeFormat({ month: "short", year: at.getMonth() === 0 ? "numeric" : undefined }).format(at);
  return timeFormat(midnight ? { day: "numeric", month: "short" } : { hour: "2-digit", minute: "2-digit" }).format(at);
}
// segments cuts points where readings are missing: a line over a gap would invent them.
/** @param {Point[]} points @param {number} step @returns {Point[][]} */
function segments(points, step) {
  const gaps = points.slice(1).map((p, i) => p.t - points[i].t).sort((a, b) => a - b);
  const limit = Math.max(2.5 * step, 3 * (gaps[gaps.length >> 1] || 0)), out = /** @type {Point[][]} */ ([]);
  points.forEach((p, i) => i && p.t - points[i - 1].t <= limit ? out[out.length - 1].push(p) : out.push([p]));
  return out;
}

// rangeOf names the lowest and the highest value, where they differ.
/** @param {number} low @param {number} high @param {string} unit @param {number} [decimals] */
const rangeOf = (low, high, unit, decimals) => low < high ? word("range", { low: number(low, decimals), high: quantity(high, unit, decimals) }) : "";

class Chart {
  /** @param {string} name @param {(t: number|null) => void} onHand */
  constructor(name, onHand) {
    this.name = name;
    this.onHand = onHand;
    /** @type {ChartData|null} */
    this.data = null;
    /** @type {number|null} */
    this.at = null;
    this.x = this.y = (/** @type {number} */ v) => v;
    this.handMark = drawing("g", { class: "hand" });
    this.csv = element("a", "csv");
    this.root = element("figure", "chart");
    this.title = element("figcaption");
    this.readout = element("p", "readout");
    this.svg = drawing("svg", { role: "slider", tabindex: 0 });
    this.root.append(this.title, this.readout, this.svg, this.csv);
    this.drawn = 0; // the width for which it was drawn
    new ResizeObserver(() => { if (this.data && this.svg.clientWidth !== this.drawn) this.draw(); }).observe(this.svg);
    this.svg.addEventListener("pointermove", (/** @type {PointerEvent} */ e) => { if (e.pointerType === "mouse" || e.buttons) this.point(e); });
    this.svg.addEventListener("pointerdown", (/** @type {PointerEvent} */ e) => this.point(e));
    this.svg.addEventListener("keydown", (/** @type {KeyboardEvent} */ e) => this.key(e));
  }
  /** @param {ChartData} data */
  show(data) {
    this.data = data;
    this.draw();
  }
  /** @param {PointerEvent} e */
  point(e) {
    if (!this.data) return;
    const box = this.svg.getBoundingClientRect(), inner = box.width - margin.left - margin.right;
    const share = Math.min(1, Math.max(0, (e.clientX - box.left - margin.left) / inner));
    this.onHand(this.data.from + share * (this.data.to - this.data.from));
  }
  /** @param {KeyboardEvent} e */
  key(e) {
    const points = this.data ? this.data.points : [], now = this.nearest(), i = now ? points.indexOf(now) : points.length;
    const moves = /** @type {Record<string, number>} */ ({ ArrowLeft: i - 1, ArrowDown: i - 1, ArrowRight: i + 1, ArrowUp: i + 1, PageDown: i - 20, PageUp: i + 20, Home: 0, End: points.length - 1 });
    if (e.key === "Escape") this.onHand(null);
    if (!(e.key in moves) || !points.length) return;
    e.preventDefault();
    this.onHand(points[Math.min(points.length - 1, Math.max(0, moves[e.key]))].t);
  }
  // nearest is the point at the hand, null when there is none near it.
  nearest() {
    if (!this.data || this.at === null) return null;
    let best = null;
    for (const p of this.data.points) if (!best || Math.abs(p.t - this.at) < Math.abs(best.t - this.at)) best = p;
    return best && Math.abs(best.t - this.at) <= Math.max(3 * this.data.step, (this.data.to - this.data.from) / 50) ? best : null;
  }
  /** @param {number|null} t */
  hand(t) {
    this.at = t;
    if (this.data) this.drawHand();
  }
  draw() {
    const d = /** @type {ChartData} */ (this.data), width = Math.max(260, this.svg.clientWidth || this.root.clientWidth || 600), height = 200;
    this.drawn = this.svg.clientWidth;
    const right = width - margin.right, bottom = height - margin.bottom;
    const limits = d.alerts.filter((a) => ["average", "minimum", "maximum"].includes(a.function)).map((a) => a.limit);
    let low = Math.min(...d.points.map((p) => p.l), ...limits), high = Math.max(...d.points.map((p) => p.h), ...limits);
    if (!(low < high)) { const middle = Number.isFinite(low) ? low : 0; low = middle - 1; high = middle + 1; }
    // Large integers can differ by less than the axis can count.
    const least = Math.abs(high) * 1e-12;
    if (high - low < least) { low -= least; high += least; }
    const air = (high - low) * 0.05;
    this.x = (/** @type {number} */ t) => margin.left + (t - d.from) / (d.to - d.from) * (right - margin.left);
    this.y = (/** @type {number} */ v) => bottom - (v - low + air) / (high - low + 2 * air) * (bottom - margin.top);
    this.svg.setAttribute("viewBox", `0 0 ${width} ${height}`);
    this.svg.replaceChildren(...this.axes(low, high, right, bottom), ...this.shades(bottom), ...this.limitLines(limits, right), ...this.lines(), this.handMark);
    this.title.textContent = this.name;
    this.drawHand();
  }
  /** @param {number} low @param {number} high @param {number} right @param {number} bottom */
  axes(low, high, right, bottom) {
    const d = /** @type {ChartData} */ (this.data), out = [];
    for (const v of niceSteps(low, high)) {
      out.push(drawing("line", { class: "grid", x1: margin.left, x2: right, y1: this.y(v), y2: this.y(v) }));
      out.push(drawing("text", { x: margin.left - 6, y: this.y(v) + 4, "text-anchor": "end" }, number(v, stepDecimals(low, high))));
    }
    for (const t of timeSteps(d.from, d.to, Math.max(2, (right - margin.left) / 75))) {
      const x = this.x(t);
      out.push(drawing("line", { class: "grid", x1: x, x2: x, y1: margin.top, y2: bottom }));
      if (x < right - 20) out.push(drawing("text", { x, y: bottom + 16, "text-anchor": "middle" }, axisTime(t, d.to - d.from)));
    }
    return out;
  }
  /** @param {number} bottom */
  shades(bottom) {
    const d = /** @type {ChartData} */ (this.data);
    return d.alerts.map((a) => {
      const from = Math.max(d.from, Date.parse(a.since)), to = Math.min(d.to, a.state === "resolved" ? Date.parse(a.time) : d.to);
      const shade = drawing("rect", { class: "shade", x: this.x(from), y: margin.top, width: Math.max(2, this.x(to) - this.x(from)), height: bottom - margin.top, "data-severity": a.severity });
      shade.append(drawing("title", {}, `${placeOf(a)}: ${whatOf(a)}`));
      return shade;
    });
  }
  /** @param {number[]} limits @param {number} right */
  limitLines(limits, right) {
    return [...new Set(limits)].slice(0, 3).map((v) => drawing("line", { class: "limit", x1: margin.left, x2: right, y1: this.y(v), y2: this.y(v) }));
  }
  // middle is where a point stands: in the middle of its time, as far as that is over.
  /** @param {Point} p */
  middle(p) {
    const d = /** @type {ChartData} */ (this.data);
    return this.x(Math.max(d.from, Math.min(d.to, p.t + d.step / 2)));
  }
  lines() {
    const d = /** @type {ChartData} */ (this.data), out = [];
    const spot = (/** @type {Point} */ p, /** @type {number} */ v) => `${this.middle(p).toFixed(1)} ${this.y(v).toFixed(1)}`;
    for (const part of segments(d.points, d.step)) {
      const there = part.map((p) => spot(p, p.h)), back = part.map((p) => spot(p, p.l)).reverse();
      out.push(drawing("path", { class: "band", d: "M" + there.concat(back).join("L") + "Z" }));
      out.push(drawing("path", { class: part.length === 1 ? "line lone" : "line", d: "M" + part.map((p) => spot(p, p.a)).join("L") + (part.length === 1 ? "h0" : "") }));
    }
    return out;
  }
  drawHand() {
    const d = /** @type {ChartData} */ (this.data), p = this.nearest(), shown = p || d.points[d.points.length - 1];
    const texts = shown ? [moment(shown.t), `${word("average")} ${quantity(shown.a, d.unit)}`, rangeOf(shown.l, shown.h, d.unit), word("number", { n: whole(shown.n) })].filter(Boolean) : [word("noPoints")];
    this.readout.replaceChildren(...texts.map((t, i) => element(i === 1 ? "strong" : "span", "", t)));
    const aria = { "aria-label": word("hand", { what: this.name }), "aria-valuemin": d.from, "aria-valuemax": d.to, "aria-valuenow": shown ? shown.t : d.to, "aria-valuetext": texts.join(", ") };
    for (const [name, value] of Object.entries(aria)) this.svg.setAttribute(name, String(value));
    if (!p) { this.handMark.replaceChildren(); return; }
    const x = this.middle(p);
    this.handMark.replaceChildren(drawing("line", { x1: x, x2: x, y1: margin.top, y2: 200 - margin.bottom }), drawing("circle", { cx: x, cy: this.y(p.a), r: 4 }));
  }
}
