// The list of devices, with its filters and the actions on selected devices.
import { CommandDialog } from "../commands/dialog.js";
import { useLayoutEffect } from "../ui/html.js";
import {
  Card, Icon, Page, SelectorField, Table, api, can, canAll, common, download, get, go, html, measureName, pageRows,
  searchWords, setQuery, term, toast, useApi, useEffect, useSettled, useState, whole,
} from "../ui/index.js";
import { BulkDialog, RetireDialog } from "./bulk.js";
import { DuplicatesNotice } from "./duplicates.js";
import { EditDialog } from "./edit.js";
import { ImportDialog } from "./import.js";
import { nameOf, notFoundText, statusWords } from "./status.js";
import { deviceColumns, deviceKey, refreshMs } from "./table.js";
import { deviceTabs } from "./tabs.js";
import { t } from "./words.js";

/** @typedef {import("./status.js").Device} Device */
/** @typedef {Record<string, string|undefined>} Filter the parameters of api/v1/inventory/devices that select */

const statuses = ["all", "alerting", "silent", "new", "expected", "conflicting", "clock", "unplaced", "retired"];

/** @param {Record<string, string>} query of a link to #/found @returns {Record<string, string|undefined>} */
function fromEarlierLink({ q, measure, zone, gateway, silent, unzoned, clock_error: clock }) {
  const select = [zone && term("place", zone), gateway && term("gateway", gateway)].filter(Boolean).join(" ");
  return { q, measure, select, status: silent ? "silent" : unzoned ? "unplaced" : clock ? "clock" : undefined };
}

/** @param {import("../ui/route.js").Route} route */
export function DevicesPage({ path, query: given }) {
  const query = path === "found" ? fromEarlierLink(given) : given;
  const { select, status, measure, box, sort, offset } = query;
  const change = (/** @type {import("../ui/route.js").Values} */ values) => go("devices", { ...query, ...values });
  // Words end at once when they become a chip. A second change of the filter would clear a selection made since.
  const settled = useSettled(query.q || "", 120);
  /** @type {Filter} */
  const filter = { select, status, measure, box, q: searchWords(query.q ? settled : "") };
  const { data, error } = useApi(api("inventory/devices", { ...filter, sort, offset, limit: pageRows }), refreshMs);
  const [typed, setTyped] = useState(select || ""), [dialog, setDialog] = useState("");
  const [chosen, choose] = useState(/** @type {string[]|"all"} */ ([]));
  useEffect(() => setTyped(select || ""), [select]);
  useLayoutEffect(() => choose([]), [JSON.stringify(filter)]);
  const close = () => setDialog("");
  const save = () =>
    get(api("inventory/export", filter)).then(({ csv }) => download("devices.csv", csv, "text/csv"), toast);
  const actions = html`
    <button type="button" onClick=${save}><${Icon} name="download" />${t("export")}</button>
    ${canAll("edit") && html`
      <button type="button" onClick=${() => setDialog("import")}><${Icon} name="upload" />${t("import")}</button>
      <button type="button" class="primary" onClick=${() => setDialog("add")}><${Icon} name="add" />
        ${t("add")}</button>`}`;
  const removable = (/** @type {string} */ name, /** @type {string} */ text) => html`
    <button type="button" aria-pressed="true" aria-label=${t("clearFilter", { name: text })}
      onClick=${() => change({ [name]: null, offset: null })}>${text}<${Icon} name="close" /></button>`;
  const selecting = can("edit") || can("command");
  return html`
    <${Page} title=${common("devices")} actions=${actions} tabs=${deviceTabs()}>
      <${DuplicatesNotice} />
      <${Card}>
        <div class="device-filters">
          <div role="search">
            <${SelectorField} label=${common("search")} value=${typed} onChange=${setTyped} search=${query.q || ""}
              onSearch=${(/** @type {string} */ q) => setQuery({ q, offset: null }, true)}
              onCommit=${(/** @type {string} */ text) => text !== (select || "") &&
                change({ select: text, q: null, offset: null })} />
          </div>
          <div class="chips" role="group" aria-label=${common("state")}>
            ${statuses.filter((s) => s === "all" || s === status || data?.counts[s]).map((s) => html`
              <button key=${s} type="button" aria-pressed=${s === (status || "all")}
                onClick=${() => change({ status: s !== "all" && s, offset: null })}>
                ${statusWords("many." + s)} <span class="soft">${data && whole(data.counts[s] || 0)}</span>
              </button>`)}
            ${measure && removable("measure", t("withMeasure", { name: measureName(measure) }))}
            ${box && removable("box", t("inView"))}
          </div>
        </div>
        <${Table} label=${common("devices")} rows=${data?.devices} total=${data?.total} error=${error}
          columns=${[selecting && selectColumn(data?.devices || [], chosen, choose), ...deviceColumns(measure)]}
          position=${{ sort: sort || "name", offset }} onChange=${path === "found" ? change : setQuery}
          rowKey=${deviceKey} empty=${notFoundText(t("none"))} />
        <${Selection} filter=${filter} total=${data?.total || 0} chosen=${chosen} choose=${choose} />
      <//>
      ${dialog === "import" && html`<${ImportDialog} onClose=${close} />`}
      ${dialog === "add" && html`<${EditDialog} onClose=${close} />`}
    <//>`;
}

/**
 * @param {Device[]} devices @param {string[]|"all"} chosen @param {(ids: string[]) => void} choose
 * @returns {import("../ui/table.js").Column}
 */
function selectColumn(devices, chosen, choose) {
  const page = devices.flatMap((d) => d.id || []), ids = chosen === "all" ? page : chosen;
  const box = (/** @type {string[]} */ these, /** @type {string} */ label) => {
    const checked = these.length > 0 && these.every((id) => ids.includes(id));
    const others = ids.filter((id) => !these.includes(id));
    return html`
      <input type="checkbox" aria-label=${label} checked=${checked}
        onChange=${() => choose(checked ? others : [...others, ...these])} />`;
  };
  return {
    title: "", class: "tight", head: box(page, t("selectPage")),
    cell: (d) => d.id && box([d.id], t("select", { name: nameOf(d) })),
  };
}

/** @param {{filter: Filter, total: number, chosen: string[]|"all", choose: (ids: string[]|"all") => void}} props */
function Selection({ filter, total, chosen, choose }) {
  // A dialog keeps the list as it was when the user opened it.
  const [open, setOpen] = useState(/** @type {{kind: string, list: Filter, count: number}|null} */ (null));
  const count = chosen === "all" ? total : chosen.length, retired = filter.status === "retired";
  const list = chosen === "all" ? filter : { select: `id=${chosen.join()} state=*` };
  const onlySelector = Object.entries(list).every(([name, value]) => name === "select" || !value);
  const button = (/** @type {string} */ kind, /** @type {string} */ text, primary = false) => html`
    <button type="button" class=${primary ? "primary" : ""} onClick=${() => setOpen({ kind, list, count })}>
      ${text}</button>`;
  const props = { ...open, onClose: () => setOpen(null), onDone: () => choose([]) };
  return html`
    ${count > 0 && html`
      <div class="selection row" role="group" aria-label=${t("selected", { n: count })}>
        <strong aria-live="polite">${t("selected", { n: count })}</strong>
        ${count < total && html`
          <button type="button" class="quiet" onClick=${() => choose("all")}>${t("selectAll", { n: total })}</button>`}
        <button type="button" class="quiet" onClick=${() => choose([])}>${t("clear")}</button>
        <span class="grow" />
        ${can("command") && onlySelector && !retired && button("command", t("command"))}
        ${can("edit") && [button(retired ? "restore" : "retire", t(retired ? "restore" : "retire")),
          button("edit", common("edit"), true)]}
      </div>`}
    ${open?.kind === "edit" && html`<${BulkDialog} ...${props} />`}
    ${open?.kind.startsWith("re") && html`<${RetireDialog} ...${props} action=${open.kind} />`}
    ${open?.kind === "command" && html`
      <${CommandDialog} select=${chosen === "all" ? open.list.select || "*" : `id=${chosen.join()}`}
        onClose=${props.onClose} />`}`;
}
