// The editor of desired values, and the parts that show them.
import {
  Badge, Dialog, Field, Icon, IconButton, SelectorField, api, can, common, html, number, post, useApi, useSettled,
  useState,
} from "../ui/index.js";
import { t } from "./words.js";

/**
 * @typedef {Record<string, unknown>} Values
 * @typedef {{id?: string, version: number, select?: string, values: Values, author?: string}} Setting
 * @typedef {{key: number, name: string, kind: string, text: string}} Row A value as it is edited.
 */

export const refreshMs = 3000;
const typingMs = 250;
/** @type {Record<string, string>} */
export const tones = {
  "in-sync": "good", pending: "info", differs: "warn", failed: "bad", unsupported: "bad", unreachable: "bad",
};

/** @param {{state: string}} props */
export const StateBadge = ({ state }) => html`
  <${Badge} tone=${tones[state]} title=${t("hints." + state)}>${t("states." + state)}<//>`;

/** The notice that a restore has paused all desired values. */
export function Paused() {
  const [resuming, setResuming] = useState(false);
  return html`
    <p class="notice">
      <span>${t("paused")}</span>
      ${can("command") && html`<button type="button" onClick=${() => setResuming(true)}>${t("resume")}</button>`}
    </p>
    ${resuming && html`
      <${Dialog} title=${t("resume")} submit=${t("resume")} onClose=${() => setResuming(false)}
        onSubmit=${() => post(api("desired/resume"), {})}><p>${t("resumeQuestion")}</p><//>`}`;
}

/** @param {unknown} v @returns {string} */
export function valueLine(v) {
  if (typeof v === "boolean") return t("booleans." + v);
  if (typeof v === "number") return number(v, 10);
  if (v === undefined || v === null) return "—";
  if (typeof v !== "object") return String(v);
  return Array.isArray(v) ? v.map(valueLine).join(", ") : `(${lines(Object(v)).join(", ")})`;
}

/** @param {Values} [values] @returns {string[]} */
export const lines = (values = {}) => Object.entries(values).map(([name, v]) => name + common("colon") + valueLine(v));

const kinds = ["number", "boolean", "string", "object"];
let lastKey = 0;

/** @param {[string, unknown]} entry @returns {Row} */
const rowOf = ([name, v]) =>
  ({ key: ++lastKey, name, kind: typeof v, text: typeof v === "object" ? JSON.stringify(v) : String(v) });
const emptyRow = () => ({ ...rowOf(["", 0]), text: "" });

/** @param {Row} row @returns {unknown} */
function valueOf({ name, kind, text }) {
  if (kind === "boolean") return text !== "false";
  if (kind !== "object") return kind === "number" ? Number(text) : text;
  try {
    return JSON.parse(text);
  } catch {
    throw new Error(t("notJSON", { name }));
  }
}

/** @param {Row[]} rows @returns {Values} */
function valuesOf(rows) {
  const names = rows.map((row) => row.name.trim()), twice = names.find((name, i) => names.indexOf(name) < i);
  if (twice) throw new Error(t("twice", { name: twice }));
  return Object.fromEntries(rows.map((row, i) => [names[i], valueOf(row)]));
}

/**
 * Choosing the name of a known value also chooses its type.
 * @param {{row: Row, known: Values, onChange: (changes: Partial<Row>) => void, onRemove: () => void}} props
 */
function ValueRow({ row, known, onChange, onRemove }) {
  const { name, kind, text } = row, booleans = ["true", "false"].map((v) => [v, t("booleans." + v)]);
  const named = (/** @type {string} */ to) =>
    onChange(Object.hasOwn(known, to) && !text ? { ...rowOf([to, known[to]]), key: row.key } : { name: to });
  const input = kind === "boolean" ? { options: booleans, value: String(text !== "false") }
    : kind === "number" ? { type: "number", step: "any", required: true } : {};
  return html`
    <fieldset class="value-row">
      <${Field} label=${t("setting")} required list=${Object.keys(known)} placeholder="brightness" value=${name}
        onChange=${named} />
      <${Field} label=${t("kind")} value=${kind} options=${kinds.map((k) => [k, t("kinds." + k)])}
        onChange=${(/** @type {string} */ to) => onChange({ kind: to, text: "" })} />
      <${Field} key=${kind} label=${common("value")} value=${text} ...${input}
        onChange=${(/** @type {string} */ to) => onChange({ text: to })} />
      <${IconButton} icon="delete" label=${t("removeValue")} onClick=${onRemove} />
    </fieldset>`;
}

/**
 * Edits the values of a device, if its id is given, or else of a selector. Without a setting, it adds to a selector's.
 * `known` has the values that are offered by name.
 * @param {{device?: string, setting?: Setting, known?: Values, onClose: () => void}} props
 */
export function ValuesDialog({ device, setting: current, known = {}, onClose }) {
  const [setting] = useState(current); // the version that is being edited
  const [select, setSelect] = useState(setting?.select || ""), old = Object.entries(setting?.values || {});
  const [rows, setRows] = useState(() => old.length ? old.map(rowOf) : [emptyRow()]);
  const settled = useSettled(select, typingMs);
  const preview = useApi(!device && settled ? api("desired/preview", { select: settled }) : null, refreshMs);
  const counted = settled && settled === select && !preview.error && preview.data;
  const save = () => post(api("desired"), {
    values: valuesOf(rows), replace: Boolean(setting), version: setting?.version,
    ...device ? { device } : { id: setting?.id, select, devices: preview.data.devices },
  });
  return html`
    <${Dialog} title=${t("set")} onClose=${onClose} onSubmit=${save} disabled=${!device && !counted}
      submit=${counted ? t("setFor", { n: preview.data.devices }) : undefined}>
      ${!device && html`<${SelectorField} value=${select} onChange=${setSelect} disabled=${Boolean(setting)} />`}
      ${rows.map((row, i) => html`
        <${ValueRow} key=${row.key} row=${row} known=${known} onRemove=${() => setRows(rows.toSpliced(i, 1))}
          onChange=${(/** @type {Partial<Row>} */ changes) => setRows(rows.with(i, { ...row, ...changes }))} />`)}
      <p>
        <button type="button" onClick=${() => setRows([...rows, emptyRow()])}><${Icon} name="add" />${t("addValue")}
        </button>
      </p>
      <p class="soft">${t(device ? "ownHint" : "laterDevices")}</p>
    <//>`;
}
