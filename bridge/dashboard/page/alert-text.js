"use strict";
// The words and links of an alert, for the list of alerts and for the history view.

const isBuiltin = (/** @type {any} */ a) => a.function === "builtin";
const whoOf = (/** @type {string} */ by) => by === "page" || !by ? word("somebody") : by;

/** @param {any} a @returns {string} */
function placeOf(a) {
  if (a.summary) return a.rule;
  const device = a.name || a.device && deviceName(a.device);
  const names = [device || a.key, a.measure && kindName(a.measure), a.zone && zoneName(a.zone)].filter(Boolean);
  return names.join(", ") || a.topic || "Sluice";
}
/** @param {any} a @returns {string} */
function whatOf(a) {
  const over = a.state === "resolved";
  if (a.void) return word("withdrawn");
  if (a.summary) return word("summaryOf", { n: whole(a.summary.alerts) });
  if (a.own_text) return a.text[language] || a.text.en;
  if (a.reading && a.topic === "sluice.presence") return named(wordsNow().presenceStates, a.reading);
  if (a.reading) {
    const v = a.reading === "true" ? word("yes") : a.reading === "false" ? word("no") : a.reading;
    return over ? word("backTo", { v }) : word("value") + word("colon") + v;
  }
  const what = named(wordsNow().functions, a.function), value = a.value;
  if (a.function === "silence") return what;
  // A value of 1,013.4 is above 1,013.2, and the text must say so.
  const exact = (/** @type {number} */ v) => Math.abs(v) < 0.1 ? undefined : 2;
  const limit = word(a.falling ? "below" : "above", { v: quantity(a.limit, a.unit || "", exact(a.limit)) });
  if (over && a.delayed) return word("wasBeyond", { what, limit });
  return `${what} ${quantity(value, a.unit || "", exact(value))}, ${over ? word("noLonger", { limit }) : limit}`;
}
/** @param {any} a @returns {string} */
function whenOf(a) {
  if (a.state !== "resolved") return word("since", { t: moment(a.since) });
  if (!a.delayed && !a.summary) return word("over", { t: moment(a.time) });
  const [from, to] = (a.summary ? [a.summary.from, a.summary.to] : [a.since, a.time]).map(Date.parse);
  return `${word("period", { from: moment(from), to: moment(to) })} (${duration(to - from)})`;
}
/** @param {any} a @returns {(HTMLElement|string)[]} */
function tagsOf(a) {
  return ["delayed", "corrected", "summarized"].filter((name) => a[name] && !(a.summary && name === "summarized"))
    .flatMap((name) => {
      const tag = element("span", "tag", word(name));
      tag.title = word("delayedHelp");
      return [tag, " "];
    });
}
// affectedBy lists the devices of an offline gateway or of a summary.
/** @param {any} a @returns {HTMLElement|string} */
function affectedBy(a) {
  /** @type {string[]} */
  const names = a.summary?.names || a.outage?.devices || [], count = a.summary ? a.summary.devices : a.value;
  if (!names.length) return "";
  const box = element("details", "affected"), list = element("p");
  for (const name of names) list.append(link(viewLink("found", { q: name }), name), " ");
  if (count > names.length) list.append(word("andMore", { n: whole(count - names.length) }));
  box.append(element("summary", "", `${word("affected")} (${whole(Math.max(count, names.length))})`), list);
  return box;
}
// alertLink leads to the chart in which an alert began, or to its gateway. It is "" if there is neither.
/** @param {any} a @returns {string} */
function alertLink(a) {
  if (isBuiltin(a)) return a.rule.startsWith("sluice.gateway") ? viewLink("gateways", { name: a.key }) : "";
  if (a.topic === "sluice.presence") {
    return a.function === "silence" ? viewLink("gateways", { name: a.device }) : viewLink("presence", { q: a.device });
  }
  if (!a.device && !a.zone) return "";
  const since = Date.parse(a.since), end = a.state === "resolved" ? Date.parse(a.time) : serverNow();
  const margin = Math.round(Math.max(hourMs / 2, (end - since) / 2)), recent = serverNow() - since < hourMs / 2;
  const range = recent ? { span: "hour" }
    : { from: since - margin, end: end + margin < serverNow() ? end + margin : null };
  return viewLink("history", { zone: a.zone, measure: a.measure, device: a.device, ...range, at: since });
}
