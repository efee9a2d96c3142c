// Schedules: their list and their editor.
import {
  Badge, Card, Dialog, Field, IconButton, SelectorText, Table, api, can, common, duration, href, html, moment, post,
  setQuery, timeFormat, timeZone, toast, useApi, useSettled, useState,
} from "../ui/index.js";
import { actionOf, useOffers } from "./controls.js";
import { ConfirmedDialog, OrderFields, scopeText } from "./dialog.js";
import { CommandText, GroupBadge, newID } from "./parts.js";
import { reasonText, t } from "./words.js";

/**
 * @typedef {import("./dialog.js").Order & {id: string, version: number, name: string, at: string, timezone: string,
 *   offset_minutes?: number|string, days?: string[], lat?: number|string, lon?: number|string, paused?: boolean}} Settings
 * @typedef {Settings & {next?: string, last?: import("./parts.js").Group, missed?: number, problem?: string}} Schedule
 */

const refreshMs = 5000, typingMs = 250;
const week = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];

/** @param {string} day */
const dayName = (day) => timeFormat({ weekday: "short" }).format(new Date(2024, 0, 1 + week.indexOf(day)));
/** @param {string} at */
const isSolar = (at) => at === "sunrise" || at === "sunset";

/** @param {string} at with its offset @returns {string} the time where the schedule runs */
const localTime = (at) => timeFormat({
  weekday: "short", day: "numeric", month: "short", hour: "2-digit", minute: "2-digit", timeZone: "UTC",
}).format(new Date(at.slice(0, 19) + "Z"));

/** @param {Settings} s */
function whenText({ at, offset_minutes: minutes = 0 }) {
  const ms = Number(minutes) * 60000;
  return !isSolar(at) ? at : !ms ? t("kinds." + at)
    : t(ms < 0 ? "before" : "after", { d: duration(ms), event: t("events." + at) });
}

/** @param {Settings} s @returns {object} the fields that say when it runs */
function times({ at, timezone, days, offset_minutes, lat, lon }) {
  const number = (/** @type {unknown} */ v) => isSolar(at) && v !== "" && v !== undefined ? Number(v) : undefined;
  return {
    at, timezone, days: days?.length === week.length ? undefined : days,
    offset_minutes: number(offset_minutes), lat: number(lat), lon: number(lon),
  };
}

/** @param {Settings} s @param {object} changes */
const save = (s, changes) => post(api("command-schedules"), {
  id: s.id, version: s.version, name: s.name, select: s.select, command: s.command, rate: s.rate, paused: s.paused,
  ...times(s), ...changes,
});

/**
 * The term that an action has added to the selector is taken out again, so that editing the selection cannot remove it.
 * @param {Schedule} s @param {import("./controls.js").Action} [action] @returns {Schedule}
 */
function editable(s, action) {
  const term = " " + action?.offer?.only, select = " " + s.select;
  return { ...s, action, custom: !action, select: select.endsWith(term) ? select.slice(1, -term.length) : s.select };
}

/** @param {{query: Record<string, string>}} props */
export function Schedules({ query }) {
  const { data, error } = useApi(api("command-schedules"), refreshMs), { offers } = useOffers();
  const [edited, setEdited] = useState(/** @type {Schedule|undefined} */ (undefined));
  const [deleted, setDeleted] = useState(/** @type {Schedule|undefined} */ (undefined));
  /** @type {(import("../ui/table.js").Column|false)[]} */
  const columns = [
    { title: common("name"), sort: "name", value: (s) => s.name, cell: (s) => html`
      ${s.name}<small><${SelectorText} select=${s.select} /></small>
      ${s.scope && html`<small>${scopeText(s)}</small>`}` },
    { title: t("when"), cell: (s) => html`
      ${whenText(s)}<small>${s.days?.map(dayName).join(", ") || t("everyDay")} · ${s.timezone}</small>` },
    { title: t("command"), cell: (s) => html`<${CommandText} command=${s.command} action=${actionOf(offers, s)} />` },
    { title: t("next"), class: "schedule-run", sort: "next", value: (s) => Date.parse(s.next) || Number.MAX_VALUE,
      cell: (s) => s.paused ? html`<${Badge}>${t("paused")}<//>`
        : s.problem ? html`<${Badge} tone="bad">${t("stopped")}<//><small>${reasonText(s.problem)}</small>`
        : s.next ? localTime(s.next) : t("never") },
    { title: t("last"), class: "schedule-run", cell: (s) => s.last && html`
      <a href=${href("commands/group", { id: s.last.id })}>${moment(s.last.start)}</a>${" "}
      <${GroupBadge} group=${s.last} />
      ${s.missed > 0 && html`
        <small><a class="bad" href=${href("commands", { schedule: s.id })}>${t("missedRuns", { n: s.missed })}</a></small>`}` },
    can("command") && { title: common("actions"), class: "tight", cell: (s) => html`
      <div class="row command-actions">
        <button onClick=${() => save(s, { paused: !s.paused }).catch(toast)}>${t(s.paused ? "resume" : "pause")}</button>
        <${IconButton} icon="edit" label=${common("edit")}
          onClick=${() => setEdited(editable(s, actionOf(offers, s)))} />
        <${IconButton} icon="delete" label=${common("delete")} onClick=${() => setDeleted(s)} />
      </div>` },
  ];
  return html`
    <${Card}>
      <${Table} label=${t("schedules")} columns=${columns} rows=${data?.schedules} error=${error} position=${query}
        onChange=${setQuery} rowKey=${(/** @type {Schedule} */ s) => s.id} empty=${t("noSchedules")} />
    <//>
    ${edited && html`<${ScheduleDialog} schedule=${edited} onClose=${() => setEdited(undefined)} />`}
    ${deleted && html`
      <${Dialog} title=${t("deleteSchedule", { name: deleted.name })} submit=${common("delete")} danger
        onSubmit=${() => post(api("command-schedules/delete"), { id: deleted.id, version: deleted.version })}
        onClose=${() => setDeleted(undefined)}><p>${t("deleteQuestion")}</p><//>`}`;
}

/** @param {{schedule?: Settings, onClose: () => void}} props */
export function ScheduleDialog({ schedule, onClose }) {
  const [s, set] = useState(() => /** @type {Settings} */ ({
    id: newID(), version: 0, name: "", select: "", command: {}, at: "18:00", timezone: timeZone(), days: week,
    ...schedule,
  }));
  const days = s.days || week, solar = isSolar(s.at);
  const field = (/** @type {keyof Settings} */ name) =>
    ({ value: s[name] ?? "", onChange: (/** @type {string} */ value) => set({ ...s, [name]: value }) });
  // The last day stays, because no day means every day to the API.
  const toggle = (/** @type {string} */ day) => {
    const chosen = week.filter((d) => days.includes(d) !== (d === day));
    set({ ...s, days: chosen.length ? chosen : days });
  };
  // The sun's times need a position, which begins as the middle of the devices.
  const home = useApi(api("inventory/map", { select: useSettled(s.select, typingMs) })).data?.home;
  const middle = home && { lat: ((home[1] + home[3]) / 2).toFixed(2), lon: ((home[0] + home[2]) / 2).toFixed(2) };
  const complete = s.at && s.timezone && (!solar || [s.lat, s.lon].every((v) => v !== undefined && v !== ""));
  const runs = useApi(useSettled(complete && api("command-schedules/times", { ...times(s), days: days.join() }), typingMs));
  const confirm = async (/** @type {object} */ order) => {
    await save(s, order);
    toast(t("saved"));
  };
  return html`
    <${ConfirmedDialog} title=${t(schedule ? "editSchedule" : "newSchedule")} order=${s} confirm="saveFor"
      note=${t("selectsAgain")} onClose=${onClose} onConfirm=${confirm}>
      <${Field} label=${common("name")} required ...${field("name")} />
      <${OrderFields} order=${s} onChange=${(/** @type {object} */ order) => set({ ...s, ...order })} />
      <div class="fields">
        <${Field} label=${t("when")} value=${solar ? s.at : "time"}
          options=${["time", "sunrise", "sunset"].map((kind) => [kind, t("kinds." + kind)])}
          onChange=${(/** @type {string} */ kind) => set({ ...middle, ...s, at: kind === "time" ? "18:00" : kind })} />
        ${solar ? html`
          <${Field} label=${t("offset")} hint=${t("offsetHint")} type="number" min="-360" max="360" placeholder="0"
            ...${field("offset_minutes")} />
          <${Field} label=${t("lat")} type="number" step="any" min="-90" max="90" required ...${field("lat")} />
          <${Field} label=${t("lon")} type="number" step="any" min="-180" max="180" required ...${field("lon")} />`
          : html`<${Field} label=${t("time")} type="time" required ...${field("at")} />`}
        <${Field} label=${t("timezone")} required list=${Intl.supportedValuesOf("timeZone")} ...${field("timezone")} />
      </div>
      <div class="choice command-choice" role="group" aria-label=${t("days")}>
        ${week.map((day) => html`
          <button type="button" aria-pressed=${days.includes(day)} onClick=${() => toggle(day)}>${dayName(day)}</button>`)}
      </div>
      <p class=${runs.error ? "bad" : "soft"} aria-live="polite">
        ${runs.error?.message || runs.data &&
          t("nextRuns") + common("colon") + (runs.data.next.slice(0, 2).map(localTime).join(" · ") || t("never"))}
      </p>
    <//>`;
}
