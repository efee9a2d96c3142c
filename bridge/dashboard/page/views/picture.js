// Live values on a floor plan or a process picture.
import { nameOf } from "../devices/status.js";
import {
  Age, Empty, Loading, Problem, alertList, api, common, condition, deviceHref, html, measureName, term, useApi,
  useState, valueText,
} from "../ui/index.js";
import { usePicture } from "./files.js";
import { t } from "./words.js";

/**
 * @typedef {{device: string, measure: string, label?: string, x: number, y: number}} Placed The position is in percent.
 * @typedef {import("../devices/status.js").Device} Device
 * @typedef {(placed: Placed, index: number) => object} Handlers of a value that is being edited
 */

const refreshMs = 3000;

/**
 * With `handlers`, the values are buttons instead of links, and other properties go to the picture.
 * @param {{view: string, picture?: string, values?: Placed[], select?: string, name: string, handlers?: Handlers} &
 *   Record<string, any>} props
 */
export function Picture({ view, picture, values = [], select, name, handlers, ...rest }) {
  const { url, error } = usePicture(view, picture), [ratio, setRatio] = useState(1.5);
  if (error?.status === 404) return html`<${Empty}>${t("pictureMissing")}<//>`;
  if (!url) return error ? html`<${Problem} error=${error} />` : html`<${Loading} />`;
  const loaded = (/** @type {any} */ { target }) => setRatio(target.naturalWidth / target.naturalHeight);
  return html`
    <div class="picture-frame">
      <div class="picture" style=${{ "--ratio": String(ratio) }} ...${rest}>
        <img src=${url} alt=${name} draggable=${false} onLoad=${loaded} />
        ${[...new Set(values.map((v) => v.measure))].map((measure) => html`
          <${Measure} key=${measure} measure=${measure} values=${values} select=${select} handlers=${handlers} />`)}
      </div>
    </div>`;
}

/**
 * One request gets a measure of all its devices.
 * @param {{measure: string, values: Placed[], select?: string, handlers?: Handlers}} props
 */
function Measure({ measure, values, select = "", handlers }) {
  const ids = new Set(values.filter((v) => v.measure === measure).map((v) => term("id", v.device).slice("id=".length)));
  const { data, error, loading } = useApi(
    api("inventory/devices", { select: `${select} id=${[...ids].join()}`, measure, limit: ids.size }), refreshMs);
  const current = !error && !["lost", "stale"].includes(condition.use().state);
  return values.map((placed, i) => placed.measure === measure && html`
    <${Value} key=${i} placed=${placed} current=${current} loading=${loading} handlers=${handlers?.(placed, i)}
      device=${data?.devices.find((/** @type {Device} */ d) => d.id === placed.device)} />`);
}

/** @param {Device} d @param {string} measure @param {any[]} alerts @returns {string|undefined} */
function severityOf(d, measure, alerts) {
  const own = alerts.filter((a) => a.state === "firing" && (a.zone || "") === (d.zone || "") && a.device === d.name);
  if (!own.length) return d.severity; // the live list has only the first of very many alerts
  return ["critical", "warning", "info"].find((s) => own.some((a) => a.measure === measure && a.severity === s));
}

/** @param {{placed: Placed, device?: Device, current: boolean, loading: boolean, handlers?: object}} props */
function Value({ placed, device, current, loading, handlers }) {
  const v = device?.values?.[0], doubted = v?.quality && v.quality !== "good";
  const stale = !v || v.silent || doubted || !current;
  const measure = measureName(placed.measure, device?.labels), name = device && nameOf(device);
  const alerts = alertList.use()?.alerts || [], severity = device && severityOf(device, placed.measure, alerts);
  return html`
    <${handlers ? "button" : "a"} class="placed ${stale ? "stale" : ""} ${severity || ""}"
      title=${[name, measure].filter(Boolean).join(" · ")}
      style=${{ "--x": String(placed.x), "--y": String(placed.y) }}
      ...${handlers || { href: deviceHref({ id: placed.device, measure: placed.measure }) }}>
      <span>${placed.label || name}</span> <strong>${v ? valueText(v) : "–"}</strong>${" "}
      ${!placed.label && html`<span class="soft">${measure}</span>`}${" "}
      ${severity && html`<small>${common("severities." + severity)}</small>`}
      ${stale && !(loading && !v) && html`
        <small>${!v ? t("noValue") : doubted ? t("badQuality") : html`<${Age} at=${v.measured} />`}</small>`}
    <//>`;
}
