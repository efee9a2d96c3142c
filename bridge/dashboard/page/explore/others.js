// Choosing the other devices whose readings the charts of a device also show.
import {
  Dialog, Empty, Field, Problem, api, common, deviceName, html, placeName, searchWords, term, useApi, useSettled,
  useState,
} from "../ui/index.js";
import { t } from "./words.js";

/** @typedef {import("../devices/status.js").Device} Device */

// More lines are hard to distinguish. Explore shows any selection.
const othersMax = 7, candidatesMax = 8, typingMs = 200;

/** @param {string} key @param {string[]} values @returns {string} the selector term that matches any of the values */
export const anyOf = (key, values) => `${key}=${values.map((value) => term("", value).slice(1)).join()}`;

/** @param {{id: string, others: string[], onChange: (ids: string[]) => void}} props */
export function OtherDevices(props) {
  const [open, setOpen] = useState(false), n = props.others.length;
  return html`
    <button type="button" onClick=${() => setOpen(true)}>${n ? t("comparedWith", { n }) : t("compareDevices")}</button>
    ${open && html`<${Chooser} ...${props} onClose=${() => setOpen(false)} />`}`;
}

/** @param {Parameters<typeof OtherDevices>[0] & {onClose: () => void}} props */
function Chooser({ id, others, onChange, onClose }) {
  const [text, setText] = useState(""), q = searchWords(useSettled(text.trim(), typingMs));
  const [chosen, choose] = useState(others), full = chosen.length >= othersMax;
  const kept = useApi(chosen.length > 0 && api("inventory/devices", { select: anyOf("id", chosen) }));
  const found = useApi(api("inventory/devices", { q, limit: candidatesMax }));
  /** @type {Device[]} */
  const all = [...found.data?.devices || [], ...kept.data?.devices || []];
  const listed = all.filter((d, i) => d.id && d.id !== id && all.findIndex((other) => other.id === d.id) === i);
  const option = (/** @type {Device} */ d) => {
    const name = deviceName(d.name, d.display_name), on = chosen.includes(String(d.id));
    return html`
      <label key=${d.id} class="candidate">
        <input type="checkbox" aria-label=${[name, placeName(d.place)].filter(Boolean).join(", ")} checked=${on}
          disabled=${full && !on}
          onChange=${() => choose(on ? chosen.filter((one) => one !== d.id) : [...chosen, String(d.id)])} />
        <span class="grow">${name}</span><small>${placeName(d.place)}</small>
      </label>`;
  };
  return html`
    <${Dialog} title=${t("compareDevices")} submit=${t("show")} onClose=${onClose}
      onSubmit=${async () => onChange(chosen)}>
      <${Field} type="search" label=${common("search")} value=${text} onChange=${setText}
        hint=${t("othersMax", { n: othersMax })} />
      <${Problem} error=${found.error || kept.error} />
      <div role="group" aria-label=${common("devices")}>${listed.map(option)}</div>
      ${found.data && !listed.length && html`<${Empty}>${common("nothing")}<//>`}
    <//>`;
}
