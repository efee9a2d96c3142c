// Group commands: their list, and the results of one.
import { RolloutDialog } from "../rollouts/dialog.js";
import { RolloutPage, Rollouts } from "../rollouts/page.js";
import { t as rolloutWords } from "../rollouts/words.js";
import {
  Card, Dialog, Field, Icon, Loading, Page, Problem, SelectorText, Table, api, can, common, deviceHref, href, html,
  moment, pageRows, placeName, post, setQuery, useApi, useSettled, useState, whole,
} from "../ui/index.js";
import { actionOf, actionText, countText, useOffers } from "./controls.js";
import { CommandDialog } from "./dialog.js";
import { Models } from "./models.js";
import { CommandText, Content, GroupBadge, Progress, StateBadge, stateTones } from "./parts.js";
import { ScheduleDialog, Schedules } from "./schedules.js";
import { reasonText, skipText, t } from "./words.js";

/**
 * @typedef {import("./parts.js").Group} Group
 * @typedef {{device: string, name: string, place?: string, gateway?: string, state: string, reason?: string,
 *   response?: string}} Result
 */

const refreshMs = 2000, typingMs = 250;

/** @param {import("../ui/route.js").Route} route */
export function CommandsPage({ path, query }) {
  const [adding, setAdding] = useState(false), scheduled = path === "commands/schedules";
  if (path === "commands/group") return html`<${GroupPage} key=${query.id} query=${query} />`;
  if (path === "commands/rollout") return html`<${RolloutPage} key=${query.id} query=${query} />`;
  const staged = path === "commands/rollouts", models = path === "commands/controls";
  const tabs = [
    { href: href("commands"), text: t("groups"), current: !scheduled && !staged && !models },
    { href: href("commands/schedules"), text: t("schedules"), current: scheduled },
    { href: href("commands/rollouts"), text: rolloutWords("rollouts"), current: staged },
    { href: href("commands/controls"), text: t("controls"), current: models },
  ];
  if (models) return html`<${Page} title=${t("commands")} tabs=${tabs}><${Models} query=${query} /><//>`;
  if (staged) {
    const start = can("administer") && html`
      <button class="primary" onClick=${() => setAdding(true)}>
        <${Icon} name="upload" />${rolloutWords("start")}
      </button>`;
    return html`
      <${Page} title=${t("commands")} tabs=${tabs} actions=${start}>
        <${Rollouts} />${adding && html`<${RolloutDialog} onClose=${() => setAdding(false)} />`}
      <//>`;
  }
  const add = can("command") && html`
    <button class="primary" onClick=${() => setAdding(true)}>
      <${Icon} name=${scheduled ? "add" : "commands"} />${t(scheduled ? "newSchedule" : "sendToGroup")}
    </button>`;
  return html`
    <${Page} title=${t("commands")} tabs=${tabs} actions=${add}>
      ${scheduled ? html`<${Schedules} query=${query} />` : html`<${Groups} query=${query} />`}
      ${adding && html`<${scheduled ? ScheduleDialog : CommandDialog} onClose=${() => setAdding(false)} />`}
    <//>`;
}

/** @param {Group} g @param {import("./controls.js").Action} [action] @returns {string} */
const titleOf = (g, action) => action ? actionText(action, g.devices || undefined) : t("custom");

/** @param {{query: Record<string, string>}} props */
function Groups({ query }) {
  const { data, error } = useApi(
    api("command-groups", { schedule: query.schedule, offset: query.offset, limit: pageRows }), refreshMs);
  const { offers } = useOffers();
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("command"), class: "command-origin", cell: (g) => html`
      <a href=${href("commands/group", { id: g.id })}>${titleOf(g, actionOf(offers, g))}</a>` },
    { title: common("devices"), cell: (g) => html`<${SelectorText} select=${g.select} />` },
    { title: t("sent"), class: "command-origin", cell: (g) => html`
      ${moment(g.start)}<small>${g.schedule ? g.schedule_name || t("schedule") : g.author}</small>` },
    { title: common("state"), cell: (g) => html`<${GroupBadge} group=${g} />` },
    { title: t("result"), cell: (g) => g.devices ? html`<${Progress} group=${g} />` : reasonText(g.problem) },
  ];
  return html`
    <${Problem} error=${data?.problem} />
    <${Card}>
      <${Table} label=${t("groups")} columns=${columns} rows=${data?.groups} total=${data?.total} error=${error}
        position=${query} onChange=${setQuery} rowKey=${(/** @type {Group} */ g) => g.id} empty=${t("noGroups")} />
    <//>`;
}

/** @param {{query: Record<string, string>}} props */
function GroupPage({ query }) {
  const { id, state = "", offset } = query, q = useSettled(query.q, typingMs), [stopping, setStopping] = useState(false);
  const [resuming, setResuming] = useState(false);
  const { data, error } = useApi(api("command-groups/results", { id, state, q, offset, limit: pageRows }), refreshMs);
  /** @type {Group|undefined} */
  const g = data?.group;
  const crumbs = [{ href: href("commands"), text: t("commands") }], { offers } = useOffers();
  if (!g) {
    return html`
      <${Page} title=${t("groupCommand")} crumbs=${crumbs}>
        ${error ? html`<${Problem} error=${error} />` : html`<${Loading} />`}
      <//>`;
  }
  const paused = g.state === "paused";
  const stop = can("command") && (g.open > 0 || paused) && !g.cancelled_by && html`
    ${paused && html`<button class="primary" onClick=${() => setResuming(true)}>${t("resume")}</button>`}
    <button onClick=${() => setStopping(true)}>${t("stop")}</button>`;
  const action = actionOf(offers, g);
  const outcomes = Object.keys(stateTones).filter((s) => g.counts?.[s])
    .map((s) => t("outcomes." + s, { n: g.counts?.[s], devices: countText(action?.offer, g.counts?.[s] || 0) }));
  const facts = [
    [common("devices"), html`<a href=${href("devices", { select: g.select })}>
      <${SelectorText} select=${g.select} /></a>`],
    ...action ? [] : [[t("command"), html`<${CommandText} command=${g.command} />`]],
    ...g.schedule_name ? [[t("schedule"), g.schedule_name]] : [],
    [t("sent"), moment(g.start)], [t("expires"), moment(g.expires)], [t("sender"), g.author],
  ];
  const states = Object.keys(stateTones).filter((s) => g.counts?.[s] || s === state)
    .map((s) => [s, `${t("states." + s)} (${whole(g.counts?.[s] || 0)})`]);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: common("device"), cell: (r) => html`<a href=${deviceHref({ id: r.device })}>${r.name}</a>` },
    { title: common("place"), class: "extra", cell: (r) => r.place && placeName(r.place) },
    { title: common("gateway"), class: "extra", cell: (r) => r.gateway },
    { title: common("state"), cell: (r) => html`
      <${StateBadge} state=${r.state} />
      ${r.reason && html`<small>${(r.state === "skipped" ? skipText : reasonText)(r.reason)}</small>`}` },
    { title: t("response"), cell: (r) => html`<${Content} title=${t("details")} text=${r.response} />` },
  ];
  return html`
    <${Page} title=${titleOf(g, action)} crumbs=${crumbs} actions=${stop}
      badges=${html`<${GroupBadge} group=${g} />`}>
      <${Problem} error=${g.problem && t("missedBecause", { why: reasonText(g.problem) })} />
      ${g.cancelled_by && html`<p class="notice info">${t("cancelledBy", { name: g.cancelled_by })}</p>`}
      <${Card}>
        <${Progress} group=${g} />
        <p role="status">${outcomes.join(" ")}</p>
        <dl class="facts">${facts.map(([name, value]) => html`<div><dt>${name}</dt><dd>${value}</dd></div>`)}</dl>
      <//>
      ${g.devices > 0 && html`
        <${Card}>
          <div class="toolbar">
            <${Field} label=${common("search")} type="search" value=${query.q ?? ""}
              onChange=${(/** @type {string} */ text) => setQuery({ q: text, offset: null }, true)} />
            <${Field} label=${common("state")} value=${state} options=${[["", t("allStates")], ...states]}
              onChange=${(/** @type {string} */ chosen) => setQuery({ state: chosen, offset: null })} />
          </div>
          <${Table} label=${t("results")} columns=${columns} rows=${data.results} total=${data.total} error=${error}
            position=${query} onChange=${setQuery} rowKey=${(/** @type {Result} */ r) => r.device} />
        <//>`}
      ${resuming && html`
        <${Dialog} title=${t("resume")} submit=${t("resume")} onClose=${() => setResuming(false)}
          onSubmit=${() => post(api("command-groups/resume"), { id })}><p>${t("resumeQuestion")}</p><//>`}
      ${stopping && html`
        <${Dialog} title=${t("stop")} submit=${t("stop")} danger onClose=${() => setStopping(false)}
          onSubmit=${() => post(api("command-groups/cancel"), { id })}><p>${t("stopQuestion")}</p><//>`}
    <//>`;
}
