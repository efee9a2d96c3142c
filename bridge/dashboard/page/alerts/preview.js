// The alerts that a rule would have raised. The bridge replays past records through its evaluator.
import { Chart } from "../explore/chart.js";
import {
  api, ask, Card, common, Field, html, moment, Problem, session, Table, useAction, useSettled, useState,
} from "../ui/index.js";
import { conditionOf, kindOf, listOf } from "./definition.js";
import { Period, spanOf, subjectOf, whatOf } from "./text.js";
import { t } from "./words.js";

/**
 * @param {{definition: import("./definition.js").Definition, version: number, complete: () => boolean}} props
 * `complete` shows what the form lacks, and returns whether that is nothing.
 */
export function Preview({ definition, version, complete }) {
  const [hours, setHours] = useState("24"), [result, setResult] = useState(/** @type {any} */ (null));
  const { run, busy, error } = useAction(), { severity = "warning", ...settings } = definition;
  const request = { definition: settings, version, hours: Number(hours) };
  const replay = () => complete() &&
    run(async () => setResult({ ...await ask(api("rules/preview"), request), request }));
  return html`
    <${Card} title=${t("preview")}>
      <div class="toolbar">
        <${Field} label=${t("period")} value=${hours} onChange=${setHours}
          options=${["1", "24", "168", "720"].map((h) => [h, t("periods." + h)])} />
        <button type="button" aria-disabled=${busy} onClick=${replay}>${t(busy ? "replaying" : "preview")}</button>
      </div>
      <${Problem} error=${error} />
      <div class="stack" aria-live="polite">
        ${!result ? html`<p class="soft">${t("previewHelp")}</p>` : html`
          ${JSON.stringify(request) !== JSON.stringify(result.request) &&
            html`<p class="notice info">${t("changed")}</p>`}
          <${Outcome} result=${result} />`}
      </div>
      <${Readings} definition=${definition} hours=${hours} />
      ${result?.total > 0 && html`<${Raised} key=${result.to} result=${result} severity=${severity} />`}
    <//>`;
}

/** @param {{definition: import("./definition.js").Definition, hours: string}} props They help to choose a threshold. */
function Readings({ definition, hours }) {
  /** @type {import("./definition.js").Definition} */
  const d = JSON.parse(useSettled(JSON.stringify(definition), 400)), [measure, ...more] = listOf(d.measures);
  // A chart cannot select readings by these settings.
  const narrowed = ["zones", "devices", "keys", "filter", "labels", "field"].some((name) => name in d);
  if (!session.value?.history || !measure || more.length || measure.includes("*") || narrowed) return null;
  const value = d[kindOf(d)], comparable = typeof value === "number" && !["rate", "count"].includes(d.function);
  const thresholds = !comparable ? []
    : [{ value, unit: d.unit, severity: d.severity || "warning", label: t("threshold") }];
  return html`
    <${Chart} select=${d.select} measure=${measure} by=${d.by === "device" ? "device" : "place"} marks=${[]}
      range=${Number(hours) > 24 ? Number(hours) / 24 + "d" : hours + "h"} thresholds=${thresholds} />`;
}

/** @param {{result: any}} props */
function Outcome({ result }) {
  if (!result.readings && !result.skipped?.length) return html`<p class="notice">${t("noReadings")}</p>`;
  return html`
    <div>
      <h3 class="outcome">${result.total ? t("wouldRaise", { n: result.total }) : t("wouldRaiseNone")}</h3>
      <p class="soft">
        ${conditionOf(result.request.definition)} ·${" "}
        ${t("replayed", { n: result.readings, span: spanOf(result.from, result.to) })}
      </p>
    </div>
    ${result.shortened && html`<p class="notice">${t("shortened")}</p>`}
    ${result.skipped?.map((/** @type {any} */ s) => html`
      <p class="notice" title=${s.fix}>
        ${t("skipped", { n: s.count, what: t("skips." + s.reason), names: s.names.join(", ") })}
      </p>`)}`;
}

/** @param {{result: any, severity: string}} props */
function Raised({ result, severity }) {
  /** @type {number[]} */
  const bars = result.bars, most = Math.max(...bars);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("alert"), cell: (a) => html`<strong>${subjectOf(a)}</strong><small>${whatOf(a)}</small>` },
    { title: t("when"), class: "when", cell: (a) => html`<${Period} from=${a.since} to=${a.resolved} />` },
  ];
  return html`
    <figure class="timeline ${severity}">
      <svg viewBox="0 0 ${bars.length} 1" preserveAspectRatio="none" role="img"
        aria-label=${t("firingThen", { n: most })}>
        ${bars.map((n, i) => n > 0 && html`
          <rect x=${i + 0.1} width="0.8" y=${1 - n / most} height=${n / most}>
            <title>${t("count", { n })}</title></rect>`)}
      </svg>
      <figcaption class="key">
        <span>${moment(result.from)}</span><span>${t("firingThen", { n: most })}</span><span>${moment(result.to)}</span>
      </figcaption>
    </figure>
    <div class="alert-table stack">
      <${Table} label=${t("preview") + common("colon") + t("alerts")} columns=${columns} rows=${result.alerts}
        size=${8} />
      ${result.total > result.alerts.length && html`<small>${t("newest", { n: result.alerts.length })}</small>`}
    </div>`;
}
