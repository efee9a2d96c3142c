// A device's presence and commands: its buttons, a form, and its latest commands.
import {
  Age, Card, Field, Problem, Table, api, common, html, moment, post, session, useAction, useApi, useEffect, useState,
} from "../ui/index.js";
import { CommandText, Content, StateBadge, buttonLabel } from "./parts.js";
import { PresenceBadge, gatewaysOf } from "./presence.js";
import { reasonText, t } from "./words.js";

/**
 * @typedef {import("./parts.js").Command & {id: string, gateway: string, state: string, final: boolean,
 *   reason?: string, sent: string, expires: string, sender?: string, response?: string, response_base64?: string,
 *   cancel_requested?: boolean, also_sent_by?: string[]}} Sent
 * @typedef {{presence: import("./presence.js").Presence|null, other_client?: boolean, access?: string,
 *   buttons: import("./parts.js").Button[], commands: Sent[]}} Shown
 */

// A command's state is polled faster for a while after a click.
const refreshMs = 5000, followMs = 500, followForMs = 20000;

/** @param {{zone?: string, device: string}} props It shows nothing if no gateway reports the device. */
export const DeviceCommands = ({ zone, device }) =>
  html`<${Commands} key=${JSON.stringify([zone, device])} zone=${zone} device=${device} />`;

/** @param {{zone?: string, device: string}} props */
function Commands({ zone, device }) {
  const [clicked, setClicked] = useState(0), action = useAction();
  const { data, error } = useApi(api("commands", { zone, device }), clicked ? followMs : refreshMs);
  useEffect(() => {
    const timer = setTimeout(() => setClicked(0), followForMs);
    return () => clearTimeout(timer);
  }, [clicked]);
  /** @type {Shown|undefined} */
  const d = data;
  const p = d?.presence;
  if (!d || !p) return null;
  // The last state would look current.
  if (error) return html`<${Problem} error=${t("presenceFailed", { why: error.message })} />`;

  const request = (/** @type {string} */ path, /** @type {object} */ body) => action.run(async () => {
    setClicked(Date.now());
    await post(api(path), body).catch((why) => {
      throw new Error(t(why.status && why.status < 500 ? "rejected" : "unsure", { why: why.message }));
    });
  });
  const maySend = d.access === "send";
  const facts = [t("since", { at: moment(p.since) }), reasonText(p.reason), t("connection", { name: p.device }),
    t("atGateway", { name: gatewaysOf(p) })];
  const note = !d.access ? "" : !maySend ? t("access." + d.access)
    : d.other_client ? t("otherClient", { name: p.device, client: p.client || p.device })
    : p.state === "online" ? "" : t(p.protocol === "modbus" ? "triedOnce" : "waits");
  // A button names no target, so it must not reach another client that has the same name.
  const buttons = maySend && !d.other_client ? d.buttons : [];
  return html`
    <${Card} title=${t(d.access ? "commands" : "presence")} class="device-commands">
      <p><${PresenceBadge} state=${p.state} /> <span class="soft">${facts.filter(Boolean).join(" · ")}</span></p>
      ${note && html`<p class=${maySend ? "notice" : "soft"}>${note}</p>`}
      ${d.access === "login" && html`<p><button onClick=${() => session.set(null)}>${t("login")}</button></p>`}
      ${buttons.length > 0 && html`
        <div class="row">
          ${buttons.map((b) => html`
            <button onClick=${(/** @type {MouseEvent} */ e) => e.detail > 1 || request("commands", b.command)}>
              ${buttonLabel(b)}
            </button>`)}
        </div>`}
      ${maySend && html`
        <${CustomCommand} onSend=${(/** @type {object} */ c) => request("commands", { ...c, device: p.device })} />`}
      <${Problem} error=${action.error} />
      ${d.commands.length > 0 && html`
        <${SentCommands} commands=${d.commands}
          onCancel=${maySend && ((/** @type {Sent} */ c) => request("commands/cancel", { id: c.id, gateway: c.gateway }))} />`}
    <//>`;
}

/** @param {{onSend: (command: object) => void}} props */
function CustomCommand({ onSend }) {
  const [c, set] = useState({ payload: "", topic: "", response_topic: "", ttl: "1m" });
  const field = (/** @type {keyof typeof c} */ name) =>
    ({ value: c[name], onChange: (/** @type {string} */ value) => set({ ...c, [name]: value }) });
  const submitted = (/** @type {Event} */ e) => {
    e.preventDefault();
    onSend({ ...c, topic: c.topic.trim(), response_topic: c.response_topic.trim() });
  };
  return html`
    <details>
      <summary>${t("custom")}</summary>
      <form class="stack command-options" onSubmit=${submitted}>
        <${Field} label=${t("payload")} type="textarea" rows="2" ...${field("payload")} />
        <div class="fields">
          <${Field} label=${t("topic")} hint=${t("optional")} ...${field("topic")} />
          <${Field} label=${t("responseTopic")} hint=${t("optional")} ...${field("response_topic")} />
          <${Field} label=${t("ttl")} hint=${t("ttlHint")} required ...${field("ttl")} />
        </div>
        <p><button>${t("send")}</button></p>
      </form>
    </details>`;
}

/** @param {{commands: Sent[], onCancel: false|((command: Sent) => void)}} props */
function SentCommands({ commands, onCancel }) {
  const state = (/** @type {Sent} */ c) => {
    const waiting = c.state === "queued" || c.state === "at-gateway";
    const notes = [reasonText(c.reason), c.also_sent_by && t("alsoSentBy", { names: c.also_sent_by.join(", ") }),
      waiting && (c.cancel_requested ? t("cancelRequested") : t("expiresAt", { at: moment(c.expires) }))];
    return html`
      <${StateBadge} state=${c.state} />${" "}
      ${waiting && onCancel && !c.cancel_requested && html`<button onClick=${() => onCancel(c)}>${common("cancel")}</button>`}
      <small>${notes.filter(Boolean).join(" · ")}</small>`;
  };
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("command"), cell: (c) => html`<span title=${c.id}><${CommandText} command=${c} /></span>` },
    { title: common("state"), cell: state },
    { title: t("response"), cell: (c) => html`<${Content} text=${c.response} base64=${c.response_base64} />` },
    { title: t("sent"), cell: (c) => html`<${Age} at=${c.sent} /><small>${c.sender}</small>` },
  ];
  return html`
    <${Table} label=${t("commands")} columns=${columns} rows=${commands}
      rowKey=${(/** @type {Sent} */ c) => c.gateway + "/" + c.id} />`;
}
