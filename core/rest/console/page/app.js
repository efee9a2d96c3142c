// The frame of the console: where somebody is, and what is shown there. Every view has an address of its own, behind the # of the URL.
import { setLanguage, languageNow, time, word } from "./words.js";
import { call, el, link, problem } from "./parts.js";
import { explain } from "./failures.js";
import { showHealth } from "./health.js";
import { groupList, groupView } from "./groups.js";
import { nodeList } from "./nodes.js";
import { gatewayList, gatewayView } from "./gateways.js";
import { messageList, messageView } from "./messages.js";
import { clusterSettings, nodeSettings, topicSettings, groupSettings } from "./settings.js";
import { schemaComparison, subjectList, subjectView } from "./schemas.js";
import { topicList, topicView } from "./topics.js";
import { transactionList, transactionView } from "./transactions.js";
import { userList } from "./users.js";

/**
 * Place is where somebody is. Names are the parts of the path that the view's pattern leaves open.
 * @typedef {{path: string, names: string[], query: Record<string, string>, me: any, go: (query: Record<string, any>) => void}} Place
 * @typedef {(place: Place) => Promise<Node[]>} View
 */

/** @type {[string, View, boolean][]} the path of each view, and whether it is drawn anew by itself */
const views = [
  ["topics", topicList, true], ["topics/*", topicView, true], ["topics/*/messages", messageList, false], ["topics/*/messages/*/*", messageView, false], ["topics/*/settings", topicSettings, false],
  ["groups", groupList, true], ["groups/*", groupView, true], ["groups/*/settings", groupSettings, false], ["nodes", nodeList, true], ["nodes/*", nodeSettings, false], ["gateways", gatewayList, true], ["gateways/*/*", gatewayView, true],
  ["users", userList, false], ["transactions", transactionList, true], ["transactions/*", transactionView, true], ["settings", clusterSettings, false],
  ["schemas", subjectList, false], ["schemas/*", subjectView, false], ["schemas/*/*", subjectView, false],
  ["schemas/*/compare/*/*", schemaComparison, false],
];
const tops = ["topics", "schemas", "groups", "nodes", "gateways", "users", "transactions", "settings"];
const refreshMs = 5000;

let turn = 0;  // of the last drawing: an earlier one that comes late is not shown
let shown = "";
let me = null;

const byId = (id) => /** @type {HTMLElement} */ (document.getElementById(id));

/** here reads the address. */
function here() {
  const [path, search] = (location.href.split("#/")[1] || "topics").split("?");
  const parts = path.split("/");
  for (const [pattern, view, live] of views) {
    const wanted = pattern.split("/");
    if (wanted.length !== parts.length || !wanted.every((w, i) => w === "*" || w === parts[i])) continue;
    const names = parts.filter((_, i) => wanted[i] === "*").map(decodeURIComponent);
    const place = { path, names, query: Object.fromEntries(new URLSearchParams(search)), me, go: (q) => go(path, q) };
    return { place, view, live, top: parts[0] };
  }
  return null;
}

/** go changes the query of the address and keeps what is typed. */
function go(path, query) {
  const q = new URLSearchParams(Object.entries(query).filter(([, v]) => v !== "" && v !== undefined && v !== null));
  history.replaceState(null, "", "#/" + path + (q.size ? "?" + q : ""));
  draw(false);
}

/** @param {boolean} quietly keeps what is there when the cluster does not answer */
async function draw(quietly) {
  const mine = ++turn, found = here(), main = byId("main");
  for (const a of byId("views").children) a.toggleAttribute("aria-current", found !== null && a.getAttribute("href") === "#/" + found.top);
  if (!found) {
    main.replaceChildren(el("p", {}, word("notHere")));
    return;
  }
  const changed = shown !== found.place.path;
  if (changed) {
    document.title = decodeURIComponent(found.place.path) + " – Sluice";
    main.setAttribute("aria-busy", "true");
    say("", word("loading"));
  }
  let nodes;
  try {
    if (!me) await greet();
    found.place.me = me;
    nodes = await found.view(found.place);
    if (mine === turn) say("", word("updated", { t: new Intl.DateTimeFormat(languageNow(), { timeStyle: "medium" }).format(new Date()) }));
  } catch (/** @type {any} */ error) {
    if (mine === turn) say(quietly ? "failed" : "", quietly ? explain(error).meaning || error.message : "");
    if (quietly) return;
    nodes = [problem(error)];
  }
  if (mine !== turn) return;
  show(main, nodes, changed);
  shown = found.place.path;
}

/** show replaces the content and keeps the focus and the text in a field that is there again. */
function show(main, nodes, changed) {
  const active = /** @type {HTMLInputElement|null} */ (document.activeElement), id = main.contains(active) ? active?.id : "";
  const from = id ? active?.selectionStart : null, typed = id ? active?.value : "";
  main.replaceChildren(...nodes);
  main.removeAttribute("aria-busy");
  const again = id ? /** @type {HTMLInputElement|null} */ (document.getElementById(id)) : null;
  if (again) {
    if (typeof typed === "string") again.value = typed;
    again.focus();
    if (from !== null && from !== undefined) again.setSelectionRange(from, from);
  } else if (changed) {
    main.querySelector("[autofocus]")?.focus();
    scrollTo(0, 0);
  }
}

function say(kind, text) {
  byId("state").dataset.state = kind;
  byId("state").textContent = text;
}

async function greet() {
  me = await call("me");
  byId("who").textContent = `${me.user || word("open")} · ${word("node", { n: me.node })}`;
  byId("who").title = `${me.cluster}, ${me.version}`;
  showWarnings(me.warnings || []);
}

/**
 * showWarnings puts the node's security warnings above every view.
 * @param {string[]} warnings
 */
function showWarnings(warnings) {
  const list = /** @type {Element} */ (byId("warnings").querySelector("ul"));
  byId("warnings").hidden = !warnings.length;
  // Screen readers announce every change of an alert region, so leave an unchanged list alone.
  if (list.textContent !== warnings.join("")) list.replaceChildren(...warnings.map((text) => el("li", {}, text)));
}

function speak() {
  document.documentElement.lang = languageNow();
  for (const e of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-word]"))) e.textContent = word(e.dataset.word || "");
  for (const e of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("[data-label]"))) e.setAttribute("aria-label", word(e.dataset.label || ""));
  for (const b of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("button[data-lang]"))) b.setAttribute("aria-pressed", String(b.dataset.lang === languageNow()));
  byId("views").replaceChildren(...tops.map((t) => link(t, word(t))));
  me = null;
  draw(false);
  look();
}
const look = () => showHealth(byId("health"), byId("troubles"));

for (const b of /** @type {NodeListOf<HTMLElement>} */ (document.querySelectorAll("button[data-lang]"))) {
  b.addEventListener("click", () => { setLanguage(b.dataset.lang || "en"); speak(); });
}
addEventListener("hashchange", () => {
  if (me) greet().catch(() => {}); // a change of users or ACLs can add or clear a warning; the view reports errors
  draw(false);
});
document.addEventListener("keydown", (event) => {
  const typing = event.target instanceof HTMLElement && event.target.closest("input, select, textarea, dialog");
  if (event.key !== "/" || typing || event.ctrlKey || event.metaKey || event.altKey) return;
  const search = document.getElementById("search");
  if (search) { event.preventDefault(); search.focus(); }
});
setInterval(() => { if (!document.hidden) look(); }, refreshMs);
// A view that somebody works with stays as it is.
setInterval(() => {
  const found = here(), dialog = /** @type {HTMLDialogElement} */ (byId("dialog"));
  const busy = byId("main").contains(document.activeElement) && document.activeElement !== byId("main") && document.activeElement?.id !== "search";
  if (found?.live && !document.hidden && !dialog.open && !busy && !String(getSelection())) draw(true);
}, refreshMs);
speak();
