// The audit trail.
import { actionOf, actionText, useOffers } from "../commands/controls.js";
import { correctionName } from "../explore/correct.js";
import {
  Badge, Card, Field, Problem, SelectorText, Table, api, common, href, html, measureName, setQuery, term, timeFormat,
  useApi, useSettled,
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

/** @typedef {import("../commands/controls.js").Offer} Offer */

/**
 * A request may have been rejected for its form, so its fields can be of any type.
 * @param {string} path @param {any} body @param {Offer[]} offers
 * @returns {[string, unknown][]} what a command or a correction did, which the entry's changes do not have
 */
function particularsOf(path, body, offers) {
  const text = (/** @type {unknown} */ v) => typeof v === "string" || typeof v === "number" ? String(v) : "";
  if (path.endsWith("/command-groups")) {
    const command = { payload: text(body.command?.payload), topic: text(body.command?.topic) };
    const action = actionOf(offers, { select: text(body.select), command });
    return [[t("particulars.command"), action ? actionText(action) : command.payload]];
  }
  if (!path.endsWith("/history/corrections")) return [];
  const times = [body.at, body.from, body.to].map(text).filter(Boolean).join(" – ").replace(/(\d)T/g, "$1 ");
  return [
    [common("device"), text(body.device) && html`<${SelectorText} select=${term("id", text(body.device))} />`],
    [common("measure"), measureName(text(body.measure))],
    [t("particulars.correction"), text(body.action) && correctionName(text(body.action))],
    [t("particulars.period"), times && `${times} ${text(body.timezone)}`],
    [t("particulars.value"), `${text(body.value)} ${text(body.unit)}`.trim()],
    [t("particulars.reason"), text(body.reason)],
  ];
}

/** @param {import("./sentences.js").Entry & {omitted?: number, offers: Offer[]}} entry */
function Change(entry) {
  const { path, request, omitted, changes = [] } = entry, more = changes.slice(changesShown), body = parsed(request);
  const text = body === undefined ? request : JSON.stringify(body, null, 2);
  const particulars = particularsOf(path, body ?? {}, entry.offers).filter(([, value]) => value);
  return html`
    <div class="change">
      <p>${sentenceOf(entry)}</p>
      ${particulars.length > 0 && html`
        <ul>
          ${particulars.map(([name, value]) => html`
            <li><span class="soft">${name}${common("colon")}</span>${value}</li>`)}
        </ul>`}
      <${Changes} lines=${changes.slice(0, changesShown)} />
      <details>
        <summary>${more.length ? t("moreChanges", { n: more.length }) : t("details")}</summary>
        <${Changes} lines=${more} />
        <pre tabindex="0">${`POST ${path} (${entry.status})\n${text}`}${omitted && t("omitted", { n: omitted })}</pre>
      </details>
    </div>`;
}

/** @param {Offer[]} offers @returns {import("../ui/table.js").Column[]} */
const columns = (offers) => [
  {
    title: t("time"), class: "tight",
    cell: (e) => timeFormat({ dateStyle: "medium", timeStyle: "medium" }).format(Date.parse(e.time)),
  },
  { title: t("change"), cell: (e) => html`<${Change} ...${e} offers=${offers} />` },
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
      : html`<${Badge} tone="warn">${t(status === 403 ? "refused" : "failed")}<//>`,
  },
];

/** @param {{query: Record<string, string>}} props */
export function Audit({ query: { q = "", before } }) {
  const { data, error } = useApi(api("audit", { q: useSettled(q, typingMs), before })), { offers } = useOffers();
  return html`
    <${Card}>
      <div class="toolbar">
        <${Field} label=${common("search")} type="search" value=${q}
          onChange=${(/** @type {string} */ text) => setQuery({ q: text, before: null }, true)} />
      </div>
      <${Problem} error=${data?.problem} />
      <${Table} label=${t("audit")} columns=${columns(offers)} rows=${data?.entries} error=${error}
        empty=${t("noEntries")} />
      ${(before || data?.before) && html`
        <div class="pager row">
          <span class="grow" />
          ${before && html`<a class="button" href=${href("access/audit", { q })}>${t("newest")}</a>`}
          ${data?.before && html`<a class="button" href=${href("access/audit", { q, before: data.before })}>${t("older")}</a>`}
        </div>`}
    <//>`;
}
