// The chart of all pages: one measure of a selection of devices, which loads and refreshes itself.
import {
  Icon, Loading, Problem, api, common, href, html, measureName, quantity, term, unitName, useApi,
} from "../ui/index.js";
import { csvLink, refreshOf, useExploration } from "./data.js";
import { Figure } from "./figure.js";
import { t } from "./words.js";

/** @typedef {import("./data.js").Question} Question */
/** @typedef {import("./draw.js").Mark} Mark */
/** @typedef {import("./draw.js").Threshold} Threshold */

/** @param {Question} q @returns {string} the link to the same charts in Explore */
const exploreHref = (q) => href("explore", {
  select: q.device ? term("id", q.device) : q.select, measure: q.measures, range: q.range, show: q.show, by: q.by,
  step: q.step, compare: q.compare,
});

/**
 * @param {import("./data.js").ChartData|undefined} chart @param {any[]} thresholds
 * @returns {any[]} without those in another unit, whose line would be at the wrong height
 */
const inUnitOf = (chart, thresholds) =>
  thresholds.filter((l) => !l.unit || !chart?.unit || unitName(l.unit) === unitName(chart.unit));

/**
 * useAlerts loads the alerts and the thresholds of a chart of one device or of a whole zone.
 * @param {Question} q @param {import("./data.js").Exploration|undefined} data
 * @param {import("./data.js").ChartData} [chart]
 * @returns {{marks: Mark[], thresholds: Threshold[]}}
 */
export function useAlerts(q, data, chart) {
  const one = chart?.devices === 1 ? chart.series[0] : undefined;
  const zone = /^place=(?:"([^"/]+)"|([^\s",/]+))$/.exec(q.select || "")?.slice(1).join("");
  const subject = one ? { zone: one.zone, device: one.device } : zone && { zone };
  const { data: found, loading } = useApi(data && chart && subject &&
    api("history", { ...subject, measure: chart.measure, from: data.from, to: data.to, resolution: "month" }),
      refreshOf(q));
  const current = found && (!loading || found.measure === chart?.measure && found.device === (one?.device || ""));
  /** @type {any[]} */
  const alerts = current && found.alerts || [];
  // The rule of an alert may have changed since.
  const past = alerts.filter((a) => ["average", "minimum", "maximum"].includes(a.function) && !a.summary && !a.reading)
    .map((a) => ({ ...a, value: a.limit, below: a.falling }));
  const limits = new Map([...current && found.thresholds || [], ...past].map((l) => [`${l.rule} ${l.value}`, l]));
  return {
    // The shading of all devices' alerts would add up to hide the line of their zone.
    marks: alerts.map((a) => ({
      from: Date.parse(a.since), to: a.state === "resolved" ? Date.parse(a.time) : data?.now || 0, severity: a.severity,
      faint: Boolean(a.device && !one),
    })),
    thresholds: inUnitOf(chart, [...limits.values()]).map((l) => ({
      value: l.value, severity: l.severity, label: `${l.rule}${common("colon")}${t("functions." + l.function)} ` +
        t(l.below ? "below" : "above", { v: quantity(l.value, chart?.unit, 6) }),
    })),
  };
}

/**
 * `device` is an id. The parameters of api/v1/explore describe show, by, step and compare. `marks` and `thresholds`
 * replace those of the alerts. Dragging calls onRange.
 * @param {Omit<Question, "measures"> & {measure: string, title?: string, marks?: Mark[], thresholds?: Threshold[],
 *   onRange?: (range: string) => void}} props
 */
export function Chart({ measure, title, marks, thresholds, onRange, ...rest }) {
  const question = { ...rest, measures: [measure] }, { data, error, loading } = useExploration(question);
  const alerts = useAlerts(question, marks || thresholds ? undefined : data, data?.charts[0]);
  const limits = thresholds ? inUnitOf(data?.charts[0], thresholds) : alerts.thresholds;
  const name = title || measureName(measure, rest.labels);
  const link = (/** @type {string} */ icon, /** @type {string} */ label, /** @type {object} */ to) => html`
    <a class="button quiet small" aria-label=${t(label, { name })} title=${t(label, { name })} ...${to}>
      <${Icon} name=${icon} />
    </a>`;
  const actions = data && html`
    <span class="row joined">
      ${link("download", "csvOf", { href: csvLink(question, data), download: "" })}
      ${link("explore", "exploreOf", { href: exploreHref(question) })}
    </span>`;
  return html`
    <div class="charts" aria-busy=${loading}>
      ${!data && html`<strong>${name}</strong>`}
      <${Problem} error=${error} />
      ${!data ? !error && html`<${Loading} />` : data.charts.map((chart, i) => html`
        <${Figure} data=${data} chart=${chart} question=${question} title=${title} onRange=${onRange}
          ...${i ? {} : { actions, marks: marks || alerts.marks, thresholds: limits }} />`)}
    </div>`;
}
