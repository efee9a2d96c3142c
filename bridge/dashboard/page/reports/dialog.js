// The dialog of a scheduled report, with a preview of its mail.
import { labelled, useMeasures } from "../explore/measures.js";
import { sendsMail } from "../recipients/channel.js";
import { RecipientChoice, useRecipients } from "../recipients/choice.js";
import {
  api, ask, can, common, Dialog, download, Field, go, html, Icon, language, measureName, post, Problem, SelectorField,
  session, timeZone, toast, useAction, useApi, useEffect, useRef, useSettled, useState,
} from "../ui/index.js";
import { t } from "./words.js";

/**
 * @typedef {{measures: string[], labels?: string[], select?: string, show?: string, by?: string, step?: string,
 *   compare?: string}} TableSettings
 * @typedef {{name: string, view?: string, table?: TableSettings, every: string, at: string, timezone: string,
 *   format: string, language?: string, to: string[], paused?: boolean}} Report
 * @typedef {{due: string, manual?: boolean, state: string, problem?: string}} Run
 * @typedef {{id: string, version: number, report: Report, owner?: string, own: boolean, next?: string, runs?: Run[],
 *   problem?: string}} Saved
 */

// The bridge may take two minutes for a report.
export const reportTimeoutMs = 130000;

/** @param {string[]} measures */
const named = (measures) => ({ measures, labels: measures.map((m) => measureName(m)) });

/**
 * The button of a saved view or of Explore that schedules it.
 * @param {{view?: {id: string, view: {name: string}}, question?: import("../explore/data.js").Question}} props
 */
export function ReportButton({ view, question: q }) {
  const [open, setOpen] = useState(false), raw = q?.show === "readings" || q?.show === "suspects";
  if (!can("edit") || !session.value?.history || q && (!q.measures.length || raw)) return null;
  const first = !q ? { name: view?.view.name, view: view?.id } : {
    every: /^(24h|today|yesterday)$/.test(q.range) ? "day" : /^7d$|week/.test(q.range) ? "week" : "month",
    table: {
      ...named(q.measures), select: q.select, show: q.show, by: q.by, step: q.step === "minute" ? "" : q.step,
      compare: /^\d/.test(q.compare || "") ? "" : q.compare,
    },
  };
  return html`
    <button type="button" onClick=${() => setOpen(true)}><${Icon} name="reports" />${t("mailIt")}</button>
    ${open && html`<${ReportDialog} first=${first} onClose=${() => setOpen(false)} onSaved=${() => go("reports")} />`}`;
}

/** @param {{saved?: Saved, first?: Partial<Report>, onClose: () => void, onSaved?: () => void}} props */
export function ReportDialog({ saved, first, onClose, onSaved }) {
  const [draft, setDraft] = useState(saved?.report || /** @type {Report} */ ({
    name: "", every: "month", at: "07:00", timezone: "", format: "xlsx", language: language.value, to: [],
    ...first || { table: { measures: [], by: "device" } },
  }));
  const siteZone = useApi(api("reports")).data?.timezone, { recipients, error } = useRecipients();
  const r = { ...draft, timezone: draft.timezone || siteZone || timeZone() }, [takeOver, setTakeOver] = useState(false);
  const change = (/** @type {Partial<Report>} */ changes) => setDraft((old) => ({ ...old, ...changes }));
  const bind = (/** @type {keyof Report} */ name) =>
    ({ value: r[name] || "", onChange: (/** @type {string} */ value) => change({ [name]: value }) });
  const edit = { id: saved?.id, version: saved?.version, report: r, take_over: takeOver };
  const save = async () => {
    if (!r.to.length) throw new Error(t("chooseRecipient"));
    await post(api("reports"), edit);
    toast(t("saved", r));
    onSaved?.();
  };
  // The preview stays while only the recipients or the time change.
  const shape = JSON.stringify({ ...edit, report: { ...r, to: [], at: "00:00" } }), trial = useAction();
  const [preview, setPreview] = useState(/** @type {any} */ (null));
  const show = (/** @type {any} */ e) => e.currentTarget.form.reportValidity() && trial.run(async () =>
    setPreview({ ...await ask(api("reports/preview"), JSON.parse(shape), reportTimeoutMs), shape }));
  const actions = html`
    <button type="button" aria-disabled=${trial.busy} onClick=${show}>
      ${t(trial.busy ? "building" : "preview")}
    </button>`;
  const zones = [...new Set([r.timezone, "UTC", ...Intl.supportedValuesOf("timeZone")])];
  return html`
    <${Dialog} wide title=${saved?.report.name || t("newReport")} onSubmit=${save} onClose=${onClose}
      actions=${actions}>
      <${Content} r=${r} change=${change} name=${bind("name")} />
      <div class="fields">
        <${Field} label=${t("every")} ...${bind("every")} hint=${t("covers." + r.every)}
          options=${["day", "week", "month"].map((v) => [v, t("everys." + v)])} />
        <${Field} type="time" required label=${t("at")} ...${bind("at")} />
        <${Field} label=${t("zone")} ...${bind("timezone")} options=${zones.map((z) => [z, z.replaceAll("_", " ")])} />
        <${Field} label=${t("format")} ...${bind("format")} options=${[["xlsx", "Excel"], ["csv", "CSV"]]} />
        <${Field} label=${t("language")} ...${bind("language")} value=${r.language || "en"}
          options=${[["en", "English"], ["fr", "Français"]]} />
      </div>
      <${RecipientChoice} forReports label=${t("to")} recipients=${recipients?.filter((one) => sendsMail(one.kind))}
        chosen=${r.to} onChange=${(/** @type {string[]} */ to) => change({ to })} />
      ${saved && !saved.own && html`
        <${Field} type="checkbox" label=${t("takeOver")} hint=${t("ownedBy", saved)} value=${takeOver}
          onChange=${setTakeOver} />`}
      <${Problem} error=${error || trial.error} />
      ${preview?.shape === shape && html`<${Preview} mail=${preview} />`}
    <//>`;
}

/** @param {{r: Report, change: (changes: Partial<Report>) => void, name: object}} props */
function Content({ r, change, name }) {
  const views = useApi(api("views")).data?.views || [], table = r.table;
  const offered = useMeasures(useSettled(table?.select || "", 400)).names;
  const set = (/** @type {Partial<TableSettings>} */ changes) =>
    change({ table: { measures: [], ...table, ...changes } });
  const choose = (/** @type {string} */ view) =>
    change({ view, table: view ? undefined : { measures: [], by: "device" } });
  const field = (/** @type {"show"|"by"|"compare"} */ key, /** @type {string[]} */ values, hint = "") => html`
    <${Field} label=${t(key)} value=${table?.[key] || ""} hint=${hint}
      onChange=${(/** @type {string} */ v) => set({ [key]: v })}
      options=${[...new Set([...values, table?.[key] || ""])].map((v) => [v, t(`${key}s.${v}`)])} />`;
  // Explore may have chosen several measures, which are one option here.
  const chosen = table?.measures || [], labels = new Map(labelled([...chosen, ...offered]));
  const lists = [...new Set([chosen, ...[...labels.keys()].map((m) => [m])].map((list) => JSON.stringify(list)))];
  const measures = lists.map((list) => list === "[]" ? ["", t("choose")]
    : [list, JSON.parse(list).map((/** @type {string} */ m) => labels.get(m)).join(", ")]);
  const byHint = table?.by === "place" || table?.by === "innermost" ? t("byHints." + table.by) : "";
  return html`
    <div class="fields">
      <${Field} required maxlength="100" label=${common("name")} ...${name} />
      <${Field} label=${t("content")} value=${r.view || ""} onChange=${choose}
        options=${[["", t("aTable")], ...views.map((/** @type {any} */ v) => [v.id, t("theView", v.view)])]} />
    </div>
    ${table && html`
      <${SelectorField} value=${table.select || ""} onChange=${(/** @type {string} */ select) => set({ select })} />
      <div class="fields">
        <${Field} required label=${common("measure")} options=${measures}
          value=${table.measures.length ? JSON.stringify(table.measures) : ""}
          onChange=${(/** @type {string} */ list) => set(named(JSON.parse(list || "[]")))} />
        ${field("show", ["", "consumption", "average", "total", "states"])}
        ${field("by", ["device", "innermost", "place", ""], byHint)}
        ${field("compare", ["", "previous", "year"])}
      </div>`}`;
}

/** @param {{mail: {subject: string, text: string, name: string, type: string, file: string}}} props */
function Preview({ mail }) {
  const box = useRef();
  useEffect(() => { box.current.scrollIntoView({ block: "start" }); }, [mail]);
  const save = () => download(mail.name, Uint8Array.from(atob(mail.file), (c) => c.charCodeAt(0)), mail.type);
  return html`
    <section class="stack" ref=${box} aria-label=${t("preview")}>
      <div class="row">
        <h3 class="grow">${mail.subject}</h3>
        <button type="button" onClick=${save}><${Icon} name="download" />${t("download")}</button>
      </div>
      <pre tabindex="0">${mail.text}</pre>
    </section>`;
}
