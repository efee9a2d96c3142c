// Numbers, units and times as people read them. Times follow the bridge's clock.
import { html, store } from "./html.js";
import { intl, own, words } from "./words.js";

const t = words({
  en: {
    ago: "{d} ago", durations: { s: "s", min: "min", h: "h", d: "d", y: "y" },
    bytes: { 0: "B", 1: "kB", 2: "MB", 3: "GB", 4: "TB" },
  },
  fr: {
    ago: "il y a {d}", durations: { s: "s", min: "min", h: "h", d: "j", y: "ans" },
    bytes: { 0: "o", 1: "ko", 2: "Mo", 3: "Go", 4: "To" },
  },
});

export const hourMs = 3600 * 1000, dayMs = 24 * hourMs;

let clockOffset = 0;
export const serverNow = () => Date.now() - clockOffset;
/** @param {number} now by the bridge's clock */
export function setServerNow(now) { clockOffset = Date.now() - now; }

/** @param {Intl.NumberFormatOptions} options @returns {Intl.NumberFormat} */
export const numberFormat = (options) => intl(Intl.NumberFormat, options);
/** @param {Intl.DateTimeFormatOptions} options @returns {Intl.DateTimeFormat} */
export const timeFormat = (options) => intl(Intl.DateTimeFormat, { hourCycle: "h23", ...options });
/** @returns {string} the browser's, such as Europe/Paris */
export const timeZone = () => timeFormat({}).resolvedOptions().timeZone;
/** @param {string} a @param {string} b @returns {number} the order in which "room 9" precedes "room 10" */
export const compareNames = (a, b) => intl(Intl.Collator, { numeric: true }).compare(a, b);

/** @param {number} v @param {number} [decimals] at most; the default depends on the size of the value */
export function number(v, decimals) {
  const size = Math.abs(v);
  decimals ??= size >= 1000 ? 0 : size >= 100 ? 1 : size >= 0.1 || size < 1e-9 ? 2 : 1 - Math.floor(Math.log10(size));
  return numberFormat({ maximumFractionDigits: decimals }).format(v);
}
export const whole = (/** @type {number|bigint} */ n) => numberFormat({}).format(n);

// Units as devices send them (SenML, RFC 8428 section 12.1, and plain ones).
const units = { Cel: "°C", "/": "", "ug/m3": "µg/m³", "1/min": "/min", m3: "m³", "m3/h": "m³/h", "%RH": "%" };
export const unitName = (/** @type {string} */ unit = "") => own(units, unit) ?? unit;
/** @param {number} v @param {string} [unit] @param {number} [decimals] */
export const quantity = (v, unit, decimals) => [number(v, decimals), unitName(unit)].filter(Boolean).join("\u00a0");

/** @param {number} n */
export function byteCount(n) {
  const power = Math.min(4, Math.floor(Math.log10(Math.max(1, n)) / 3));
  return `${number(n / 1000 ** power, 1)}\u00a0${t("bytes." + power)}`;
}

/** @param {string|number} at @returns {string} a time of today, or a day with its time */
export function moment(at) {
  const time = new Date(at), now = new Date(serverNow());
  /** @type {Intl.DateTimeFormatOptions} */
  const day = time.toDateString() === now.toDateString() ? {}
    : { day: "numeric", month: "short", year: time.getFullYear() === now.getFullYear() ? undefined : "numeric" };
  return timeFormat({ ...day, hour: "2-digit", minute: "2-digit" }).format(time);
}
/** @param {number} ms @returns {string} such as "7 min" or "2 h 5 min" */
export function duration(ms) {
  const seconds = Math.floor(Math.abs(ms) / 1000), minutes = Math.floor(seconds / 60);
  const hours = Math.floor(minutes / 60), days = Math.floor(hours / 24);
  const part = (/** @type {number} */ n, /** @type {string} */ unit) => `${whole(n)}\u00a0${t("durations." + unit)}`;
  if (!minutes) return part(seconds, "s");
  if (!hours) return part(minutes, "min");
  if (hours < 10 && minutes % 60) return `${part(hours, "h")} ${part(minutes % 60, "min")}`;
  return days < 2 ? part(hours, "h") : days < 730 ? part(days, "d") : part(Math.floor(days / 365.25), "y");
}
/** @param {number} at */
export const ageText = (at) => t("ago", { d: duration(Math.max(0, serverNow() - at)) });

/** Changes every second. */
export const seconds = store(0);
setInterval(() => seconds.set(seconds.value + 1), 1000);

/** @param {{at: number|string}} props An age that keeps counting when nothing arrives. */
export function Age({ at }) {
  seconds.use();
  const time = new Date(at), title = timeFormat({ dateStyle: "medium", timeStyle: "long" }).format(time);
  return html`<time class="age" datetime=${time.toISOString()} title=${title}>${ageText(time.getTime())}</time>`;
}

/** @param {string} variable such as "--ink" @returns {string} its colour, for a canvas, which cannot use variables */
export function themeColour(variable) {
  const probe = document.body.appendChild(document.createElement("span"));
  probe.style.color = `var(${variable})`;
  const { color } = getComputedStyle(probe);
  probe.remove();
  return color;
}
