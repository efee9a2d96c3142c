"use strict";
// Applies the frames that the bridge sends twice a second, and draws the overview and the latest readings.
const historyMs = 5 * 60 * 1000, stepMs = 10000, feedRows = 30;
const kindOrder = ["temperature", "air_quality", "traffic", "noise", "parking", "lighting"];

/** @typedef {Value & {z: string, d: string, n?: string, t: number, f?: boolean}} Reading */
/**
 * @typedef {{zones: number, measures: Record<string, number>}} Layout how many have no chart
 * @typedef {{z: string, k: string, u: string, p: Point[], c: Summary, r?: boolean}} SeriesUpdate
 * @typedef {{now: number, total: number, distinct: number, silent: number, newest: number, clocks?: number,
 *   left_out?: boolean, faults?: Fault[], latest: Reading[], layout?: Layout, series: SeriesUpdate[],
 *   cards?: {total: number, list: Card[]}}} Frame
 */

/** @type {Map<string, Series>} */
const series = new Map();  // by "zone\nkind"
/** @type {Reading[]} */
let feed = [];             // newest first
/** @type {[number, number][]} */
let rates = [];
let total = 0, silentCount = 0, deviceCount = 0, wrongClocks = 0, leftOut = false;
/** @type {Layout} */
let layout = { zones: 0, measures: {} };

/** @param {Frame} f @param {boolean} snapshot */
function take(f, snapshot) {
  lastFrame = Date.now();
  clockOffset = lastFrame - f.now;
  if (snapshot) { feed = []; rates = []; }
  rates.push([f.now, f.total]);
  while (rates.length > 2 && rates[0][0] < f.now - 5000) rates.shift();
  [total, silentCount, deviceCount, newestArrival] = [f.total, f.silent, f.distinct, f.newest];
  wrongClocks = f.clocks || 0;
  leftOut = Boolean(f.left_out);
  faults = f.faults || [];
  for (const s of f.series) updateSeries(s);
  for (const s of series.values()) for (const t of s.points.keys()) if (t < f.now - historyMs) s.points.delete(t);
  if (f.layout) {
    const present = new Set(f.series.map((s) => s.z + "\n" + s.k));
    for (const key of series.keys()) if (!present.has(key)) series.delete(key);
    layout = f.layout;
    forgetZones();
  }
  unzoned = f.cards || unzoned;
  if (!snapshot) f.latest.forEach(noteFresh);
  feed = [...f.latest.reverse(), ...feed].slice(0, feedRows);
  drawState();
  drawSoon();
}
// notFound says that a device does not exist only if the bridge would know it.
/** @param {string} certain the word for that */
function notFound(certain) {
  return word(leftOut ? "perhapsLeftOut" : faults.some((f) => f.kind === "behind") ? "perhapsLater" : certain);
}
/** @param {SeriesUpdate} update */
function updateSeries({ z: zone, k: kind, u: unit, p: points, c: now, r: replace }) {
  const key = zone + "\n" + kind, s = series.get(key) || { zone, kind, unit, now, points: new Map() };
  series.set(key, Object.assign(s, { unit, now }));
  if (replace) s.points.clear();
  for (const p of points) s.points.set(p.t, p);
}
let drawPending = false, drawMissed = false;

// drawSoon skips drawings so that a slow machine keeps four fifths of its time for alerts and input.
function drawSoon() {
  drawMissed = drawPending;
  if (drawPending) return;
  drawPending = true;
  requestAnimationFrame(() => {
    const began = performance.now();
    setTimeout(() => setTimeout(() => { // the outer timer fires after layout and paint, which count too
      drawPending = false;
      if (drawMissed) drawSoon();
    }, 4 * (performance.now() - began)));
    draw();
  });
}
/** @param {string[]} kinds */
function byKind(kinds) {
  const place = (/** @type {string} */ k) => (kindOrder.indexOf(k) + 100) % 100;
  return kinds.sort((a, b) => place(a) - place(b) || compareNames(a, b));
}
function draw() {
  drawEmpty();
  updateText(byId("devices"), lastFrame ? whole(deviceCount) : "–");
  updateText(byId("readings"), lastFrame ? whole(total) : "–");
  updateText(byId("rate"), rates.length > 1 ? number(rate()) : "–");
  drawState();
  if (document.body.dataset.view !== "overview") return;
  setText("wrong-clocks", wrongClocks ? "⚠ " + word("clock_error", { n: whole(wrongClocks) }) : "");
  drawSilent();
  drawCards();
  drawZones();
  if (!byId("filter").value.trim()) drawFeed(feed);
}
function rate() {
  const [t0, n0] = rates[0], [t1, n1] = rates[rates.length - 1];
  return t1 > t0 ? Math.round((n1 - n0) / (t1 - t0) * 1000) : 0;
}
/** @param {Reading[]} readings */
function drawFeed(readings) {
  redraw(byId("feed"), readings.slice(0, feedRows).map((r) => {
    const tr = element("tr"), device = element("td", "device"), time = element("td", "time");
    device.append(link(viewLink("history", { zone: r.z, measure: r.k, device: r.d }), r.n || deviceName(r.d)));
    time.append(age(r.w));
    tr.append(time, element("td", "", zoneName(r.z)), element("td", "", kindName(r.k)), device,
      element("td", "number", valueText(r)));
    return tr;
  }));
}
