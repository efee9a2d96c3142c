"use strict";
// Whether devices are connected: a panel on the overview, and a list of all.

/**
 * @typedef {{device: string, state: string, gateway: string, since: string, reason?: string, protocol?: string,
 *   client?: string, also_at?: string[], commands: boolean, zone?: string, reading_device?: string}} Presence
 * @typedef {{counts: Record<string, number>, gateways: Record<string, string>, devices: Presence[], total: number}}
 *   PresenceList
 */

const presenceStates = ["online", "offline", "unknown"];
/** @type {PresenceList} */
let presence = { counts: {}, gateways: {}, devices: [], total: 0 };
let presenceProblem = "";

async function loadPresence() {
  if (byId("inside").hidden) return;
  try {
    presence = await ask(apiLink("presence", { state: "none" }));
    presenceProblem = "";
  } catch (problem) {
    presenceProblem = /** @type {Error} */ (problem).message;
  }
  drawPresence();
  drawGateways();
}
function drawPresence() {
  byId("presence").hidden = !Object.keys(presence.gateways).length;
  setText("presence-problem", presenceProblem && word("presenceFailed", { why: presenceProblem }));
  redraw(byId("presence-counts"), presenceProblem ? [] : presenceStates.map((state) => {
    const a = link(viewLink("presence", { state }), ""), n = presence.counts[state] || 0;
    a.append(element("strong", "", whole(n)), " ", presenceBadge(state, n === 0));
    return a;
  }));
}
/** @param {string} state @param {boolean} [plain] without its colour @returns {HTMLElement} */
function presenceBadge(state, plain = false) {
  const badge = element("span", "tag", named(wordsNow().presenceStates, state));
  if (!plain) badge.dataset.presence = state;
  return badge;
}
/** @param {string} [reason] @returns {string} the reason, translated if it is a known one */
const stateReason = (reason = "") => named(wordsNow().stateReasons, reason);

/** @param {URLSearchParams} values */
async function showPresence(values) {
  const hash = location.hash, state = values.get("state") || "";
  /** @type {PresenceList} */
  const found = await ask(apiLink("presence", { state, q: values.get("q"), offset: pageOffset() }));
  if (location.hash !== hash) return;
  const title = [word("found", { n: whole(found.total) }), named(wordsNow().presenceStates, state)];
  const rows = found.devices.map((p) => [
    link(viewLink("history", { zone: p.zone, device: p.reading_device || p.device }), p.device),
    presenceBadge(p.state), age(Date.parse(p.since)), [p.gateway, ...p.also_at || []].join(", "), stateReason(p.reason),
  ]);
  const content = rows.length ? table(["device", "gatewayState", "changed", "gateway", "reason"], rows)
    : element("p", "", word("nothing"));
  showPage(title.filter(Boolean).join(" · "), content, found.total);
}
