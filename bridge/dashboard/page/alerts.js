"use strict";
// What is wrong now, on top of the page. The server sends the list when it changes.
// alertsFirst fills two rows, and on a phone half of the screen.
const alertsFirst = () => innerWidth < 700 ? 3 : innerWidth < 1100 ? 4 : innerWidth < 1800 ? 6 : 8;
/** @type {any[]|null} */
let alerts = null;
/** @type {any[]} */
let silences = [];
let firing = 0, allAlerts = false, openMenu = "";
const failed = new Set();  // alerts about which something was not kept

/** @param {{alerts: any[]|null, firing: number, silences: any[]}} list */
function takeAlerts(list) {
  alerts = list.alerts && [...list.alerts].sort((a, b) => rank(a) - rank(b)); // the order within a rank is the server's
  firing = list.firing;
  silences = list.silences || [];
  drawAlerts();
  colourMap();
}
// rank puts first what nobody takes care of.
const rank = (/** @type {any} */ a) => a.state === "resolved" ? 3 : a.silenced ? 2 : a.acknowledged ? 1 : 0;

function drawAlerts() {
  byId("alerts").hidden = alerts === null;
  if (alerts === null) return;
  const open = alerts.filter((a) => rank(a) === 0).length, list = byId("alert-list"), more = byId("alerts-more");
  byId("alerts").dataset.firing = String(open > 0);
  const title = !firing ? word("allWell") : word(open && open < firing ? "alertsOpen" : "alerts", { n: whole(firing), open: whole(open) });
  // The other views have only the title of the list, which leads to it.
  byId("alerts-title").replaceChildren(document.body.dataset.view === "overview" ? title : link("#/", title));
  document.title = (open ? `(${open}) ` : "") + word("title") + " – Sluice";
  const shown = allAlerts ? alerts : alerts.slice(0, alertsFirst());
  const active = /** @type {any} */ (document.activeElement), focused = active && active.dataset && active.dataset.key;
  list.replaceChildren(...shown.map(alertItem));
  if (focused) focusAgain(focused);
  more.hidden = alerts.length <= alertsFirst();
  more.textContent = allAlerts ? word("fewer") : word("more", { n: whole(alerts.length - alertsFirst()) });
  more.setAttribute("aria-expanded", String(allAlerts));
  byId("silence-box").hidden = !silences.length;
  byId("silence-count").textContent = word("silences", { n: whole(silences.length) });
  byId("silences").replaceChildren(...silences.map(silenceItem));
}
// focusAgain finds the button that had the focus before the list was drawn anew. One that has done its work is gone: then what else can be done about the same alert comes next, and
// never a button that takes another alert at a second press.
/** @param {string} key its action and its alert */
function focusAgain(key) {
  const find = (/** @type {string} */ k) => byId("alerts").querySelector(`[data-key="${CSS.escape(k)}"]`), alert = key.split(" ")[1];
  (find(key) || find("menu " + alert) || find("place " + alert) || byId("alerts-title")).focus();
}
/** @param {any} a */
function alertItem(a) {
  const item = element("li"), over = a.state === "resolved";
  item.dataset.severity = a.severity;
  item.dataset.state = a.state;
  item.dataset.rank = rank(a);
  const place = element("p", "place"), severity = element("span", "severity", named(wordsNow().severities, a.severity));
  place.append(a.device || a.zone && a.measure ? link(alertLink(a), placeOf(a), "strong") : element("strong", "", placeOf(a)), " ", severity);
  place.firstChild.dataset.key = "place " + a.alert;
  const when = over ? word("over", { t: moment(a.time) }) : word("since", { t: moment(a.since) });
  item.append(place, element("p", "what", whatOf(a)), element("p", "when", `${when} · ${a.rule}`), knownOf(a, over));
  return item;
}
// alertLink opens the chart in which an alert began.
/** @param {any} a */
function alertLink(a) {
  const since = Date.parse(a.since), age = Date.now() - since, old = age > dayMs / 2;
  return viewLink("history", { zone: a.zone, measure: a.measure, device: a.device, span: age < hourMs / 2 ? "hour" : "day", end: old ? since + dayMs / 2 : undefined, at: since });
}
/** @param {any} a @returns {string} */
function placeOf(a) {
  const names = [a.measure && kindName(a.measure), a.zone && zoneName(a.zone), a.device && deviceName(a.device), a.key].filter(Boolean);
  return names.join(", ") || a.topic;
}
/** @param {any} a @returns {string} */
function whatOf(a) {
  if (a.own_text) return a.text[language] || a.text.en;
  const what = named(wordsNow().functions, a.function);
  if (a.function === "silence") return what;
  // A value of 1,013.4 is above 1,013.2, and the text must say so.
  const exact = (/** @type {number} */ v) => Math.abs(v) < 0.1 ? undefined : 2, limit = word(a.falling ? "below" : "above", { v: number(a.limit, exact(a.limit)) });
  return `${what} ${quantity(a.value, a.unit || "", exact(a.value))}, ${a.state === "resolved" ? word("noLonger", { limit }) : limit}`;
}
const whoOf = (/** @type {string} */ by) => by === "page" || !by ? word("somebody") : by;

/** @param {any} a @param {boolean} over */
function knownOf(a, over) {
  const box = element("p", "known");
  if (a.acknowledged) box.append(element("span", "by", word("known", { by: whoOf(a.acknowledged.by) }) + (a.acknowledged.note ? ": " + a.acknowledged.note : "")));
  if (a.silenced && !over) box.append(element("span", "by", word("silenced")));
  if (over || !session.change) return box;
  if (!a.acknowledged) box.append(alertButton(a, "acknowledge", word("acknowledge"), "main", () => say("acknowledge", a.alert, {})));
  if (!a.silenced) box.append(silenceMenu(a));
  if (failed.has(a.alert)) box.append(element("span", "failed", word("notKept")));
  return box;
}
/** @param {any} a @param {string} key @param {string} text @param {string} className @param {() => void} act */
function alertButton(a, key, text, className, act) {
  const button = element("button", className, text);
  button.type = "button";
  button.dataset.key = key + " " + a.alert;
  button.setAttribute("aria-label", `${text}: ${a.label || placeOf(a)}`);
  // A disabled button would lose the focus.
  button.addEventListener("click", () => { if (button.ariaDisabled) return; button.ariaDisabled = "true"; act(); });
  return button;
}
/** @param {any} a */
function silenceMenu(a) {
  const menu = element("details", "menu"), summary = element("summary", "", word("silence"));
  menu.open = openMenu === a.alert;
  summary.dataset.key = "menu " + a.alert;
  summary.setAttribute("aria-label", `${word("silence")}: ${placeOf(a)}`);
  menu.addEventListener("toggle", () => { if (menu.open) openMenu = a.alert; else if (openMenu === a.alert) openMenu = ""; });
  menu.addEventListener("keydown", (/** @type {KeyboardEvent} */ e) => { if (e.key === "Escape") { menu.open = false; summary.focus(); } });
  menu.addEventListener("focusout", () => setTimeout(() => { if (menu.isConnected && !menu.contains(document.activeElement)) menu.open = false; }));
  const lengths = Object.entries(wordsNow().silenceFor).map(([minutes, text]) =>
    alertButton(a, "silence" + minutes, String(text), "", () => { openMenu = ""; say("silence", a.alert, { minutes: Number(minutes) }); }));
  const choices = element("span", "choices");
  choices.append(...lengths);
  menu.append(summary, choices);
  return menu;
}
/** @param {any} s */
function silenceItem(s) {
  const what = [s.rule, s.measure && kindName(s.measure), s.zone && zoneName(s.zone), s.device && deviceName(s.device), s.key].filter(Boolean).join(", ");
  const item = element("li", "", word("silencedUntil", { what, t: moment(s.until), by: s.by === "page" ? word("somebody").toLowerCase() : s.by }) + " ");
  if (session.change) item.append(alertButton({ alert: s.alert, label: what }, "unsilence", word("unsilence"), "", () => say("unsilence", s.alert, {})));
  return item;
}
/** @param {string} what @param {string} alert @param {Record<string, unknown>} more */
async function say(what, alert, more) {
  try {
    await ask("api/v1/alerts/" + what, { alert, by: byId("me").value.trim(), ...more });
    failed.delete(alert);
  } catch (problem) {
    if (problem instanceof LoginNeeded) return showLogin();
    failed.add(alert);
    drawAlerts();
  }
}
