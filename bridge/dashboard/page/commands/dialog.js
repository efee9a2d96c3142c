// Choosing devices and a command, and confirming their number.
import {
  ApiError, Dialog, Field, Loading, Problem, SelectorField, api, get, go, html, post, selectorText, useEffect,
  useSettled, useState,
} from "../ui/index.js";
import { Offers, actionText, commandOf, countText, narrowed, recognise, useOffers } from "./controls.js";
import { CommandText, newID } from "./parts.js";
import { skipText, t } from "./words.js";

/**
 * @typedef {import("./parts.js").Command} Command
 * @typedef {import("./controls.js").Action} Action
 * @typedef {{select: string, command: Command, action?: Action, custom?: boolean, rate?: number|string, id?: string,
 *   scope?: string[]}} Order Its command is that of an action, which narrows the selection, or a custom one. A stored
 *   schedule has an id, and may have a scope that limits its devices.
 * @typedef {{devices: number, offline: number, skipped: Record<string, number>, names: string[],
 *   problem?: string}} Preview
 */

const typingMs = 400;

/** @param {Order} order @returns {string} the devices that get its command */
const targetsOf = (order) => narrowed(order.select, order.action?.offer?.only);

/** @param {Order} order @returns {string} */
const previewURL = (order) => api("command-groups/preview",
  { select: targetsOf(order), topic: order.command.topic?.trim(), schedule: order.scope && order.id });

/** @param {Order} order @returns {string|undefined} */
export const scopeText = ({ scope }) =>
  scope && t("within", { scope: scope.map((one) => selectorText(one)).join(t("or")) });

/** @param {Order} order @returns {object} its fields in a request */
function orderBody(order) {
  const { command: c, rate } = order;
  const command = { ...c, topic: c.topic?.trim(), response_topic: c.response_topic?.trim(), ttl: c.ttl || undefined };
  return { select: targetsOf(order), command, rate: Number(rate) || undefined };
}

/** @param {{order: Order, onChange: (order: Order) => void}} props */
export function OrderFields({ order, onChange }) {
  const offered = useOffers(useSettled(order.select.trim(), typingMs)), c = order.command;
  // The controls are loaded again for each selection, so the chosen one is found by its command.
  const offer = offered.offers.find((o) => o.only === order.action?.offer?.only);
  const others = order.action && offered.devices !== undefined ? offered.devices - (offer?.devices || 0) : 0;
  const change = (/** @type {Command} */ fields) => onChange({ ...order, command: { ...c, ...fields } });
  const field = (/** @type {keyof Command} */ name) =>
    ({ value: c[name] ?? "", onChange: (/** @type {string} */ value) => change({ [name]: value }) });
  const choose = (/** @type {Action} */ action) =>
    onChange({ ...order, action, custom: false, command: { ttl: c.ttl, ...commandOf(action) } });
  // A custom command that began as an action's keeps its devices, and the selection shows that.
  const setCustom = (/** @type {boolean} */ custom) =>
    onChange({ ...order, custom, select: targetsOf(order), action: undefined });
  return html`
    <${SelectorField} value=${order.select} required=${!order.action?.offer?.only}
      onChange=${(/** @type {string} */ text) => onChange({ ...order, select: text })} />
    ${order.scope && html`<p class="soft">${scopeText(order)}</p>`}
    ${!order.select.trim() && !order.scope && !order.custom && offered.offers.length > 0 && html`
      <p class="soft">${t("everywhere")}</p>`}
    <${Offers} ...${offered} choosing chosen=${offer && recognise(offer.controls, c)} onAction=${choose} />
    ${others > 0 && html`<p class="soft" role="status">${t("leftAlone", { n: others })}</p>`}
    <details open=${order.custom}>
      <summary>${t("more")}</summary>
      <div class="stack command-options">
        <${Field} label=${t("useCustom")} type="checkbox" value=${order.custom} onChange=${setCustom} />
        ${order.custom && html`
          <${Field} label=${t("payload")} type="textarea" rows="2" hint=${t("payloadHint")} value=${c.payload ?? ""}
            onChange=${(/** @type {string} */ payload) => change({ payload, payload_base64: undefined })} />
          <div class="fields">
            <${Field} label=${t("topic")} hint=${t("topicHint", { name: "{device}" })} ...${field("topic")} />
            <${Field} label=${t("responseTopic")} hint=${t("optional")} ...${field("response_topic")} />
          </div>`}
        <div class="fields">
          <${Field} label=${t("ttl")} hint=${t("ttlHint")} placeholder="15m" ...${field("ttl")} />
          <${Field} label=${t("rate")} type="number" min="1" placeholder="500" value=${order.rate ?? ""}
            onChange=${(/** @type {string} */ rate) => onChange({ ...order, rate })} />
        </div>
      </div>
    </details>`;
}

/** @param {{order: Order, preview: Preview}} props */
function Confirmation({ order, preview: p }) {
  const more = p.devices - p.names.length;
  return html`
    <div class="stack" role="status">
      <p class="command-count">
        ${order.action ? t("question", { action: actionText(order.action, p.devices) }) : t("goesTo", { n: p.devices })}
      </p>
      <p class="soft">${p.names.join(", ")} ${more > 0 && t("andMore", { n: more })}</p>
      ${!order.action && html`<div><${CommandText} command=${order.command} /></div>`}
      <${Problem} error=${!p.devices && t("noDevices")} />
      ${p.offline > 0 && html`<p class="notice">${t("offline", { n: p.offline })}</p>`}
      ${Object.entries(p.skipped).map(([code, n]) => html`
        <p class="notice">${t("skipped", { n, why: skipText(code) })}</p>`)}
    </div>`;
}

/**
 * A dialog with two steps: its children, and the confirmation. If the number of devices has changed by then, it shows
 * the new one and asks again. `confirm` is the key of the last button's text, and `note` is shown above that.
 * `custom` replaces the order for another kind of request. With `chosen`, it begins with the confirmation.
 * @param {{title: string, order: Order, confirm: string, note?: string, chosen?: boolean, onClose: () => void,
 *   onConfirm: (body: object) => Promise<void>, children?: import("../ui/html.js").View,
 *   custom?: {body: object, load: () => Promise<any>, Summary: Function, words: typeof t}}} props
 */
export function ConfirmedDialog({ title, order, custom, confirm, note, chosen, onClose, onConfirm, children }) {
  const { body, load, Summary, words } = custom ?? {
    body: orderBody(order), load: () => get(previewURL(order)),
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
  const [skipping, setSkipping] = useState(Boolean(chosen));
  // After a failure, the first step appears, and Continue reports the cause.
  useEffect(() => { if (chosen) review().catch(() => {}).then(() => setSkipping(false)); }, []);
  const submit = async () => {
    if (!custom && !order.action && !order.custom) throw new Error(t("chooseCommand"));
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
    <${Dialog} title=${title} onClose=${onClose} onSubmit=${submit} disabled=${unread || skipping}
      submit=${!preview ? t("review")
        : words(confirm, { n: preview.devices, devices: countText(order?.action?.offer, preview.devices) })}
      actions=${preview && html`<button type="button" onClick=${() => setPreview(undefined)}>${t("back")}</button>`}>
      ${skipping ? html`<${Loading} />` : !preview ? children : html`
        <${Summary} order=${order} body=${body} preview=${preview} />${note && html`<p class="soft">${note}</p>`}`}
    <//>`;
}

/** @param {{select?: string, action?: Action, onClose: () => void}} props After sending, it opens the results. */
export function CommandDialog({ select = "", action, onClose }) {
  const [id] = useState(newID), command = action ? commandOf(action) : {};
  const [order, setOrder] = useState(/** @type {Order} */ ({ select, action, command }));
  const send = async (/** @type {object} */ body) => {
    await post(api("command-groups"), { ...body, id });
    go("commands/group", { id });
  };
  return html`
    <${ConfirmedDialog} title=${t("sendToGroup")} order=${order} confirm="sendTo" chosen=${Boolean(action)}
      onClose=${onClose} onConfirm=${send}>
      <${OrderFields} order=${order} onChange=${setOrder} />
    <//>`;
}
