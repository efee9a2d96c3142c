"use strict";
// A chart of one measure, drawn with uPlot: a line for each device, or state bands for booleans, with alerts,
// thresholds and a cursor. axes.js computes its scales, and segments.js its gaps and states.

/**
 * @typedef {{t: number, a: number, l: number, h: number, n: number, consumption?: number,
 *   states?: Record<string, number>}} Point
 * @typedef {{zone: string, device: string, name?: string, unit: string, points: Point[], current?: Device,
 *   before?: Point, missing?: {from: number, to: number, cause: string}[]}} Line
 * @typedef {{rule: string, severity: string, function: string, value: number, below?: boolean}} Threshold
 * @typedef {Line & {measure: string, from: number, to: number, step: number, with: Line[], alerts: any[],
 *   thresholds?: Threshold[]}} ChartData
 */

const Plot = /** @type {any} */ (globalThis).uPlot;
// A shorter movement of the pointer is a click, not a selection.
const dragMin = 12;
// In uPlot.join, this extends a gap over the times that only other lines have.
const nullExpand = 2;

/** @param {number} low @param {number} high @param {string} unit @param {number} [decimals] */
const rangeOf = (low, high, unit, decimals) =>
  low < high ? word("range", { low: number(low, decimals), high: quantity(high, unit, decimals) }) : "";
/** @param {Line} l */
const lineName = (l) => l.device ? l.name || deviceName(l.device) : word("zoneAverage", { zone: zoneName(l.zone) });

/** @param {Point[]} points @returns {number|null} null unless they are a counter's */
const consumed = (points) =>
  points.some((p) => p.consumption !== undefined) ? points.reduce((sum, p) => sum + (p.consumption || 0), 0) : null;

class Chart {
  /** @param {(t: number|null) => void} onCursor @param {(from: number, to: number) => void} onZoom */
  constructor(onCursor, onZoom) {
    this.onCursor = onCursor;
    this.onZoom = onZoom;
    this.data = /** @type {ChartData} */ ({});
    /** @type {(Line & {segments: Point[][], colour: string, consumed: number|null})[]} */
    this.lines = [];
    /** @type {number|null} */
    this.at = null;
    /** @type {number|null} where a drag began, in pixels */
    this.dragFrom = null;
    /** @type {any} */
    this.plot = null;
    this.shape = ""; // what the plot was created for
    this.states = false;
    this.root = element("figure", "chart");
    this.title = element("span");
    this.csv = element("a", "csv");
    this.readout = element("div", "readout");
    this.area = element("div", "plot");
    this.key = element("p", "key");
    this.cursor = element("div", "cursor");
    this.selection = element("div", "selection");
    const caption = element("figcaption");
    caption.append(this.title, this.csv);
    this.root.append(caption, this.readout, this.area, this.key);
    this.area.tabIndex = 0;
    this.area.setAttribute("role", "slider");
    this.observer = new ResizeObserver(() => requestAnimationFrame(() => this.resize()));
    this.observer.observe(this.area);
    this.listen();
  }
  destroy() {
    this.observer.disconnect();
    this.plot?.destroy();
    this.plot = null;
    this.root.remove();
  }
  resize() {
    const width = this.area.clientWidth;
    if (this.plot && width && width !== this.plot.width) this.plot.setSize({ width, height: this.plot.height });
  }
  listen() {
    const x = (/** @type {PointerEvent} */ e) => {
      const box = this.plot.over.getBoundingClientRect();
      return Math.min(box.width, Math.max(0, e.clientX - box.left));
    };
    const on = (/** @type {string} */ name, /** @type {(e: any) => void} */ handle) =>
      this.area.addEventListener(name, (/** @type {Event} */ e) => { if (this.plot) handle(e); });
    const endDrag = () => { this.dragFrom = null; this.selection.style.width = "0"; };
    on("pointerdown", (e) => {
      if (e.button) return;
      this.dragFrom = x(e);
      this.area.setPointerCapture(e.pointerId);
      this.onCursor(this.plot.posToVal(x(e), "x"));
    });
    on("pointermove", (e) => {
      this.onCursor(this.plot.posToVal(x(e), "x"));
      if (this.dragFrom === null) return;
      this.selection.style.left = Math.min(this.dragFrom, x(e)) + "px";
      this.selection.style.width = Math.abs(this.dragFrom - x(e)) + "px";
    });
    on("pointerup", (e) => {
      const a = this.dragFrom, b = x(e);
      endDrag();
      if (a === null || Math.abs(a - b) < dragMin) return;
      this.onZoom(this.plot.posToVal(Math.min(a, b), "x"), this.plot.posToVal(Math.max(a, b), "x"));
    });
    on("pointercancel", endDrag);
    on("keydown", (e) => this.press(e));
  }
  /** @param {KeyboardEvent} e */
  press(e) {
    const line = this.lines.find((l) => l.points.length), points = line ? line.points : [];
    const near = this.nearest(points), i = near ? points.indexOf(near) : points.length;
    /** @type {Record<string, number>} */
    const moves = {
      ArrowLeft: i - 1, ArrowDown: i - 1, ArrowRight: i + 1, ArrowUp: i + 1, PageDown: i - 20, PageUp: i + 20,
      Home: 0, End: points.length - 1,
    };
    if (e.key === "Escape") this.onCursor(null);
    if (!(e.key in moves) || !points.length) return;
    e.preventDefault();
    this.onCursor(this.middle(points[Math.min(points.length - 1, Math.max(0, moves[e.key]))]));
  }
  /** @param {Point} p @returns {number} the time at which a point is drawn */
  middle(p) {
    return Math.max(this.data.from, Math.min(this.data.to, p.t + this.data.step / 2));
  }
  /** @param {Point[]} points @returns {Point|null} the point at the cursor, if one is near it */
  nearest(points) {
    const { at, data } = this;
    if (at === null || !points.length) return null;
    const distance = (/** @type {Point} */ p) => Math.abs(this.middle(p) - at);
    const best = points.reduce((a, b) => distance(b) < distance(a) ? b : a);
    return distance(best) <= Math.max(2 * data.step, (data.to - data.from) / 50) ? best : null;
  }
  /** @param {number|null} t */
  moveCursor(t) {
    this.at = t;
    if (this.plot) this.drawReadout();
  }

  /** @param {ChartData} data */
  show(data) {
    this.data = data;
    this.lines = [data, ...data.with]
      .map((l) => ({ ...l, points: l.points.filter((p) => p.n), consumed: consumed(l.points) }))
      .map((l, i) => ({ ...l, segments: segments(l.points, data.step, l.current?.interval_ms), colour: `--line${i}` }))
      .filter((l, i) => !i || l.points.length || l.current);
    this.states = this.lines.every((l) => l.current?.type === "boolean");
    const shape = JSON.stringify([this.states, this.lines.map((l) => [unitName(l.unit), themeColour(l.colour)])]);
    if (shape === this.shape) {
      this.plot.setData(this.columns());
    } else {
      this.plot?.destroy();
      this.shape = shape;
      this.plot = new Plot(this.options(), this.columns(), this.area);
      this.plot.over.append(this.selection, this.cursor);
    }
    const unit = this.lines.every((l) => unitName(l.unit) === unitName(data.unit)) && unitName(data.unit);
    updateText(this.title, kindName(data.measure) + (unit ? ` (${unit})` : ""));
    this.drawKey();
  }
  // columns returns the times and each line's averages. A single line also has its maxima and minima.
  columns() {
    const fields = /** @type {("a"|"h"|"l")[]} */ (this.lines.length > 1 ? ["a"] : ["a", "h", "l"]);
    const tables = this.lines.map((l) => {
      const column = (/** @type {(p: Point) => number} */ of, /** @type {(p: Point) => number|null} */ gap) =>
        l.segments.flatMap((s, i) => i ? [gap(s[0]), ...s.map(of)] : s.map(of));
      const times = column((p) => this.middle(p), (p) => this.middle(p) - 1);
      return [times, ...fields.map((f) => column((p) => p[f], () => null))];
    });
    return Plot.join(tables, tables.map((t) => t.map(() => nullExpand)));
  }
  options() {
    const scaleOf = (/** @type {Line} */ l) => "y" + unitName(l.unit), single = this.lines.length === 1;
    const names = [...new Set(this.lines.map(scaleOf))];
    const range = (/** @type {string} */ name) => () => valueRange(
      this.lines.filter((l) => scaleOf(l) === name).flatMap((l) => l.points),
      name === names[0] ? this.thresholds().map((t) => t.value) : []);
    /** @type {object[]} */
    const series = this.lines.map((l) => ({
      scale: scaleOf(l), stroke: themeColour(l.colour), width: 2, show: !this.states, points: { show: false },
    }));
    const edge = { scale: names[0], width: 0, show: !this.states, points: { show: false } };
    const rem = parseFloat(getComputedStyle(document.documentElement).fontSize);
    return {
      width: this.area.clientWidth || 300, height: rem * (this.states ? 3.5 + 2.5 * this.lines.length : 16),
      legend: { show: false }, cursor: { show: false }, select: { show: false },
      padding: [10, 22, 0, this.states ? 22 : 0],
      series: [{}, ...series, ...single ? [edge, { ...edge }] : []],
      bands: single ? [{ series: [2, 3], fill: themeColour("--band") }] : [],
      scales: {
        x: { time: false, range: () => [this.data.from, this.data.to] },
        ...Object.fromEntries(names.map((name) => [name, { range: range(name) }])),
      },
      axes: [timeAxis(rem),
        ...this.states ? [{ show: false }] : names.map((name, i) => valueAxis(name, i, names.length > 1, rem))],
      hooks: { draw: [(/** @type {any} */ plot) => this.drawMarks(plot)] },
    };
  }
  // thresholds are those of the current rules, and of the alerts whose rule has changed since.
  thresholds() {
    /** @type {Threshold[]} */
    const past = this.data.alerts.filter((a) =>
      ["average", "minimum", "maximum"].includes(a.function) && !a.summary && !a.reading)
      .map((a) => ({ rule: a.rule, severity: a.severity, function: a.function, value: a.limit, below: a.falling }));
    const all = this.states ? [] : [...this.data.thresholds || [], ...past];
    return [...new Map(all.map((t) => [t.rule + " " + t.value, t])).values()];
  }
  /** @param {any} plot */
  drawMarks(plot) {
    const { ctx, bbox } = plot, px = Plot.pxRatio, x = (/** @type {number} */ t) => plot.valToPos(t, "x", true);
    const y = (/** @type {number} */ v, /** @type {Line} */ l) => plot.valToPos(v, "y" + unitName(l.unit), true);
    const fill = (/** @type {string} */ colour, /** @type {number[]} */ [from, to, top, height]) => {
      ctx.fillStyle = themeColour(colour);
      ctx.fillRect(x(from), top, Math.max(2 * px, x(to) - x(from)), height);
    };
    ctx.save();
    ctx.beginPath();
    ctx.rect(bbox.left, bbox.top, bbox.width + 3 * px, bbox.height);
    ctx.clip();
    for (const a of this.data.alerts) {
      // A zone's chart only marks its devices' alerts, whose shading would add up to hide the line.
      const period = [Date.parse(a.since), a.state === "resolved" ? Date.parse(a.time) : this.data.to];
      ctx.globalAlpha = 1;
      fill(severityColour(a.severity), [...period, bbox.top, 4 * px]);
      ctx.globalAlpha = a.device && !this.data.device ? 0 : 0.12;
      fill(severityColour(a.severity), [...period, bbox.top, bbox.height]);
    }
    ctx.globalAlpha = 1;
    this.lines.forEach((l, i) => {
      const lane = (bbox.height - 6 * px) / this.lines.length, top = bbox.top + 6 * px + i * lane;
      for (const b of this.states ? stateBands(l, this.data.step, this.data.to) : []) {
        fill({ true: l.colour, false: "--off", mixed: "--warn" }[b.state], [b.from, b.to, top, lane - 4 * px]);
      }
      // A point without a neighbour has no line. Few points are all marked, to show how sparse they are.
      const sparse = l.points.length * 12 * px < bbox.width;
      ctx.fillStyle = themeColour(l.colour);
      for (const p of this.states ? [] : l.segments.filter((s) => sparse || s.length === 1).flat()) {
        ctx.beginPath();
        ctx.arc(x(this.middle(p)), y(p.a, l), 2.5 * px, 0, 2 * Math.PI);
        ctx.fill();
      }
    });
    ctx.setLineDash([6 * px, 4 * px]);
    ctx.lineWidth = 1.5 * px;
    for (const t of this.thresholds()) {
      ctx.strokeStyle = themeColour(severityColour(t.severity));
      ctx.beginPath();
      ctx.moveTo(bbox.left, y(t.value, this.data));
      ctx.lineTo(bbox.left + bbox.width, y(t.value, this.data));
      ctx.stroke();
    }
    ctx.restore();
    queueMicrotask(() => { if (this.plot) this.drawReadout(); });
  }
  drawKey() {
    const states = [["--line0", "yes"], ["--off", "no"], ["--warn", "mixed"], ["--card", "noValue"]];
    this.key.replaceChildren(...this.states ? states.map(([colour, name]) => keyItem(colour, word(name)))
      : this.thresholds().map((t) => {
        const limit = word(t.below ? "below" : "above", { v: quantity(t.value, this.data.unit, 6) });
        const text = `${t.rule}${word("colon")}${named(wordsNow().functions, t.function)} ${limit}`;
        return keyItem(severityColour(t.severity), text, "dashed");
      }));
    for (const l of this.lines) {
      if (l.consumed !== null) this.key.append(keyItem(l.colour, word("consumed", { v: quantity(l.consumed, l.unit) })));
    }
    for (const m of this.data.missing || []) {
      const period = { from: moment(Math.max(m.from, this.data.from)), to: moment(Math.min(m.to, this.data.to)) };
      this.key.append(keyItem("--warn", word("missingRange", period)));
    }
  }
  // drawReadout shows each line's values at the cursor, or else its last point.
  drawReadout() {
    const { at, data } = this, inside = at !== null && at >= data.from && at <= data.to;
    this.cursor.hidden = !inside;
    if (inside) this.cursor.style.left = this.plot.valToPos(at, "x") + "px";
    const rows = this.lines.map((l) => {
      const row = element("p"), p = inside ? this.nearest(l.points) : l.points[l.points.length - 1];
      if (this.lines.length > 1) row.append(keyItem(l.colour, lineName(l)), " ");
      const [time, value, ...more] = this.states ? this.stateTexts(l, inside ? at : null) : this.pointTexts(l, p);
      row.append(element("span", "", time), " ", element("strong", "", value));
      for (const text of more.filter(Boolean)) row.append(" ", element("span", "when", text));
      return row;
    });
    this.readout.replaceChildren(...rows);
    const aria = {
      label: word("hand", { what: this.title.textContent }), valuemin: data.from, valuemax: data.to,
      valuenow: inside ? Math.round(at) : data.to, valuetext: rows.map((r) => r.textContent).join("; "),
    };
    for (const [name, value] of Object.entries(aria)) this.area.setAttribute("aria-" + name, String(value));
  }
  /** @param {Line} l @param {Point|null} p @returns {string[]} */
  pointTexts(l, p) {
    if (!p) {
      const ahead = (l.current?.time || 0) > serverNow() + hourMs;
      return ["", word(l.points.length ? "noValue" : ahead ? "noPointsAhead" : "noPoints")];
    }
    const time = this.data.step < dayMs ? moment(p.t) : timeFormat({ dateStyle: "medium" }).format(p.t);
    const value = `${word("average")} ${quantity(p.a, l.unit)}`;
    const used = p.consumption === undefined ? "" : word("consumed", { v: quantity(p.consumption, l.unit) });
    return [time, value, rangeOf(p.l, p.h, l.unit), used, word("number", { n: whole(p.n) })];
  }
  /** @param {Line} l @param {number|null} at @returns {string[]} */
  stateTexts(l, at) {
    const bands = stateBands(l, this.data.step, this.data.to);
    const b = at === null ? bands[bands.length - 1] : bands.find((b) => b.from <= at && at <= b.to);
    if (!b) return ["", word(bands.length ? "noValue" : "noPoints")];
    const state = word({ true: "yes", false: "no", mixed: "mixed" }[b.state]);
    return [`${moment(b.from)} – ${moment(b.to)}`, state, duration(b.to - b.from)];
  }
}
