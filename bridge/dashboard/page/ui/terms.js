// Selectors as the values that people chose, and their errors in the user's language.
import { deviceName, placeName } from "./labels.js";
import { term } from "./route.js";
import { language, own, words } from "./words.js";

const t = words({
  en: {
    all: "All devices", or: "or", and: "and", not: "not {name}", none: "none", unknown: "unknown device",
    chosen: "a chosen device",
    keys: { model: "model", gateway: "gateway", state: "state", place: "place", platform: "platform" },
  },
  fr: {
    all: "Tous les appareils", or: "ou", and: "et", not: "sauf {name}", none: "aucun", unknown: "appareil inconnu",
    chosen: "un appareil choisi",
    keys: { model: "modèle", gateway: "passerelle", state: "état", place: "lieu", platform: "plateforme" },
  },
});

/**
 * @typedef {{key: string, negated: boolean, patterns: string[]}} Term It matches if one of its patterns does.
 */

/** @param {string} select @returns {Term[]} The patterns keep their quotes and escapes. */
export function parseTerms(select) {
  return (select.replace(/[“”„]/g, '"').match(/(?:"[^"]*"?|[^\s"])+/g) || []).map((text) => {
    const [, key = "name", not, values = ""] = /^(?:([^"=]*?)(!?)=)?(.*)$/s.exec(text) || [];
    return { key: key.toLowerCase(), negated: Boolean(not), patterns: values.match(/(?:"[^"]*"?|[^,"])+/g) || [] };
  });
}

/** @param {Term[]} terms */
const textOf = (terms) => terms.filter((one) => one.patterns.length)
  .map(({ key, negated, patterns }) => `${key}${negated ? "!" : ""}=${patterns.join()}`).join(" ");

/** @param {string} select @param {string} key @param {string} value @returns {string} with one more alternative */
export function withValue(select, key, value) {
  const terms = parseTerms(select === "*" ? "" : select), pattern = term(key, value).slice(key.length + 1);
  const same = terms.find((one) => one.key === key.toLowerCase() && !one.negated);
  if (!same) terms.push({ key, negated: false, patterns: [pattern] });
  else if (!same.patterns.includes(pattern)) same.patterns.push(pattern);
  return textOf(terms);
}

/** @typedef {{key: string, text: string, joint: string, without: () => string}} Chip */

/**
 * @param {string} select @param {Record<string, string>} [names] of devices by id, once they are known
 * @returns {Chip[]} one for each value, with the word that joins it to the previous one
 */
export function chipsOf(select, names) {
  const terms = parseTerms(select);
  return terms.flatMap((one, i) => one.patterns.map((pattern, j) => {
    const name = valueName(one.key, pattern.replaceAll('"', "").replace(/\\(.)/g, "$1"), names);
    return {
      key: one.key, text: one.negated ? t("not", { name }) : name,
      joint: j > 0 && !one.negated ? t("or") : i + j > 0 ? t("and") : "",
      without: () => textOf(terms.with(i, { ...one, patterns: one.patterns.toSpliced(j, 1) })),
    };
  }));
}

/** @param {string} key @param {string} value @param {Record<string, string>} [names] */
function valueName(key, value, names) {
  if (key === "name" && value) return value === "*" ? t("all") : deviceName(value);
  if (key === "id") return deviceName(names ? own(names, value.toLowerCase()) || t("unknown") : t("chosen"));
  if (key === "place" && value) return placeName(value);
  const kind = key.startsWith("tag.") ? key.slice("tag.".length) : t("keys." + key);
  return `${kind}${language.value === "fr" ? "\u00a0" : ""}: ${value || t("none")}`;
}

/**
 * @param {string} [select] @param {Record<string, string>} [names] of devices by id; SelectorText loads them
 * @returns {string} such as "west › Cliff Road and model: lamp"
 */
export const selectorText = (select = "", names) =>
  chipsOf(select, names).map((chip) => `${chip.joint} ${chip.text}`).join(" ").trim() || t("all");

/** @type {[RegExp, string][]} the errors of inventory.ParseSelector */
const frenchProblems = [
  [/the selector is longer than (\d+) bytes.*/s, "Le sélecteur dépasse $1 octets : donnez une étiquette aux appareils"],
  [/invalid selector (".*"): a quote is not closed/s, "Sélecteur $1 non valide : un guillemet n’est pas fermé"],
  [/the selector has (\d+) terms, and the limit is (\d+).*/s,
    "Le sélecteur a $1 termes, pour une limite de $2 : séparez les variantes par des virgules"],
  [/the selector(?: has \d+ wildcards|'s patterns with).*/s,
    "Le sélecteur a trop de motifs : utilisez-en moins, ou donnez une étiquette aux appareils"],
  [/invalid selector term (".*"): the key must be (.*) or tag\.NAME.*/s,
    "Terme $1 non valide : la clé doit être $2 ou tag.NOM, sans espace autour de ="],
  [/invalid pattern in the selector term (".*"): write.*/s, "Motif non valide dans $1 : écrivez \\ avant [ ou \\"],
  [/invalid selector term (".*"): the states are (.*)/s, "Terme $1 non valide : les états sont $2"],
  [/invalid selector term (".*"): a value is missing.*/s,
    "Terme $1 non valide : il manque une valeur. N’écrivez pas d’espace après = ou une virgule"],
];

/** @param {string} message of the bridge @returns {string} in the user's language, if it is about a selector */
export function selectorProblem(message) {
  const known = language.value === "fr" && frenchProblems.find(([english]) => english.test(message));
  return known ? message.replace(known[0], known[1]) : message;
}
