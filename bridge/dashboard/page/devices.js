"use strict";
// Finds devices by name, and shows those that fell silent. The server looks: the page does not know all of them.

/**
 * @typedef {{zone: string, measure: string, device: string, value: number, unit?: string, time: number,
 *   silent?: boolean, type: string, text?: string, name?: string, quality?: string, lat?: number, lon?: number,
 *   received: number}} Device
 */

const silentFirst = 8, refreshMs = 5000, clockToleranceMs = 5 * 60 * 1000;

// searchWords lets people write names as the page shows them: "nord" finds what is called north, and "capteur 11" the device 11.
/** @param {string} text */
function searchWords(text) {
  const names = [wordsNow().zoneNames, wordsNow().kinds].flatMap((table) => Object.entries(table));
  const numbered = word("numbered", { n: "" }).trim().toLowerCase();
  return text.toLowerCase().split(/\s+/).filter((w, i, all) => w && !(w === numbered && /^\d+$/.test(all[i + 1]))).map((w) => {
    const spelled = w.replaceAll("|", ""), more = names.filter(([, shown]) => shown.toLowerCase().includes(spelled)).map(([name]) => name);
    return [spelled, ...more].join("|");
  }).join(" ");
}
/**
 * @param {Record<string, string|number|boolean>} values
 * @returns {Promise<{total: number, distinct: number, devices: Device[]}>}
 */
function findDevices(values) {
  const query = Object.entries({ ...values, text: true }).map(([k, v]) => [k, String(v)]);
  return ask("api/v1/devices?" + new URLSearchParams(query));
}
/** @param {Device} d @returns {Reading} */
const asReading = (d) =>
  ({ z: d.zone, k: d.measure, d: d.device, n: d.name, v: d.value, y: d.type, x: d.text, u: d.unit, t: d.received });

/** @param {Device} d */
const deviceLink = (d) => viewLink("history", { zone: d.zone, measure: d.measure, device: d.device });

/** @param {Device[]} devices @param {string[]} [known] columns that would say the same in each row */
function deviceTable(devices, known = []) {
  const table = element("table", "readings"), head = element("tr"), body = element("tbody"), top = element("thead");
  const zoned = devices.some((d) => d.zone);
  const columns = ["device", "zone", "kind"].filter((c) => !known.includes(c) && (c !== "zone" || zoned));
  const { compare } = new Intl.Collator(language, { numeric: true });
  devices.sort((a, b) => compare(a.zone, b.zone) || compare(a.device, b.device) || compare(a.measure, b.measure));
  head.append(...columns.map((w) => element("th", "", word(w))), element("th", "number", word("value")), element("th", "time", word("time")));
  top.append(head);
  table.append(top, body);
  body.append(...devices.map((d) => {
    const tr = element("tr"), name = element("td", "device"), value = element("td", "number", valueText(asReading(d)));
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

// timeCell shows the last arrival, and the value's own time if that differs.
/** @param {Device} d */
function timeCell(d) {
  if (d.silent) return element("td", "time failed", word("silentSince", { t: moment(d.received) }));
  const cell = element("td", "time", Date.now() - d.received < hourMs ? clock(d.received) : moment(d.received));
  if (Math.abs(d.time - d.received) > clockToleranceMs) {
    const t = timeFormat({ dateStyle: "medium", timeStyle: "short" }).format(d.time);
    cell.append(" ", element("span", "when", word("ownTime", { t })));
  }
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
  findDevices({ silent: true, distinct: true, limit: silentFirst }).then(({ devices }) => byId("silent-list").replaceChildren(...devices.map((d) => {
    const li = element("li");
    const what = [kindName(d.measure), zoneName(d.zone)].filter(Boolean).join(", ");
    li.append(link(deviceLink(d), d.name || deviceName(d.device)), ` ${what} `,
      element("span", "when", word("since", { t: moment(d.received) })));
    return li;
  })), () => { silentShown = -1; });
}

// showFound is the view of what was searched for.
/** @param {URLSearchParams} values */
async function showFound(values) {
  const text = values.get("q") || "", silent = values.get("silent") === "true", asked = location.hash;
  if (document.activeElement !== byId("query")) byId("query").value = text;
  const withoutZone = values.get("unzoned") === "true";
  const query = { silent, unzoned: withoutZone, distinct: silent || withoutZone, q: searchWords(text) };
  const { total: n, distinct, devices } = await findDevices(query);
  if (location.hash !== asked) return;
  const title = silent ? "silent" : withoutZone ? "unzoned" : "found";
  byId("found-title").textContent = word(title, { n: whole(silent ? n : distinct) });
  const note = element("p", "when", devices.length < n ? word("foundMore", { n: whole(devices.length) }) : "");
  byId("found-list").replaceChildren(devices.length ? deviceTable(devices) : element("p", "", word("nothing")), note);
}

// The filter of the latest readings asks the server twice a second.
async function filterFeed() {
  const text = byId("filter").value.trim();
  if (!text || document.body.dataset.view !== "overview") return;
  const { devices } = await findDevices({ q: searchWords(text), limit: feedRows });
  if (byId("filter").value.trim() === text) drawFeed(devices.map(asReading).sort((a, b) => b.t - a.t));
}
