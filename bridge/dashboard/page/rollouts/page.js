// The list of rollouts, and the progress of one.
import { ProgressBar } from "../commands/parts.js";
import { skipText } from "../commands/words.js";
import {
  Badge, Card, Dialog, Field, Loading, Page, Problem, SelectorText, Table, api, can, common, deviceHref, duration, href,
  html, moment, own, pageRows, post, setQuery, useApi, useState, whole,
} from "../ui/index.js";
import { t } from "./words.js";

/**
 * @typedef {Record<string, number>} Counts
 * @typedef {{id: string, artifact: string, select: string, profile: string, soak_seconds: number,
 *   threshold_percent: number, author: string, created: string, state: string, reason?: string, stage: number,
 *   devices: number, counts: Counts, progress: Counts[]}} Rollout
 */

const refreshMs = 2000;

/** In the order of the progress bar. @type {Record<string, string>} */
const tones = {
  succeeded: "good", unconfirmed: "warn", failed: "bad", skipped: "warn", soaking: "info", installing: "info",
  waiting: "", pending: "",
};

/** @param {{counts: Counts}} props */
function Progress({ counts }) {
  const n = Object.values(counts).reduce((a, b) => a + b, 0);
  const text = t("progress", { ok: counts.succeeded || 0, n })
    + (counts.unconfirmed ? t("doubt", { n: counts.unconfirmed }) : "");
  return html`<${ProgressBar} text=${text} counts=${counts} tones=${tones} />`;
}

/** @param {{rollout: Rollout}} props */
function Phase({ rollout: r }) {
  const { succeeded = 0, unconfirmed = 0 } = r.counts;
  const short = succeeded + unconfirmed === r.devices ? "unconfirmed" : "partly";
  const phase = r.state === "done" && succeeded !== r.devices ? short : r.state;
  const tone = { running: "info", done: "good", stopped: "bad", aborted: "" }[phase] ?? "warn";
  return html`<${Badge} tone=${tone}>${t("phases." + phase)}<//>`;
}

/** @param {Rollout} r */
const stageText = (r) => t("stageOf", { n: r.stage, all: r.progress.length });

export function Rollouts() {
  const { data, error } = useApi(api("rollouts"), refreshMs);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("artifact"), cell: (r) => html`
      <a href=${href("commands/rollout", { id: r.id })}>${r.artifact}</a>
      <small><${SelectorText} select=${r.select} /></small>` },
    { title: t("started"), cell: (r) => html`${moment(r.created)}<small>${r.author}</small>` },
    { title: common("state"), cell: (r) => html`<${Phase} rollout=${r} /><small>${stageText(r)}</small>` },
    { title: t("result"), cell: (r) => html`<${Progress} counts=${r.counts} />` },
  ];
  return html`
    <${Problem} error=${data?.problem} />
    <${Card}>
      <${Table} label=${t("rollouts")} columns=${columns} rows=${data?.rollouts} error=${error}
        rowKey=${(/** @type {Rollout} */ r) => r.id} empty=${t("none")} />
    <//>`;
}

/** @param {Rollout} r @returns {string[]} */
function actionsOf(r) {
  if (!can("administer") || r.state === "done" || r.state === "aborted") return [];
  return [
    r.state === "running" ? "pause" : "resume", ...r.counts.failed || r.counts.skipped ? ["retry"] : [],
    ...r.state === "running" && r.stage < r.progress.length ? ["advance"] : [], "abort",
  ];
}

/** @param {{query: Record<string, string>}} props */
export function RolloutPage({ query }) {
  const { id, state = "", offset } = query;
  const [asked, setAsked] = useState(/** @type {{action: string, stage: number}|undefined} */ (undefined));
  const { data, error } = useApi(api("rollouts/results", { id, state, offset, limit: pageRows }), refreshMs);
  /** @type {Rollout|undefined} */
  const r = data?.rollout;
  const crumbs = [{ href: href("commands/rollouts"), text: t("rollouts") }];
  if (!r) {
    return html`
      <${Page} title=${t("rollouts")} crumbs=${crumbs}>
        ${error ? html`<${Problem} error=${error} />` : html`<${Loading} />`}
      <//>`;
  }
  const actions = actionsOf(r).map((action) => html`
    <button key=${action} onClick=${() => setAsked({ action, stage: r.stage })}>${t("actions." + action)}</button>`);
  const facts = [
    [t("selection"), html`<${SelectorText} select=${r.select} />`],
    [t("profile"), r.profile], [t("stage"), stageText(r)],
    [t("soak"), duration(r.soak_seconds * 1000)], [t("threshold"), r.threshold_percent],
    [t("started"), moment(r.created)], [t("author"), r.author],
  ];
  const states = Object.keys(tones).filter((s) => r.counts[s] || s === state)
    .map((s) => [s, `${t("states." + s)} (${whole(r.counts[s] || 0)})`]);
  /** @type {(import("../ui/table.js").Column|false)[]} */
  const columns = [
    { title: t("name"), cell: (o) => o.device ? html`<a href=${deviceHref({ id: o.device })}>${o.name}</a>` : o.name },
    r.profile !== "gateway" && { title: common("gateway"), class: "extra", cell: (o) => o.gateway },
    { title: t("stage"), class: "extra", cell: (o) => o.stage },
    { title: common("state"), cell: (o) => html`
      <${Badge} tone=${own(tones, o.state)}>${t("states." + o.state)}<//>
      ${o.reason && html`<small>${o.reason === "gone" ? t("gone") : o.state === "unconfirmed" ? t("noEvidence")
        : o.state !== "failed" && /^[a-z]+$/.test(o.reason) ? skipText(o.reason) : o.reason}</small>`}` },
  ];
  return html`
    <${Page} title=${r.artifact} crumbs=${crumbs} actions=${actions} badges=${html`<${Phase} rollout=${r} />`}>
      <${Problem} error=${data.problem} />
      ${r.reason && html`<p class="notice ${r.state === "stopped" ? "bad" : "info"}">${r.reason}</p>`}
      <${Card}>
        <${Progress} counts=${r.counts} />
        <dl class="facts">${facts.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
        <dl class="facts">
          ${r.progress.map((counts, i) => html`
            <div><dt>${t("stageN", { n: i + 1 })}</dt><dd><${Progress} counts=${counts} /></dd></div>`)}
        </dl>
      <//>
      <${Card}>
        <div class="toolbar">
          <${Field} label=${common("state")} value=${state} options=${[["", t("allStates")], ...states]}
            onChange=${(/** @type {string} */ chosen) => setQuery({ state: chosen, offset: null })} />
        </div>
        <${Table} label=${t("results")} columns=${columns} rows=${data.results} total=${data.total} error=${error}
          position=${query} onChange=${setQuery} rowKey=${(/** @type {any} */ o) => o.device || o.name} />
      <//>
      ${asked && html`
        <${Dialog} title=${t("actions." + asked.action)} submit=${t("actions." + asked.action)}
          danger=${asked.action === "abort"} onClose=${() => setAsked(undefined)}
          onSubmit=${() => post(api("rollouts/control"), { id, ...asked })}>
          <p>${t("questions." + asked.action)}</p>
        <//>`}
    <//>`;
}
