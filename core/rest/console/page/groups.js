// Consumer groups: how far they are behind, and who is in them.
import { instant, number, word } from "./words.js";
import { ask, at, button, call, card, el, facts, link, pager, pageRows, query, searchField, state, table } from "./parts.js";

/** @param {number|null} lag */
const lagText = (lag) => (lag === null ? word("unknown") : el("strong", { class: lag > 0 ? "warn" : "good" }, number(lag)));

/** @type {import("./app.js").View} */
export async function groupList(place) {
  const byLag = place.query.sort === "lag";
  const { groups, total, missing } = await call("groups" + query({ limit: pageRows, ...place.query }));
  const columns = [
    { title: word("group"), class: "name", cell: (g) => link("groups/" + at(g.group), g.group) },
    { title: byLag ? word("lag") + " ↓" : word("lag"), class: "number", cell: (g) => lagText(g.lag) },
    { title: word("state"), cell: (g) => state(g.state, g.state) },
    { title: word("members"), class: "number mid", cell: (g) => number(g.members) },
    { title: word("coordinator"), class: "number wide", cell: (g) => g.coordinator },
  ];
  const sort = button(byLag ? word("byName") : word("byLag"), () => place.go({ ...place.query, sort: byLag ? "" : "lag", skip: "" }), "plain");
  const empty = place.query.search ? word("noneFound", { q: place.query.search }) : word("none");
  return [card(word("groups"), [searchField(place), sort], missing ? el("p", { class: "warn" }, word("missing", { n: missing.join("; ") })) : null, table(columns, groups, empty), pager(place, total, groups.length))];
}

/** The last topic's consumers. They are kept for a while, because the cluster describes every group to find them. */
let consumers = { topic: "", at: 0, box: el("div", {}) };
const consumersMs = 10_000;

/** @param {string} topic @returns {HTMLElement} a card that is filled in later, so that the topic does not wait for it */
export function consumersOf(topic) {
  if (consumers.topic !== topic) consumers = { topic, at: 0, box: el("div", {}, "…") };
  const { box } = consumers;
  if (Date.now() - consumers.at > consumersMs) {
    consumers.at = Date.now();
    call("groups" + query({ topic, sort: "lag", limit: pageRows })).then(({ groups, missing }) => box.replaceChildren(
      missing ? el("p", { class: "warn" }, word("missing", { n: missing.join("; ") })) : "",
      table([
        { title: word("group"), class: "name", cell: (g) => link("groups/" + at(g.group), g.group) },
        { title: word("lag"), class: "number", cell: (g) => lagText(g.lag) },
        { title: word("state"), cell: (g) => state(g.state, g.state) },
        { title: word("members"), class: "number mid", cell: (g) => number(g.members) },
      ], groups, word("none"))), (error) => box.replaceChildren(el("p", { class: "warn" }, error.message)));
  }
  return card(word("groups"), [], box);
}

/** @type {import("./app.js").View} */
export async function groupView(place) {
  const [name] = place.names, path = "groups/" + at(name);
  const g = await call(path + query({ limit: pageRows, ...place.query }));
  const offsets = [
    { title: word("topic"), class: "name", cell: (o) => link("topics/" + at(o.topic), o.topic) },
    { title: word("partition"), class: "number", cell: (o) => o.partition },
    { title: word("committed"), class: "number mid", cell: (o) => (o.committed < 0 ? "–" : number(o.committed)) },
    { title: word("end"), class: "number mid", cell: (o) => number(o.end) },
    { title: word("lag"), class: "number", cell: (o) => lagText(o.lag) },
    { title: word("members"), class: "wide", cell: (o) => o.member || "–" },
  ];
  const members = [
    { title: word("members"), class: "name", cell: (m) => m.instance || m.member },
    { title: word("client"), class: "mid", cell: (m) => m.client },
    { title: word("host"), cell: (m) => m.host },
  ];
  const figures = facts([[word("lag"), lagText(g.lag)], [word("state"), state(g.state, g.state)], [word("members"), number(g.memberCount)], [word("coordinator"), g.coordinator]]);
  const buttons = [link(path + "/settings", word("settings")), button(word("reset"), () => reset(path)), button(word("remove"), () => remove(path, name), "bad")];
  return [el("p", { class: "path" }, link("groups", word("groups")), " / ", el("strong", {}, name)), card(name, buttons, figures),
    card(word("offset"), [], table(offsets, g.offsets), pager(place, g.total, g.offsets.length)), card(word("members"), [], table(members, g.members))];
}

function reset(path) {
  const fields = [
    { name: "to", label: word("to"), value: "earliest", placeholder: word("fromHelp"), required: true }, { name: "topics", label: word("ofTopics") },
    { name: "dryRun", label: word("preview"), type: "checkbox", value: "true" },
  ];
  ask(word("reset"), word("resetText"), fields, async (v) => {
    const topics = v.topics.split(/\s+/).filter(Boolean), dryRun = v.dryRun === "true";
    const { offsets } = await call(path + "/reset-offsets", "POST", { to: instant(v.to), topics, dryRun });
    if (!dryRun) return null;
    const columns = [{ title: word("topic"), cell: (o) => o.topic }, { title: word("partition"), class: "number", cell: (o) => o.partition }, { title: word("offset"), class: "number", cell: (o) => number(o.offset) }];
    return table(columns, offsets.slice(0, 20));
  }, { verb: word("run") });
}
function remove(path, name) {
  ask(word("removeGroup", { n: name }), word("removeGroupText"), [], async () => {
    await call(path, "DELETE");
    location.hash = "#/groups";
  }, { danger: true });
}
