// A device's desired and reported values.
import { Badge, Card, Problem, Table, api, can, common, html, useApi, useState } from "../ui/index.js";
import { Paused, StateBadge, ValuesDialog, refreshMs, valueLine } from "./dialog.js";
import { t } from "./words.js";

/** @typedef {{id?: string, data: any, error?: Error, applies: boolean}} Desired `applies`: the device has values. */

/** @param {string} [id] @returns {Desired} */
export function useDesired(id) {
  const { data, error } = useApi(id ? api("desired/device", { device: id }) : null, refreshMs);
  return { id, data, error, applies: Boolean(data) && (namesOf(data).length > 0 || data.own.version > 0) };
}

/** @param {any} d @returns {string[]} */
const namesOf = (d) => Object.keys({ ...d.desired, ...d.reported }).sort();

/** @param {{desired: Desired}} props */
export function DesiredButton({ desired: { id, data: d } }) {
  const [editing, setEditing] = useState(false);
  return Boolean(d) && can("command") && html`
    <button type="button" class="small" onClick=${() => setEditing(true)}>${t("set")}</button>
    ${editing && html`
      <${ValuesDialog} device=${id} setting=${d.own} known=${{ ...d.reported, ...d.desired }}
        onClose=${() => setEditing(false)} />`}`;
}

/** @param {{desired: Desired}} props It shows nothing for a device without values. */
export function DeviceDesired({ desired }) {
  const { data: d, error } = desired;
  if (!desired.applies) return null;
  const names = namesOf(d);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: common("name"), cell: (name) => name },
    { title: t("desired"), cell: (name) => html`
      ${valueLine(d.desired?.[name])}${name in d.own.values && html`<small>${t("own")}</small>`}` },
    { title: t("reported"), cell: (name) => name in (d.delta || {})
      ? html`<${Badge} tone="warn" title=${t("states.differs")}>${valueLine(d.reported?.[name])}<//>`
      : valueLine(d.reported?.[name]) },
  ];
  const actions = html`
    ${d.state && !error && html`<${StateBadge} state=${d.state} />`}
    <${DesiredButton} desired=${desired} />`;
  return html`
    <${Card} title=${t("title")} actions=${actions}>
      <${Problem} error=${error || d.problem} />
      ${d.state && d.own.paused && html`<${Paused} />`}
      ${names.length > 0 && html`<${Table} label=${t("title")} columns=${columns} rows=${names} />`}
      ${d.state && d.state !== "in-sync" && html`
        <p class="soft">${t("hints." + d.state)} ${d.attempts && `(${t("attempts", { n: d.attempts })})`}</p>`}
    <//>`;
}
