// Finding gateways by a part of their name, or by a selector such as "version=0.1.* platform=*arm64".
import { api, href, html, term, useApi } from "../ui/index.js";

/** @typedef {import("./state.js").Gateway} Gateway */

const refreshMs = 5000;

/** @param {string} text @returns {{matches: (g: Gateway) => boolean, error?: Error}} */
export function useSearch(text) {
  const isSelector = text.includes("=");
  const { data, error } = useApi(isSelector ? api("gateways", { select: text }) : "", refreshMs);
  if (!isSelector) return { matches: (g) => g.name.toLowerCase().includes(text.toLowerCase()) };
  const names = new Set(data?.gateways.map((/** @type {Gateway} */ g) => g.name));
  return { matches: (g) => names.has(g.name), error };
}

/** @param {string} key @param {string} [value] */
const link = (key, value) => value && html`<a href=${href("gateways", { name: term(key, value) })}>${value}</a>`;

/** @param {Gateway} g Each part links to the gateways that have the same. */
export const versionOf = (g) => html`${link("version", g.version)}<small>${link("platform", g.platform)}</small>`;
