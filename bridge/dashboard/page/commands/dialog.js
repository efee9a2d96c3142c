// Choosing devices and a command, and confirming their number.
import {
  ApiError, Dialog, Field, Problem, SelectorField, api, get, go, html, post, useApi, useSettled, useState,
} from "../ui/index.js";
import { CommandText, buttonLabel, newID } from "./parts.js";
import { skipText, t } from "./words.js";

/**
 * @typedef {import("./parts.js").Command} Command
 * @typedef {{select: string, command: Command, rate?: number|string, id?: string, scope?: string[]}} Order
 *   A stored schedule has an id, and may have a scope that limits its devices.
 * @typedef {{devices: number, offline: number, skipped: Record<string, number>, names: string[],
 *   buttons: import("./parts.js").Button[], problem?: string}} Preview
 */

const typingMs = 400;

/** @param {Order} order @param {string} select @param {string} [topic] */
const previewURL = (order, select, topic) =>
  api("command-groups/preview", { select, topic: topic?.trim(), schedule: order.scope && order.id });

/** @param {Order} order @returns {string|undefined} */
export const scopeText = ({ scope }) => scope && t("within", { scope: scope.join(t("or")) });

/** @param {Order} order @returns {object} its fields in a request */
function orderBody({ select, command: c, rate }) {
  const command = { ...c, topic: c.topic?.trim(), response_topic: c.response_topic?.trim(), ttl: c.ttl || undefined };
  return { select, command, rate: Number(rate) || undefined };
}

/** @param {{order: Order, onChange: (order: Order) => void}} props */
export function OrderFields({ order, onChange }) {
  const select = useSettled(order.select.trim(), typingMs), c = order.command;
  /** @type {Preview|undefined} */
  const preview = useApi(select && previewURL(order, select)).data;
  const change = (/** @type {Command} */ fields) => onChange({ ...order, command: { ...c, ...fields } });
  const field = (/** @type {keyof Command} */ name) =>
    ({ value: c[name] ?? "", onChange: (/** @type {string} */ value) => change({ [name]: value }) });
  return html`
    <${SelectorField} value=${order.select} required placeholder="place=north model=lamp" title=${t("chooseDevices")}
      onChange=${(/** @type {string} */ text) => onChange({ ...order, select: text })} />
    ${order.scope && html`<p class="soft">${scopeText(order)}</p>`}
    <${Problem} error=${preview?.problem} />
    ${Boolean(preview?.buttons.length) && html`
      <div class="choice command-choice" role="group" aria-label=${t("command")}>
        ${preview?.buttons.map((b) => html`
          <button type="button" aria-pressed=${b.command.payload === c.payload && b.command.topic === c.topic}
            onClick=${() => onChange({ ...order, command: b.command })}>${buttonLabel(b)}</button>`)}
      </div>`}
    <${Field} label=${t("payload")} type="textarea" rows="2" value=${c.payload ?? ""}
      onChange=${(/** @type {string} */ payload) => change({ payload, payload_base64: undefined })} />
    <details>
      <summary>${t("more")}</summary>
      <div class="fields command-options">
        <${Field} label=${t("topic")} hint=${t("topicHint", { name: "{device}" })} ...${field("topic")} />
        <${Field} label=${t("responseTopic")} hint=${t("optional")} ...${field("response_topic")} />
        <${Field} label=${t("ttl")} hint=${t("ttlHint")} placeholder="15m" ...${field("ttl")} />
        <${Field} label=${t("rate")} type="number" min="1" placeholder="500" value=${order.rate ?? ""}
          onChange=${(/** @type {string} */ rate) => onChange({ ...order, rate })} />
      </div>
    </details>`;
}

/** @param {{order: Order, preview: Preview}} props */
function Confirmation({ order, preview: p }) {
  const more = p.devices - p.names.length;
  return html`
    <div class="stack" role="status">
      <p class="command-count">${t("goesTo", { n: p.devices })}</p>
      <p class="soft">${p.names.join(", ")} ${more > 0 && t("andMore", { n: more })}</p>
      <p><${CommandText} command=${order.command} /></p>
      ${p.offline > 0 && html`<p class="notice">${t("offline", { n: p.offline })}</p>`}
      ${Object.entries(p.skipped).map(([code, n]) => html`
        <p class="notice">${t("skipped", { n, why: skipText(code) })}</p>`)}
    </div>`;
}

/**
 * A dialog with two steps: its children, and the confirmation. If the number of devices has changed by then, it shows
 * the new one and asks again. `confirm` is the key of the last button's text, and `note` is shown above that.
 * `custom` replaces the order for another kind of request.
 * @param {{title: string, order: Order, confirm: string, note?: string, onClose: () => void,
 *   onConfirm: (body: object) => Promise<void>, children?: import("../ui/html.js").View,
 *   custom?: {body: object, load: () => Promise<any>, Summary: Function, words: typeof t}}} props
 */
export function ConfirmedDialog({ title, order, custom, confirm, note, onClose, onConfirm, children }) {
  const { body, load, Summary, words } = custom ?? {
    body: orderBody(order), load: () => get(previewURL(order, order.select, order.command.topic)),
    Summary: Confirmation, words: t,
  };
  const [preview, setPreview] = useState(/** @type {Preview|undefined} */ (undefined));
  const [shownAt, setShownAt] = useState(0);
  const review = async () => {
    /** @type {Preview} */
    const fresh = await load();
    if (fresh.problem) throw new Error(fresh.problem);
    setPreview(fresh);
    if (fresh.devices !== preview?.devices) setShownAt(performance.now());
    return fresh;
  };
  const submit = async () => {
    if (!preview) return review().then(() => false);
    try {
      return await onConfirm({ ...body, devices: preview.devices });
    } catch (error) {
      const changed = error instanceof ApiError && error.status === 409 && (await review()).devices !== preview.devices;
      throw changed ? new Error(t("changed")) : error;
    }
  };
  // The second half of a double click must not confirm a number that was not read.
  const unread = useSettled(shownAt, typingMs) !== shownAt;
  return html`
    <${Dialog} title=${title} onClose=${onClose} onSubmit=${submit} disabled=${unread}
      submit=${preview ? words(confirm, { n: preview.devices }) : t("review")}
      actions=${preview && html`<button type="button" onClick=${() => setPreview(undefined)}>${t("back")}</button>`}>
      ${!preview ? children : html`
        <${Summary} order=${order} body=${body} preview=${preview} />${note && html`<p class="soft">${note}</p>`}`}
    <//>`;
}

/** @param {{select?: string, onClose: () => void}} props After sending, it opens the results. */
export function CommandDialog({ select = "", onClose }) {
  const [order, setOrder] = useState(/** @type {Order} */ ({ select, command: {} })), [id] = useState(newID);
  const send = async (/** @type {object} */ body) => {
    await post(api("command-groups"), { ...body, id });
    go("commands/group", { id });
  };
  return html`
    <${ConfirmedDialog} title=${t("sendToGroup")} order=${order} confirm="sendTo" onClose=${onClose} onConfirm=${send}>
      <${OrderFields} order=${order} onChange=${setOrder} />
    <//>`;
}
