// A device's desired and reported values.
import { Badge, Card, Problem, Table, api, can, common, html, useApi, useState } from "../ui/index.js";
import { Paused, StateBadge, ValuesDialog, refreshMs, valueLine } from "./dialog.js";
import { t } from "./words.js";

/** @param {{id?: string}} props It shows nothing without values, unless the user could set some. */
export function DeviceDesired({ id }) {
  const { data: d, error } = useApi(id ? api("desired/device", { device: id }) : null, refreshMs);
  const [editing, setEditing] = useState(false);
  const names = Object.keys({ ...d?.desired, ...d?.reported }).sort();
  if (!d || !names.length && !d.own.version && !can("command")) return null;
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
    ${can("command") && html`<button type="button" class="small" onClick=${() => setEditing(true)}>${t("set")}</button>`}`;
  return html`
    <${Card} title=${t("title")} actions=${actions}>
      <${Problem} error=${error || d.problem} />
      ${d.state && d.own.paused && html`<${Paused} />`}
      ${names.length ? html`<${Table} label=${t("title")} columns=${columns} rows=${names} />`
        : !d.own.version && html`<p class="soft">${t("none")}</p>`}
      ${d.state && d.state !== "in-sync" && html`
        <p class="soft">${t("hints." + d.state)} ${d.attempts && `(${t("attempts", { n: d.attempts })})`}</p>`}
    <//>
    ${editing && html`<${ValuesDialog} device=${id} setting=${d.own} onClose=${() => setEditing(false)} />`}`;
}
