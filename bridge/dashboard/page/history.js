"use strict";
// The view of one device or zone over an hour, a day, a month. Its address says all of what is shown, so that it can be shared.
const spanMs = { hour: hourMs, day: dayMs, week: 7 * dayMs, month: 31 * dayMs, year: 366 * dayMs };
// Each chart is a request every few seconds. The table of values links to the charts of the other measures.
const viewChartsMax = 12;

/** @typedef {{zone: string, measure: string, device: string, span: keyof typeof spanMs, end: number|null, at: number|null}} Asked */

/** @type {Asked|null} */
let asked = null;
/** @type {Map<string, Chart>} */
let charts = new Map();  // by measure

/** @param {URLSearchParams} values @returns {Asked} */
function readAsked(values) {
  const span = /** @type {keyof typeof spanMs} */ (values.get("span")), time = (/** @type {string} */ name) => Number(values.get(name)) || null;
  return { zone: values.get("zone") || "", measure: values.get("measure") || "", device: values.get("device") || "", span: Object.hasOwn(spanMs, span) ? span : (session.since || Infinity) > Date.now() - 3 * hourMs ? "hour" : "day", end: time("end"), at: time("at") };
}
/** @param {Partial<Asked>} change @param {boolean} [quietly] without a step in the browser's history */
function goHistory(change, quietly) {
  const to = viewLink("history", { ...asked, ...change });
  if (!quietly) { location.hash = to; return; }
  history.replaceState(null, "", to);
  asked = readAsked(new URLSearchParams(to.split("?")[1]));
}

// showHistory draws the view. It is called again every few seconds while the time goes on.
/** @param {URLSearchParams} values */
async function showHistory(values) {
  const before = asked, now = asked = readAsked(values);
  if (!before || before.zone !== now.zone || before.measure !== now.measure || before.device !== now.device) {
    charts = new Map();
    byId("charts").replaceChildren();
    byId("history-values").hidden = byId("history-devices").hidden = true;
    drawTitle(now, "");
  }
  drawTools(now);
  const { total: n, devices } = await findDevices(now.device
    ? { zone: now.zone, unzoned: !now.zone, device: now.device }
    : { zone: now.zone, limit: 200, q: now.measure.toLowerCase() });
  if (asked !== now) return;
  drawTitle(now, now.device && devices.length && devices[0].name || "");
  if (now.device) drawValues(devices, n);
  const charted = now.device ? [] : [...series.values()].filter((s) => s.zone === now.zone).map((s) => s.kind);
  const others = byKind(devices.filter((d) => d.type !== "text").map((d) => d.measure));
  const measures = now.measure ? [now.measure] : [...new Set([...charted, ...others])].slice(0, viewChartsMax);
  const to = now.end || Date.now(), from = to - spanMs[now.span];
  const answers = await Promise.all(measures.map((m) => loadChart(now, m, from, to)));
  if (asked !== now) return;
  drawAlertsThen(answers.flatMap((a) => a ? a.alerts : []));
  if (now.device) return;
  byId("history-devices").hidden = !devices.length;
  byId("history-devices").querySelector(".wide").replaceChildren(deviceTable(devices, now.measure ? ["zone", "kind"] : ["zone"]));
}
/** @param {Asked} now @param {string} name the device's display name */
function drawTitle(now, name) {
  const names = [name || deviceName(now.device), kindName(now.measure), zoneName(now.zone)];
  byId("history-title").textContent = names.filter(Boolean).join(" · ");
}
// drawValues shows the current values of a device's measures, and its position.
/** @param {Device[]} measures @param {number} n how many the device has */
function drawValues(measures, n) {
  const box = byId("history-values"), placed = measures.find((d) => d.lat !== undefined);
  box.hidden = !measures.length;
  if (box.hidden) return;
  box.querySelector("p").textContent = [
    measures[0].name && measures[0].device,
    placed && word("position", { lat: number(placed.lat || 0, 5), lon: number(placed.lon || 0, 5) }),
    measures.length < n && word("foundMore", { n: whole(measures.length) }),
  ].filter(Boolean).join(" · ");
  box.querySelector(".wide").replaceChildren(deviceTable(measures, ["device", "zone"]));
}
/** @param {Asked} now @param {string} measure @param {number} from @param {number} to @returns {Promise<ChartData|null>} */
async function loadChart(now, measure, from, to) {
  const values = new URLSearchParams({ zone: now.zone, measure, device: now.device, from: String(Math.round(from)), to: String(Math.round(to)) });
  let data;
  try {
    data = await ask("api/v1/history?" + values);
  } catch (problem) {
    if (problem instanceof LoginNeeded) throw problem;
    byId("history-note").hidden = false;
    byId("history-note").textContent = session.history ? word("historyFailed", { why: /** @type {Error} */ (problem).message }) : word("noHistory");
    return null;
  }
  if (asked !== now) return null;
  byId("history-note").hidden = true;
  let c = charts.get(measure);
  if (!c) {
    c = new Chart("", moveHand);
    charts.set(measure, c);
    byId("charts").replaceChildren(...byKind([...charts.keys()]).map((m) => /** @type {Chart} */ (charts.get(m)).root));
  }
  c.name = kindName(measure);
  c.at = now.at;
  c.csv.textContent = word("csv");
  values.set("format", "csv");
  values.set("lang", language);
  c.csv.href = "api/v1/history?" + values;
  c.csv.download = [now.zone, measure, now.device, now.span].filter(Boolean).join("-") + ".csv";
  c.show(data);
  return data;
}
/** @param {number|null} t */
function moveHand(t) {
  for (const c of charts.values()) c.hand(t);
  goHistory({ at: t && Math.round(t) }, true);
}
/** @param {Asked} now */
function drawTools(now) {
  const names = /** @type {(keyof typeof spanMs)[]} */ (Object.keys(spanMs));
  if (!byId("spans").children.length) {
    byId("spans").append(...names.map((span) => {
      const b = element("button");
      b.type = "button";
      b.dataset.span = span;
      b.addEventListener("click", () => goHistory({ span }));
      return b;
    }));
  }
  for (const b of byId("spans").children) {
    b.textContent = wordsNow().spans[b.dataset.span];
    b.setAttribute("aria-pressed", String(b.dataset.span === now.span));
  }
  byId("earlier").textContent = "← " + word("earlier");
  byId("later").textContent = word("later") + " →";
  byId("later").disabled = !now.end;
  byId("now").setAttribute("aria-pressed", String(!now.end));
}
/** @param {number} direction */
function moveTime(direction) {
  if (!asked) return;
  const end = (asked.end || Date.now()) + direction * spanMs[asked.span] / 2;
  goHistory({ end: end >= Date.now() ? null : Math.round(end) });
}
/** @param {any[]} list */
function drawAlertsThen(list) {
  const once = [...new Map(list.map((a) => [a.alert, a])).values()].sort((a, b) => Date.parse(b.since) - Date.parse(a.since)).slice(0, 50);
  byId("history-alerts").hidden = !once.length;
  byId("history-alerts").querySelector("ul").replaceChildren(...once.map((a) => {
    const li = element("li"), until = a.state === "resolved" ? " – " + moment(a.time) : "";
    li.dataset.severity = a.severity;
    const by = a.acknowledged ? ` · ${word("known", { by: whoOf(a.acknowledged.by) })}` : "";
    li.append(element("strong", "", moment(a.since) + until), ` ${named(wordsNow().severities, a.severity)}: ${placeOf(a)}, ${whatOf(a)}${by}`);
    return li;
  }));
}
// shareView copies an address that shows the same time to whoever opens it later.
async function shareView() {
  if (!asked) return;
  const there = new URL(viewLink("history", { ...asked, end: asked.end || Date.now() }), location.href), field = byId("share-link");
  there.search = "";
  try {
    await navigator.clipboard.writeText(there.href);
    byId("shared").textContent = word("shared");
    setTimeout(() => { byId("shared").textContent = ""; }, 3000);
  } catch { // browsers allow it on encrypted pages only, or when asked
    field.hidden = false;
    field.value = there.href;
    field.focus();
    field.select();
  }
}
