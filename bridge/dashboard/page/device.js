"use strict";
// The details of one device in the history view: its gateway, current values and last message.

/**
 * @typedef {{received: number, core_topic: string, topic: string, bytes: number, payload: string, hex?: boolean,
 *   truncated?: boolean, hidden?: boolean}} RawMessage
 * @typedef {{zone: string, device: string, name?: string, gateway?: string, clock_error_ms?: number,
 *   measures: Device[], last_message?: RawMessage, registry?: Registered}} Details
 * @typedef {{state?: string, place?: string, model?: string, tags?: Record<string, string>,
 *   labels?: Record<string, string>,
 *   seen?: {senders?: {gateway?: string, user?: string, client?: string}[]}}} Registered
 */

/** @param {Details} d @param {Asked} view */
function drawDevice(d, view) {
  const placed = d.measures.find((m) => m.lat !== undefined), silent = d.measures.every((m) => m.silent);
  const received = Math.max(...d.measures.map((m) => m.received));
  const fact = (/** @type {string} */ name, /** @type {(Node|string)[]} */ ...content) => {
    const item = element("div"), value = element("dd");
    value.append(...content);
    item.append(element("dt", "", word(name)), value);
    return item;
  };
  const { state, place, model, tags, labels, seen } = d.registry || {};
  const senders = (seen?.senders || []).map((s) => [s.user || s.client, s.gateway].filter(Boolean).join("@"));
  byId("history-values").hidden = false;
  redraw(byId("facts"), [
    fact("lastSeen", age(received), silent ? element("strong", "failed", " · " + word("inactive")) : ""),
    d.gateway &&
      fact("gateway", link(viewLink("gateways", { name: d.gateway }), d.gateway), " ", gatewayBadge(d.gateway)),
    d.zone && fact("zone", link(viewLink("history", { zone: d.zone }), zoneName(d.zone))),
    place && place !== d.zone && fact("devicePlace", place.replaceAll("/", " › ")),
    d.name && fact("id", d.device),
    model && fact("deviceModel", model),
    tags && fact("deviceTags", Object.entries(tags).map(([name, value]) => `${name}=${value}`).join(", ")),
    state === "conflicting" &&
      fact("deviceSenders", element("strong", "failed", word("severalSenders", { list: senders.join(", ") }))),
    placed && fact("location", word("position", { lat: number(placed.lat || 0, 5), lon: number(placed.lon || 0, 5) })),
  ].filter(Boolean));
  setText("clock-error", d.clock_error_ms ? `⚠ ${clockErrorText(d.clock_error_ms)}. ${word("clockAdvice")}` : "");
  const measures = new Map(d.measures.map((m) => [m.measure, m]));
  const names = new Map(Object.entries(labels || {}));
  redraw(byId("tiles"), byKind([...measures.keys()]).map((k) =>
    tile(/** @type {Device} */ (measures.get(k)), names.get(k) || kindName(k), view)));
  drawMessage(d.last_message);
}
/**
 * A click selects the measure's chart, and a second click all charts.
 * @param {Device} m @param {string} name @param {Asked} view
 */
function tile(m, name, view) {
  const selected = m.measure === view.measure, measure = selected || m.type === "text" ? "" : m.measure;
  const box = link(viewLink("history", { ...view, measure, at: null }), "", m.silent ? "tile old" : "tile");
  if (selected) box.setAttribute("aria-current", "true");
  box.dataset.severity = measureSeverity(m);
  box.append(element("span", "", name), element("strong", "", valueText(asReading(m))), age(m.measured));
  if (m.window) {
    const { ms, count, min, max } = m.window;
    box.append(element("span", "", word("windowMean", { n: whole(count), d: duration(ms),
      min: valueText({ ...asReading(m), v: min }), max: valueText({ ...asReading(m), v: max }) })));
  }
  if (m.quality && m.quality !== "good") box.append(element("span", "failed", m.quality));
  return box;
}
/** @param {RawMessage} [m] */
function drawMessage(m) {
  const box = byId("last-message");
  box.hidden = !m;
  if (!m || isSelected(box)) return;
  const facts = [m.topic, word("entryTopic", { topic: m.core_topic }), byteCount(m.bytes), m.hex && word("hexadecimal"),
    m.truncated && word("truncated")];
  box.querySelector("p").replaceChildren(age(m.received), " · " + facts.filter(Boolean).join(" · "));
  updateText(box.querySelector("pre"), m.hidden ? word("sampleHidden") : m.payload);
}
