// The audit trail.
import {
  Badge, Card, Field, Problem, Table, api, common, href, html, setQuery, timeFormat, useApi, useSettled,
} from "../ui/index.js";
import { splitSubject } from "./parts.js";
import { changeOf, parsed, sentenceOf } from "./sentences.js";
import { t } from "./words.js";

const typingMs = 300, changesShown = 3;

/** @param {{lines: string[]}} props */
const Changes = ({ lines }) => lines.length > 0 && html`
  <ul>
    ${lines.map(changeOf).map(({ name, result, fields }) => html`
      <li>
        ${fields.length ? html`<strong>${name}</strong>` : name}${result && ` (${result})`}
        ${fields.map(({ field, before, after }) => html`
          ${" "}<span>
            <span class="soft">${field}${common("colon")}</span>
            ${before && html`<del>${before}</del>`}${before && after && " → "}${after}
          </span>`)}
      </li>`)}
  </ul>`;

/** @param {import("./sentences.js").Entry & {omitted?: number}} entry */
function Change(entry) {
  const { path, request, omitted, changes = [] } = entry, more = changes.slice(changesShown), body = parsed(request);
  const text = body === undefined ? request : JSON.stringify(body, null, 2);
  return html`
    <div class="change">
      <p>${sentenceOf(entry)}</p>
      <${Changes} lines=${changes.slice(0, changesShown)} />
      <details>
        <summary>${more.length ? t("moreChanges", { n: more.length }) : t("details")}</summary>
        <${Changes} lines=${more} />
        <pre tabindex="0">${`POST ${path}\n${text}`}${omitted && t("omitted", { n: omitted })}</pre>
      </details>
    </div>`;
}

/** @returns {import("../ui/table.js").Column[]} */
const columns = () => [
  {
    title: t("time"), class: "tight",
    cell: (e) => timeFormat({ dateStyle: "medium", timeStyle: "medium" }).format(Date.parse(e.time)),
  },
  { title: t("change"), cell: (e) => html`<${Change} ...${e} />` },
  {
    title: t("from"), class: "tight extra",
    cell: (e) => {
      const [kind, id] = splitSubject(e.caller || "");
      return html`
        <span class="soft">${e.address}</span>${kind === "token" && html`<small>${t("byToken", { id })}</small>`}`;
    },
  },
  {
    title: t("result"), class: "tight",
    cell: ({ status }) => status < 300 ? html`<${Badge} tone="good">${t("done")}<//>`
      : html`<${Badge} tone="warn">${t(status === 403 ? "refused" : "failed", { status })}<//>`,
  },
];

/** @param {{query: Record<string, string>}} props */
export function Audit({ query: { q = "", before } }) {
  const { data, error } = useApi(api("audit", { q: useSettled(q, typingMs), before }));
  return html`
    <${Card}>
      <div class="toolbar">
        <${Field} label=${common("search")} type="search" value=${q}
          onChange=${(/** @type {string} */ text) => setQuery({ q: text, before: null }, true)} />
      </div>
      <${Problem} error=${data?.problem} />
      <${Table} label=${t("audit")} columns=${columns()} rows=${data?.entries} error=${error} empty=${t("noEntries")} />
      ${(before || data?.before) && html`
        <div class="pager row">
          <span class="grow" />
          ${before && html`<a class="button" href=${href("access/audit", { q })}>${t("newest")}</a>`}
          ${data?.before && html`<a class="button" href=${href("access/audit", { q, before: data.before })}>${t("older")}</a>`}
        </div>`}
    <//>`;
}
