// The time range and the charts on the page of a device or a place.
import { Card, html, route, session, setQuery, term, useEffect } from "../ui/index.js";
import { Chart } from "./chart.js";
import { OtherDevices, anyOf } from "./others.js";
import { cursor } from "./plot.js";
import { CopyLink, RangePicker, rangeOfLink, withoutOldRange } from "./range.js";
import { t } from "./words.js";

// Each chart is a request every few seconds.
const chartsMax = 12;

/** @param {Record<string, string>} query @returns {string} a selector for the devices that an earlier link compares */
export function comparedIn(query) {
  try {
    const names = [query.device, ...JSON.parse(query.with).map((/** @type {string[]} */ pair) => pair[1])];
    return anyOf("name", names.filter(Boolean));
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
  const { query } = route.use(), range = rangeOfLink(query), others = query.others?.split(",") || [];
  const compared = id && others.length ? anyOf("id", [id, ...others]) : comparedIn(query);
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
      ${id && html`<${OtherDevices} id=${id} others=${others}
        onChange=${(/** @type {string[]} */ ids) => setQuery({ others: ids.join(), with: null })} />`}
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
