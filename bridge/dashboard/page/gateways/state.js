// The gateways with their states.
import { Badge, api, compareNames, condition, html, own, useApi, words } from "../ui/index.js";

/**
 * @typedef {{records: number, bytes: number, oldest_seconds: number, drain_seconds?: number}} Backlog
 * @typedef {{name: string, state: string, last_seen?: number, devices: number, reported?: number, version?: string,
 *   platform?: string,
 *   backlog?: Backlog, problems?: string[], servers?: {active: string, standbys: string[]}}} Gateway
 */

const t = words({
  en: { ok: "Online", alarm: "Alarm", offline: "Offline", unknown: "Unknown" },
  fr: { ok: "En ligne", alarm: "Alarme", offline: "Hors ligne", unknown: "Inconnu" },
});

const refreshMs = 5000;
export const stateRank = (/** @type {Gateway} */ g) => ["offline", "alarm", "unknown", "ok"].indexOf(g.state);

/** @returns {{gateways?: Gateway[], problem?: string, error?: Error}} those that need attention first */
export function useGateways() {
  const { data, error } = useApi(api("gateways"), refreshMs), { state } = condition.use();
  // Heartbeats show a gateway's absence sooner than its reports.
  const presence = useApi(api("presence", { state: "none" }), refreshMs);
  const heard = (/** @type {string} */ name) => !presence.error && own(presence.data?.gateways, name) || "online";
  /** @type {Gateway[]|undefined} */
  const gateways = data?.gateways.map((/** @type {Gateway} */ g) => g.state !== "ok" ? g
    : { ...g, state: state === "lost" || state === "stale" ? "unknown" : heard(g.name).replace("online", "ok") });
  gateways?.sort((a, b) => stateRank(a) - stateRank(b) ||
    (b.backlog?.oldest_seconds || 0) - (a.backlog?.oldest_seconds || 0) || compareNames(a.name, b.name));
  return { gateways, problem: data?.error, error };
}

/** @param {{gateway?: Gateway}} props */
export const GatewayBadge = ({ gateway: g }) =>
  g && html`<${Badge} tone=${own({ ok: "good", alarm: "warn", offline: "bad" }, g.state)}>${t(g.state)}<//>`;
