// Devices on the map, in the clusters that the bridge computes, coloured by their state or by a value.
import { linkTo, nameOf, statusWords } from "../devices/status.js";
import {
  Empty, Loading, Problem, api, common, href, html, measureName, number, quantity, stateName, useApi, useEffect, useRef,
  useState, words,
} from "../ui/index.js";
import { BaseMap, element, fit, markerOf, zoomMax } from "./base.js";
import { arrangeLabels } from "./labels.js";

/**
 * @typedef {{key: string, lat: number, lon: number, box: import("./base.js").Box, devices: number, silent?: number,
 *   alerting?: number, severity?: string, value?: number, device?: import("../devices/status.js").Named}} Cluster
 * @typedef {import("../places/parts.js").Average} Average
 */

const t = words({
  en: {
    none: "No device has a position yet. Set one on a device's page, or import a spreadsheet.",
    unpositioned: "{n} without a position", distant: "{n} far away", list: "List", alerting: "{n} alerting",
  },
  fr: {
    none: "Aucun appareil n’a de position. Indiquez-en une sur la page d’un appareil, ou importez un tableur.",
    unpositioned: "{n} sans position", distant: "{n} au loin", list: "Liste", alerting: "{n} en alerte",
  },
});

const refreshMs = 5000, homeRefreshMs = 15000, shades = 5;
// With at most so many markers, devices show their names.
const namedMax = 12;
// With more, the dots are smaller.
const crowdedFrom = 60;

/**
 * @param {{select?: string, measure?: string, status?: string, plain?: boolean, wheel?: boolean, at?: string,
 *   onMove?: (at: string) => void, frame?: (map: unknown) => unknown}} props
 * `frame` surrounds the map, and both are omitted if no device has a position. `plain` omits the key and the zones'
 * alerts. `at` is the view to begin with, as onMove gives it.
 */
export function DeviceMap({ select, measure, status, frame, ...props }) {
  const filter = { select, measure, status };
  const { data, error, loading } = useApi(api("inventory/map", filter), homeRefreshMs);
  if (!data?.home) {
    return frame ? null : error ? html`<${Problem} error=${error} />`
      : loading ? html`<${Loading} />` : html`<${Empty}>${t("none")}<//>`;
  }
  const map = html`<${Clusters} filter=${filter} site=${data} current=${!loading} ...${props} />`;
  return frame ? frame(map) : map;
}

/**
 * @param {{filter: Record<string, string|undefined>, site: any, current: boolean, plain?: boolean, wheel?: boolean,
 *   at?: string, onMove?: (at: string) => void}} props
 */
function Clusters({ filter, site, current, plain, wheel, at, onMove }) {
  const [map, setMap] = useState(/** @type {any} */ (null)), [view, setView] = useState({ box: "", zoom: 0 });
  const fitted = useRef({ select: filter.select, home: site.home.join(), view: "" });
  const { data, error } = useApi(view.box && api("inventory/map", { ...filter, ...view }), refreshMs);
  useEffect(() => {
    if (!map) return;
    const [lat, lon, zoom] = (at || "").split(",").map(parseFloat);
    const moved = () => setView({ box: map.getBounds().toBBoxString(), zoom: map.getZoom() });
    fitted.current.view = viewOf(map);
    if (Math.abs(lat) <= 90 && Math.abs(lon) <= 360 && zoom >= 0) map.setView([lat, lon], zoom, { animate: false });
    map.on("moveend", () => { moved(); onMove?.(viewOf(map)); });
    moved();
  }, [map]);
  // The map follows another selection. It also follows the devices, until the user moves it.
  useEffect(() => {
    const was = fitted.current, home = site.home.join();
    if (!map || !current || was.select === filter.select && (was.home === home || was.view !== viewOf(map))) return;
    fit(map, site.home);
    fitted.current = { select: filter.select, home, view: viewOf(map) };
  }, [map, site, current]);
  // It also fills a new size, such as that of a wall or of paper. Resizing keeps the centre to a pixel.
  useEffect(() => {
    const resized = () => {
      const [lat, lon, zoom] = fitted.current.view.split(",").map(parseFloat);
      if (zoom !== map.getZoom() || map.project([lat, lon]).distanceTo(map.project(map.getCenter())) > 3) return;
      fit(map, site.home);
      fitted.current.view = viewOf(map);
    };
    map?.on("resize", resized);
    return () => { map?.off("resize", resized); };
  }, [map, site]);
  /** @type {Average|undefined} */
  const scale = data?.measures.find((/** @type {Average} */ m) => m.measure === filter.measure);
  useMarkers(map, data?.clusters || [], scale, filter);
  return html`
    <${BaseMap} home=${site.home} tiles=${site.tiles} wheel=${wheel} links=${!plain} onReady=${setMap} />
    <${Problem} error=${error?.status ? error : null} />
    ${!plain && html`
      <p class="key map-key">
        <${Key} scale=${scale} /><span class="grow" />
        ${site.unpositioned > 0 && html`<span>${t("unpositioned", { n: site.unpositioned })}</span>`}
        ${site.distant > 0 && html`
          <button type="button" onClick=${() => fit(map, site.all)}>${t("distant", { n: site.distant })}</button>`}
        <a href=${href("devices", { ...filter, box: view.box })}>${t("list")}</a>
      </p>`}`;
}

/** @param {number} value @param {Average} m */
const shadeOf = (value, { min, max }) =>
  Math.min(shades - 1, Math.max(0, Math.floor(shades * (max > min ? (value - min) / (max - min) : 0.5))));

const viewOf = (/** @type {any} */ map) =>
  [map.getCenter().lat.toFixed(5), map.getCenter().lng.toFixed(5), map.getZoom()].join();

/** @param {{scale?: Average}} props */
function Key({ scale: m }) {
  const inactive = html`<span class="swatch inactive">${statusWords("one.silent")}</span>`;
  if (!m) {
    return html`
      <span class="swatch active">${statusWords("one.reporting")}</span>${inactive}
      ${["warning", "critical"].map((s) => html`<span class="swatch ${s}">${common("severities." + s)}</span>`)}`;
  }
  return html`
    <span>${measureName(m.measure)}</span>
    ${m.boolean ? [1, 0].map((v) => html`<span class="swatch ${v ? "on" : "off"}">${stateName(m.measure, v)}</span>`)
      : html`<span>${number(m.min)}<span class="ramp" />${quantity(m.max, m.unit)}</span>`}
    ${inactive}`;
}

/** @param {any} map @param {Cluster[]} clusters @param {Average|undefined} scale @param {object} filter */
function useMarkers(map, clusters, scale, filter) {
  const markers = useRef(/** @type {Map<string, any>} */ (new Map()));
  useEffect(() => {
    if (!map) return;
    // A marker that stays keeps its element, and with it the focus.
    const old = markers.current;
    markers.current = new Map();
    map.getContainer().toggleAttribute("data-crowded", clusters.length > crowdedFrom);
    for (const c of clusters) {
      const key = c.key + (c.device ? linkTo(c.device) : "");
      const marker = old.get(key) || markerOf([c.lat, c.lon], element(c.device ? "a" : "button", "")).addTo(map);
      const urgency = c.severity ? 2000 : c.silent ? 1000 : 0;
      marker.setLatLng([c.lat, c.lon]).setZIndexOffset(urgency + (c.device ? 0 : 500)); // no dot covers a count
      const mark = marker.options.icon.options.html;
      draw(mark, c, scale, clusters.length <= namedMax);
      if (!c.device) mark.onclick = () => open(map, c, filter);
      markers.current.set(key, marker);
      old.delete(key);
    }
    for (const marker of old.values()) marker.remove();
    arrangeLabels(map);
  }, [map, clusters]);
}

/** @param {any} map @param {Cluster} c @param {object} filter It lists the devices that no zoom would separate. */
function open(map, c, filter) {
  const [west, south, east, north] = c.box;
  if (map.getZoom() >= zoomMax || east - west + north - south < 2e-5) {
    location.hash = href("devices", { ...filter, box: c.box.join() });
  } else {
    fit(map, c.box, Math.min(zoomMax, map.getZoom() + 3));
    map.getContainer().focus({ preventScroll: true });
  }
}

/**
 * @param {HTMLElement} mark @param {Cluster} c @param {Average|undefined} m
 * @param {boolean} named There is room for the names of devices.
 */
function draw(mark, c, m, named) {
  const { devices, silent = 0, alerting = 0, value } = c, known = m && value !== undefined;
  const text = !known ? "" : !m.boolean ? quantity(value, m.unit)
    : devices === 1 ? stateName(m.measure, value) : `${stateName(m.measure, 1)} ${number(100 * value, 0)}\u00a0%`;
  const name = c.device ? nameOf(c.device) : common("deviceCount", { n: devices });
  const notes = c.device ? [c.severity && common("severities." + c.severity), silent && statusWords("one.silent")]
    : [alerting && t("alerting", { n: alerting }), silent && statusWords("silentCount", { n: silent })];
  const look = !known ? silent === devices || m ? "inactive" : "active" : m.boolean ? value >= 0.5 ? "on" : "off"
    : "shade" + shadeOf(value, m);
  mark.className = `mark ${c.device ? "" : "cluster"} ${look} ${!m && c.severity || ""}`;
  mark.title = mark.ariaLabel = [name, text, ...notes].filter(Boolean).join(", ");
  mark.tabIndex = c.severity || named ? 0 : -1; // the list leads to all the others
  if (c.device) {
    mark.setAttribute("href", linkTo(c.device));
    mark.replaceChildren(element("span", "device-name", named ? [name, text].filter(Boolean).join(" · ") : ""));
    return;
  }
  mark.dataset.text = known && !m.boolean ? number(value, Math.abs(value) < 10 ? 1 : 0)
    : devices < 1000 ? String(devices) : number(devices / 1000, devices < 10000 ? 1 : 0) + "k";
  // A ring shows the shares of the devices that need attention, and never less than is visible.
  const share = (/** @type {number} */ n) => n && !m ? Math.max(12, 100 * n / devices) : 0;
  mark.style.setProperty("--alerting", share(alerting) + "%");
  mark.style.setProperty("--silent", share(alerting) + share(silent) + "%");
  mark.style.setProperty("--size", Math.min(2.7, 1.15 + 0.4 * Math.log10(devices)) + "rem");
}
