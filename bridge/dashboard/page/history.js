"use strict";
// The view of one device or zone. Its URL holds all that is shown, so that it can be shared.

// Each chart is a request every few seconds. The other measures have links to their charts.
const viewChartsMax = 12;
const zoneRowsMax = 100;

/**
 * @typedef {{zone: string, measure: string, device: string, span: string, from: number|null, end: number|null,
 *   at: number|null, with: string}} Asked
 */

/** @type {Asked|null} */
let asked = null;
/** @type {Map<string, Chart>} */
const charts = new Map();  // by measure
let cursorSaved = 0;

/** @param {URLSearchParams} values @returns {Asked} */
function readAsked(values) {
  const text = (/** @type {string} */ name) => values.get(name) || "";
  const time = (/** @type {string} */ name) => new Date(Number(text(name))).getTime() || null;
  const usual = (session.since || Infinity) > serverNow() - 3 * hourMs ? "hour" : "day";
  return {
    zone: text("zone"), measure: text("measure"), device: text("device"), with: text("with"),
    span: Object.hasOwn(spanMs, text("span")) ? text("span") : usual,
    from: time("from"), end: time("end"), at: time("at"),
  };
}
/** @param {Partial<Asked>} change */
function goHistory(change) {
  location.hash = viewLink("history", { ...asked, ...change });
}

// showHistory draws the view. It is called again every few seconds.
/** @param {URLSearchParams} values */
async function showHistory(values) {
  const before = asked, view = asked = readAsked(values);
  if (!before || before.zone !== view.zone || before.device !== view.device) {
    keepCharts([]);
    for (const id of ["history-values", "history-devices", "history-alerts", "last-message", "measures"]) {
      byId(id).hidden = true;
    }
    drawTitle(view, "");
  }
  loadCommands(view); // it must not delay the charts
  drawRange(view);
  drawAlerts();
  const [from, to] = timeRange(view), subject = { zone: view.zone, device: view.device };
  try {
    const all = await (view.device ? loadDevice(view) : loadZone(view));
    const measures = !session.history ? [] : view.measure ? [view.measure] : all.slice(0, viewChartsMax);
    const [past, ...loaded] = await Promise.all([
      ask(apiLink("alerts", { ...subject, measure: view.measure, from, to })),
      ...measures.map((measure) => ask(chartLink(view, measure, from, to))),
    ]);
    if (asked !== view) return;
    const more = view.measure ? 0 : all.length - viewChartsMax;
    setText("history-note", !session.history ? word("noHistory") : more > 0 ? word("moreCharts", { n: whole(more) })
      : !all.length && byId("history-values").hidden ? notFound("unknownSubject") : "");
    drawCharts(view, loaded);
    drawAlertsThen(past.alerts);
  } catch (problem) {
    if (problem instanceof LoginNeeded) throw problem;
    if (asked === view) setText("history-note", word("historyFailed", { why: /** @type {Error} */ (problem).message }));
  }
}
/** @param {Asked} view @returns {Promise<string[]>} the measures that have charts */
async function loadDevice(view) {
  /** @type {Details|null} */
  const d = await ask(apiLink("device", { zone: view.zone, device: view.device })).catch((problem) => {
    if (problem.status !== 404) throw problem;
    return null; // the history may still have its points
  });
  if (!d || asked !== view) return [];
  drawTitle(view, d.name || "");
  drawDevice(d, view);
  return byKind(d.measures.filter((m) => m.type !== "text").map((m) => m.measure));
}
/** @param {Asked} view @returns {Promise<string[]>} the measures that have charts */
async function loadZone(view) {
  const query = { zone: view.zone, measure: view.measure };
  const [{ zones }, found] = await Promise.all([
    ask(apiLink("zones", { zone: view.zone })), findDevices({ ...query, sort: "device", limit: zoneRowsMax })]);
  if (asked !== view) return [];
  /** @type {string[]} */
  const measures = zones[0]?.measures || [], box = byId("history-devices");
  drawTitle(view, "");
  byId("measures").hidden = measures.length < 2;
  redraw(byId("measures"), ["", ...measures].map((measure) => {
    const a = link(viewLink("history", { ...view, measure, at: null }),
      measure ? kindName(measure) : word("allMeasures"));
    if (measure === view.measure) a.setAttribute("aria-current", "true");
    return a;
  }));
  box.hidden = !found.total;
  updateText(box.querySelector("h3"), word("found", { n: whole(found.distinct) }));
  redraw(box.querySelector(".wide"), [deviceTable(found.devices, view.measure ? ["zone", "kind"] : ["zone"])]);
  byId("zone-all").hidden = found.total <= zoneRowsMax;
  byId("zone-all").href = viewLink("found", query);
  return measures;
}
/** @param {Asked} view @param {string} name the device's display name */
function drawTitle(view, name) {
  const names = [name || deviceName(view.device), kindName(view.measure), zoneName(view.zone)];
  updateText(byId("history-title"), names.filter(Boolean).join(" · "));
}
/** @param {Asked} view @param {string} measure @param {number} from @param {number} to */
function chartLink(view, measure, from, to) {
  const compared = parseCompared(view.with).flatMap(([z, d]) => [["with_zone", z], ["with_device", d]]);
  const path = apiLink("history", { zone: view.zone, device: view.device, measure, from, to });
  return compared.length ? `${path}&${new URLSearchParams(compared)}` : path;
}
/** @param {string[]} measures whose charts stay */
function keepCharts(measures) {
  for (const [measure, c] of charts) {
    if (measures.includes(measure)) continue;
    c.destroy();
    charts.delete(measure);
  }
}
/** @param {Asked} view @param {ChartData[]} loaded */
function drawCharts(view, loaded) {
  keepCharts(loaded.map((d) => d.measure));
  for (const d of loaded) if (!charts.has(d.measure)) charts.set(d.measure, new Chart(moveCursor, zoomTo));
  const shown = loaded.map((d) => /** @type {Chart} */ (charts.get(d.measure)));
  arrange(byId("charts"), shown.map((c) => c.root));
  shown.forEach((c, i) => {
    const d = loaded[i];
    c.at = view.at;
    updateText(c.csv, word("csv"));
    // In UTC, the start of a local day may have the date of the day before.
    const zone = d.step < dayMs ? "" : `&timezone=${encodeURIComponent(timeFormat({}).resolvedOptions().timeZone)}`;
    c.csv.href = `${chartLink(view, d.measure, d.from, d.to)}&format=csv&lang=${language}${zone}`;
    c.csv.download = ""; // the bridge names the file
    c.show(d);
  });
  drawCompared(view, loaded.flatMap((d) => d.with));
}
/** @param {number|null} t */
function moveCursor(t) {
  for (const c of charts.values()) c.moveCursor(t);
  if (!asked) return;
  const hash = location.hash, at = asked.at = t && Math.round(t);
  clearTimeout(cursorSaved); // browsers limit how often a page may replace its URL
  cursorSaved = setTimeout(() => {
    if (asked && location.hash === hash) history.replaceState(null, "", viewLink("history", { ...asked, at }));
  }, 200);
}
/** @param {any[]} list */
function drawAlertsThen(list) {
  byId("history-alerts").hidden = !list.length;
  redraw(byId("history-alerts").querySelector("ul"), list.map((a) => {
    const li = element("li"), until = a.state === "resolved" ? moment(a.time) : word("now").toLowerCase();
    const by = a.acknowledged ? ` · ${word("known", { by: whoOf(a.acknowledged.by) })}` : "";
    const what = ` ${named(wordsNow().severities, a.severity)}${word("colon")}${placeOf(a)}, ${whatOf(a)}${by} `;
    li.dataset.severity = a.severity;
    li.append(element("strong", "", `${moment(a.since)} – ${until}`), what, ...tagsOf(a));
    return li;
  }));
}
// shareView copies a URL that shows the same time range when it is opened later.
async function shareView() {
  if (!asked) return;
  const there = new URL(viewLink("history", { ...asked, end: timeRange(asked)[1] }), location.href);
  const field = byId("share-link");
  there.search = "";
  try {
    await navigator.clipboard.writeText(there.href);
    byId("shared").textContent = word("shared");
    setTimeout(() => { byId("shared").textContent = ""; }, 3000);
  } catch { // the clipboard needs HTTPS or a permission
    field.hidden = false;
    field.value = there.href;
    field.focus();
    field.select();
  }
}
