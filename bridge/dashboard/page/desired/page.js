// The devices that differ from their desired values, and the values of selectors.
import { deviceTabs } from "../devices/tabs.js";
import {
  Card, Dialog, Field, Icon, IconButton, Page, Problem, SelectorText, Table, api, can, common, deviceHref, href, html,
  pageRows, placeName, post, selectorText, setQuery, useApi, useState, whole,
} from "../ui/index.js";
import { Paused, StateBadge, ValuesDialog, lines, refreshMs, tones } from "./dialog.js";
import { t } from "./words.js";

/** @typedef {import("./dialog.js").Setting} Setting */

/** @param {import("../ui/route.js").Route} route */
export function DesiredPage({ query }) {
  const [adding, setAdding] = useState(false);
  const add = can("command") && html`
    <button class="primary" onClick=${() => setAdding(true)}><${Icon} name="add" />${t("set")}</button>`;
  return html`
    <${Page} title=${common("devices")} tabs=${deviceTabs()} actions=${add}>
      <${Differing} query=${query} />
      <${Selections} />
      ${adding && html`<${ValuesDialog} onClose=${() => setAdding(false)} />`}
    <//>`;
}

/** @param {{query: Record<string, string>}} props */
function Differing({ query }) {
  const { state = "", select, offset } = query;
  const { data, error } = useApi(api("desired/devices", { state, select, offset, limit: pageRows }), refreshMs);
  const states = Object.keys(tones).map((s) => [s, `${t("states." + s)} (${whole(data?.counts[s] || 0)})`]);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: common("device"), cell: (d) => html`<a href=${deviceHref({ id: d.id })}>${d.name}</a>` },
    { title: common("place"), class: "extra", cell: (d) => d.place && placeName(d.place) },
    { title: common("state"), cell: (d) => html`<${StateBadge} state=${d.state} />` },
    { title: t("difference"), cell: (d) => lines(d.delta).join(", ") },
  ];
  return html`
    <${Problem} error=${data?.problem} />
    ${data?.paused && html`<${Paused} />`}
    <${Card} title=${t("differing")}>
      <div class="toolbar">
        <${Field} label=${common("state")} value=${state} options=${[["", t("allDiffering")], ...states]}
          onChange=${(/** @type {string} */ chosen) => setQuery({ state: chosen, offset: null })} />
      </div>
      <${Table} label=${t("differing")} columns=${columns} rows=${data?.devices} total=${data?.total} error=${error}
        position=${query} onChange=${setQuery} rowKey=${(/** @type {{id: string}} */ d) => d.id}
        empty=${!data?.problem && t(state ? "noMatch" : "noneDiffer")} />
    <//>`;
}

function Selections() {
  const { data, error } = useApi(api("desired"), refreshMs);
  const [edited, setEdited] = useState(/** @type {Setting|undefined} */ (undefined));
  const [deleted, setDeleted] = useState(/** @type {Setting|undefined} */ (undefined));
  /** @type {(import("../ui/table.js").Column|false)[]} */
  const columns = [
    { title: common("devices"), cell: (s) => html`
      <a href=${href("devices", { select: s.select })}><${SelectorText} select=${s.select} /></a>` },
    { title: t("values"), cell: (s) => lines(s.values).join(", ") },
    { title: t("author"), class: "extra", cell: (s) => s.author },
    can("command") && { title: common("actions"), class: "tight", cell: (s) => html`
      <div class="row command-actions">
        <${IconButton} icon="edit" label=${common("edit")} onClick=${() => setEdited(s)} />
        <${IconButton} icon="delete" label=${common("delete")} onClick=${() => setDeleted(s)} />
      </div>` },
  ];
  return html`
    <${Card} title=${t("selections")}>
      <${Table} label=${t("selections")} columns=${columns} rows=${data?.selections} error=${error}
        rowKey=${(/** @type {Setting} */ s) => s.id} empty=${t("noSelections")} />
      ${data?.selections.length > 1 && html`<p class="soft">${t("order")}</p>`}
    <//>
    ${edited && html`<${ValuesDialog} setting=${edited} onClose=${() => setEdited(undefined)} />`}
    ${deleted && html`
      <${Dialog} title=${t("deleteTitle", { name: selectorText(deleted.select) })} submit=${common("delete")} danger
        onSubmit=${() => post(api("desired"), { id: deleted.id, version: deleted.version, values: {}, replace: true })}
        onClose=${() => setDeleted(undefined)}><p>${t("deleteQuestion")}</p><//>`}`;
}
