"use strict";
// Finds devices by name, and shows those that fell silent. The server looks: the page does not know all of them.

/**
 * @typedef {{zone: string, measure: string, device: string, value: number, unit?: string, time: number,
 *   silent?: boolean, type: string, text?: string, name?: string, quality?: string, lat?: number, lon?: number,
 *   received: number, measured: number, gateway?: string, clock_error_ms?: number, interval_ms?: number,
 *   window?: {ms: number, count: number, min: number, max: number}}} Device
 */

const silentFirst = 5, refreshMs = 5000;

// fold removes case and accents. The bridge does the same with the names that it searches.
const fold = (/** @type {string} */ text) => text.normalize("NFKD").replace(/[\u0300-\u036f]/g, "").toLowerCase();

// searchWords lets people write names as the page shows them: "nord" finds what is called north, and "capteur 11" the device 11.
/** @param {string} text */
function searchWords(text) {
  const names = [wordsNow().zoneNames, wordsNow().kinds].flatMap((table) => Object.entries(table));
  const numbered = word("numbered", { n: "" }).trim().toLowerCase();
  return fold(text).split(/\s+/).filter((w, i, all) => w && !(w === numbered && /^\d+$/.test(all[i + 1]))).map((w) => {
    const spelled = w.replaceAll("|", "");
    const more = names.filter(([, shown]) => fold(shown).includes(spelled)).map(([name]) => name);
    return [spelled, ...more].join("|");
  }).join(" ");
}
/**
 * @param {Record<string, string|number|boolean>} values
 * @returns {Promise<{total: number, distinct: number, devices: Device[]}>}
 */
function findDevices(values) {
  return ask(apiLink("devices", { ...values, text: true }));
}
/** @param {Device} d @returns {Reading} */
const asReading = (d) => ({
  z: d.zone, k: d.measure, d: d.device, n: d.name, v: d.value, y: d.type, x: d.text, u: d.unit, t: d.received,
  w: d.measured,
});

/** @param {Device} d */
const deviceLink = (d) => viewLink("history", { zone: d.zone, measure: d.measure, device: d.device });

/** @param {Device[]} devices @param {string[]} [known] columns that would say the same in each row */
function deviceTable(devices, known = []) {
  const table = element("table", "readings"), head = element("tr"), body = element("tbody"), top = element("thead");
  const zoned = devices.some((d) => d.zone);
  const columns = ["device", "zone", "kind"].filter((c) => !known.includes(c) && (c !== "zone" || zoned));
  devices.sort((a, b) =>
    compareNames(a.zone, b.zone) || compareNames(a.device, b.device) || compareNames(a.measure, b.measure));
  head.append(...columns.map((w) => element("th", "", word(w))), element("th", "number", word("value")),
    element("th", "time", word("age")));
  top.append(head);
  table.append(top, body);
  body.append(...devices.map((d) => {
    const tr = element("tr", d.silent ? "old" : ""), name = element("td", "device");
    const value = element("td", "number", valueText(asReading(d)));
    const kind = element("td", known.includes("device") ? "device" : "");
    name.append(link(viewLink("history", { zone: d.zone, device: d.device }), d.name || deviceName(d.device)));
    if (d.name) name.append(" ", element("span", "when", d.device));
    kind.append(link(deviceLink(d), kindName(d.measure)));
    if (d.quality && d.quality !== "good") value.append(" ", element("span", "failed", `(${d.quality})`));
    /** @type {Record<string, any>} */
    const cells = { device: name, zone: element("td", "", zoneName(d.zone)), kind };
    tr.append(...columns.map((c) => cells[c]), value, timeCell(d));
    return tr;
  }));
  return table;
}

// timeCell shows the age of a value, and whether its device is inactive or has a wrong clock.
/** @param {Device} d */
function timeCell(d) {
  const cell = element("td", "time");
  cell.append(age(d.measured));
  if (d.silent) cell.append(" ", element("span", "tag failed", word("inactive")));
  if (d.clock_error_ms) cell.append(" ", element("span", "tag warned", clockErrorText(d.clock_error_ms)));
  return cell;
}

let silentShown = -1, silentAsked = 0;

// drawSilent asks again when there are more or fewer of them, and every now and then.
function drawSilent() {
  byId("silent").hidden = !silentCount;
  byId("silent-title").textContent = word("silent", { n: whole(silentCount) });
  byId("silent-all").hidden = silentCount <= silentFirst;
  if (!silentCount || silentShown === silentCount && Date.now() - silentAsked < refreshMs) return;
  silentShown = silentCount;
  silentAsked = Date.now();
  const item = (/** @type {Device} */ d) => {
    const li = element("li"), name = d.name || deviceName(d.device);
    li.append(link(viewLink("history", { zone: d.zone, device: d.device }), name), " ",
      element("span", "when", zoneName(d.zone)), " ", age(d.received));
    return li;
  };
  findDevices({ silent: true, distinct: true, limit: silentFirst })
    .then(({ devices }) => redraw(byId("silent-list"), devices.map(item)), () => { silentShown = -1; });
}

// showFound is the view of a search, or of the devices that a link selects.
/** @param {URLSearchParams} values */
async function showFound(values) {
  const text = values.get("q") || "", hash = location.hash;
  if (document.activeElement !== byId("query")) byId("query").value = text;
  const flag = ["silent", "unzoned", "clock_error"].find((name) => values.get(name) === "true");
  const [zone, measure, gateway] = ["zone", "measure", "gateway"].map((name) => values.get(name) || "");
  const { total, distinct, devices } = await findDevices({
    ...flag && { [flag]: true }, zone, measure, gateway, distinct: Boolean(flag || gateway), q: searchWords(text),
    sort: "device", offset: pageOffset(),
  });
  if (location.hash !== hash) return;
  const title = [word(flag || "found", { n: whole(distinct) }), zoneName(zone), kindName(measure), gateway];
  const content = devices.length ? deviceTable(devices) : element("p", "", notFound("nothing"));
  showPage(title.filter(Boolean).join(" · "), content, total);
}

// The filter of the latest readings asks the server twice a second.
async function filterFeed() {
  const text = byId("filter").value.trim();
  if (!text || document.body.dataset.view !== "overview") return;
  const { devices } = await findDevices({ q: searchWords(text), limit: feedRows });
  if (byId("filter").value.trim() === text) drawFeed(devices.map(asReading).sort((a, b) => b.t - a.t));
}
