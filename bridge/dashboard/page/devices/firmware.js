// The version and the platform that a device reports. Each links to the devices that have the same.
import { href, html, term, words } from "../ui/index.js";

const t = words({ en: { firmware: "Firmware" }, fr: { firmware: "Micrologiciel" } });

export const firmwareTitle = () => t("firmware");

/** @param {string} key @param {string} [value] */
const link = (key, value) => value && html`<a href=${href("devices", { select: term(key, value) })}>${value}</a>`;

/** @param {{device: import("./status.js").Device}} props */
export const Firmware = ({ device: d }) => html`
  ${link("version", d.version)}${d.platform && " · "}${link("platform", d.platform)}`;
