// Dates in any time zone, and time ranges. A wall time is a Date whose UTC fields are the local date and time, so
// that all of its days have the same length.
import { dayMs, hourMs, serverNow, timeFormat } from "../ui/index.js";

/** @typedef {{from: number, to: number}} Span The end is not included. */

/** @param {number} ms @param {string} zone @returns {Date} */
export function wall(ms, zone) {
  const name = timeFormat({ timeZone: zone, timeZoneName: "longOffset" }).format(ms);
  const [, sign = "+", hours = 0, minutes = 0] = /([-+−])(\d\d):(\d\d)/.exec(name) || [];
  return new Date(ms + (sign === "+" ? 1 : -1) * (Number(hours) * 60 + Number(minutes)) * 60000);
}
/** @param {number|Date} local @param {string} zone @returns {number} its first instant, or the end of a skipped hour */
export function instant(local, zone) {
  const w = Number(local), guesses = [w - dayMs, w + dayMs].map((near) => w - (Number(wall(near, zone)) - near));
  return guesses.find((ms) => Number(wall(ms, zone)) === w) ?? guesses[0];
}
/** @param {Date} w @param {number} months @param {number} [days] @returns {Date} */
const plus = (w, months, days = 0) =>
  new Date(Date.UTC(w.getUTCFullYear(), w.getUTCMonth() + months, w.getUTCDate() + days));
/** @param {number} ms @param {string} zone @returns {boolean} whether a day begins then */
export const isMidnight = (ms, zone) => wall(ms - 1, zone).getUTCDate() !== wall(ms, zone).getUTCDate();

export const presets = [
  "1h", "24h", "7d", "30d", "365d", "today", "yesterday", "week", "last-week", "month", "last-month", "year",
  "last-year",
];
// The history's finest intervals are minutes, and it keeps ten years by default.
const lengthMin = 5 * 60000, lengthMax = 20 * 365 * dayMs;

/** @param {string} range @returns {boolean} whether it is hours or days up to now */
export const isRolling = (range) => /^[1-9]\d{0,3}[hd]$/.test(range);
/** @param {string} [range] @returns {boolean} whether it is rolling, a preset, or FROM-TO in milliseconds */
export const isRange = (range = "") => isRolling(range) || presets.includes(range) || /^\d{1,14}-\d{1,14}$/.test(range);

/** @param {string} range @param {string} zone @returns {Span} */
export function spanOf(range, zone) {
  const now = serverNow();
  if (isRolling(range)) return { from: now - parseInt(range) * (range.endsWith("h") ? hourMs : dayMs), to: now };
  if (!presets.includes(range)) {
    const [from, to] = range.split("-").map(Number);
    return { from, to };
  }
  const today = plus(wall(now, zone), 0), month = plus(today, 0, 1 - today.getUTCDate());
  /** @type {Record<string, [Date, number, number]>} the start of the current period, and its months and days */
  const periods = {
    week: [plus(today, 0, -(today.getUTCDay() + 6) % 7), 0, 7], month: [month, 1, 0],
    year: [plus(month, -month.getUTCMonth()), 12, 0],
  };
  const [start, months, days] = periods[range.replace("last-", "")] || [today, 0, 1];
  const back = /^(last-|yesterday)/.test(range) ? 1 : 0;
  const [from, to] = [-back, 1 - back].map((n) => instant(plus(start, n * months, n * days), zone));
  return { from, to };
}
/** @param {number} from @param {number} to @returns {string} the range around these times that is within the limits */
export function rangeOf(from, to) {
  const length = Math.min(lengthMax, Math.max(lengthMin, to - from)), end = Math.round((from + to + length) / 2);
  return `${Math.max(dayMs, Math.round(end - length))}-${end}`;
}

/** @param {string} range @param {string} zone @param {number} by 1 or -1 @returns {string} the adjacent range */
export function shifted(range, zone, by) {
  const { from, to } = spanOf(range, zone), [a, b] = [from, to].map((ms) => plus(wall(ms, zone), 0));
  if (!isMidnight(from, zone) || !isMidnight(to, zone)) { // half of it stays in view
    const step = by * (to - from) / 2, hours = Math.max(1, Math.round((to - from) / hourMs));
    if (to + step < serverNow() - 60000) return rangeOf(from + step, to + step);
    return hours > 24 ? `${Math.round(hours / 24)}d` : `${hours}h`;
  }
  const months = a.getUTCDate() + b.getUTCDate() > 2 ? 0
    : (b.getUTCFullYear() - a.getUTCFullYear()) * 12 + b.getUTCMonth() - a.getUTCMonth();
  const days = months ? 0 : (Number(b) - Number(a)) / dayMs;
  const [start, end] = [a, b].map((w) => instant(plus(w, by * months, by * days), zone));
  return presets.find((p) => spanOf(p, zone).from === start && spanOf(p, zone).to === end) || rangeOf(start, end);
}
/** @param {string} range @param {string} zone @param {number} factor of the length @returns {string} */
export function zoomed(range, zone, factor) {
  const { from, to } = spanOf(range, zone), length = (to - from) * factor;
  const end = Math.min(serverNow(), isRolling(range) ? to : (from + to + length) / 2), hours = length / hourMs;
  if (end < serverNow() - 60000 || hours < 1) return rangeOf(end - length, end);
  return hours > 48 ? `${Math.round(Math.min(length, lengthMax) / dayMs)}d` : `${Math.round(hours)}h`;
}

/** @param {Span} span @param {string} zone @returns {string} such as "1–30 Nov 2026" */
export function spanText({ from, to }, zone) {
  const days = isMidnight(from, zone) && isMidnight(to, zone), thisYear = wall(serverNow(), zone).getUTCFullYear();
  const year = days || wall(from, zone).getUTCFullYear() !== thisYear ? "numeric" : undefined;
  /** @type {Intl.DateTimeFormatOptions} */
  const clock = days ? {} : { hour: "2-digit", minute: "2-digit" };
  return timeFormat({ timeZone: zone, year, day: "numeric", month: "short", ...clock })
    .formatRange(from, Math.max(from, days ? to - 1 : to));
}
/** @param {number} start @param {string} step @param {string} zone @returns {string} the name of an interval */
export function intervalText(start, step, zone) {
  /** @type {Intl.DateTimeFormatOptions} */
  const day = { weekday: "short", day: "numeric", month: "short" };
  const repeated = [-hourMs, hourMs].some((d) => Number(wall(start + d, zone)) === Number(wall(start, zone)));
  /** @type {Intl.DateTimeFormatOptions} */
  const options = step === "month" ? { month: "long", year: "numeric" } : step === "day" ? { ...day, year: "numeric" }
    : { ...day, hour: "2-digit", minute: "2-digit", timeZoneName: repeated ? "shortOffset" : undefined };
  return timeFormat({ timeZone: zone, ...options }).format(start);
}
