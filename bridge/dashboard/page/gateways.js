"use strict";
// The gateways with their state and backlog: a panel on the overview, and a list of all.

/**
 * @typedef {{records: number, bytes: number, oldest_seconds: number, drain_seconds?: number}} Backlog
 * @typedef {{name: string, state: string, last_seen?: number, devices: number, reported?: number, version?: string,
 *   backlog?: Backlog, problems?: string[]}} Gateway
 */

const gatewaysFirst = 4;
/** @type {{gateways: Gateway[], error?: string}} */
let fleet = { gateways: [] };

async function loadGateways() {
  if (byId("inside").hidden) return;
  fleet = await ask("api/v1/gateways");
  const order = (/** @type {Gateway} */ g) => ["offline", "alarm", "unknown", "ok"].indexOf(g.state);
  fleet.gateways.sort((a, b) => order(a) - order(b) ||
    (b.backlog?.oldest_seconds || 0) - (a.backlog?.oldest_seconds || 0) || compareNames(a.name, b.name));
  drawGateways();
}
/** @param {string} name @returns {Node|string} its state, which is unknown while the bridge cannot read the core */
function gatewayBadge(name) {
  const known = fleet.gateways.find((g) => g.name === name)?.state;
  if (!known) return "";
  // Heartbeats show a gateway's absence sooner than its hourly reports.
  const heard = Object.hasOwn(presence.gateways, name) && !presenceProblem ? presence.gateways[name] : "online";
  const state = known !== "ok" ? known : ["lost", "stale"].includes(currentState()) ? "unknown"
    : heard === "online" ? known : heard;
  const badge = element("span", "tag", named(wordsNow().gatewayStates, state));
  badge.dataset.gateway = state;
  return badge;
}
// backlogOf describes the last report. An offline gateway has buffered more since then.
/** @param {Gateway} g */
function backlogOf(g) {
  const b = g.backlog, box = element("span", "backlog");
  if (!b || g.state === "offline" && !b.records) {
    box.append(word("backlogUnknown"));
    return box;
  }
  const values = { n: whole(b.records), bytes: byteCount(b.bytes), d: duration(b.oldest_seconds * 1000) };
  box.append(b.records ? word("backlogOf", values) : word("noBacklog"));
  if (b.drain_seconds && g.state !== "offline") {
    box.append(", " + word("drain", { d: duration(b.drain_seconds * 1000) }));
  }
  if (g.reported) box.append(` (${word("reported")} `, age(g.reported), ")");
  return box;
}
function drawGateways() {
  const all = fleet.gateways, down = all.filter((g) => g.state === "offline" || g.state === "alarm").length;
  byId("gateways").hidden = !all.length && !fleet.error;
  byId("gateways-all").hidden = all.length <= gatewaysFirst;
  updateText(byId("gateways-title"),
    word(down ? "gatewaysDown" : "gateways", { n: whole(all.length), down: whole(down) }));
  setText("gateways-problem", fleet.error ? word("gatewaysProblem", { why: fleet.error }) : "");
  redraw(byId("gateway-list"), all.slice(0, gatewaysFirst).map((g) => {
    const li = element("li");
    li.append(link(viewLink("gateways", { name: g.name }), g.name), " ", gatewayBadge(g.name), " ",
      g.last_seen ? age(g.last_seen) : "", backlogOf(g));
    return li;
  }));
}
/** @param {URLSearchParams} values */
async function showGateways(values) {
  const hash = location.hash, name = values.get("name");
  await loadGateways();
  if (location.hash !== hash) return;
  const shown = fleet.gateways.filter((g) => !name || g.name === name);
  showList(name ? `${word("gateway")} ${name}` : byId("gateways-title").textContent, shown, (page) => table(
    ["gateway", "gatewayState", "lastSeen", "backlog", "devices", "gatewayProblems", "version"],
    page.map((g) => [
      element("strong", "", g.name), gatewayBadge(g.name), g.last_seen ? age(g.last_seen) : "", backlogOf(g),
      link(viewLink("found", { gateway: g.name }), whole(g.devices)),
      g.problems ? element("span", "failed", g.problems.join("; ")) : "", g.version || "",
    ])));
}
