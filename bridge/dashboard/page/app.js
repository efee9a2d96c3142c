"use strict";
// Puts the parts of the page together: login, views by address, language, colours, and the stream of what is new.
let session = { login: false, change: true, history: true, since: 0, user: "" };
/** @type {EventSource|null} */
let source = null;

/** @param {"en"|"fr"} l */
function setLanguage(l) {
  language = l;
  localStorage.setItem("lang", l);
  document.documentElement.lang = l;
  for (const e of /** @type {any} */ (document.querySelectorAll("[data-word]"))) e.textContent = word(e.dataset.word);
  for (const e of /** @type {any} */ (document.querySelectorAll("[data-label]"))) {
    e.setAttribute("aria-label", word(e.dataset.label));
    if (e.type === "search" || e.type === "text") e.placeholder = word(e.dataset.label);
    if (e.type === "button") e.title = word(e.dataset.label);
  }
  for (const b of /** @type {any} */ (document.querySelectorAll("button[data-lang]"))) b.setAttribute("aria-pressed", String(b.dataset.lang === l));
  byId("logout").textContent = word("logout");
  draw();
  drawZones(true);
  drawAlerts();
  drawProblems();
  drawGateways();
  drawPresence();
  drawCommands();
  silentShown = -1;
  setTheme(localStorage.getItem("theme") || "auto");
}
/** @param {string} theme */
function setTheme(theme) {
  localStorage.setItem("theme", theme);
  document.documentElement.dataset.theme = theme;
  byId("theme").textContent = { auto: "◐", light: "☀", dark: "☾" }[theme] || "◐";
  byId("theme").title = wordsNow().themes[theme];
  byId("theme").setAttribute("aria-label", wordsNow().themes[theme]);
  themeColours.clear();
  drawMapMarks();
  showView();
}

/** @type {Record<string, (values: URLSearchParams) => Promise<void>>} */
const views = {
  history: showHistory, found: showFound, zones: showZones, gateways: showGateways, presence: showPresence,
};

// showView shows what the address says. With arrived, somebody has just come here.
async function showView(arrived = false) {
  const [path, values] = location.hash.replace(/^#\/?/, "").split("?"), name = Object.hasOwn(views, path) ? path : "overview", moved = document.body.dataset.view !== name;
  document.body.dataset.view = name;
  const section = name === "overview" || name === "history" ? name : "found";
  for (const id of ["overview", "history", "found"]) byId(id).hidden = id !== section;
  if (name !== "history") asked = null;
  if (moved) {
    byId("found-list").replaceChildren();
    drawAlerts();
  }
  if (name === "overview") {
    draw();
    if (!moved) return;
    drawMap();
    loadMap().catch(() => {});
    return;
  }
  if (byId("inside").hidden) return;
  if (arrived && moved && document.activeElement !== byId("query")) {
    window.scrollTo(0, 0);
    byId(section + "-title").focus();
  }
  try {
    await views[name](new URLSearchParams(values));
  } catch (problem) {
    if (problem instanceof LoginNeeded) showLogin();
    else if (section === "found") showPage(word("loadFailed"), element("p", "failed", String(problem)), 0);
  }
}

function showLogin() {
  if (source) source.close();
  source = null;
  connection = "connecting";
  faults = [];
  byId("inside").hidden = true;
  byId("logout").hidden = true;
  byId("login").hidden = false;
  byId("login-user").focus();
}
// begin finds out who looks, and then connects.
async function begin() {
  try {
    session = await ask("api/v1/session");
  } catch (problem) {
    if (problem instanceof LoginNeeded) return showLogin();
    connection = "lost";
    drawState();
    setTimeout(begin, 2000);
    return;
  }
  byId("login").hidden = true;
  byId("inside").hidden = false;
  byId("logout").hidden = !session.login;
  byId("me-label").hidden = session.login;
  connect();
  loadMap().catch(() => {});
  loadProblems().catch(() => {});
  loadGateways().catch(() => {});
  loadPresence();
}
function connect() {
  if (source) source.close();
  const events = source = new EventSource("events");
  events.addEventListener("snapshot", (e) => { take(JSON.parse(e.data), true); showView(); });
  events.addEventListener("alerts", (e) => {
    connection = "live"; // only now are the alerts as new as the snapshot
    takeAlerts(JSON.parse(e.data));
  });
  events.addEventListener("frame", (e) => { connection = "live"; take(JSON.parse(e.data), false); });
  events.addEventListener("error", () => {
    if (source !== events) return;
    connection = "lost";
    drawState();
    if (events.readyState === EventSource.CLOSED) setTimeout(begin, 2000);
  });
}

// repeat refreshes a part after each pause, so that requests never pile up on a slow link.
/** @param {number} pauseMs @param {() => Promise<void>} refresh */
function repeat(pauseMs, refresh) {
  setTimeout(() => refresh().catch(() => {}).finally(() => repeat(pauseMs, refresh)), pauseMs);
}

byId("login").addEventListener("submit", async (/** @type {Event} */ e) => {
  e.preventDefault();
  const problem = byId("login-problem");
  problem.textContent = "";
  try {
    await ask("api/v1/login", { user: byId("login-user").value, password: byId("login-password").value });
    byId("login-password").value = "";
    await begin();
  } catch (why) {
    problem.textContent = why instanceof LoginNeeded ? word("wrongLogin") : word("noLogin", { why: /** @type {Error} */ (why).message });
  }
});
byId("logout").addEventListener("click", () => ask("api/v1/logout", {}).finally(showLogin));
byId("me").value = localStorage.getItem("me") || "";
byId("me").addEventListener("change", () => localStorage.setItem("me", byId("me").value.trim()));
byId("unzoned-more").addEventListener("click", () => { allCards = !allCards; drawCards(); });
byId("theme").addEventListener("click", () => {
  const order = ["auto", "light", "dark"], now = document.documentElement.dataset.theme || "auto";
  setTheme(order[(order.indexOf(now) + 1) % order.length]);
});
for (const b of /** @type {any} */ (document.querySelectorAll("button[data-lang]"))) b.addEventListener("click", () => setLanguage(b.dataset.lang));
byId("filter").addEventListener("input", () => byId("filter").value.trim() ? filterFeed().catch(() => {}) : drawFeed(feed));
repeat(500, filterFeed);

byId("search").addEventListener("submit", (/** @type {Event} */ e) => e.preventDefault());
byId("query").addEventListener("input", () => {
  const q = byId("query").value.trim(), here = location.hash.startsWith("#/found");
  if (!here && !q) return;
  if (here) history.replaceState(null, "", q ? viewLink("found", { q }) : "#/");
  else location.hash = viewLink("found", { q });
  showView();
});
document.addEventListener("keydown", (e) => {
  const target = /** @type {HTMLElement} */ (e.target);
  if (e.key !== "/" || e.ctrlKey || e.metaKey || ["INPUT", "TEXTAREA"].includes(target.tagName)) return;
  e.preventDefault();
  byId("query").focus();
});

listenToAlerts();
listenToMap();
listenToRange();
listenToCommands();
byId("compare").addEventListener("input", () => suggestDevices().catch(() => {}));
byId("share").addEventListener("click", shareView);
addEventListener("hashchange", () => showView(true));
addEventListener("resize", () => drawAlerts());
new ResizeObserver(() => {
  if (byId("map-picture").clientWidth !== mapView.width) requestAnimationFrame(drawMap);
}).observe(byId("map-picture"));
matchMedia("(prefers-color-scheme: dark)").addEventListener("change", () => setLanguage(language));
setInterval(() => { drawState(); drawAges(); }, 1000);
repeat(refreshMs, async () => { if (document.body.dataset.view !== "overview") await showView(); });
repeat(refreshMs, loadGateways);
repeat(refreshMs, loadPresence);
repeat(commandPollMs, followCommands);
repeat(problemsRefreshMs, loadCurrentValues);
repeat(mapRefreshMs, loadMap);
repeat(problemsRefreshMs, loadProblems);
setLanguage(language);
begin();
