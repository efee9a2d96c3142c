"use strict";
// The zones' cards on the overview, and the list of all zones. Only cards near the viewport are redrawn.

/**
 * @typedef {{a: number, l: number, h: number, n: number, t: number, i?: number, s?: boolean, o?: number,
 *   b?: boolean}} Summary of the current values in a zone; summary.go explains the fields
 * @typedef {{zone: string, kind: string, unit: string, points: Map<number, Point>, now: Summary,
 *   day?: {loaded: number, points: Point[]}}} Series
 * @typedef {{root: any, title: any, badge: any, more: any, freshList: any, rows: Map<string, any>,
 *   fresh: (Reading & {since: number})[], near: boolean, drawn: boolean}} ZoneCard
 */

const freshRows = 8, freshMs = 5 * 60000;
// With at most this many live readings per device, the live chart would only compare devices. The measure then shows
// its last day, which is loaded again after dayRefreshMs.
const livePointsMin = 3, dayRefreshMs = 10 * 60000;

/** @type {Map<string, ZoneCard>} */
const zoneCards = new Map();
const zoneObserver = new IntersectionObserver((entries) => {
  for (const e of entries) {
    const c = zoneCards.get(/** @type {HTMLElement} */ (e.target).dataset.zone || "");
    if (c) c.near = e.isIntersecting;
  }
  drawSoon();
}, { rootMargin: "300px" });

/** @param {string} zone @returns {ZoneCard} */
function zoneCard(zone) {
  let c = zoneCards.get(zone);
  if (c) return c;
  const root = element("article", "zone"), heading = element("h2"), href = viewLink("history", { zone });
  c = {
    root, title: link(href, ""), badge: element("span", "badge"), more: link(href, "", "when"),
    freshList: element("ul", "fresh"), rows: new Map(), fresh: [], near: false, drawn: false,
  };
  root.dataset.zone = zone;
  heading.append(c.title, " ", c.badge);
  root.append(heading, c.more, c.freshList);
  zoneCards.set(zone, c);
  zoneObserver.observe(root);
  return c;
}
/** @param {ZoneCard} c @param {Series} s */
function addRow(c, s) {
  const root = element("div", "measure"), heading = element("h3"), figures = element("p");
  const r = {
    root, name: link(viewLink("history", { zone: s.zone, measure: s.kind }), ""), age: element("time", "age"),
    svg: drawing("svg", { viewBox: "0 0 200 40", preserveAspectRatio: "none", role: "img" }),
    band: drawing("path", { class: "band" }), line: drawing("path", { class: "line" }), span: element("small"),
    average: element("span", "average"), range: element("span", "range"), note: element("p", "note"),
  };
  root.dataset.kind = s.kind;
  r.svg.append(r.band, r.line);
  heading.append(r.name, " ", r.age);
  figures.append(r.average, r.range);
  root.append(heading, r.svg, figures, r.span, r.note);
  c.rows.set(s.kind, r);
  for (const k of byKind([...c.rows.keys()])) c.root.insertBefore(c.rows.get(k).root, c.more);
  return r;
}
// forgetZones removes the rows and cards that the bridge no longer sends.
function forgetZones() {
  for (const [zone, c] of zoneCards) {
    for (const [kind, r] of c.rows) {
      if (series.has(zone + "\n" + kind)) continue;
      r.root.remove();
      c.rows.delete(kind);
    }
    if (c.rows.size) continue;
    zoneObserver.unobserve(c.root);
    zoneCards.delete(zone);
  }
}
/** @param {Reading} r lists a device that has just appeared */
function noteFresh(r) {
  if (!series.has(r.z + "\n" + r.k)) return;
  const c = zoneCard(r.z), known = c.fresh.find((d) => d.k === r.k && d.d === r.d);
  if (known) Object.assign(known, r);
  else if (r.f) c.fresh = [{ ...r, since: Date.now() }, ...c.fresh].slice(0, freshRows);
}
/** @param {boolean} [all] also the cards that are far from the viewport */
function drawZones(all) {
  const stale = new Set();
  for (const s of series.values()) {
    const c = zoneCard(s.zone), known = c.rows.get(s.kind);
    if (s.now.s) stale.add(s.zone);
    if (all || c.near || !known) drawRow(known || addRow(c, s), s, c.near);
  }
  for (const [zone, c] of zoneCards) {
    if (c.drawn && !c.near && !all) continue;
    const { n, severity } = zoneAlerts(zone), more = Object.hasOwn(layout.measures, zone) && layout.measures[zone];
    updateText(c.title, zoneName(zone));
    updateText(c.badge, n ? whole(n) : "");
    updateText(c.more, more ? word("moreMeasures", { n: whole(more) }) : "");
    c.badge.title = n ? word("alerts", { n: whole(n) }) : "";
    c.root.dataset.severity = severity;
    c.drawn = true;
    drawFresh(c);
  }
  // A wall screen is never scrolled, so the zones that need attention come first.
  const order = [...zoneCards.keys()].sort((a, b) =>
    urgency(b) - urgency(a) || Number(stale.has(b)) - Number(stale.has(a)) || compareNames(zoneName(a), zoneName(b)));
  arrange(byId("zones"), order.map((zone) => zoneCard(zone).root));
  byId("all-zones").hidden = !order.length;
  updateText(byId("all-zones"), word(layout.zones ? "moreZones" : "allZones",
    { n: whole(order.length + layout.zones), shown: whole(order.length) }));
  byId("all-zones").className = layout.zones ? "notice" : "";
}
/** @param {string} zone */
const urgency = (zone) => severityOrder.indexOf(zoneAlerts(zone).severity);

/** @param {any} r @param {Series} s @param {boolean} near */
function drawRow(r, s, near) {
  const { now } = s, decimals = Math.max(now.h, -now.l) < 10 ? undefined : 1;
  const state = now.n === 1 ? word(now.a ? "yes" : "no")
    : word("trueOf", { n: whole(Math.round(now.a * now.n)), of: whole(now.n) });
  const value = !now.n ? "–" : now.b ? state : quantity(now.a, s.unit, decimals);
  const notes = [now.s && word("allInactive"), now.i && word("inactiveOf", { n: whole(now.i) }),
    now.o && word("otherUnit", { n: whole(now.o) })];
  updateText(r.name, kindName(s.kind));
  updateText(r.average, value);
  updateText(r.range, now.b ? "" : rangeOf(now.l, now.h, "", decimals));
  updateText(r.note, notes.filter(Boolean).join(" · "));
  r.average.title = word("averageOf", { n: whole(now.n) });
  r.root.classList.toggle("old", Boolean(now.s));
  if (now.n) age(now.t, r.age);
  const live = [...s.points.values()].sort((a, b) => a.t - b.t);
  const slow = live.reduce((n, p) => n + p.n, 0) <= livePointsMin * now.n;
  if (slow && near) loadDay(s);
  const day = slow && s.day && s.day.points.length >= livePointsMin ? s.day.points : null;
  const span = day ? duration(dayMs) : live.length ? duration(historyMs) : "";
  updateText(r.span, span);
  r.svg.setAttribute("aria-label", word("chart", { kind: kindName(s.kind), zone: zoneName(s.zone), span, value }));
  drawSparkline(r, day ? segments(day, hourMs) : segments(pooled(live), stepMs), day ? dayMs : historyMs);
}
// Days are loaded one at a time. Those of large zones would otherwise take all the browser's connections from a search.
let daysLoaded = Promise.resolve();
/** @param {Series} s */
function loadDay(s) {
  if (!session.history || s.day && Date.now() - s.day.loaded < dayRefreshMs) return;
  const day = s.day = { loaded: Date.now(), points: s.day?.points || [] };
  daysLoaded = daysLoaded.then(() => ask(apiLink("history", { zone: s.zone, measure: s.kind, resolution: "hour" })))
    .then((data) => { day.points = data.points; }, () => { day.points = []; });
}
// pooled merges live points into steps of stepMs, because a single point may be of one device only.
/** @param {Point[]} points @returns {Point[]} */
function pooled(points) {
  /** @type {Point[]} */
  const out = [];
  for (const p of points) {
    const t = p.t - p.t % stepMs, last = out[out.length - 1];
    if (last?.t !== t) {
      out.push({ ...p, t });
      continue;
    }
    const n = last.n + p.n;
    Object.assign(last,
      { n, a: (last.a * last.n + p.a * p.n) / n, l: Math.min(last.l, p.l), h: Math.max(last.h, p.h) });
  }
  return out;
}
/** @param {any} r @param {Point[][]} parts @param {number} span */
function drawSparkline(r, parts, span) {
  const all = parts.flat(), low = Math.min(...all.map((p) => p.l)), high = Math.max(...all.map((p) => p.h));
  const end = Math.ceil(serverNow() / 2000) * 2000; // moves about a pixel at a time
  const spot = (/** @type {Point} */ p, /** @type {number} */ v) =>
    `${Math.max(0, 200 * (1 - (end - p.t) / span)).toFixed(1)} ` +
    (38 - 36 * (high > low ? (v - low) / (high - low) : 0.5)).toFixed(1);
  const line = parts.map((part) => "M" + part.map((p) => spot(p, p.a)).join("L") + "h0").join("");
  if (line === r.line.getAttribute("d")) return;
  r.line.setAttribute("d", line);
  r.band.setAttribute("d", parts.map((part) =>
    "M" + [...part.map((p) => spot(p, p.h)), ...part.map((p) => spot(p, p.l)).reverse()].join("L") + "Z").join(""));
}
/** @param {ZoneCard} c */
function drawFresh(c) {
  c.fresh = c.fresh.filter((d) => Date.now() - d.since < freshMs);
  c.freshList.hidden = !c.fresh.length;
  redraw(c.freshList, [element("li", "heading", word("fresh")), ...c.fresh.map((d) => {
    const li = element("li");
    li.append(element("b", "", d.n || deviceName(d.d)), ` ${kindName(d.k)} `, element("span", "number", valueText(d)),
      " ", age(d.w));
    return li;
  })]);
}

// showZones lists every zone, including those that have no card.
async function showZones() {
  const hash = location.hash;
  /** @type {Zone[]} */
  const zones = (await ask("api/v1/zones")).zones;
  if (location.hash !== hash) return;
  zones.sort((a, b) => urgency(b.zone) - urgency(a.zone) || compareNames(zoneName(a.zone), zoneName(b.zone)));
  showList(word("zoneCount", { n: whole(zones.length) }), zones, (page) => table(
    ["zone", "devices", "inactive", "alertColumn", "lastSeen"],
    page.map((z) => [
      link(viewLink("history", { zone: z.zone }), zoneName(z.zone)), whole(z.devices),
      z.silent ? link(viewLink("found", { zone: z.zone, silent: "true" }), whole(z.silent), "failed") : "0",
      zoneAlerts(z.zone).n ? element("strong", "failed", whole(zoneAlerts(z.zone).n)) : trusted() ? "0" : "?",
      age(z.received),
    ])));
}
