// A rule's definition has the settings of a rule in a file. This module reads, changes and describes it.
import { duration, measureName, quantity } from "../ui/index.js";
import { t } from "./words.js";

/** @typedef {Record<string, any>} Definition */

/** @type {Record<string, number>} */
const unitMs = { ms: 1, s: 1000, m: 60000, h: 3600000, d: 86400000, w: 604800000 };
/** @param {string} [text] such as 5m or 1h30m0s */
export const msOf = (text = "") =>
  [...String(text).matchAll(/([\d.]+) *(ms|[smhdw])/g)].reduce((sum, [, n, unit]) => sum + Number(n) * unitMs[unit], 0);

/** @param {unknown} value A setting may have one value in place of a list. @returns {string[]} */
export const listOf = (value) => [value ?? []].flat().map(String);

export const kinds = ["above", "below", "equals", "notEquals", "silence"];
/** @param {Definition} d @returns {string} one of kinds */
export const kindOf = (d) => d.function === "silence" ? "silence" : kinds.find((kind) => kind in d) || "above";
export const isState = (/** @type {string} */ kind) => kind === "equals" || kind === "notEquals";

/** @param {Definition} d @param {string} kind @returns {Definition} without the settings that the kind rejects */
export function withKind(d, kind) {
  const { above, below, until: _, equals, notEquals, function: was, window, unit, ...rest } = d;
  if (kind === "silence") return { ...rest, function: "silence", window: "1h", by: "device", for: "" };
  if (isState(kind)) return { ...rest, [kind]: equals ?? notEquals ?? [], by: "device" };
  const compared = "above" in d || "below" in d ? { function: was, window, unit }
    : { function: "last", by: "device" };
  return { ...rest, ...compared, [kind]: above ?? below ?? "" };
}

/** @param {Definition} d as the form has it @returns {Definition} with numbers, and without empty settings */
export function cleaned(d) {
  const tidy = (/** @type {string} */ name, /** @type {any} */ v) =>
    ["above", "below", "until"].includes(name) && v !== "" ? Number(v)
      : Array.isArray(v) ? listOf(v).map((one) => one.trim()).filter(Boolean) : typeof v === "string" ? v.trim() : v;
  return Object.fromEntries(Object.entries(d).map(([name, v]) => [name, tidy(name, v)])
    .filter(([, v]) => v !== undefined && v?.length !== 0));
}

/** @param {Definition} d @returns {string} such as "Temperature, average over 5 min, above 30 for 10 min" */
export function conditionOf(d) {
  const kind = kindOf(d), window = duration(msOf(d.window) || 5 * unitMs.m), compared = d.function || "average";
  const measure = listOf(d.measures).map((m) => measureName(m)).join(", ") || d.field;
  let what = measure || t("mainValue");
  if (kind === "silence") {
    what = t("silentFor", { d: window }) + (measure ? ` (${measure})` : "");
  } else if (isState(kind)) {
    what = t(kind === "equals" ? "is" : "isNot", { what, states: listOf(d[kind]).join(t("or")) });
  } else {
    if (compared !== "last") what += `, ${t("over", { what: t("functions." + compared), d: window })},`;
    what += " " + t(kind, { v: quantity(Number(d[kind]), d.unit, 6) });
  }
  return msOf(d.for) ? t("heldFor", { what, d: duration(msOf(d.for)) }) : what;
}
