// What the pages of commands share.
import { Badge, html, own } from "../ui/index.js";
import { actionText } from "./controls.js";
import { t } from "./words.js";

/**
 * @typedef {{payload?: string, payload_base64?: string, topic?: string, response_topic?: string, ttl?: string}} Command
 * @typedef {{id: string, select: string, command: Command, author: string, schedule?: string, schedule_name?: string,
 *   state: string, start: string, expires: string, devices: number, ok: number, open: number,
 *   counts?: Record<string, number>, cancelled_by?: string, problem?: string}} Group
 */

const textMax = 200;

/** The states of a command, in the order of its progress bar. @type {Record<string, string>} */
export const stateTones = {
  succeeded: "good", delivered: "good", failed: "bad", refused: "bad", expired: "warn", unknown: "warn",
  skipped: "warn", cancelled: "", "at-gateway": "info", queued: "info", pending: "",
};

/** @param {{state: string}} props */
export const StateBadge = ({ state }) => html`<${Badge} tone=${own(stateTones, state)}>${t("states." + state)}<//>`;

/**
 * A payload or a response. Plain text is shown; JSON and binary data are folded under the title.
 * @param {{title: string, text?: string, base64?: string, topic?: string}} props
 */
export function Content({ title, text = "", base64, topic }) {
  const all = base64 ? "base64:" + base64 : text, shown = all.length > textMax ? all.slice(0, textMax) + "…" : all;
  if (!base64 && !topic && !/^\s*[{[]/.test(text)) return shown && html`<q class="payload">${shown}</q>`;
  return html`
    <details class="payload"><summary>${title}</summary><code>${shown}</code> <small>${topic}</small></details>`;
}

/** @param {{command: Command, action?: import("./controls.js").Action}} props */
export const CommandText = ({ command: c, action }) => action ? actionText(action)
  : !c.payload && !c.payload_base64 && !c.topic ? t("emptyCommand")
  : html`<${Content} title=${t("custom")} text=${c.payload} base64=${c.payload_base64} topic=${c.topic} />`;

/** @param {{group: Group}} props */
export function GroupBadge({ group: g }) {
  const state = g.state !== "done" ? g.state : g.cancelled_by ? "cancelled" : g.ok < g.devices ? "partly" : "done";
  const tone = { done: "good", partly: "warn", paused: "warn", missed: "bad", cancelled: "" }[state] ?? "info";
  return html`<${Badge} tone=${tone}>${t("groupStates." + state)}<//>`;
}

/** @param {{text: string, counts?: Record<string, number>, tones: Record<string, string>}} props */
export const ProgressBar = ({ text, counts, tones }) => html`
  <div class="command-progress">
    <span>${text}</span>
    <div aria-hidden="true">
      ${Object.entries(tones).map(([state, tone]) => Boolean(counts?.[state]) && html`
        <i key=${state} class=${tone} style=${{ flexGrow: counts?.[state] }} />`)}
    </div>
  </div>`;

/** @param {{group: Group}} props */
export const Progress = ({ group: g }) => g.devices > 0 && html`
  <${ProgressBar} text=${t("progress", { ok: g.ok, n: g.devices })} counts=${g.counts} tones=${stateTones} />`;

/** @returns {string} an id with which a repeated request has no further effect */
export const newID = () =>
  Array.from(crypto.getRandomValues(new Uint8Array(8)), (b) => b.toString(16).padStart(2, "0")).join("");
