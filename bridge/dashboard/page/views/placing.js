// Choosing a picture, and placing values on it with the pointer or the keyboard.
import { nameOf } from "../devices/status.js";
import {
  Field, Icon, Problem, SelectorField, api, common, html, measureName, useAction, useApi, useId, useLayoutEffect,
  useRef, useState, valueText,
} from "../ui/index.js";
import { choosePicture } from "./files.js";
import { both, panelName } from "./panel.js";
import { Picture } from "./picture.js";
import { t } from "./words.js";

/**
 * @typedef {import("./picture.js").Placed} Placed
 * @typedef {import("./panel.js").PanelSettings} PanelSettings
 * @typedef {import("../devices/status.js").Device} Device
 */

// The bridge accepts no more.
const placedMax = 60, labelMax = 100;
const devicesListed = 12, refreshMs = 5000;
/** @type {Record<string, number[]>} */
const arrows = { ArrowLeft: [-1, 0], ArrowRight: [1, 0], ArrowUp: [0, -1], ArrowDown: [0, 1] };

/** @param {number} n @returns {number} */
const percent = (n) => Math.round(10 * Math.min(100, Math.max(0, n))) / 10;

/** @param {Placed[]} values @returns {{x: number, y: number}} a position that no value covers, if there is one */
function freePosition(values) {
  const spots = [50, 30, 70, 10, 90].flatMap((y) => [50, 30, 70, 10, 90].map((x) => ({ x, y })));
  return spots.find(({ x, y }) => values.every((v) => Math.abs(v.x - x) > 12 || Math.abs(v.y - y) > 12)) || spots[0];
}

/**
 * `children` are the fields that all panels have.
 * @param {{panel: PanelSettings, view: string, within?: string, onChange: (changes: Partial<PanelSettings>) => void,
 *   children: unknown}} props
 */
export function Placing({ panel, view, within, onChange, children }) {
  const values = panel.values || [], [chosen, setChosen] = useState(-1), [said, say] = useState("");
  const id = useId(), area = useRef(), refocus = useRef(false), upload = useAction();
  useLayoutEffect(() => {
    if (refocus.current) (area.current.querySelector("[aria-pressed=true]") || area.current).focus();
    refocus.current = false;
  });
  const change = (/** @type {number} */ i, /** @type {Partial<Placed>} */ changes) =>
    onChange({ values: values.with(i, { ...values[i], ...changes }) });
  const move = (/** @type {number} */ i, /** @type {number} */ x, /** @type {number} */ y) => {
    change(i, { x: percent(x), y: percent(y) });
    say(t("placedAt", { x: Math.round(percent(x)), y: Math.round(percent(y)) }));
  };
  const moveTo = (/** @type {number} */ i, /** @type {MouseEvent} */ e) => {
    const box = area.current.querySelector(".picture").getBoundingClientRect();
    move(i, 100 * (e.clientX - box.left) / box.width, 100 * (e.clientY - box.top) / box.height);
  };
  const replace = (/** @type {Placed[]} */ all, /** @type {number} */ next) => {
    onChange({ values: all });
    setChosen(next);
    refocus.current = true;
  };
  const add = (/** @type {string} */ device, /** @type {string} */ measure) =>
    replace([...values, { device, measure, ...freePosition(values) }], values.length);
  const remove = (/** @type {number} */ i) => replace(values.toSpliced(i, 1), -1);
  /** @type {import("./picture.js").Handlers} */
  const handlers = ({ x, y }, i) => ({
    type: "button", "aria-pressed": i === chosen, "aria-describedby": id + "h", onFocus: () => setChosen(i),
    onPointerDown(/** @type {any} */ e) {
      setChosen(i);
      e.currentTarget.setPointerCapture(e.pointerId);
    },
    onPointerMove(/** @type {any} */ e) {
      if (e.currentTarget.hasPointerCapture(e.pointerId) && (e.movementX || e.movementY)) moveTo(i, e);
    },
    onKeyDown(/** @type {KeyboardEvent} */ e) {
      const arrow = arrows[e.key], step = e.shiftKey ? 10 : 1;
      if (arrow) move(i, x + step * arrow[0], y + step * arrow[1]);
      else if (e.key === "Delete") remove(i);
      else return;
      e.preventDefault();
    },
  });
  const clicked = (/** @type {any} */ e) => { if (values[chosen] && e.target.matches("img")) moveTo(chosen, e); };
  const fileChosen = (/** @type {any} */ { target: { files: [file] } }) =>
    file && upload.run(async () => onChange({ picture: await choosePicture(file) }));
  return html`
    <div class="panel-editor placing">
      <div class="stack">
        <div class="field">
          <label for=${id}>${t(panel.picture ? "replacePicture" : "picture")}</label>
          <input id=${id} type="file" accept="image/*" required=${!panel.picture} onChange=${fileChosen} />
          ${!panel.picture && html`<small>${t("pictureHint")}</small>`}
        </div>
        <${Problem} error=${upload.error} />
        ${panel.picture && html`<${Candidates} within=${within} placed=${values} onAdd=${add} />`}
      </div>
      <div class="stack" ref=${area} tabindex="-1">
        ${!panel.picture ? html`<div class="empty">${t("noPicture")}</div>` : html`
          <${Picture} view=${view} picture=${panel.picture} values=${values} select=${within} name=${panelName(panel)}
            handlers=${handlers} onClick=${clicked} />
          <small id=${id + "h"}>${t(values.length ? "moveHint" : "addHint")}</small>`}
        <p class="unseen" role="status">${said}</p>
        ${values[chosen] && html`
          <div class="toolbar">
            <${Field} class="grow" label=${t("caption")} placeholder=${t("captionHint")} maxlength=${labelMax}
              value=${values[chosen].label || ""}
              onChange=${(/** @type {string} */ label) => change(chosen, { label })} />
            <button type="button" onClick=${() => remove(chosen)}><${Icon} name="delete" />${t("removeValue")}</button>
          </div>`}
        <div class="fields">${children}</div>
      </div>
    </div>`;
}

/** @param {{within?: string, placed: Placed[], onAdd: (device: string, measure: string) => void}} props */
function Candidates({ within, placed, onAdd }) {
  const [text, setText] = useState(""), [select, setSelect] = useState("");
  const { data, error } = useApi(api("inventory/devices", { select: both(within, select), limit: devicesListed }),
    refreshMs);
  // A list has only the first measures of each device.
  const one = data?.total === 1 && data.devices[0];
  const details = useApi(one && one.received && api("device", { zone: one.zone, device: one.name }));
  /** @type {Device[]} */
  const devices = one && details.data && !details.loading ? [{ ...one, values: details.data.measures }]
    : data?.devices || [];
  const candidate = (/** @type {Device} */ d, /** @type {import("../devices/status.js").Current} */ v) => {
    const possible = placed.length < placedMax && !placed.some((p) => p.device === d.id && p.measure === v.measure);
    const measure = measureName(v.measure, d.labels);
    return html`
      <button key=${v.measure} type="button" class="small" aria-disabled=${!possible} title=${valueText(v)}
        aria-label=${t("place", { measure, name: nameOf(d) })} onClick=${() => possible && onAdd(`${d.id}`, v.measure)}>
        <${Icon} name=${possible ? "add" : "check"} />${measure}
      </button>`;
  };
  return html`
    <${SelectorField} value=${text} within=${within} onChange=${setText} onCommit=${setSelect} />
    <${Problem} error=${error} />
    ${placed.length >= placedMax && html`<p class="notice">${t("placedMax", { n: placedMax })}</p>`}
    <ul class="candidates" aria-label=${common("devices")}>
      ${devices.filter((d) => d.id).map((d) => html`
        <li key=${d.id}>
          <strong>${nameOf(d)}</strong>
          <div class="row">${d.values?.map((v) => candidate(d, v)) || html`<small>${t("noValue")}</small>`}</div>
        </li>`)}
    </ul>
    ${(data?.total > devices.length || devices.some((d) => d.measures > (d.values?.length || 0))) && html`
      <small>${t("narrowDown")}</small>`}`;
}
