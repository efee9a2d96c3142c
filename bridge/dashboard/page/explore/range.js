// Choosing a time range, and sharing a link to it.
import {
  Dialog, Field, Icon, IconButton, dayMs, hourMs, href, html, route, serverNow, session, timeZone, toast, useState,
} from "../ui/index.js";
import { instant, isRange, isRolling, presets, rangeOf, shifted, spanOf, spanText, wall, zoomed } from "./calendar.js";
import { optionsOf, t } from "./words.js";

/** Setting these parameters removes those of the links of earlier releases. */
export const withoutOldRange = { span: null, from: null, end: null, at: null };

/** @param {Record<string, string>|URLSearchParams} values of a URL, also of an earlier release @returns {string} */
export function rangeOfLink(values) {
  const query = values instanceof URLSearchParams ? Object.fromEntries(values) : values;
  if (isRange(query.range)) return query.range;
  const usual = (session.value?.since || Infinity) > serverNow() - 3 * hourMs ? "1h" : "24h";
  const last = ["1h", "24h", "7d", "30d", "365d"][["hour", "day", "week", "month", "year"].indexOf(query.span)] ||
    usual;
  const [from, end] = [query.from, query.end].map((text) => new Date(Number(text)).getTime() || 0);
  if (!from && !end) return last;
  const to = end || Math.floor(serverNow() / dayMs + 1) * dayMs, { from: start, to: now } = spanOf(last, "UTC");
  return rangeOf(from && from < to ? from : to - (now - start), to);
}

/** @param {{range: string, onRange: (range: string) => void, zone?: string, children?: any}} props */
export function RangePicker({ range, onRange, zone = timeZone(), children }) {
  const [choosing, setChoosing] = useState(false), span = spanOf(range, zone), text = spanText(span, zone);
  const latest = isRolling(range) || span.to >= serverNow();
  return html`
    <div class="row range" role="group" aria-label=${t("range")}>
      <select aria-label=${t("range")} value=${range} onChange=${(/** @type {any} */ e) => onRange(e.target.value)}>
        ${optionsOf("ranges", presets).map(([v, name]) => html`<option key=${v} value=${v}>${name}</option>`)}
        ${!presets.includes(range) && html`<option key=${range} value=${range}>${t("custom")}</option>`}
      </select>
      <span class="row joined">
        ${[["zoomOut", 2, "−"], ["zoomIn", 0.5, "+"]].map(([name, factor, sign]) => html`
          <button type="button" class="quiet square sign" aria-label=${t(`${name}`)} title=${t(`${name}`)}
            onClick=${() => onRange(zoomed(range, zone, Number(factor)))}>${sign}</button>`)}
      </span>
      <span class="row joined dates">
        <${IconButton} icon="left" label=${t("earlier")} onClick=${() => onRange(shifted(range, zone, -1))} />
        <button type="button" class="quiet" aria-label=${t("chooseDates", { range: text })}
          onClick=${() => setChoosing(true)}>${text}</button>
        <${IconButton} icon="right" label=${t("later")} aria-disabled=${latest}
          onClick=${() => latest || onRange(shifted(range, zone, 1))} />
      </span>
      ${children}
      ${choosing && html`<${Dates} span=${span} zone=${zone} onRange=${onRange} onClose=${() => setChoosing(false)} />`}
    </div>`;
}

/**
 * @param {{span: import("./calendar.js").Span, zone: string, onRange: (range: string) => void,
 *   onClose: () => void}} props
 */
function Dates({ span, zone, onRange, onClose }) {
  const local = (/** @type {number} */ ms) => wall(ms, zone).toISOString().slice(0, 16);
  const [from, setFrom] = useState(local(span.from)), [to, setTo] = useState(local(span.to));
  const parse = (/** @type {string} */ text) => instant(Date.parse(text + "Z"), zone);
  const wrong = from && to && from >= to, limits = { required: true, min: "1971-01-01T00:00", max: "2199-01-01T00:00" };
  return html`
    <${Dialog} title=${t("range")} submit=${t("apply")} disabled=${wrong} onClose=${onClose}
      onSubmit=${() => onRange(rangeOf(parse(from), parse(to)))}>
      <div class="fields">
        <${Field} label=${t("from")} type="datetime-local" ...${limits} value=${from} onChange=${setFrom} />
        <${Field} label=${t("to")} type="datetime-local" ...${limits} value=${to} onChange=${setTo}
          error=${wrong ? t("rangeOrder") : ""} />
      </div>
      <small>${t("rangeHint", { zone })}</small>
    <//>`;
}

/**
 * @param {{range?: string, zone?: string, values?: import("../ui/route.js").Values}} props With a range, the link shows
 * the same times when it is opened later.
 */
export function CopyLink({ range, zone = timeZone(), values }) {
  const [shown, setShown] = useState("");
  const copy = async () => {
    const span = range && spanOf(range, zone);
    const fixed = span ? { ...withoutOldRange, range: `${span.from}-${span.to}` } : {};
    const url = new URL(href(route.value.path, { ...route.value.query, ...values, ...fixed }), location.href);
    url.search = "";
    try {
      await navigator.clipboard.writeText(url.href);
      toast(t("copied"));
    } catch { // the clipboard needs HTTPS or a permission
      setShown(url.href);
    }
  };
  return html`
    <button type="button" onClick=${copy}><${Icon} name="link" />${t("copyLink")}</button>
    ${shown && html`
      <${Dialog} title=${t("copyLink")} onClose=${() => setShown("")}>
        <${Field} label=${t("link")} readonly value=${shown} onFocus=${(/** @type {any} */ e) => e.target.select()} />
      <//>`}`;
}
