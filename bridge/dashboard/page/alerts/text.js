// The words and links of an alert, and the name under which a user without a login acts.
import {
  Badge, common, deviceName, duration, Field, hourMs, href, html, language, measureName, moment, quantity, serverNow,
  selectorText, session, stateName, store,
} from "../ui/index.js";
import { t } from "./words.js";

export const me = store(localStorage.getItem("me") || "");

export function NameField() {
  const name = me.use();
  const change = (/** @type {string} */ text) => {
    localStorage.setItem("me", text);
    me.set(text);
  };
  return !session.value?.user && html`
    <${Field} label=${t("me")} value=${name} onChange=${change} maxlength="100" autocomplete="name" />`;
}

export const whoOf = (/** @type {string} */ by) => by === "page" || !by ? t("somebody") : by;
export const capital = (/** @type {string} */ text) => text.charAt(0).toUpperCase() + text.slice(1);
/** @type {() => [string, string][]} */
export const severities = () => ["info", "warning", "critical"].map((s) => [s, common("severities." + s)]);
/** @param {{severity: string}} props */
export const Severity = ({ severity }) => html`<${Badge} tone=${severity}>${common("severities." + severity)}<//>`;

/** @param {any} a @returns {string} what the alert is about */
export function subjectOf(a) {
  if (a.summary) return a.rule;
  const device = a.device && deviceName(a.device, a.name);
  const names = [device || a.key, a.measure && measureName(a.measure), a.zone];
  return names.filter(Boolean).join(", ") || a.topic || "Sluice";
}

/** @param {any} a @returns {string} */
export function whatOf(a) {
  const over = a.state === "resolved";
  if (a.void) return t("withdrawn");
  if (a.summary) return t("summaryOf", { n: a.summary.alerts });
  if (a.own_text) return a.text[language.value] || a.text.en;
  if (a.reason) return t("unevaluated");
  if (a.reading && a.topic === "sluice.presence") return t("presence." + a.reading);
  if (a.reading) {
    const v = /^(true|false)$/.test(a.reading) ? stateName(a.measure || "", a.reading === "true") : a.reading;
    return over ? t("backTo", { v }) : common("value") + common("colon") + v;
  }
  const what = capital(t("functions." + a.function));
  if (a.function === "silence") return what;
  // A value of 1,013.4 is above 1,013.2, and the text must show that.
  const exact = (/** @type {number} */ v) => quantity(v, a.unit, Math.abs(v) < 0.1 ? undefined : 2);
  const limit = t(a.falling ? "below" : "above", { v: exact(a.limit) });
  if (over && a.delayed) return t("wasBeyond", { what, limit });
  return `${what} ${exact(a.value)}, ${over ? t("noLonger", { limit }) : limit}`;
}

/** @param {string|number} from @param {string|number} to */
export const spanOf = (from, to) => t("span", { from: moment(from), to: moment(to) });

/** @param {{from: string, to?: string}} props A period, which lasts until now without an end. */
export const Period = ({ from, to }) => html`
  ${to ? spanOf(from, to) : t("since", { t: moment(from) })}
  <small>${duration((to ? Date.parse(to) : serverNow()) - Date.parse(from))}</small>`;

/** @param {any} a @returns {string} the link to the chart in which the alert began, to its gateway, or "" */
export function linkOf(a) {
  if (a.function === "builtin") return a.rule.startsWith("sluice.gateway") ? href("gateways", { name: a.key }) : "";
  if (a.topic === "sluice.presence") {
    return a.function === "silence" ? href("gateways", { name: a.device }) : href("presence", { q: a.device });
  }
  if (!a.device && !a.zone) return "";
  const since = Date.parse(a.since), end = a.state === "resolved" ? Date.parse(a.time) : serverNow();
  const margin = Math.round(Math.max(hourMs / 2, (end - since) / 2)), recent = serverNow() - since < hourMs / 2;
  const range = recent ? { span: "hour" } : { from: since - margin, end: end + margin < serverNow() && end + margin };
  return href("history", { id: a.device_id, zone: a.zone, measure: a.measure, device: a.device, ...range, at: since });
}

/** @param {string[]} scope the selectors to which the author of a rule or a silence was limited */
export const withinText = (scope) => t("within", { scope: scope.map((one) => selectorText(one)).join(t("or")) });
