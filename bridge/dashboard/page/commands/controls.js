// The controls of devices: buttons and sliders that stand for commands.
import {
  Problem, api, canAll, common, href, html, language, number, quantity, useApi, useId, useState,
} from "../ui/index.js";
import { t } from "./words.js";

/**
 * @typedef {import("./parts.js").Command} Command
 * @typedef {{en: string, fr: string}} Text
 * @typedef {{min: number, max: number, step: number, unit?: string}} Range
 * @typedef {{label: Text, command: Command, range?: Range}} Control
 * @typedef {{model?: string, version?: number, plural: Text, only: string, devices: number, controls: Control[]}} Offer
 *   `only` is the selector term for the devices that have the controls.
 * @typedef {{control: Control, value?: number, offer?: Offer}} Action A control, with the value of a slider.
 */

const placeholder = "{value}", valueDecimals = 6;

/** @param {Text} text @returns {string} */
export const localText = (text) => text[language.value] || text.en || text.fr;

/** @param {Offer|undefined} offer @param {number} n @returns {string} such as "6 lamps" */
export function countText(offer, n) {
  const plural = offer && localText(offer.plural);
  return plural && n > 1 ? `${number(n)} ${plural}` : common("deviceCount", { n });
}

/** @param {Action} action @param {number} [n] @returns {string} such as "Switch on", or "Switch on 6 lamps" */
export function actionText({ control, value = 0, offer }, n) {
  const name = localText(control.label), devices = n === undefined ? "" : countText(offer, n);
  if (!control.range) return `${name} ${devices}`.trim();
  return t(devices ? "sliderFor" : "slider",
    { name, devices, value: quantity(value, control.range.unit, valueDecimals) });
}

/** @param {Action} action @returns {Command} */
export const commandOf = ({ control: { command, range }, value }) =>
  range ? { ...command, payload: command.payload?.replace(placeholder, String(value)) } : command;

/**
 * A command is named by what it sends, so a name is never wrong, even after its control was changed.
 * @param {Control[]} controls @param {Command} command @returns {Action|undefined}
 */
export function recognise(controls, { payload = "", payload_base64: binary, topic }) {
  if (binary || typeof payload !== "string") return undefined;
  const candidates = controls.filter((c) => (c.command.topic || "") === (topic || ""));
  const button = candidates.find((c) => !c.range && c.command.payload === payload);
  if (button) return { control: button };
  return candidates.map((control) => {
    const [before, after = ""] = String(control.command.payload).split(placeholder);
    return { control, value: parseFloat(payload.slice(before.length, payload.length - after.length)) };
  }).find((action) => action.control.range && !isNaN(action.value) && commandOf(action).payload === payload);
}

/** @param {string} select @param {string} [term] @returns {string} the selector, ending in the term */
export const narrowed = (select, term) =>
  !term || ` ${select}`.endsWith(" " + term) ? select : `${select} ${term}`.trim();

/** @param {Offer[]} offers @param {{select: string, command: Command}} order @returns {Action|undefined} */
export function actionOf(offers, { select, command }) {
  const selected = (/** @type {Offer} */ o) => ` ${select} `.toLowerCase().includes(` ${o.only} `.toLowerCase());
  for (const offer of offers.filter((o) => !o.model || selected(o))) {
    const action = recognise(offer.controls, command);
    if (action) return { ...action, offer };
  }
  return undefined;
}

/**
 * @param {string} [select]
 * @returns {{offers: Offer[], devices?: number, error?: Error}} those with controls; `devices` once they are loaded
 */
export function useOffers(select) {
  const { data, error, loading } = useApi(api("controls", { select }));
  const offers = (data?.offers || []).filter((/** @type {Offer} */ o) => o.controls.length > 0);
  return { offers, devices: loading ? undefined : data?.devices, error };
}

/**
 * With `choosing`, the buttons only mark the action `chosen`, and moving a slider chooses it.
 * @param {{controls: Control[], offer?: Offer, choosing?: boolean, chosen?: Action,
 *   onAction: (action: Action) => void}} props
 */
export function Controls({ controls, offer, choosing, chosen, onAction }) {
  const button = (/** @type {Action} */ action, /** @type {string} */ text) => html`
    <button type="button" aria-pressed=${choosing ? chosen?.control === action.control : undefined}
      onClick=${(/** @type {MouseEvent} */ e) => e.detail > 1 || onAction(action)}>${text}</button>`;
  return html`
    <div class="controls">
      ${controls.filter((c) => !c.range).map((control) =>
        button({ control, offer }, actionText({ control, offer }, offer?.devices)))}
      ${controls.filter((c) => c.range).map((control) => html`
        <${Slider} key=${control.command.payload} control=${control} offer=${offer} button=${button}
          initial=${chosen?.control === control ? chosen.value : undefined} onMove=${choosing && onAction} />`)}
    </div>`;
}

/**
 * Only its button sends the value, so that dragging does not send a command for each step.
 * @param {{control: Control, offer?: Offer, initial?: number, onMove?: false|((action: Action) => void),
 *   button: (action: Action, text: string) => unknown}} props
 */
function Slider({ control, offer, initial, onMove, button }) {
  const { min, max, step, unit } = /** @type {Range} */ (control.range), id = useId();
  const middle = Number((min + Math.round((max - min) / 2 / step) * step).toFixed(valueDecimals));
  const [value, setValue] = useState(initial ?? middle), text = quantity(value, unit, valueDecimals);
  const moved = (/** @type {any} */ e) => {
    setValue(e.target.valueAsNumber);
    if (onMove) onMove({ control, offer, value: e.target.valueAsNumber });
  };
  return html`
    <div class="slider" role="group" aria-labelledby=${id + "l"}>
      <label id=${id + "l"} for=${id}>${localText(control.label)}</label>
      <input id=${id} type="range" min=${min} max=${max} step=${step} value=${value} aria-valuetext=${text}
        onInput=${moved} />
      ${button({ control, offer, value },
        t(offer ? "setAll" : "setOne", { value: text, devices: offer && countText(offer, offer.devices) }))}
    </div>`;
}

/**
 * The controls of a selection, model by model.
 * @param {ReturnType<typeof useOffers> & {choosing?: boolean, chosen?: Action,
 *   onAction: (action: Action) => void}} props
 */
export function Offers({ offers, devices, error, ...props }) {
  const used = offers.filter((o) => o.devices > 0);
  return html`
    <${Problem} error=${error} />
    ${used.map((offer) => html`
      <fieldset key=${offer.only}>
        <legend class=${used.length > 1 ? "" : "unseen"}>${offer.model || countText(offer, offer.devices)}</legend>
        <${Controls} controls=${offer.controls} offer=${offer} ...${props} />
      </fieldset>`)}
    ${devices !== undefined && devices > 0 && !used.length && html`
      <p class="notice info">
        ${t("noControls", { n: devices })}${" "}
        ${canAll("administer") ? html`<a href=${href("commands/controls")}>${t("define")}</a>` : t("askAdministrator")}
      </p>`}`;
}
