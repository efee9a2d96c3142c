"use strict";
// A device's presence and commands in the history view: its buttons, a form, and its latest commands.

/**
 * @typedef {{id: string, gateway: string, state: string, final: boolean, reason?: string, sent: string,
 *   expires?: string, sender?: string, topic?: string, payload?: string, payload_base64?: string, response?: string,
 *   response_base64?: string, cancel_requested?: boolean, also_sent_by?: string[]}} SentCommand
 * @typedef {{label: {en: string, fr: string}, command: object}} CommandButton
 * @typedef {{presence: Presence|null, other_client?: boolean, access?: string, buttons: CommandButton[],
 *   commands: SentCommand[]}} DeviceCommands
 */

// A command's state is polled faster for a while after a click.
const commandPollMs = 500, commandFollowMs = 20000, commandTextMax = 200;
/** @type {DeviceCommands|null} */
let deviceCommands = null;
let commandsSubject = "", commandsAsked = 0, commandSentAt = 0, commandBusy = false;

/** @param {Asked} view */
async function loadCommands(view) {
  const subject = view.device && apiLink("commands", { zone: view.zone, device: view.device }), n = ++commandsAsked;
  if (subject !== commandsSubject) {
    commandsSubject = subject;
    deviceCommands = null;
    byId("command-form").reset();
    for (const id of ["command-problem", "commands-stale"]) setText(id, "");
    drawCommands();
  }
  if (!subject) return;
  try {
    const loaded = await ask(subject);
    if (n !== commandsAsked) return;
    deviceCommands = loaded;
    setText("commands-stale", "");
  } catch (problem) {
    if (n !== commandsAsked || !Object.keys(presence.gateways).length) return;
    deviceCommands = null; // the last state would look current
    setText("commands-stale", word("presenceFailed", { why: /** @type {Error} */ (problem).message }));
  }
  drawCommands();
}
async function followCommands() {
  if (!asked || Date.now() - commandSentAt > commandFollowMs) return;
  await Promise.all([loadCommands(asked), asked.device && loadDevice(asked)]);
}
function drawCommands() {
  const d = deviceCommands, p = d?.presence;
  byId("connection").hidden = !p;
  byId("commands").hidden = !d?.access;
  if (!d || !p) return;
  const facts = [word("since", { t: moment(p.since) }), stateReason(p.reason), word("presenceName", { name: p.device }),
    word("atGateway", { name: [p.gateway, ...p.also_at || []].join(", ") })];
  redraw(byId("connection"), [presenceBadge(p.state),
    element("span", "when", " " + facts.filter(Boolean).join(" · "))]);
  if (!d.access) return;
  const maySend = d.access === "send", shared = { name: p.device, client: p.client || p.device };
  setText("command-note", !maySend ? wordsNow().commandAccess[d.access]
    : d.other_client ? word("otherClient", shared) : p.state === "online" ? ""
      : p.protocol === "modbus" ? word("commandTriedOnce") : word("commandWaits"));
  byId("command-login").hidden = d.access !== "login";
  byId("command-custom").hidden = !maySend;
  // A button names no target, so it must not reach another client that has the same name.
  redraw(byId("command-buttons"), !maySend || d.other_client ? [] : d.buttons.map((b, i) => {
    const button = element("button", "main", b.label[language] || b.label.en || b.label.fr);
    Object.assign(button.dataset, { button: i });
    return button;
  }));
  const columns = ["sent", "command", "gatewayState", "response", "sender"];
  const rows = d.commands.map((c) => commandRow(c, maySend));
  redraw(byId("command-list"), rows.length ? [table(columns, rows)] : []);
}
/** @param {string} [text] @param {string} [base64] @returns {HTMLElement|string} */
function commandText(text = "", base64 = "") {
  const all = base64 ? "base64:" + base64 : text;
  return all && element("code", "", all.length > commandTextMax ? all.slice(0, commandTextMax) + "…" : all);
}
/** @param {SentCommand} c @param {boolean} maySend @returns {(HTMLElement|string)[]} */
function commandRow(c, maySend) {
  const what = element("span"), state = element("span");
  const badge = element("span", "tag", named(wordsNow().commandStates, c.state));
  what.append(c.topic ? element("span", "when", c.topic + " ") : "", commandText(c.payload, c.payload_base64));
  what.title = c.id;
  badge.dataset.command = c.state;
  const waiting = c.state === "queued" || c.state === "at-gateway";
  const notes = [stateReason(c.reason), c.also_sent_by && word("alsoSentBy", { names: c.also_sent_by.join(", ") }),
    waiting && (c.cancel_requested ? word("cancelRequested") : word("expiresAt", { t: moment(c.expires || "") }))];
  state.append(badge, " ", element("span", "when", notes.filter(Boolean).join(" · ")), " ");
  if (waiting && maySend && !c.cancel_requested) {
    const button = element("button", "", word("cancel"));
    Object.assign(button.dataset, { cancel: c.id, through: c.gateway });
    state.append(button);
  }
  return [age(Date.parse(c.sent)), what, state, commandText(c.response, c.response_base64), c.sender || ""];
}
// postCommand ignores clicks while a request is under way, so that a double click sends one command.
/** @param {string} path @param {object} body */
async function postCommand(path, body) {
  if (commandBusy) return;
  commandBusy = true;
  byId("commands").ariaBusy = "true";
  setText("command-problem", "");
  try {
    await ask(apiLink(path, {}), body);
  } catch (/** @type {any} */ problem) {
    if (problem instanceof LoginNeeded) return showLogin();
    const text = problem.status < 500 ? "commandRejected" : "commandUnsure";
    setText("command-problem", word(text, { why: problem.message }));
  } finally {
    commandBusy = false;
    byId("commands").ariaBusy = null;
    commandSentAt = Date.now();
  }
}
function listenToCommands() {
  byId("commands").addEventListener("click", (/** @type {MouseEvent} */ e) => {
    const { button, cancel, through } = /** @type {HTMLElement} */ (e.target).dataset;
    if (e.detail > 1 || !deviceCommands) return;
    if (button) postCommand("commands", deviceCommands.buttons[Number(button)].command);
    if (cancel) postCommand("commands/cancel", { id: cancel, gateway: through });
  });
  byId("command-login").addEventListener("click", showLogin);
  byId("command-form").addEventListener("submit", (/** @type {Event} */ e) => {
    e.preventDefault();
    const value = (/** @type {string} */ name) => byId("command-" + name).value;
    postCommand("commands", {
      device: deviceCommands?.presence?.device, payload: value("payload"), topic: value("topic").trim(),
      response_topic: value("response-topic").trim(), ttl: value("ttl"),
    });
  });
}
