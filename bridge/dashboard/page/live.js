"use strict";
// The last minutes of every zone, and the latest readings, as the server sends them.
const historyMs = 5 * 60 * 1000, feedRows = 60, freshRows = 24, freshMax = 500, freshMs = 5 * 60 * 1000, quietMs = 10000, frozenMs = 15000, latelyMs = 60000, stepMs = 10000;
const kindOrder = ["temperature", "air_quality", "traffic", "noise", "parking", "lighting"];

/** @typedef {Value & {z: string, d: string, n?: string, t: number, f?: boolean}} Reading */
/** @typedef {{zone: string, kind: string, unit: string, points: Map<number, Point>}} Series */
/**
 * @typedef {{zones: number, measures: Record<string, number>}} Layout how many have no chart
 * @typedef {{now: number, total: number, distinct: number, silent: number, latest: Reading[], layout?: Layout,
 *   series: {z: string, k: string, u: string, p: Point[]}[], cards?: {total: number, list: Card[]}}} Frame
 */

/** @type {Map<string, Series>} */
let series = new Map();  // by "zone\nkind"
/** @type {Map<string, any>} */
let cards = new Map();   // by zone
/** @type {Reading[]} */
let feed = [];           // newest first
/** @type {[number, number][]} */
let rates = [];
let total = 0, lastReading = 0, lastFrame = 0, clockOffset = 0, state = "connecting", silentCount = 0;
let deviceCount = 0;
/** @type {Layout} */
let layout = { zones: 0, measures: {} };

/** @param {Frame} f @param {boolean} all */
function take(f, all) {
  lastFrame = Date.now();
  clockOffset = lastFrame - f.now;
  if (all) { series = new Map(); feed = []; rates = []; }
  rates.push([f.now, f.total]);
  while (rates.length > 2 && rates[0][0] < f.now - 5000) rates.shift();
  total = f.total;
  silentCount = f.silent;
  deviceCount = f.distinct;
  byId("devices").textContent = whole(deviceCount);
  for (const s of f.series) addPoints(s, f.now);
  if (f.layout) forget(new Set(f.series.map((s) => s.z + "\n" + s.k)));
  layout = f.layout || layout;
  unzoned = f.cards || unzoned;
  for (const r of f.latest) addReading(r, all);
  if (f.latest.length) lastReading = Date.now();
  drawSoon();
}
let drawPending = false, drawMissed = false;

// drawSoon leaves a slow machine four fifths of its time for other things, alerts first: drawings that it cannot keep up with are left out.
function drawSoon() {
  drawMissed = drawPending;
  if (drawPending) return;
  drawPending = true;
  requestAnimationFrame(() => {
    const began = performance.now();
    draw();
    setTimeout(() => {
      drawPending = false;
      if (drawMissed) drawSoon();
    }, 4 * (performance.now() - began));
  });
}
/** @param {{z: string, k: string, u: string, p: Point[]}} s @param {number} now */
function addPoints(s, now) {
  const key = s.z + "\n" + s.k;
  let e = series.get(key);
  if (!e) series.set(key, e = { zone: s.z, kind: s.k, unit: s.u, points: new Map() });
  e.unit = s.u;
  for (const p of s.p) e.points.set(p.t, p);
  for (const t of e.points.keys()) if (t < now - historyMs) e.points.delete(t);
}
// Forgets the charts that the server has forgotten.
/** @param {Set<string>} present */
function forget(present) {
  for (const [key, e] of series) if (!present.has(key)) series.delete(key);
  for (const [zone, c] of cards) {
    for (const [kind, r] of c.rows) {
      if (present.has(zone + "\n" + kind)) continue;
      r.root.remove();
      c.rows.delete(kind);
    }
    if (c.rows.size) continue;
    c.root.remove();
    cards.delete(zone);
  }
}
/** @param {Reading} r @param {boolean} all */
function addReading(r, all) {
  feed.unshift(r);
  if (feed.length > 400) feed.length = 200;
  if (all || !r.z || !cards.has(r.z) && !series.has(r.z + "\n" + r.k)) return;
  const c = card(r.z), known = c.fresh.find((/** @type {any} */ d) => d.k === r.k && d.d === r.d);
  if (!known && !r.f) return;
  // Whoever spoke last comes first: in a city that has just begun everybody is new.
  const entry = { k: r.k, d: r.d, since: known ? known.since : Date.now(), latest: r };
  c.fresh = [entry, ...c.fresh.filter((/** @type {any} */ d) => d !== known)].slice(0, freshMax);
}

/** @param {string} zone */
function card(zone) {
  let c = cards.get(zone);
  if (c) return c;
  const root = element("article", "zone"), title = element("h2");
  root.dataset.zone = zone;
  c = { root, title: link(viewLink("history", { zone }), ""), badge: element("span", "badge"), rows: new Map(), fresh: [], freshList: element("ul", "fresh") };
  c.more = link(viewLink("history", { zone }), "", "when");
  title.append(c.title, " ", c.badge);
  root.append(title, c.more, c.freshList);
  cards.set(zone, c);
  const after = [...cards.keys()].sort();
  byId("zones").replaceChildren(...after.map((z) => cards.get(z).root));
  return c;
}
/** @param {any} c @param {string} zone @param {string} kind */
function row(c, zone, kind) {
  let r = c.rows.get(kind);
  if (r) return r;
  const root = element("div", "measure");
  root.dataset.kind = kind;
  const svg = drawing("svg", { viewBox: "0 0 200 40", preserveAspectRatio: "none", role: "img" });
  const band = drawing("path", { class: "band" }), line = drawing("path", { class: "line" });
  svg.append(band, line);
  const name = element("h3");
  r = { root, svg, band, line, name: link(viewLink("history", { zone, measure: kind }), ""), average: element("span", "average"), range: element("span", "range") };
  name.append(r.name);
  const figures = element("p");
  figures.append(r.average, r.range);
  root.append(name, svg, figures);
  c.rows.set(kind, r);
  for (const k of byKind([...c.rows.keys()])) c.root.insertBefore(c.rows.get(k).root, c.more);
  return r;
}
/** @param {string[]} kinds */
function byKind(kinds) {
  const place = (/** @type {string} */ k) => (kindOrder.indexOf(k) + 100) % 100;
  return kinds.sort((a, b) => place(a) - place(b) || a.localeCompare(b));
}

function draw() {
  drawEmpty();
  byId("readings").textContent = whole(total);
  byId("rate").textContent = rates.length > 1 ? number(rate()) : "–";
  drawState();
  drawSilent();
  if (document.body.dataset.view !== "overview") return;
  drawCards();
  setText("more-zones", layout.zones ? word("moreZones", { n: whole(layout.zones) }) : "");
  for (const e of series.values()) drawSeries(e);
  for (const [zone, c] of cards) {
    c.title.textContent = zoneName(zone);
    const n = (alerts || []).filter((a) => a.zone === zone && rank(a) < 2).length;
    c.badge.textContent = n ? whole(n) : "";
    c.badge.title = n ? word("alerts", { n: whole(n) }) : "";
    c.more.hidden = !Object.hasOwn(layout.measures, zone);
    c.more.textContent = c.more.hidden ? "" : word("moreMeasures", { n: whole(layout.measures[zone]) });
    drawFresh(c);
  }
  if (!byId("filter").value.trim()) drawFeed(feed);
}
function rate() {
  const [t0, n0] = rates[0], [t1, n1] = rates[rates.length - 1];
  return t1 > t0 ? Math.round((n1 - n0) / (t1 - t0) * 1000) : 0;
}
function drawState() {
  // The server sends a frame twice a second. A browser may notice only after minutes that none can come any more.
  if (state === "live" && Date.now() - lastFrame > frozenMs) {
    state = "lost";
    connect();
  }
  const silent = Date.now() - lastReading, quiet = state === "live" && lastReading > 0 && silent > quietMs;
  byId("state").textContent = quiet ? word("quiet", { s: Math.round(silent / 1000) }) : word(state);
  byId("state").dataset.state = document.body.dataset.state = quiet ? "quiet" : state;
}
/** @param {Series} e */
function drawSeries(e) {
  const r = row(card(e.zone), e.zone, e.kind);
  r.name.textContent = kindName(e.kind);
  const points = [...e.points.values()].sort((a, b) => a.t - b.t);
  if (!points.length) return;
  const now = lately(points), decimals = Math.abs(now.h) < 10 ? undefined : 1;
  r.average.textContent = quantity(now.a, e.unit, decimals);
  r.average.title = word("average");
  r.range.textContent = rangeOf(now.l, now.h, "", decimals);
  r.svg.setAttribute("aria-label", word("chart", { kind: kindName(e.kind), zone: zoneName(e.zone), n: points.length, value: quantity(now.a, e.unit, decimals) }));
  drawPath(r, points);
}
// lately sums up the last minute. A point of the server may be of one device only, and the next one of another.
/** @param {Point[]} points the oldest first */
const lately = (points) => together(points.filter((p) => p.t > points[points.length - 1].t - latelyMs));

/** @param {Point[]} points at least one @returns {Point} */
function together(points) {
  const n = points.reduce((sum, p) => sum + p.n, 0);
  return { t: points[0].t, n, a: points.reduce((sum, p) => sum + p.a * p.n, 0) / n, l: Math.min(...points.map((p) => p.l)), h: Math.max(...points.map((p) => p.h)) };
}
/** @param {any} r @param {Point[]} all */
function drawPath(r, all) {
  // Single points of five minutes would be a blur; in the first minute each of them counts.
  const step = all[all.length - 1].t - all[0].t < latelyMs ? 1 : stepMs;
  const points = Object.values(Object.groupBy(all, (p) => Math.floor(p.t / step))).map((group) => together(group || []));
  const low = Math.min(...points.map((p) => p.l)), high = Math.max(...points.map((p) => p.h));
  // A city that has just begun fills the chart from its left edge to the right; after five minutes the chart moves.
  const end = Date.now() - clockOffset, width = Math.min(historyMs, Math.max(30000, end - points[0].t));
  const x = (/** @type {number} */ t) => (200 * (1 - (end - t) / width)).toFixed(1);
  const y = (/** @type {number} */ v) => (38 - 36 * (high > low ? (v - low) / (high - low) : 0.5)).toFixed(1);
  r.line.setAttribute("d", points.map((p, i) => (i ? "L" : "M") + x(p.t) + " " + y(p.a)).join(""));
  const there = points.map((p) => x(p.t) + " " + y(p.h)), back = points.map((p) => x(p.t) + " " + y(p.l)).reverse();
  r.band.setAttribute("d", "M" + there.concat(back).join("L") + "Z");
}
/** @param {any} c */
function drawFresh(c) {
  c.fresh = c.fresh.filter((/** @type {any} */ d) => Date.now() - d.since < freshMs);
  c.freshList.hidden = !c.fresh.length;
  const items = c.fresh.slice(0, freshRows).map((/** @type {any} */ d) => {
    const li = element("li");
    li.append(element("b", "", d.latest.n || deviceName(d.d)), ` ${kindName(d.k)} `, element("span", "number", valueText(d.latest)));
    return li;
  });
  c.freshList.replaceChildren(element("li", "heading", word("fresh")), ...items);
}
/** @param {Reading[]} readings */
function drawFeed(readings) {
  byId("feed").replaceChildren(...readings.slice(0, feedRows).map((r) => {
    const tr = element("tr"), device = element("td", "device");
    device.append(link(viewLink("history", { zone: r.z, measure: r.k, device: r.d }), r.n || deviceName(r.d)));
    tr.append(element("td", "time", clock(r.t)), element("td", "", zoneName(r.z)), element("td", "", kindName(r.k)), device, element("td", "number", valueText(r)));
    return tr;
  }));
}
