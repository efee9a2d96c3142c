"use strict";
// The city's zones, as the server's file or their devices have them. A zone has the colour of the worst alert in it, and leads to its charts.

/** @typedef {{name?: string, kind: "area"|"line"|"point", parts: [number, number][][]}} Feature */
/** @type {{features: Feature[], devices: {lat: number, lon: number, silent?: boolean}[]}} */
let city = { features: [], devices: [] };
const mapRefreshMs = 60000, dotsMany = 500, severityOrder = ["info", "warning", "critical"];

async function loadMap() {
  city = await ask("api/v1/map");
  drawMap();
}
function drawMap() {
  const inFront = city.features.filter((f) => f.name), host = byId("map-picture");
  byId("map").hidden = !inFront.length && !city.devices.length;
  if (byId("map").hidden || document.body.dataset.view !== "overview") return;
  const outlines = inFront.flatMap((f) => f.parts.flat()), near = nearby(outlines);
  const outside = city.devices.length - near.length;
  setText("map-outside", outside ? word("mapOutside", { n: whole(outside) }) : "");
  const all = outlines.concat(near.map((d) => [d.lon, d.lat]));
  const lons = all.map((p) => p[0]), lats = all.map((p) => p[1]);
  const west = lons.reduce((a, b) => Math.min(a, b)), east = lons.reduce((a, b) => Math.max(a, b)), south = lats.reduce((a, b) => Math.min(a, b)), north = lats.reduce((a, b) => Math.max(a, b));
  // A degree of longitude is shorter than one of latitude, by the cosine of the latitude.
  const squeeze = Math.cos((south + north) / 2 * Math.PI / 180), width = Math.max(260, host.clientWidth);
  const wide = Math.max((east - west) * squeeze, 1e-4), high = Math.max(north - south, 1e-4);
  const scale = Math.min((width - 24) / wide, 420 / high), height = high * scale + 24;
  const place = (/** @type {[number, number]} */ p) => [(width - wide * scale) / 2 + (p[0] - west) * squeeze * scale, 12 + (north - p[1]) * scale];
  const path = (/** @type {Feature} */ f) => f.parts.map((part) => "M" + part.map((p) => place(p).map((n) => n.toFixed(1)).join(" ")).join("L") + (f.kind === "area" ? "Z" : "")).join("");
  const svg = drawing("svg", { viewBox: `0 0 ${width} ${height.toFixed(0)}`, role: "group", "aria-label": word("map") });
  svg.append(...city.features.filter((f) => !f.name).map((f) => drawing("path", { class: "behind " + f.kind, d: path(f) })));
  const dots = (/** @type {boolean} */ silent) => near.filter((d) => Boolean(d.silent) === silent).map((d) => "M" + place([d.lon, d.lat]).map((n) => n.toFixed(1)).join(" ") + "h0").join("");
  svg.append(...inFront.map((f) => zoneShape(f, path(f), place)));
  svg.append(drawing("path", { class: city.devices.length > dotsMany ? "dots many" : "dots", d: dots(false) }), drawing("path", { class: "dots silent", d: dots(true) }));
  host.replaceChildren(svg);
  colourMap();
}
// nearby returns the devices in and around the zones. One on another continent would shrink the zones to a dot.
/** @param {[number, number][]} outlines */
function nearby(outlines) {
  if (!outlines.length) return city.devices;
  const [lonFits, latFits] = [0, 1].map((i) => {
    const low = outlines.reduce((a, p) => Math.min(a, p[i]), 180);
    const high = outlines.reduce((a, p) => Math.max(a, p[i]), -180);
    const margin = Math.max(high - low, 0.02);
    return (/** @type {number} */ v) => v >= low - margin && v <= high + margin;
  });
  return city.devices.filter((d) => lonFits(d.lon) && latFits(d.lat));
}
/** @param {Feature} f @param {string} d @param {(p: [number, number]) => number[]} place */
function zoneShape(f, d, place) {
  const a = drawing("a", { href: viewLink("history", { zone: f.name }), class: "area", "data-zone": f.name || "" });
  const points = f.parts[0].map(place), middle = (/** @type {number} */ i) => (Math.min(...points.map((p) => p[i])) + Math.max(...points.map((p) => p[i]))) / 2;
  a.append(f.kind === "point" ? drawing("circle", { cx: points[0][0], cy: points[0][1], r: 9 }) : drawing("path", { d }));
  const y = f.kind === "point" ? middle(1) - 14 : middle(1) + 4;
  a.append(drawing("text", { x: middle(0), y, "text-anchor": "middle" }), drawing("text", { class: "count", x: middle(0), y: y + 16, "text-anchor": "middle" }));
  return a;
}
function colourMap() {
  for (const a of byId("map-picture").querySelectorAll("[data-zone]")) {
    const zone = a.dataset.zone, here = (alerts || []).filter((x) => x.zone === zone && rank(x) < 2);
    const worst = Math.max(-1, ...here.map((x) => severityOrder.indexOf(x.severity)));
    a.dataset.severity = worst < 0 ? "" : severityOrder[worst];
    a.setAttribute("aria-label", here.length ? word("mapZone", { zone: zoneName(zone), n: whole(here.length) }) : word("mapWell", { zone: zoneName(zone) }));
    a.querySelector("text").textContent = zoneName(zone);
    a.querySelector(".count").textContent = here.length ? "▲ " + whole(here.length) : "";
  }
}
