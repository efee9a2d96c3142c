// The stream of live updates, and whether the dashboard can be trusted. It shows "Live" and "No alerts" only while it
// is connected and the bridge reports no fault.
import { loadSession, session } from "./api.js";
import { serverNow, setServerNow } from "./format.js";
import { store } from "./html.js";

/** @typedef {{kind: string, since?: number, detail?: string}} Fault */
/**
 * @typedef {object} Condition
 * @property {"connecting"|"live"|"quiet"|"lost"|"stale"|"unwatched"} state
 * @property {boolean} trusted whether the alerts are current
 * @property {Fault[]} faults for the banner
 * @property {boolean} leftOut whether devices may be missing because of the limit on series
 */

// The bridge sends two frames per second. A browser may take minutes to notice a dead connection by itself.
const frozenMs = 10000;
// A reconnection that is faster than this shows no banner.
const reconnectMs = 3000;
const quietMs = 30000, retryMs = 2000;
// With these faults the values are outdated. With the others, only the alerts are.
const staleKinds = ["starting", "core", "denied", "behind"];

export const condition = store(/** @type {Condition} */ (
  { state: "connecting", trusted: false, faults: [], leftOut: false }));
/** The last event "alerts". It is null before the first, and if the bridge has no alerts. */
export const alertList = store(/** @type {any} */ (null));
/** @type {Set<(frame: any, snapshot: boolean) => void>} called with each frame; frame.go describes it */
export const frameListeners = new Set();

/** @type {EventSource|null} */
let source = null;
/** @type {"connecting"|"live"|"lost"} */
let connection = "connecting";
/** @type {{faults?: Fault[], newest?: number, left_out?: boolean, now?: number}} */
let last = {};
let lastFrame = 0, retry = 0;

/** @returns {number} when the last reading arrived, or 0 */
export const newestArrival = () => last.newest || 0;

function update() {
  const faults = last.faults || [], quiet = newestArrival() && serverNow() - newestArrival() > quietMs;
  const state = connection !== "live" ? connection : faults.some((f) => staleKinds.includes(f.kind)) ? "stale"
    : faults.length ? "unwatched" : quiet ? "quiet" : "live";
  const lost = Date.now() - lastFrame > reconnectMs ? [{ kind: "lost", since: last.now }] : [];
  /** @type {Condition} */
  const next = {
    state, trusted: connection === "live" && !faults.length, faults: connection === "lost" ? lost : faults,
    leftOut: Boolean(last.left_out),
  };
  if (JSON.stringify(next) !== JSON.stringify(condition.value)) condition.set(next);
}

/** @param {MessageEvent} event */
function take(event) {
  const frame = last = JSON.parse(event.data), snapshot = event.type === "snapshot";
  lastFrame = Date.now();
  setServerNow(frame.now);
  if (!snapshot) connection = "live"; // the alerts follow the snapshot
  for (const listener of frameListeners) listener(frame, snapshot);
  update();
}

function lose() {
  connection = "lost";
  update();
}

export function disconnect() {
  clearTimeout(retry);
  source?.close();
  source = null;
}

// connect loads the session, and then follows the stream. It keeps trying unless a login is needed.
export async function connect() {
  disconnect();
  try {
    await loadSession();
  } catch {
    if (session.value === null) return;
    retry = setTimeout(connect, retryMs);
    return lose();
  }
  disconnect();
  const events = source = new EventSource("events");
  events.addEventListener("snapshot", take);
  events.addEventListener("frame", take);
  events.addEventListener("alerts", (e) => {
    connection = "live";
    alertList.set(JSON.parse(e.data));
    update();
  });
  events.addEventListener("error", () => {
    disconnect(); // the stream also ends when the user's permissions change
    retry = setTimeout(connect, connection === "live" ? retryMs / 4 : retryMs);
    lose();
  });
}

// forget drops what the previous user has seen.
export function forget() {
  disconnect();
  [connection, last] = ["connecting", {}];
  alertList.set(null);
  update();
}

// A browser may keep a page that was left, with its stream. Six of those use up the connections that it allows a host.
addEventListener("pagehide", () => {
  disconnect();
  connection = "connecting";
  update();
});
addEventListener("pageshow", (e) => { if (e.persisted) connect(); });

setInterval(() => {
  if (source && connection === "live" && Date.now() - lastFrame > frozenMs) {
    connection = "lost";
    connect();
  }
  update();
}, 1000);
