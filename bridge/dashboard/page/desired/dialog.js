// The editor of desired values, and the parts that show them.
import {
  Badge, Dialog, Field, SelectorField, api, can, html, post, useApi, useSettled, useState,
} from "../ui/index.js";
import { t } from "./words.js";

/**
 * @typedef {Record<string, unknown>} Values
 * @typedef {{id?: string, version: number, select?: string, values: Values, author?: string}} Setting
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

/** @param {string} text @returns {unknown} the JSON value, or else the text */
function parseValue(text) {
  try {
    return JSON.parse(text);
  } catch {
    return text;
  }
}

/** @param {unknown} v @returns {string} a text from which parseValue returns it */
export const valueLine = (v) =>
  typeof v === "string" && /^\S(.*\S)?$/.test(v) && parseValue(v) === v ? v : JSON.stringify(v) ?? "—";

/** @param {Values} [values] */
export const lines = (values = {}) => Object.entries(values).map(([name, v]) => `${name} = ${valueLine(v)}`);

/** @param {string} text @returns {Values} */
const parseLines = (text) => Object.fromEntries(text.split("\n").filter((line) => line.trim()).map((line) => {
  const at = line.indexOf("="), name = line.slice(0, at).trim();
  if (at < 0 || !name) throw new Error(t("badLine", { line }));
  return [name, parseValue(line.slice(at + 1).trim())];
}));

/**
 * Edits the values of a device, if its id is given, or else of a selector. Without a setting, it adds to a selector's.
 * @param {{device?: string, setting?: Setting, onClose: () => void}} props
 */
export function ValuesDialog({ device, setting: current, onClose }) {
  const [setting] = useState(current); // the version that is being edited
  const [text, setText] = useState(lines(setting?.values).join("\n")), [select, setSelect] = useState(setting?.select || "");
  const settled = useSettled(select, typingMs);
  const preview = useApi(!device && settled ? api("desired/preview", { select: settled }) : null, refreshMs);
  const counted = settled && settled === select && !preview.error && preview.data;
  const save = () => post(api("desired"), {
    values: parseLines(text), replace: Boolean(setting), version: setting?.version,
    ...device ? { device } : { id: setting?.id, select, devices: preview.data.devices },
  });
  return html`
    <${Dialog} title=${t("set")} onClose=${onClose} onSubmit=${save} disabled=${!device && !counted}
      submit=${counted ? t("setFor", { n: preview.data.devices }) : undefined}>
      ${!device && html`<${SelectorField} value=${select} onChange=${setSelect} disabled=${Boolean(setting)} />`}
      <${Field} label=${t("values")} type="textarea" rows="6" spellcheck=${false} hint=${t("valuesHint")} value=${text}
        onChange=${setText} />
      <p class="soft">${t(device ? "ownHint" : "laterDevices")}</p>
    <//>`;
}
