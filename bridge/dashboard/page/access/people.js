// The roles of users and groups.
import {
  Badge, Card, Dialog, Field, Icon, SelectorField, Table, api, canAll, common, html, moment, post, session, setQuery,
  toast, useApi, useState,
} from "../ui/index.js";
import { Devices, Revoke, RoleField, splitSubject } from "./parts.js";
import { t } from "./words.js";

/** @typedef {{subject: string, role: string, select: string, author?: string, since?: string, fixed?: boolean,
 *   restored?: boolean, pending?: boolean}} Grant */

const nameOf = (/** @type {Grant} */ g) => splitSubject(g.subject)[1];

/** @returns {import("../ui/table.js").Column[]} */
const columns = () => [
  {
    title: t("who"), sort: "who", value: nameOf,
    cell: (g) => html`<strong>${nameOf(g)}</strong><small>${t("kinds." + splitSubject(g.subject)[0])}</small>
      ${g.pending && html`<${Badge} tone="warn">${t("pending")}<//>`}`,
  },
  {
    title: t("role"), sort: "role", value: (g) => g.role,
    cell: (g) => g.role ? t("roles." + g.role)
      : html`<${Badge} tone=${g.restored ? "warn" : ""}>${t(g.restored ? "restored" : "noAccess")}<//>`,
  },
  {
    title: common("devices"), sort: "select", value: (g) => g.select,
    cell: (g) => g.role && html`<${Devices} select=${g.select} />`,
  },
  {
    title: t("since"), class: "extra",
    cell: (g) => g.fixed ? html`<span class="soft">${t("fixed")}</span>`
      : g.since && html`${moment(Date.parse(g.since))}<small>${g.author}</small>`,
  },
  {
    title: common("actions"), class: "tight",
    cell: ({ subject, role, select, fixed }) => role && !fixed && html`
      <${Revoke} what=${`${splitSubject(subject)[1]} (${t("roles." + role)})`} url=${api("grants/revoke")}
        effect=${t("revokeRole", { name: splitSubject(subject)[1], role: t("roles." + role) })}
        body=${{ subject, role, select }} />`,
  },
];

/** @param {{query: Record<string, string>}} props */
export function People({ query }) {
  const { data, error } = useApi(api("grants"), 10000), offered = useApi(api("login")).data;
  const [adding, setAdding] = useState(false), text = (query.q || "").toLowerCase();
  const matches = (/** @type {Grant} */ g) => `${g.subject} ${g.select}`.toLowerCase().includes(text);
  return html`
    <${Card}>
      <div class="toolbar">
        <${Field} label=${common("search")} type="search" value=${query.q || ""}
          onChange=${(/** @type {string} */ q) => setQuery({ q, offset: null }, true)} />
        <span class="grow" />
        <button type="button" class="primary" onClick=${() => setAdding(true)}><${Icon} name="add" />${t("grant")}</button>
      </div>
      <${Table} label=${t("people")} columns=${columns()} rows=${data?.grants.filter(matches)} error=${error}
        position=${query} onChange=${setQuery} rowKey=${(/** @type {Grant} */ g) => JSON.stringify(g)} />
    <//>
    ${data && !data.roles_only && offered?.password && html`<p class="soft">${t("ownPermissions")}</p>`}
    ${adding && offered && html`<${GrantDialog} offered=${offered} onClose=${() => setAdding(false)} />`}`;
}

/** @param {{offered: {password: boolean, sso: boolean}, onClose: () => void}} props */
function GrantDialog({ offered, onClose }) {
  const kinds = [...offered.sso ? ["sso", "group"] : [], ...offered.password ? ["user"] : []];
  const [kind, setKind] = useState(kinds[0]), [name, setName] = useState(""), [role, setRole] = useState("viewer");
  const [select, setSelect] = useState(canAll("administer") ? "" : session.value?.scope?.[0] || "");
  const submit = () => post(api("grants"), { subject: `${kind}:${name}`, role, select })
    .then((saved) => toast(saved.warning ? new Error(t("unverified", { name })) : t("granted", { name })));
  return html`
    <${Dialog} title=${t("grant")} onClose=${onClose} onSubmit=${submit}>
      ${kinds.length > 1 && html`
        <${Field} label=${t("kind")} value=${kind} onChange=${setKind}
          options=${kinds.map((k) => [k, t("kinds." + k)])} />`}
      <${Field} label=${common("name")} required autocapitalize="none" spellcheck=${false} value=${name}
        onChange=${setName} hint=${t("kindHints." + kind)} />
      <${RoleField} value=${role} onChange=${setRole} roles=${["viewer", "operator", "administrator"]} />
      <${SelectorField} value=${select} onChange=${setSelect} />
      ${!select.trim() && html`<p class="notice warn">${t("everything")}</p>`}
    <//>`;
}
