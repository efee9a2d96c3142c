// The table of rules, from the dashboard and from files.
import {
  api, Badge, common, duration, Field, href, html, moment, Problem, SelectorText, selectorText, setQuery, Table,
  useApi,
} from "../ui/index.js";
import { conditionOf, listOf, msOf } from "./definition.js";
import { Severity, whoOf, withinText } from "./text.js";
import { t } from "./words.js";

const refreshMs = 5000;

/** @param {any} r @returns {string} the patterns by which a rule selects devices, besides its selector */
const patternsOf = ({ definition: d }) => [d.zones, d.devices, d.keys, d.filter].flatMap(listOf).join(", ");

/** @param {{rule: any}} props */
export function RuleState({ rule }) {
  if (rule.paused) return html`<${Badge}>${t("paused")}<//>`;
  if (rule.problem) return html`<${Badge} tone="bad" title=${rule.problem}>${t("invalid")}<//>`;
  if (rule.name_in_use) return html`<${Badge} tone="warn" title=${t("clashHelp")}>${t("clash")}<//>`;
  if (!rule.firing) return html`<${Badge} tone="good">${t("watching")}<//>`;
  return html`
    <a class="badge bad" href=${href("alerts", { rule: rule.name })}>${t("firingCount", { n: rule.firing })}</a>`;
}

/** @param {{query: Record<string, string>}} props */
export function RuleTable({ query }) {
  const { data, error } = useApi(api("rules"), refreshMs), q = query.q || "";
  const found = (/** @type {any} */ r) => q.toLowerCase().split(/\s+/)
    .every((word) => [r.name, conditionOf(r.definition), selectorText(r.definition.select), patternsOf(r),
      ...listOf(r.definition.notify)].join(" ").toLowerCase().includes(word));
  const severityOf = (/** @type {any} */ r) => r.definition.severity || "warning";
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("rule"), sort: "name", value: (r) => r.name, cell: (r) => html`
      <a href=${href("alerts/rule", { name: r.name, file: r.file && 1 })}><strong>${r.name}</strong></a>
      <small>${r.problem || conditionOf(r.definition)}</small>` },
    { title: common("devices"), cell: (r) => html`
      ${r.definition.select ? html`<${SelectorText} select=${r.definition.select} /> `
        : !patternsOf(r) && common("allDevices")}${patternsOf(r)}
      ${r.scope && html`<small>${withinText(r.scope)}</small>`}` },
    { title: t("recipients"), cell: ({ definition: d }) => html`
      ${listOf(d.notify).join(", ")}
      ${d.escalateTo && html`
        <small>
          ${t("thenAfter", { names: listOf(d.escalateTo).join(", "), d: duration(msOf(d.escalateAfter)) })}
        </small>`}` },
    { title: t("severity"), class: "tight", sort: "severity",
      value: (r) => ["critical", "warning", "info"].indexOf(severityOf(r)),
      cell: (r) => html`<${Severity} severity=${severityOf(r)} />` },
    { title: common("state"), class: "tight", sort: "firing", value: (r) => -r.firing,
      cell: (r) => html`<${RuleState} rule=${r} />` },
    { title: t("source"), class: "extra", sort: "edited", value: (r) => r.edited || "", cell: (r) => html`
      <span class="soft">${r.file ? t("file") : t("editedBy", { by: whoOf(r.author), t: moment(r.edited) })}</span>` },
  ];
  return html`
    <div class="toolbar">
      <${Field} type="search" label=${common("search")} value=${q}
        onChange=${(/** @type {string} */ text) => setQuery({ q: text, offset: null }, true)} />
    </div>
    <${Problem} error=${data?.problem && t("rulesMissing", { why: data.problem })} />
    <${Table} label=${t("rules")} columns=${columns} error=${error} position=${{ sort: "name", ...query }}
      rows=${data?.rules.map((/** @type {any} */ r) => ({ ...r, definition: r.definition || {} })).filter(found)}
      onChange=${setQuery} empty=${!q && t("noRulesYet")} />`;
}
