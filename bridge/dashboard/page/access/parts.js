// What the lists of roles and tokens share.
import { Dialog, Field, common, html, post, toast, useState } from "../ui/index.js";
import { t } from "./words.js";

/** @param {string} subject @returns {[string, string]} its kind and its name */
export const splitSubject = (subject) => [subject.split(":", 1)[0], subject.slice(subject.indexOf(":") + 1)];

/** @param {{select: string}} props */
export const Devices = ({ select }) => select ? html`<code>${select}</code>` : common("allDevices");

/** @param {{value: string, onChange: (role: string) => void, roles: string[]}} props */
export const RoleField = ({ value, onChange, roles }) => html`
  <${Field} label=${t("role")} value=${value} onChange=${onChange} hint=${t("roleHints." + value)}
    options=${roles.map((role) => [role, t("roles." + role)])} />`;

/** @param {{what: string, effect: string, url: string, body: unknown}} props A button with its confirmation. */
export function Revoke({ what, effect, url, body }) {
  const [open, setOpen] = useState(false), title = t("revokeOf", { what });
  return html`
    <button type="button" class="small" aria-label=${title} onClick=${() => setOpen(true)}>${t("revoke")}</button>
    ${open && html`
      <${Dialog} title=${title} submit=${t("revoke")} danger onClose=${() => setOpen(false)}
        onSubmit=${() => post(url, body).then(() => toast(t("revoked")))}><p>${effect}</p><//>`}`;
}
