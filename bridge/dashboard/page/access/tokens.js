// API tokens.
import {
  Badge, Card, Dialog, Field, Icon, SelectorField, SelectorText, Table, api, can, canAll, common, html, post,
  timeFormat, useApi, useState,
} from "../ui/index.js";
import { Revoke, RoleField, SecretDialog, splitSubject } from "./parts.js";
import { t } from "./words.js";

/** @returns {(import("../ui/table.js").Column|false)[]} */
const columns = () => [
  {
    title: common("name"), sort: "name", value: (k) => k.name,
    cell: (k) => html`
      <strong>${k.name}</strong> ${k.problem && html`<${Badge} tone="bad">${t("notWorking")}<//>`}
      <small>${k.problem || k.id}</small>`,
  },
  canAll("administer") && { title: t("owner"), sort: "owner", value: (k) => k.owner, cell: (k) => splitSubject(k.owner)[1] },
  { title: t("role"), cell: (k) => t("roles." + k.role) },
  { title: common("devices"), cell: (k) => k.select ? html`<${SelectorText} select=${k.select} />` : t("asOwner") },
  {
    title: t("expires"), sort: "expires", value: (k) => k.expires,
    cell: (k) => timeFormat({ dateStyle: "medium" }).format(Date.parse(k.expires)),
  },
  {
    title: common("actions"), class: "tight",
    cell: (k) => html`
      <${Revoke} what=${k.name} effect=${t("revokeToken")} url=${api("tokens/revoke")} body=${{ id: k.id }} />`,
  },
];

export function Tokens() {
  const { data, error } = useApi(api("tokens"), 10000);
  const [adding, setAdding] = useState(false), [secret, setSecret] = useState("");
  return html`
    <${Card}>
      <div class="toolbar">
        <p class="soft grow">${data && t(data.create ? "tokenHint" : "needsRole")}</p>
        ${data?.create && html`
          <button type="button" class="primary" onClick=${() => setAdding(true)}>
            <${Icon} name="add" />${t("createToken")}
          </button>`}
      </div>
      <${Table} label=${t("tokens")} columns=${columns()} rows=${data?.tokens} error=${error} empty=${t("noTokens")}
        rowKey=${(/** @type {{id: string}} */ k) => k.id} />
    <//>
    ${adding && html`<${TokenDialog} onCreated=${setSecret} onClose=${() => setAdding(false)} />`}
    ${secret && !adding && html`<${SecretDialog} secret=${secret} onClose=${() => setSecret("")} />`}`;
}

/** @param {{onCreated: (secret: string) => void, onClose: () => void}} props */
function TokenDialog({ onCreated, onClose }) {
  const [name, setName] = useState(""), [role, setRole] = useState("viewer");
  const [select, setSelect] = useState(""), [days, setDays] = useState("90");
  const roles = ["viewer", ...can("edit") ? ["operator"] : [], ...can("administer") ? ["administrator"] : []];
  const submit = () => post(api("tokens"), { name, role, select, days: Number(days) }).then((k) => onCreated(k.token));
  return html`
    <${Dialog} title=${t("createToken")} submit=${t("create")} onClose=${onClose} onSubmit=${submit}>
      <${Field} label=${common("name")} required maxlength="100" value=${name} onChange=${setName} hint=${t("tokenName")} />
      <${RoleField} value=${role} onChange=${setRole} roles=${roles} />
      <${SelectorField} value=${select} onChange=${setSelect} />
      <${Field} label=${t("validFor")} value=${days} onChange=${setDays}
        options=${[7, 30, 90, 365].map((n) => [String(n), t("days", { n })])} />
    <//>`;
}
