// The users and groups with their roles, and the dialogs that add them.
import {
  Badge, Card, Dialog, Field, Icon, SelectorField, SelectorText, Table, api, canAll, common, href, html, moment, post,
  session, setQuery, toast, useApi, useState,
} from "../ui/index.js";
import { RevokeRole, RoleField, SecretDialog, splitSubject } from "./parts.js";
import { t } from "./words.js";

/** @typedef {{subject: string, role: string, select: string, author?: string, since?: string, fixed?: boolean,
 *   restored?: boolean, pending?: boolean, disabled?: boolean, unlimited?: boolean}} Grant */

const nameOf = (/** @type {Grant} */ g) => splitSubject(g.subject)[1];
const personHref = (/** @type {Grant} */ g) => href("access/people", { person: g.subject });
const allRoles = ["viewer", "operator", "administrator"];

/** @param {{grants: Grant[], without_role?: string[]}} [list] of api/v1/grants @returns {Grant[]} */
export const rowsOf = (list) => [...list?.grants || [],
  ...(list?.without_role || []).map((name) => ({ subject: "user:" + name, role: "", select: "", unlimited: true }))];

/** @param {Partial<Grant>} g */
export const StateBadges = (g) => html`
  ${g.disabled && html`<${Badge} tone="bad">${t("disabled")}<//>`}
  ${g.pending && html`<${Badge} tone="warn">${t("pending")}<//>`}`;

/** @returns {import("../ui/table.js").Column[]} */
const columns = () => [
  {
    title: t("who"), sort: "who", value: nameOf,
    cell: (g) => html`
      <a href=${personHref(g)}><strong>${nameOf(g)}</strong></a> <${StateBadges} ...${g} />
      <small>${t("kinds." + splitSubject(g.subject)[0])}</small>`,
  },
  {
    title: t("role"), sort: "role", value: (g) => g.role,
    cell: (g) => g.role ? t("roles." + g.role) : html`
      <${Badge} tone=${g.restored || g.unlimited ? "warn" : ""}>
        ${t(g.restored ? "restored" : g.unlimited ? "unlimited" : "noAccess")}
      <//>`,
  },
  {
    title: common("devices"), sort: "select", value: (g) => g.select,
    cell: (g) => (g.role || g.unlimited) && html`<${SelectorText} select=${g.select} />`,
  },
  {
    title: t("since"), class: "extra",
    cell: (g) => g.fixed ? html`<span class="soft">${t("fixed")}</span>`
      : g.since && html`${moment(Date.parse(g.since))}<small>${g.author}</small>`,
  },
  {
    title: common("actions"), class: "tight",
    cell: (g) => html`
      <a class="button" href=${personHref(g)} aria-label=${t("manageOf", { name: nameOf(g) })}>${t("manage")}</a>
      ${" "}<${RevokeRole} ...${g} />`,
  },
];

/** @param {{query: Record<string, string>}} props */
export function People({ query }) {
  const { data, error } = useApi(api("grants"), 10000), offered = useApi(api("login")).data;
  const [dialog, setDialog] = useState(""), text = (query.q || "").toLowerCase(), close = () => setDialog("");
  const [created, setCreated] = useState(/** @type {{name: string, password: string}|null} */ (null));
  const matches = (/** @type {Grant} */ g) => `${g.subject} ${g.select}`.toLowerCase().includes(text);
  const creates = offered?.password && canAll("administer");
  return html`
    <${Card}>
      <div class="toolbar">
        <${Field} label=${common("search")} type="search" value=${query.q || ""}
          onChange=${(/** @type {string} */ q) => setQuery({ q, offset: null }, true)} />
        <span class="grow" />
        <button type="button" class=${creates ? "" : "primary"} onClick=${() => setDialog("grant")}>
          ${t("grant")}
        </button>
        ${creates && html`
          <button type="button" class="primary" onClick=${() => setDialog("create")}>
            <${Icon} name="add" />${t("createLogin")}
          </button>`}
      </div>
      <${Table} label=${t("people")} columns=${columns()} rows=${data && rowsOf(data).filter(matches)} error=${error}
        position=${{ sort: "who", ...query }} onChange=${setQuery}
        rowKey=${(/** @type {Grant} */ g) => JSON.stringify(g)} />
    <//>
    ${data && !data.roles_only && offered?.password && html`<p class="soft">${t("ownPermissions")}</p>`}
    ${dialog === "grant" && offered && html`<${GrantDialog} offered=${offered} onClose=${close} />`}
    ${dialog === "create" && html`<${LoginDialog} onCreated=${setCreated} onClose=${close} />`}
    ${created && !dialog && html`
      <${SecretDialog} user=${created.name} secret=${created.password} onClose=${() => setCreated(null)} />`}`;
}

/** @param {{role: string, select: string, onRole: (role: string) => void, onSelect: (text: string) => void}} props */
const Permissions = ({ role, select, onRole, onSelect }) => html`
  <${RoleField} value=${role} onChange=${onRole} roles=${allRoles} />
  <${SelectorField} value=${select} onChange=${onSelect} />
  ${!select.trim() && html`<p class="notice warn">${t("everything")}</p>`}`;

/** @param {{onCreated: (login: {name: string, password: string}) => void, onClose: () => void}} props */
function LoginDialog({ onCreated, onClose }) {
  const [name, setName] = useState(""), [role, setRole] = useState("viewer"), [select, setSelect] = useState("");
  const submit = () => post(api("logins"), { name: name.trim(), role, select }).then(onCreated, (error) => {
    throw error.message.includes("already exists") ? new Error(t("taken", { name })) : error;
  });
  return html`
    <${Dialog} title=${t("createLogin")} submit=${t("create")} onClose=${onClose} onSubmit=${submit}>
      <${Field} label=${t("userName")} required autocapitalize="none" spellcheck=${false} maxlength="100" value=${name}
        pattern=${String.raw`\s*[\p{L}\p{N}][\p{L}\p{N}._@\-]*\s*`} onChange=${setName} hint=${t("userNameHint")} />
      <${Permissions} role=${role} select=${select} onRole=${setRole} onSelect=${setSelect} />
    <//>`;
}

/** @param {{offered?: {password: boolean, sso: boolean}, subject?: string, onClose: () => void}} props one of both */
export function GrantDialog({ offered, subject, onClose }) {
  const kinds = [...offered?.sso ? ["sso", "group"] : [], ...offered?.password ? ["user"] : []];
  const [firstKind, firstName] = subject ? splitSubject(subject) : [kinds[0], ""];
  const [kind, setKind] = useState(firstKind), [name, setName] = useState(firstName);
  const [role, setRole] = useState("viewer");
  const [select, setSelect] = useState(canAll("administer") ? "" : session.value?.scope?.[0] || "");
  const submit = () => post(api("grants"), { subject: `${kind}:${name}`, role, select })
    .then((saved) => toast(saved.warning ? new Error(t("unverified", { name })) : t("granted", { name })));
  return html`
    <${Dialog} title=${t("grant")} onClose=${onClose} onSubmit=${submit}>
      ${kinds.length > 1 && html`
        <${Field} label=${t("kind")} value=${kind} onChange=${setKind}
          options=${kinds.map((k) => [k, t("kinds." + k)])} />`}
      <${Field} label=${common("name")} required autocapitalize="none" spellcheck=${false} value=${name}
        readonly=${Boolean(subject)} onChange=${setName} hint=${t("kindHints." + kind)} />
      <${Permissions} role=${role} select=${select} onRole=${setRole} onSelect=${setSelect} />
    <//>`;
}
