// The time range and the charts on the page of a device or a place.
import { Card, html, route, session, setQuery, term, useEffect } from "../ui/index.js";
import { Chart } from "./chart.js";
import { cursor } from "./plot.js";
import { CopyLink, RangePicker, rangeOfLink, withoutOldRange } from "./range.js";
import { t } from "./words.js";

// Each chart is a request every few seconds.
const chartsMax = 12;

/** @param {Record<string, string>} query @returns {string} a selector for the devices that an earlier link compares */
export function comparedIn(query) {
  try {
    const names = [query.device, ...JSON.parse(query.with).map((/** @type {string[]} */ pair) => pair[1])];
    return "name=" + names.filter(Boolean).map((name) => term("", name).slice(1)).join();
  } catch {
    return ""; // it has none, or was cut
  }
}

/**
 * A device is given by its id, or else by its zone and name; a place by a selector or a zone.
 * @param {{id?: string, zone?: string, device?: string, select?: string, measures: string[],
 *   labels?: Record<string, string>}} props
 */
export function History({ id, zone, device, select, measures, labels }) {
  const { query } = route.use(), range = rangeOfLink(query), compared = comparedIn(query);
  const onRange = (/** @type {string} */ to) => setQuery({ ...withoutOldRange, range: to });
  const named = [zone && term("place", zone), device && term("name", device)].filter(Boolean).join(" ");
  const subject = compared ? { select: compared, by: "device" } : id ? { device: id } : { select: select || named };
  useEffect(() => {
    cursor.set(Number(query.at) || null);
    return () => cursor.set(null);
  }, [query.at]);
  if (!session.value?.history) return html`<p class="notice info">${t("noHistory")}</p>`;
  if (!measures.length) return null;
  return html`
    <${RangePicker} range=${range} onRange=${onRange}>
      <span class="grow" />
      <${CopyLink} range=${range} />
    <//>
    <div class="chart-grid">
      ${measures.slice(0, chartsMax).map((measure) => html`
        <${Card} key=${measure}>
          <${Chart} ...${subject} measure=${measure} labels=${labels} range=${range} onRange=${onRange} />
        <//>`)}
    </div>
    ${measures.length > chartsMax && html`<p class="soft">${t("moreCharts", { n: measures.length - chartsMax })}</p>`}`;
}
