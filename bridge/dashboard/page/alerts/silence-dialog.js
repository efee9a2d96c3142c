// The form for a new silence: now, in a future period, or in weekly windows.
import {
  api, Choice, Dialog, duration, Field, html, post, SelectorField, serverNow, timeFormat, timeZone, toast, useApi,
  useState,
} from "../ui/index.js";
import { me, NameField, subjectOf } from "./text.js";
import { t } from "./words.js";

export const days = ["mon", "tue", "wed", "thu", "fri", "sat", "sun"];
/** @param {number} index in days */
export const dayName = (index) => timeFormat({ weekday: "short" }).format(new Date(2024, 0, 1 + index));

/** @param {number} daysAhead @param {number} hour @returns {string} the value of a field for a local time */
function localTime(daysAhead, hour) {
  const now = new Date(serverNow());
  return new Date(Date.UTC(now.getFullYear(), now.getMonth(), now.getDate() + daysAhead, hour))
    .toISOString().slice(0, 16);
}
const presets = {
  tonight: () => ({ since: localTime(0, 20), until: localTime(1, 6) }),
  weekend() {
    const saturday = 6 - new Date(serverNow()).getDay() || 7;
    return { since: localTime(saturday, 0), until: localTime(saturday + 2, 0) };
  },
};

/** @param {string} [name] @returns {string} the pattern that matches only this name */
const exactly = (name = "") => name.replace(/[\\*?[]/g, "\\$&");

const blank = {
  select: "", rule: "", note: "", mode: "now", minutes: "60", since: "", until: "",
  days: ["sat", "sun"], allDay: true, from: "22:00", to: "06:00", zone: "", lastDay: "",
};

/** @param {typeof blank} f @returns {object} the times of the request */
function timesOf(f) {
  if (f.mode === "now") return { minutes: Number(f.minutes) };
  if (f.mode === "later") return { since: new Date(f.since), until: new Date(f.until) };
  if (!f.days.length) throw new Error(t("pickDay"));
  return {
    weekly: days.filter((day) => f.days.includes(day)).join() + (f.allDay ? "" : ` ${f.from}-${f.to}`),
    timezone: f.zone, until: f.lastDay ? new Date(f.lastDay + "T24:00") : undefined,
  };
}

/** @param {{alert?: any, select?: string, onClose: () => void}} props An alert sets what it covers. */
export function SilenceDialog({ alert, select = "", onClose }) {
  const [f, setForm] = useState({ ...blank, ...presets.tonight(), select, zone: timeZone() });
  const change = (/** @type {Partial<typeof blank>} */ changes) => setForm((old) => ({ ...old, ...changes }));
  const bind = (/** @type {keyof typeof blank} */ name) =>
    ({ value: f[name], onChange: (/** @type {any} */ value) => change({ [name]: value }) });
  const rules = useApi(!alert && api("rules")).data?.rules.map((/** @type {any} */ r) => exactly(r.name));
  const save = async () => {
    const covers = !alert ? { select: f.select.trim(), rule: f.rule.trim() }
      : Object.fromEntries(["rule", "zone", "measure", "device", "key"].map((name) => [name, exactly(alert[name])]));
    await post(api("silences"), { ...covers, ...timesOf(f), note: f.note, by: me.value.trim() });
    toast(t("silenceSaved"));
  };
  const later = html`
    <div class="row">
      ${Object.entries(presets).map(([name, times]) => html`
        <button type="button" class="small" onClick=${() => change(times())}>${t(name)}</button>`)}
    </div>
    <div class="fields">
      <${Field} type="datetime-local" label=${t("from")} required ...${bind("since")} hint=${weekdayOf(f.since)} />
      <${Field} type="datetime-local" label=${t("to")} required min=${f.since} ...${bind("until")}
        hint=${weekdayOf(f.until)} />
    </div>`;
  const weekly = html`
    <fieldset>
      <legend>${t("days")}</legend>
      <div class="row weekdays">
        ${days.map((day, i) => html`
          <${Field} type="checkbox" label=${dayName(i)} value=${f.days.includes(day)}
            onChange=${(/** @type {boolean} */ on) =>
              change({ days: f.days.filter((d) => d !== day).concat(on ? day : []) })} />`)}
      </div>
    </fieldset>
    <${Field} type="checkbox" label=${t("allDay")} ...${bind("allDay")} />
    ${!f.allDay && html`
      <div class="fields">
        <${Field} type="time" label=${t("from")} required ...${bind("from")} />
        <${Field} type="time" label=${t("to")} required ...${bind("to")} hint=${f.to <= f.from && t("nextDay")} />
      </div>`}
    <div class="fields">
      <${Field} label=${t("zone")} required list=${Intl.supportedValuesOf("timeZone")} ...${bind("zone")} />
      <${Field} type="date" label=${t("lastDay")} hint=${t("optional")} ...${bind("lastDay")} />
    </div>`;
  return html`
    <${Dialog} title=${t("newSilence")} onClose=${onClose} onSubmit=${save}>
      <p class="soft">${t("silenceHelp")}</p>
      ${alert ? html`<p><strong>${subjectOf(alert)}</strong> · ${alert.rule}</p>` : html`
        <${SelectorField} ...${bind("select")} />
        <${Field} label=${t("rule")} placeholder=${t("allRules")} list=${rules || []} ...${bind("rule")} />`}
      <div>
        <${Choice} label=${t("when")} ...${bind("mode")}
          options=${["now", "later", "weekly"].map((mode) => [mode, t("modes." + mode)])} />
      </div>
      ${f.mode === "later" ? later : f.mode === "weekly" ? weekly : html`
        <${Field} label=${t("length")} ...${bind("minutes")}
          options=${[60, 240, 720, 1440, 4320, 10080].map((m) => [String(m), duration(m * 60000)])} />`}
      <div class="fields"><${Field} label=${t("note")} maxlength="200" ...${bind("note")} /><${NameField} /></div>
    <//>`;
}

/** @param {string} value of a field for a local time */
function weekdayOf(value) {
  const time = new Date(value);
  return isNaN(time.getTime()) ? "" : `${timeFormat({ weekday: "long" }).format(time)}, ${timeZone()}`;
}
