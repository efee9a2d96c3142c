// The audit trail.
import {
  Badge, Card, Field, Problem, Table, api, common, href, html, setQuery, timeFormat, useApi, useSettled,
} from "../ui/index.js";
import { splitSubject } from "./parts.js";
import { t } from "./words.js";

const typingMs = 300, summaryLength = 120;

/** @param {string} request @returns {unknown} the request itself if it was cut */
function parsed(request) {
  try {
    return JSON.parse(request);
  } catch {
    return request;
  }
}

/** @param {unknown} value @returns {string[]} its texts, which name what was changed */
const textsOf = (value) => typeof value === "string" ? [value] : Object.values(value ?? {}).flatMap(textsOf);

/** @param {{path: string, request: string, omitted?: number, changes?: string[]}} entry */
function Change({ path, request, omitted, changes = [] }) {
  const body = parsed(request), summary = textsOf(changes.length ? changes : body).filter(Boolean).join(" · ");
  return html`
    <details class="change">
      <summary>
        <strong>${t("changes." + path.replace(/^\/(api\/v1\/)?/, ""))}</strong>${" "}
        <span class="soft">${summary.length > summaryLength ? summary.slice(0, summaryLength) + "…" : summary}</span>
      </summary>
      ${changes.length > 0 && html`<pre>${changes.join("\n")}</pre>`}
      <pre>${`POST ${path}\n`}${omitted ? request + t("omitted", { n: omitted }) : JSON.stringify(body, null, 2)}</pre>
    </details>`;
}

/** @returns {import("../ui/table.js").Column[]} */
const columns = () => [
  {
    title: t("time"), class: "tight",
    cell: (e) => timeFormat({ dateStyle: "medium", timeStyle: "medium" }).format(Date.parse(e.time)),
  },
  {
    title: t("author"),
    cell: (e) => {
      const [kind, id] = splitSubject(e.caller || "");
      return html`${e.author || t("anonymous")}<small>${kind === "token" && t("byToken", { id }) + ", "}${e.address}</small>`;
    },
  },
  { title: t("change"), cell: (e) => html`<${Change} ...${e} />` },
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
