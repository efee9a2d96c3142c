// The small chart of a zone's measure.
import { api, dayMs, duration, get, hourMs, html, serverNow, session, words } from "../ui/index.js";
import { activity, liveMs, livePoints } from "./frames.js";

/** @typedef {import("./frames.js").Point} Point */

const t = words({ en: { span: "Last {d}" }, fr: { span: "Sur {d}" } });

// A single live point may be of one device only, so they are merged into steps.
const stepMs = 10000;
// With at most this many live readings per device, the live chart would only compare devices. The measure then shows
// its last day, which is loaded again after dayRefreshMs.
const livePointsMin = 3, dayRefreshMs = 10 * 60000;

/** @type {Map<string, {loaded: number, points: Point[]}>} */
const days = new Map();
// Days are loaded one at a time. Those of large zones would otherwise take all the browser's connections.
let loading = Promise.resolve();

/** @param {string} zone @param {string} measure @returns {Point[]} as far as they are loaded */
function lastDay(zone, measure) {
  const key = [session.value?.user, zone, measure].join("\n"), day = days.get(key) || { loaded: 0, points: [] };
  if (session.value?.history && Date.now() - day.loaded > dayRefreshMs) {
    days.set(key, Object.assign(day, { loaded: Date.now() }));
    loading = loading.then(() => get(api("history", { zone, measure, resolution: "hour" })))
      .then((data) => { day.points = data.points; }, () => { day.points = []; });
  }
  return day.points;
}

/** @param {Point[]} points @returns {Point[]} */
function pooled(points) {
  /** @type {Point[]} */
  const out = [];
  for (const p of points) {
    const time = p.t - p.t % stepMs, last = out.at(-1);
    if (last?.t !== time) out.push({ ...p, t: time });
    else Object.assign(last, { n: last.n + p.n, a: (last.a * last.n + p.a * p.n) / (last.n + p.n) });
  }
  return out;
}

/** @param {{zone: string, measure: string, devices: number}} props */
export function Sparkline({ zone, measure, devices }) {
  activity.use();
  const live = livePoints(zone, measure), slow = live.reduce((n, p) => n + p.n, 0) <= livePointsMin * devices;
  const day = slow ? lastDay(zone, measure) : [];
  const daily = day.length >= livePointsMin, points = daily ? day : pooled(live), end = serverNow();
  if (points.length < 2) return html`<span />`;
  const span = daily ? dayMs : Math.min(liveMs, end - points[0].t);
  const values = points.map((p) => p.a), low = Math.min(...values), high = Math.max(...values);
  const pauses = points.slice(1).map((p, i) => p.t - points[i].t).sort((a, b) => a - b);
  const gap = 1.5 * pauses[(pauses.length - 1) >> 1] + (daily ? hourMs : stepMs) / 2;
  // The scale includes a part of the devices' spread, so that noise does not look like a trend.
  const range = Math.max(high - low, ...points.map((p) => (p.h - p.l) / 2)) || 1;
  const path = points.map((p, i) => {
    const x = Math.max(0, 100 * (1 - (end - p.t) / span)), y = 10 - 18 * (p.a - (low + high) / 2) / range;
    return `${i && p.t - points[i - 1].t <= gap ? "L" : "M"}${x.toFixed(1)} ${y.toFixed(1)}h0`;
  });
  return html`
    <svg class="sparkline" viewBox="0 0 100 20" preserveAspectRatio="none" role="img">
      <title>${t("span", { d: duration(span) })}</title><path d=${path.join("")} />
    </svg>`;
}
