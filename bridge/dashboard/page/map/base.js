// A Leaflet map with the site's background: the tile server that the operator names, and the zones' outlines.
// Leaflet treats a string as HTML, so every text reaches it in an element.
import { placeHref, zoneAlerts } from "../places/parts.js";
import {
  IconButton, alertList, api, condition, html, useApi, useEffect, useLayoutEffect, useRef, useState, words,
} from "../ui/index.js";
import { followSize } from "../ui/print.js";
import { arrangeLabels } from "./labels.js";

export const { L } = /** @type {any} */ (globalThis);

/** @typedef {[number, number, number, number]} Box west, south, east and north */
/** @typedef {{name?: string, kind: "area"|"line"|"point", parts: [number, number][][]}} Feature */

const t = words({
  en: { map: "Map", zoomIn: "Zoom in", zoomOut: "Zoom out", home: "Fit to the devices" },
  fr: { map: "Carte", zoomIn: "Zoom avant", zoomOut: "Zoom arrière", home: "Cadrer sur les appareils" },
});

export const zoomMax = 20;
const outlinesRefreshMs = 30000;
// With more zones, their names would hide the devices.
const labelsMax = 24;

/** @param {Box} box */
export const boundsOf = ([west, south, east, north]) => L.latLngBounds([south, west], [north, east]);
/** @param {any} map @param {Box} box @param {number} [maxZoom] */
export function fit(map, box, maxZoom = 16) {
  const margin = Math.min(36, map.getSize().y / 10);
  map.fitBounds(boundsOf(box), { padding: [margin, margin], maxZoom, animate: false });
}

/** @param {string} tag @param {string} className @param {string} [textContent] @returns {HTMLElement} */
export const element = (tag, className, textContent = "") =>
  Object.assign(document.createElement(tag), { className, textContent });
/** @param {[number, number]} at @param {HTMLElement} content @param {object} [options] @returns {any} a marker */
export const markerOf = (at, content, options) =>
  L.marker(at, { icon: L.divIcon({ html: content, className: "", iconSize: [0, 0] }), keyboard: false, ...options });

/**
 * @param {{home?: Box, tiles?: {url?: string, attribution?: string}, wheel?: boolean, links?: boolean,
 *   onReady: (map: any) => void}} props
 * Without wheel, the wheel scrolls the page unless the map has the focus. With links, a zone leads to its page,
 * and has the colour of its worst alert.
 */
export function BaseMap({ home, tiles, wheel, links, onReady }) {
  const box = useRef(), [map, setMap] = useState(/** @type {any} */ (null));
  useLayoutEffect(() => {
    const created = L.map(box.current, {
      zoomControl: false, attributionControl: false, scrollWheelZoom: Boolean(wheel), minZoom: 1, maxZoom: zoomMax,
      zoomAnimation: false, fadeAnimation: false, dragging: wheel || !L.Browser.mobile,
      zoomSnap: tiles?.url ? 1 : 0.25, // scaled tiles have seams
    }).setView([20, 0], 1);
    if (!wheel) created.on({ focus: () => created.scrollWheelZoom.enable(),
      blur: () => created.scrollWheelZoom.disable() });
    if (home) fit(created, home);
    const stop = followSize(box.current, () => created.invalidateSize());
    setMap(created);
    onReady(created);
    return () => {
      stop();
      created.remove();
    };
  }, []);
  useEffect(() => {
    if (!map || !tiles?.url) return;
    // Public tile servers require to know the site that uses them.
    const options = { maxZoom: zoomMax, maxNativeZoom: 18, referrerPolicy: "strict-origin" };
    const layer = L.tileLayer(tiles.url, options).addTo(map);
    return () => { layer.remove(); };
  }, [map, tiles?.url]);
  useOutlines(map, Boolean(links));
  return html`
    <div class="map ${tiles?.url ? "tiled" : ""}">
      <div ref=${box} role="group" aria-label=${t("map")} />
      <div class="map-buttons">
        <${IconButton} icon="add" label=${t("zoomIn")} onClick=${() => map.zoomIn(1)} />
        <${IconButton} icon="minus" label=${t("zoomOut")} onClick=${() => map.zoomOut(1)} />
        ${home && html`<${IconButton} icon="full" label=${t("home")} onClick=${() => fit(map, home)} />`}
      </div>
      ${tiles?.attribution && html`<small class="attribution">${tiles.attribution}</small>`}
    </div>`;
}

/** @param {any} map @param {boolean} links A zone without current data is grey. */
function useOutlines(map, links) {
  const { data } = useApi(api("map", { outlines: true }), outlinesRefreshMs), { trusted } = condition.use();
  const shapes = useRef(/** @type {[string, any][]} */ ([])), features = JSON.stringify(data?.features);
  useEffect(() => {
    if (!map || !data) return;
    /** @type {Feature[]} */
    const all = data.features, group = L.layerGroup().addTo(map), named = all.filter((f) => f.name);
    for (const f of all) if (!f.name) shapeOf(f, "behind", false).addTo(group);
    shapes.current = named.map((f) => {
      const zone = f.name || "", shape = shapeOf(f, "zone", links).addTo(group);
      if (links) shape.on("click", () => { location.hash = placeHref(zone); });
      if (named.length <= labelsMax) {
        markerOf(shape.getBounds().getCenter(), element("span", "zone-name", zone),
          { interactive: false, zIndexOffset: -5000 }).addTo(group);
      }
      return [zone, shape];
    });
    arrangeLabels(map);
    return () => { group.remove(); };
  }, [map, features]);
  useEffect(() => {
    const active = new Set(data?.zones.flatMap((/** @type {any} */ z) => z.silent < z.devices ? z.zone : []));
    for (const [zone, shape] of shapes.current) {
      const state = links && zoneAlerts(zone)?.severity || (trusted && active.has(zone) ? "well" : "unknown");
      shape.eachLayer((/** @type {any} */ part) => part.getElement()?.setAttribute("data-state", state));
    }
  }, [map, data, trusted, alertList.use()]);
}

/** @param {Feature} f @param {string} className @param {boolean} interactive */
function shapeOf(f, className, interactive) {
  const parts = f.parts.map((part) => part.map(([lon, lat]) => [lat, lon]));
  const options = { className: `${className} ${f.kind}`, interactive };
  return L.featureGroup(f.kind === "point" ? parts.map(([at]) => L.circleMarker(at, options))
    : [(f.kind === "area" ? L.polygon : L.polyline)(parts, options)]);
}
