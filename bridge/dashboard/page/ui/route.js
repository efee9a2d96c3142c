// Every view has a URL: a path after #, with parameters, such as #/devices?select=place%3Dnorth.
import { store } from "./html.js";

/** @typedef {{path: string, query: Record<string, string>}} Route */
/** @typedef {Record<string, unknown>} Values Empty values and false are omitted, and an array repeats its name. */

/** @returns {Route} */
function current() {
  const [, path, query] = /^#?\/?([^?]*)\??(.*)$/s.exec(location.hash) || [];
  return { path, query: Object.fromEntries(new URLSearchParams(query)) };
}
export const route = store(current());
addEventListener("hashchange", () => route.set(current()));

/** @param {string} path @param {Values} [values] */
export function withQuery(path, values = {}) {
  const pairs = Object.entries(values).flatMap(([name, v]) => Array.isArray(v) ? v.map((one) => [name, String(one)])
    : v === undefined || v === null || v === "" || v === false ? [] : [[name, String(v)]]);
  return path + (pairs.length ? "?" + new URLSearchParams(pairs) : "");
}
/** @param {string} path @param {Values} [values] @returns {string} the link to a view */
export const href = (path, values) => "#/" + withQuery(path, values);

/** @param {string} path @param {Values} [values] */
export function go(path, values) {
  location.hash = href(path, values);
  route.set(current());
}
/** @param {Values} changes to the current view's parameters @param {boolean} [replace] adds no step for Back */
export function setQuery(changes, replace = false) {
  const { path, query } = route.value;
  if (!replace) return go(path, { ...query, ...changes });
  history.replaceState(null, "", href(path, { ...query, ...changes }));
  route.set(current());
}

/** @param {{id?: string, zone?: string, device?: string, measure?: string}} d its id, or else its zone and name */
export const deviceHref = ({ id, zone, device, measure }) =>
  id?.startsWith("calculated:") ? href("calculated")
    : id ? href("device", { id, measure }) : href("history", { zone, device, measure });

/** @param {string} key @param {string} value @returns {string} the selector term that matches exactly this value */
export function term(key, value) {
  const pattern = value.replace(/[\\*?[]/g, "\\$&").replace(/["“”„]/g, "?"); // a selector cannot contain a quote
  return `${key}=${/[\s,]|^$/.test(pattern) ? `"${pattern}"` : pattern}`;
}
