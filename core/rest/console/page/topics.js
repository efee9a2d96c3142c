// Topics, and one of them with its partitions.
import { duration, number, bytes, word } from "./words.js";
import { ask, at, button, call, card, el, facts, link, pager, pageRows, query, searchField, table } from "./parts.js";
import { consumersOf } from "./groups.js";
import { loadUsage, usageCell, usageNote } from "./usage.js";

/** @param {Record<string, string>} configs */
const retention = (configs) => (configs["retention.ms"] === undefined ? "–" : duration(Number(configs["retention.ms"])));

/** @type {import("./app.js").View} */
export async function topicList(place) {
  const page = { limit: pageRows, ...place.query }, { topics, total } = await call("topics" + query(page));
  loadUsage(page, topics);
  const internal = el("input", { type: "checkbox", checked: place.query.internal === "true" });
  internal.addEventListener("change", () => place.go({ ...place.query, internal: internal.checked ? "true" : "", skip: "" }));
  const columns = [
    { title: word("topic"), class: "name", cell: (t) => link("topics/" + at(t.topic), t.topic) },
    { title: word("retention"), cell: (t) => retention(t.configs) },
    { title: word("cleanup"), class: "wide", cell: (t) => t.configs["cleanup.policy"] || "–" },
    { title: word("partitions"), class: "number mid", cell: (t) => number(t.partitions) },
    { title: word("replicas"), class: "number wide", cell: (t) => number(t.replicas) },
    { title: word("records"), class: "number mid", cell: (t) => usageCell(t, "records") },
    { title: word("size"), class: "number", cell: (t) => usageCell(t, "bytes") },
    { title: word("rate"), class: "number", cell: (t) => usageCell(t, "rate") },
    { title: "", class: "mid", cell: (t) => link(`topics/${at(t.topic)}/messages`, word("messages"), { "aria-label": `${word("messages")}: ${t.topic}` }) },
  ];
  const empty = place.query.search ? word("noneFound", { q: place.query.search }) : word("none");
  const tools = [
    searchField(place), el("label", { class: "check" }, internal, word("internal")), button(word("create"), create),
  ];
  return [card(word("topics"), tools, table(columns, topics, empty), usageNote(), pager(place, total, topics.length))];
}

function create() {
  const fields = [
    { name: "topic", label: word("name"), required: true }, { name: "partitions", label: word("partitions"), type: "number" },
    { name: "replicas", label: word("replicas"), type: "number" }, { name: "retention", label: `${word("retention")} (retention.ms)`, type: "number" },
  ];
  ask(word("create"), "", fields, async (v) => {
    const configs = v.retention ? { "retention.ms": v.retention } : {};
    await call("topics", "POST", { topic: v.topic.trim(), partitions: Number(v.partitions), replicas: Number(v.replicas), configs });
    location.hash = "#/topics/" + at(v.topic.trim());
  });
}

/**
 * topicHead is above all views of a topic.
 * @param {string} topic
 * @param {string} tab
 */
export function topicHead(topic, tab) {
  const to = "topics/" + at(topic);
  const tabs = [["overview", to], ["messages", to + "/messages"], ["settings", to + "/settings"]];
  return el("div", {}, el("p", { class: "path" }, link("topics", word("topics")), " / ", el("strong", {}, topic)),
    el("nav", { class: "tabs", "aria-label": topic }, ...tabs.map(([name, path]) => link(path, word(name), { "aria-current": name === tab && "page" }))));
}

/** @type {Map<string, {text: string, at: number}>} what is known of sizes: to ask takes the cluster a second */
const sizes = new Map(), sizeMs = 60_000;

/** sizeOf is filled in when the answer comes. */
function sizeOf(name, path) {
  const known = sizes.get(name), size = el("span", {}, known ? known.text : "…");
  if (known && Date.now() - known.at < sizeMs) return size;
  call(path + "?sizes=true&limit=0").then((t) => bytes(t.bytes), () => "–").then((text) => {
    sizes.set(name, { text, at: Date.now() });
    size.textContent = text;
  });
  return size;
}

/** @type {import("./app.js").View} */
export async function topicView(place) {
  const [name] = place.names, path = "topics/" + at(name);
  const [t, settings] = await Promise.all([call(path + query({ limit: pageRows, ...place.query })), call(path + "/configs")]);
  const configs = Object.fromEntries(settings.configs.map((s) => [s.name, s.value]));
  const figures = facts([
    [word("retention"), link(path + "/settings?search=retention", retention(configs))], [word("cleanup"), configs["cleanup.policy"]], [word("partitions"), number(t.total)],
    [word("records"), t.records === undefined ? "–" : number(t.records)], [word("size"), sizeOf(name, path)],
    ...(t.tiers ? [[word("remoteSize"), bytes(t.tiers.remoteBytes)]] : []),
  ]);
  const columns = [
    { title: word("partition"), cell: (p) => link(`${path}/messages?partition=${p.partition}`, p.partition) },
    { title: word("leader"), class: "number", cell: (p) => (p.leader < 0 ? el("span", { class: "bad" }, "–") : p.leader) },
    { title: word("replicas"), class: "mid", cell: (p) => p.replicas.join(", ") },
    { title: word("inSync"), cell: (p) => el("span", { class: p.isr.length < p.replicas.length ? "warn" : "" }, p.isr.join(", ")) },
    { title: word("start"), class: "number mid", cell: (p) => number(p.start) },
    { title: word("end"), class: "number", cell: (p) => number(p.end) },
  ];
  const tiered = String(configs["remote.storage.enable"]).trim().toLowerCase() === "true";
  const buttons = t.internal ? [] : [
    button(word("addPartitions"), () => grow(path, t.total)), button(word("move"), () => move(path)),
    button(word("remove"), () => remove(path, name, tiered), "bad"),
  ];
  return [topicHead(name, "overview"), card(name, buttons, figures), consumersOf(name), card(word("partitions"), [], table(columns, t.partitions), pager(place, t.total, t.partitions.length))];
}

function grow(path, have) {
  ask(word("addPartitions"), "", [{ name: "n", label: word("howMany"), type: "number", value: String(have + 1), required: true }], (v) => call(path, "PATCH", { partitions: Number(v.n) }).then(() => null));
}
function move(path) {
  ask(word("move"), word("moveText"), [{ name: "to", label: word("toNodes"), required: true }],
    (v) => call(path + "/move", "POST", { to: v.to.split(",").map(Number) }).then(() => null), { verb: word("move") });
}
/**
 * @param {string} path
 * @param {string} name
 * @param {boolean} tiered
 */
function remove(path, name, tiered) {
  const text = tiered ? word("removeTieredText") : word("removeTopicText");
  ask(word("removeTopic", { n: name }), text, [], async () => {
    await call(path, "DELETE");
    location.hash = "#/topics";
  }, { danger: true });
}
