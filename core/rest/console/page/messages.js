// Messages: the newest, or those that a search finds, and one of them as a whole.
import { bytes, instant, number, time, typedTime, word } from "./words.js";
import { ask, at, button, call, card, el, facts, field, link, problem, query, table } from "./parts.js";
import { exportDialog } from "./export.js";
import { topicHead } from "./topics.js";

const formats = () => /** @type {[string, string][]} */ ([["", word("auto")], ["readings", word("readings")], ["json", "JSON"], ["cbor", "CBOR"], ["senml", "SenML"], ["text", "Text"], ["hex", "Hex"]]);

/** @type {import("./app.js").View} */
export async function messageList(place) {
  const [topic] = place.names, path = `topics/${at(topic)}/messages`, q = place.query;
  const form = el("form", { class: "search", role: "search" },
    field({ name: "key", label: word("key"), value: q.key }), field({ name: "contains", label: word("contains"), value: q.contains }),
    field({ name: "partition", label: word("partition"), value: q.partition, placeholder: word("all") }), field({ name: "from", label: word("from"), value: typedTime(q.from || ""), placeholder: word("newest") }),
    field({ name: "decode", label: word("format"), value: q.decode, choices: formats() }), el("button", { type: "submit", class: "main" }, word("find")));
  const [key, , , from] = form.querySelectorAll("input");
  key.setAttribute("autofocus", "");
  from.title = word("fromHelp");
  form.addEventListener("submit", (event) => {
    event.preventDefault();
    const asked = Object.fromEntries(/** @type {any} */ (new FormData(/** @type {HTMLFormElement} */ (form))));
    place.go({ ...asked, from: instant(asked.from) });
  });
  const found = el("div", {}, el("p", { class: "soft", role: "status" }, word("searching")));
  search(found, path, q, []);
  const buttons = [button(word("export"), () => exportDialog(topic, q)), button(word("write"), () => write(path))];
  return [topicHead(topic, "messages"), card(word("messages"), buttons, form), el("section", { class: "card" }, found)];
}

/** search shows what was found so far, and the way on. */
async function search(into, path, q, before, more = "") {
  let answer;
  try {
    answer = await call(path + query({ ...q, more }));
  } catch (error) {
    into.replaceChildren(problem(error));
    return;
  }
  const all = before.concat(answer.messages);
  const columns = [
    { title: word("time"), class: "time", cell: (m) => link(`${path}/${m.partition}/${m.offset}` + query({ decode: q.decode }), time(m.timestamp)) },
    { title: word("partition"), class: "number wide", cell: (m) => m.partition },
    { title: word("offset"), class: "number mid", cell: (m) => number(m.offset) },
    { title: word("key"), class: "name", cell: keyOf },
    { title: word("value"), cell: (m) => el("div", {}, transactionBadge(m), preview(m.value)) },
  ];
  const notes = [word("looked", { n: number(answer.looked), b: bytes(answer.lookedBytes) })];
  if (answer.omittedPartitions) notes.push(word("omitted", { n: answer.omittedPartitions }));
  if (answer.stopped === "time") notes.push(word("stoppedTime"));
  if (answer.stopped === "bytes") notes.push(word("stoppedBytes", { b: bytes(answer.lookedBytes) }));
  if (!answer.more) notes.push(word("allLooked"));
  const go = button(word("more"), () => { go.disabled = true; search(into, path, q, all, answer.more); });
  into.replaceChildren(table(columns, all), el("p", { class: "bar soft small", role: "status" }, notes.join(" "), answer.more ? go : null));
}

/** @param {string|null} value */
const preview = (value) =>
  el("div", { class: "value" }, value === null ? el("em", {}, word("nullValue")) : value.slice(0, 400));

/**
 * transactionBadge marks a record that consumers with read_committed do not receive. It returns null for others.
 * @param {{transaction?: "aborted"|"open"}} m
 */
function transactionBadge(m) {
  if (!m.transaction) return null;
  const state = m.transaction === "aborted" ? "aborted" : "uncommitted";
  return el("span", { class: `badge ${state}`, title: word(state + "Text") }, word(state));
}

function keyOf(m) {
  if (m.key === null) return m.keyBase64 ? el("span", { class: "value" }, m.keyBase64) : el("em", { class: "soft" }, word("nullValue"));
  return m.key;
}

const shownBytes = 100_000;

/** @type {import("./app.js").View} */
export async function messageView(place) {
  const [topic, partition, offset] = place.names, path = `topics/${at(topic)}/messages`;
  const most = place.query.bytes || shownBytes;
  const answer = await call(path + query({ partition, from: offset, limit: 1, indent: true, decode: place.query.decode, bytes: most }));
  const m = answer.messages[0];
  const neighbours = [offset > 0 ? link(`${path}/${partition}/${Number(offset) - 1}`, "←", { "aria-label": word("before") }) : null];
  if (!m || m.offset !== Number(offset)) { // compaction has removed it, or it ends a transaction
    if (m) neighbours.push(link(`${path}/${partition}/${m.offset}`, "→", { "aria-label": word("after") }));
    return [topicHead(topic, "messages"), card(`${topic} ${partition}:${offset}`, neighbours, el("p", {}, word("none")))];
  }
  neighbours.push(link(`${path}/${partition}/${Number(offset) + 1}`, "→", { "aria-label": word("after") }));
  const format = field({ name: "decode", label: word("format"), value: place.query.decode, choices: formats() });
  format.addEventListener("change", (event) => place.go({ ...place.query, decode: /** @type {HTMLSelectElement} */ (event.target).value }));
  const figures = facts([
    [word("time"), time(m.timestamp)], [word("partition"), partition], [word("offset"), number(m.offset)], [word("key"), keyOf(m)], [word("size"), bytes(m.valueBytes)], [word("shape"), m.format],
  ]);
  const headers = m.headers.length ? card(word("headers"), [], facts(m.headers.map((h) => [h.name, h.value ?? h.valueBase64 ?? word("nullValue")]))) : null;
  const whole = m.cut ? button(word("whole", { b: bytes(m.valueBytes) }), () => place.go({ ...place.query, bytes: 64 << 20 })) : null;
  const badge = transactionBadge(m), notice = badge && el("p", {}, badge, " ", badge.title);
  const undecoded = m.schemaError ? el("p", {}, word("notDecoded"), " ", m.schemaError) : null;
  return [topicHead(topic, "messages"), card(`${topic} ${partition}:${offset}`, neighbours, notice, undecoded, figures),
    card(word("value"), [format], el("pre", { class: "value", tabindex: 0 }, m.value === null ? word("nullValue") : m.value), whole), headers].filter((n) => n !== null);
}

function write(path) {
  const fields = [
    { name: "key", label: word("key") }, { name: "value", label: word("value"), type: "textarea" }, { name: "tombstone", label: word("tombstone"), type: "checkbox" },
    { name: "partition", label: word("partition"), type: "number", placeholder: word("automatic") },
  ];
  ask(word("write"), "", fields, async (v) => {
    const body = { value: v.tombstone === "true" ? null : v.value };
    if (v.key) body.key = v.key;
    if (v.partition) body.partition = Number(v.partition);
    const done = await call(path, "POST", body);
    return el("p", { class: "good" }, word("written", { p: done.partition, o: done.offset }));
  }, { verb: word("write") });
}
