// A device's controls and its latest commands.
import {
  Age, Card, Dialog, Field, Problem, api, common, html, moment, post, session, useAction, useApi, useEffect, useState,
} from "../ui/index.js";
import { Controls, commandOf, recognise } from "./controls.js";
import { CommandText, Content, StateBadge } from "./parts.js";
import { PresenceBadge, gatewaysOf } from "./presence.js";
import { reasonText, t } from "./words.js";

/**
 * @typedef {import("./controls.js").Control} Control
 * @typedef {import("./parts.js").Command & {id: string, gateway: string, state: string, final: boolean,
 *   reason?: string, sent: string, expires: string, sender?: string, response?: string, response_base64?: string,
 *   cancel_requested?: boolean, also_sent_by?: string[]}} Sent
 * @typedef {{presence: import("./presence.js").Presence|null, other_client?: boolean, access?: string,
 *   controls?: Control[], commands: Sent[]}} Shown
 * @typedef {{data?: Shown, error?: Error, request: (path: string, body: object) => Promise<void>}} Commands
 */

// A command's state is polled faster for a while after a click.
const refreshMs = 5000, followMs = 500, followForMs = 20000;
// Earlier commands are folded.
const commandsFirst = 3;

/** @param {{zone?: string, name: string}} [device] @returns {Commands} */
export function useCommands(device) {
  const [clicked, setClicked] = useState(0);
  const { data, error } = useApi(device && api("commands", { zone: device.zone, device: device.name }),
    clicked ? followMs : refreshMs);
  useEffect(() => {
    const timer = setTimeout(() => setClicked(0), followForMs);
    return () => clearTimeout(timer);
  }, [clicked]);
  const request = async (/** @type {string} */ path, /** @type {object} */ body) => {
    setClicked(Date.now());
    await post(api(path), body).catch((why) => {
      throw new Error(t(why.status && why.status < 500 ? "rejected" : "unsure", { why: why.message }));
    });
  };
  return { data, error, request };
}

/** @param {{commands: Commands}} props The device's connection. A state that cannot be read must not look current. */
export function Connection({ commands: { data, error } }) {
  const p = data?.presence;
  if (error || !p) return html`<span class="bad">${t("presenceFailed", { why: error?.message })}</span>`;
  const title = [t("connection", { name: p.device }), t("atGateway", { name: gatewaysOf(p) })].join(" · ");
  return html`
    <${PresenceBadge} state=${p.state} />${" "}
    <small title=${title}>${[t("since", { at: moment(p.since) }), reasonText(p.reason)].filter(Boolean).join(" · ")}
    </small>`;
}

/** @param {Shown} d @returns {string} what the user should know before sending */
function noteOf({ presence: p, access, other_client: other }) {
  if (!p || !access) return "";
  if (access !== "send") return t("access." + access);
  if (other) return t("otherClient", { name: p.device, client: p.client || p.device });
  return p.state === "online" ? "" : t(p.protocol === "modbus" ? "triedOnce" : "waits");
}

/** @param {{commands: Commands}} props It shows nothing for a device without controls that has had no command. */
export function DeviceCommands({ commands: { data: d, error, request } }) {
  const action = useAction(), controls = d?.controls || [];
  if (!d?.presence || !controls.length && !d.commands.length && d.access !== "login") return null;
  if (error) return html`<${Problem} error=${t("presenceFailed", { why: error.message })} />`;
  const maySend = d.access === "send", note = noteOf(d);
  const send = (/** @type {import("./controls.js").Action} */ a) => action.run(() => request("commands", commandOf(a)));
  const cancel = (/** @type {Sent} */ c) =>
    action.run(() => request("commands/cancel", { id: c.id, gateway: c.gateway }));
  const list = (/** @type {Sent[]} */ commands) => html`
    <ul class="sent-commands">
      ${commands.map((c) => html`
        <${SentCommand} key=${c.gateway + "/" + c.id} command=${c} controls=${controls}
          onCancel=${maySend && cancel} />`)}
    </ul>`;
  // A control names no target, so it must not reach another client that has the same name.
  return html`
    <${Card} title=${t(controls.length ? "controls" : "commands")} class="device-commands"
      actions=${html`<${PresenceBadge} state=${d.presence.state} />`}>
      ${note && html`<p class=${maySend ? "notice" : "soft"}>${note}</p>`}
      ${d.access === "login" && html`<p><button onClick=${() => session.set(null)}>${t("login")}</button></p>`}
      ${maySend && !d.other_client && controls.length > 0 && html`
        <${Controls} controls=${controls} onAction=${send} />`}
      <${Problem} error=${action.error} />
      ${d.commands.length > 0 && list(d.commands.slice(0, commandsFirst))}
      ${d.commands.length > commandsFirst && html`
        <details><summary>${t("earlier")}</summary>${list(d.commands.slice(commandsFirst))}</details>`}
    <//>`;
}

/** @param {{commands: Commands}} props It shows nothing unless the user may send commands to the device. */
export function CustomCommandButton({ commands: { data: d, request } }) {
  const [open, setOpen] = useState(false);
  const [c, set] = useState({ payload: "", topic: "", response_topic: "", ttl: "1m" });
  if (!d?.presence || d.access !== "send") return null;
  const field = (/** @type {keyof typeof c} */ name) =>
    ({ value: c[name], onChange: (/** @type {string} */ value) => set({ ...c, [name]: value }) });
  const send = () => request("commands",
    { ...c, topic: c.topic.trim(), response_topic: c.response_topic.trim(), device: d.presence?.device });
  return html`
    <button type="button" class="small" onClick=${() => setOpen(true)}>${t("custom")}</button>
    ${open && html`
      <${Dialog} title=${t("custom")} submit=${t("send")} onSubmit=${send} onClose=${() => setOpen(false)}>
        ${noteOf(d) && html`<p class="notice">${noteOf(d)}</p>`}
        <${Field} label=${t("payload")} type="textarea" rows="2" hint=${t("payloadHint")} ...${field("payload")} />
        <div class="fields">
          <${Field} label=${t("topic")} hint=${t("optional")} ...${field("topic")} />
          <${Field} label=${t("responseTopic")} hint=${t("optional")} ...${field("response_topic")} />
          <${Field} label=${t("ttl")} hint=${t("ttlHint")} required ...${field("ttl")} />
        </div>
      <//>`}`;
}

/** @param {{command: Sent, controls: Control[], onCancel: false|((command: Sent) => void)}} props */
function SentCommand({ command: c, controls, onCancel }) {
  const waiting = c.state === "queued" || c.state === "at-gateway";
  const notes = [reasonText(c.reason), c.also_sent_by && t("alsoSentBy", { names: c.also_sent_by.join(", ") }),
    waiting && (c.cancel_requested ? t("cancelRequested") : t("expiresAt", { at: moment(c.expires) }))];
  const sender = c.sender?.replace(/\(group \S+\)$/, t("toGroup"));
  return html`
    <li title=${c.id}>
      <div class="row">
        <strong class="grow"><${CommandText} command=${c} action=${recognise(controls, c)} /></strong>
        <${StateBadge} state=${c.state} />
      </div>
      <p>${t("outcomes." + c.state, { n: 1, devices: t("theDevice") })}</p>
      ${notes.some(Boolean) && html`<small>${notes.filter(Boolean).join(" · ")}</small>`}
      <${Content} title=${t("response")} text=${c.response} base64=${c.response_base64} />
      <div class="row">
        <small class="grow"><${Age} at=${c.sent} />${sender && ` · ${sender}`}</small>
        ${waiting && onCancel && !c.cancel_requested && html`
          <button class="small" onClick=${() => onCancel(c)}>${common("cancel")}</button>`}
      </div>
    </li>`;
}
