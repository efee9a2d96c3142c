// The schema registry: subjects, their versions, comparisons and registration.
import { word } from "./words.js";
import { ask, at, button, call, card, el, facts, link, pager, pageRows, query, searchField, table } from "./parts.js";
import { Failure } from "./failures.js";

/**
 * @typedef {{name: string, subject: string, version: number}} Reference
 * @typedef {{subject: string, version: number, id: number, type: string, deleted?: boolean}} Version
 * @typedef {Version & {schema: string, references?: Reference[]}} Schema
 * @typedef {import("./parts.js").Column} Column
 */

/** @type {[string, string][]} */
const types = [["AVRO", "Avro"], ["PROTOBUF", "Protobuf"], ["JSON", "JSON Schema"]];

/** @param {string} type */
const typeName = (type) => types.find(([key]) => key === type)?.[1] ?? type;

/** @type {import("./app.js").View} */
export async function subjectList(place) {
  let list;
  try {
    list = await call("schemas" + query({ limit: pageRows, ...place.query }));
  } catch (error) {
    if (!(error instanceof Failure) || error.status !== 501) throw error;
    return [card(word("schemas"), [], el("p", { class: "soft" }, word("registryOff")))];
  }
  /** @type {Column[]} */
  const columns = [
    { title: word("subject"), class: "name", cell: (v) => link("schemas/" + at(v.subject), v.subject) },
    { title: word("schemaType"), class: "mid", cell: (v) => typeName(v.type) },
    { title: word("latestVersion"), class: "number", cell: (v) => v.version },
    { title: "ID", class: "number", cell: (v) => v.id },
  ];
  const empty = place.query.search ? word("noneFound", { q: place.query.search }) : word("noSchemas");
  return [card(word("schemas"), [searchField(place), button(word("registerSchema"), () => register())],
    table(columns, list.subjects, empty), pager(place, list.total, list.subjects.length))];
}

/** @type {import("./app.js").View} */
export async function subjectView(place) {
  const [subject, version = "latest"] = place.names;
  /** @type {Schema} */
  const shown = await call("schemas/" + at(subject, version));
  // A user may be allowed to read a referenced version, but not the rest of its subject.
  const page = query({ limit: pageRows, skip: place.query.skip });
  const all = await call("schemas/" + at(subject) + page).catch((error) => {
    if (error.status !== 403) throw error;
    return { compatibility: "–", mode: "–", versions: [shown], total: 1 };
  });
  const figures = facts([
    [word("schemaVersion"), versionText(shown)], ["ID", shown.id], [word("schemaType"), typeName(shown.type)],
    [word("compatibility"), all.compatibility], [word("schemaMode"), all.mode],
  ]);
  const nodes = [
    path(el("strong", {}, subject)),
    card(subject, [button(word("registerVersion"), () => register(shown))], figures,
      el("pre", { class: "value", tabindex: 0 }, shown.schema)),
  ];
  if (shown.references) nodes.push(referenceCard(shown.references));
  return [...nodes, card(word("schemaVersions"), [], versionTable(all.versions, shown),
    pager(place, all.total, all.versions.length))];
}

/** @param {...(Node|string)} rest */
const path = (...rest) => el("p", { class: "path" }, link("schemas", word("schemas")), " / ", ...rest);

/** @param {Version} v */
const versionText = (v) => (v.deleted ? `${v.version} (${word("softDeleted")})` : String(v.version));

/** @param {Reference[]} references */
function referenceCard(references) {
  return card(word("references"), [], table([
    { title: word("name"), class: "name", cell: (r) => r.name },
    { title: word("subject"), class: "name", cell: (r) => link("schemas/" + at(r.subject, r.version), r.subject) },
    { title: word("schemaVersion"), class: "number", cell: (r) => r.version },
  ], references));
}

/**
 * @param {Version[]} versions
 * @param {Version} shown the version that the others can be compared with
 */
function versionTable(versions, shown) {
  /** @param {Version} v */
  const compare = (v) => {
    const [from, to] = [Math.min(v.version, shown.version), Math.max(v.version, shown.version)];
    const text = word("compareWith", { n: shown.version });
    return from === to ? null : link("schemas/" + at(v.subject, "compare", from, to), text);
  };
  return table([
    { title: word("schemaVersion"), cell: (v) => link("schemas/" + at(v.subject, v.version), versionText(v)) },
    { title: "ID", cell: (v) => v.id },
    { title: word("schemaType"), class: "mid", cell: (v) => typeName(v.type) },
    { title: "", cell: compare },
  ], versions);
}

/** @type {import("./app.js").View} */
export async function schemaComparison(place) {
  const [subject, a, b] = place.names;
  /** @type {{lines: {kind: string, text: string}[], compatibility: string, problems: string[]}} */
  const { lines, compatibility, problems } = await call("schemas/" + at(subject, "compare", a, b));
  const text = el("pre", { class: "value", tabindex: 0 });
  for (const { kind, text: line } of lines) {
    const [tag, colour] = kind === "+" ? ["ins", "good"] : kind === "-" ? ["del", "bad"] : ["span", ""];
    text.append(el(tag, { class: "line " + colour }, `${kind} ${line}`));
  }
  const verdict = problems.length ? ["bad", "isIncompatible"] : ["good", "isCompatible"];
  return [path(link("schemas/" + at(subject), subject)), card(word("comparison", { a, b }), [],
    el("p", { class: verdict[0] }, word(verdict[1], { n: compatibility })),
    ...problems.map((problem) => el("p", { class: "soft small", lang: "en" }, problem)),
    lines.every((line) => line.kind === " ") ? el("p", { class: "soft" }, word("sameSchemas")) : null, text)];
}

/** @param {Schema} [base] the version from which a new one starts */
function register(base) {
  const references = (base?.references ?? []).map((r) => `${r.name}=${r.subject}:${r.version}`).join("\n");
  const fields = [
    { name: "subject", label: word("subject"), value: base?.subject, required: true },
    { name: "type", label: word("schemaType"), value: base?.type ?? "AVRO", choices: types },
    { name: "schema", label: word("schemaText"), value: base?.schema, type: "textarea", required: true },
    { name: "references", label: word("referenceLines"), value: references, type: "textarea" },
  ];
  ask(word(base ? "registerVersion" : "registerSchema"), base ? "" : word("registerText"), fields, async (v) => {
    const body = { ...v, subject: v.subject.trim(), references: parseReferences(v.references) };
    /** @type {Version} */
    const registered = await call("schemas", "POST", body);
    location.hash = "#/schemas/" + at(registered.subject, registered.version);
    return null;
  }, { verb: word("register") });
}

/**
 * @param {string} text
 * @returns {Reference[]}
 */
function parseReferences(text) {
  return text.split("\n").map((line) => line.trim()).filter(Boolean).map((line) => {
    const match = line.match(/^([^=]+)=(.+):(\d+)$/);
    if (!match) throw new Error(word("badReference", { q: line }));
    return { name: match[1], subject: match[2], version: Number(match[3]) };
  });
}
