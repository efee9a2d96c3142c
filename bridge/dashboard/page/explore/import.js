// The import of a file of readings. It shows what the bridge has found in the file before it changes anything.
import {
  Badge, Dialog, Field, Loading, Problem, Table, api, ask, byteCount, canAll, common, duration, html, post,
  timeFormat, timeZone, toast, useEffect, useSettled, useState, whole,
} from "../ui/index.js";
import { t } from "./import-words.js";

/**
 * @typedef {{device: string, new_device?: boolean, source: string, measure: string, unit: string, kind: string,
 *   from: string, to: string, interval_seconds: number, first: string, last: string, readings: number,
 *   new: number}} Series
 * @typedef {{code: string, count: number, example?: string, incomplete?: boolean}} Note
 * @typedef {{format: string, timezone?: string, time_column?: string, end_times?: boolean, rows: number,
 *   ignored_columns?: string[], readings: number, new: number, series_count: number, series: Series[],
 *   notes: Note[], kept?: Record<string, string>}} Report
 * @typedef {{name: string, file: string}} Upload
 * @typedef {{skip?: boolean, name?: string, unit?: string, kind?: string}} Setting
 */

// In base64, this is what the bridge accepts.
const uploadBytesMax = 32 << 20;
// This is longer than the bridge's limits for the upload and the import.
const importTimeoutMs = 9 * 60000;
// The pause before a preview is repeated, while the bridge is busy with the previous one.
const busyPauseMs = 1000;
const kinds = ["gauge", "counter", "resetting", "amount", "angle", "state"];

/** @param {File} picked @returns {Promise<Upload>} compressed with gzip, unless its format is compressed */
async function uploadOf(picked) {
  const compressed = /^(\x1f|PK\x03\x04|PAR1|\ufffd.?\x11)/.test(await picked.slice(0, 4).text());
  const blob = compressed ? picked
    : await new Response(picked.stream().pipeThrough(new CompressionStream("gzip"))).blob();
  if (blob.size > uploadBytesMax) throw new Error(t("tooLarge", { size: byteCount(uploadBytesMax) }));
  return new Promise((resolve, reject) => {
    const reader = new FileReader();
    reader.onload = () => resolve({ name: picked.name, file: String(reader.result).split(";base64,")[1] || "" });
    reader.onerror = () => reject(reader.error);
    reader.readAsDataURL(blob);
  });
}

/**
 * @param {Record<string, any>} form @param {Map<string, Setting>} settings by source, for all sources of the file
 * @returns {Record<string, any>} the options of the request
 */
function optionsOf(form, settings) {
  const all = [...settings], kept = all.filter(([, s]) => !s.skip);
  const by = (/** @type {"unit"|"kind"} */ name) =>
    Object.fromEntries(kept.filter(([, s]) => s[name]).map(([source, s]) => [source, s[name]]));
  const selects = all.some(([, s]) => s.skip || s.name);
  return {
    ...form, missing: String(form.missing || "").split(" ").filter(Boolean), units: by("unit"), kinds: by("kind"),
    measures: Object.fromEntries(selects ? kept.map(([source, s]) => [source, s.name || ""]) : []),
  };
}

/**
 * usePreview asks for a report whenever the file or the options have changed.
 * @param {Upload|undefined} upload @param {string} options as JSON
 * @returns {{report?: Report, error?: Error, current: boolean}}
 */
function usePreview(upload, options) {
  const [state, setState] = useState(/** @type {{upload?: Upload, options?: string, report?: Report,
    error?: Error}} */ ({}));
  const settled = useSettled(options, 600);
  useEffect(() => {
    let wanted = true;
    const load = () => wanted && upload &&
      ask(api("history/import"), { ...upload, options: JSON.parse(settled), preview: true }, importTimeoutMs).then(
        (report) => wanted && setState({ upload, options: settled, report }),
        (error) => error.status === 429 ? setTimeout(load, busyPauseMs)
          : wanted && setState((old) => ({ ...old.upload === upload && old, upload, options: settled, error })));
    load();
    return () => { wanted = false; };
  }, [upload, settled]);
  return state.upload === upload ? { ...state, current: state.options === options } : { current: false };
}

/** @param {{onClose: () => void}} props */
function ImportReadings({ onClose }) {
  const [upload, setUpload] = useState(/** @type {Upload|undefined} */ (undefined));
  const [unreadable, setUnreadable] = useState(/** @type {Error|undefined} */ (undefined));
  const [form, setForm] = useState(/** @type {Record<string, any>} */ ({ timezone: timeZone() }));
  const [settings, setSettings] = useState(/** @type {Map<string, Setting>} */ (new Map()));
  const [done, setDone] = useState(/** @type {Report|undefined} */ (undefined));
  const options = optionsOf(form, settings), { report, error, current } = usePreview(upload, JSON.stringify(options));
  const chosen = (/** @type {any} */ e) => {
    setUpload(undefined);
    setUnreadable(undefined);
    setSettings(new Map());
    if (e.target.files[0]) uploadOf(e.target.files[0]).then(setUpload, setUnreadable);
  };
  const bind = (/** @type {string} */ name, /** @type {boolean} */ changesSources = false) => ({
    label: t("fields." + name), value: form[name] || "",
    onChange(/** @type {unknown} */ value) {
      setForm({ ...form, [name]: value });
      if (changesSources) setSettings(new Map());
    },
  });
  const set = (/** @type {string} */ source, /** @type {Setting} */ change) => {
    const next = new Map([...report?.series.map((s) => /** @type {[string, Setting]} */ ([s.source, {}])) || [],
      ...settings]).set(source, { ...settings.get(source), ...change });
    if ([...next.values()].some((s) => !s.skip)) setSettings(next); // no selection would mean all
  };
  const submit = async () => {
    /** @type {Report} */
    const result = await post(api("history/import"), { ...upload, options }, importTimeoutMs);
    if (result.notes.some((note) => note.incomplete)) {
      setDone(result);
      return false;
    }
    toast(t("imported", { n: result.new }));
  };
  if (done) {
    return html`<${Dialog} title=${t("incomplete")} onClose=${onClose}><${Notes} report=${done} /><//>`;
  }
  const choices = (/** @type {string} */ group, /** @type {string[]} */ names) =>
    ["", ...names].map((name) => [name, name ? t(group + "." + name) : t("detected")]);
  const changes = report && (report.new > 0 || Object.keys(options.kinds).length > 0);
  // The field is emptied before each choice, because choosing the corrected file again would not be a change.
  const again = (/** @type {any} */ e) => { e.target.value = ""; chosen(e); };
  return html`
    <${Dialog} wide title=${t("title")} submit=${report?.new ? t("importMany", { n: report.new }) : t("import")}
      disabled=${!current || Boolean(error) || !changes} onClose=${onClose} onSubmit=${submit}>
      <div class="field">
        <label for="readings-file">${t("file")}</label>
        <input id="readings-file" type="file" onClick=${again} onChange=${chosen} />
        <small>${t("hint")}</small>
      </div>
      <div class="fields">
        <${Field} ...${bind("timezone")} hint=${t("zoneHint")} options=${
          [...new Set([timeZone(), "UTC", ...Intl.supportedValuesOf("timeZone")])].map((zone) => [zone, zone])} />
        <${Field} ...${bind("device")} placeholder=${report?.series[0]?.device} hint=${t("deviceHint")} />
      </div>
      <details>
        <summary>${t("more")}</summary>
        <div class="fields">
          ${["time_column", "device_column", "measure_column", "columns_measure", "sheet", "encoding", "missing"].map(
            (name) => html`<${Field} key=${name} ...${bind(name, true)} />`)}
          <${Field} ...${bind("date_order")} options=${choices("orders", ["dmy", "mdy", "ymd"])} />
          <${Field} ...${bind("decimal")} options=${choices("decimals", ["comma", "point"])} />
        </div>
        <${Field} type="checkbox" ...${bind("end_times")} />
        <${Field} type="checkbox" ...${bind("keep_last")} />
        <${Field} type="checkbox" ...${bind("replace")} />
      </details>
      <${Problem} error=${unreadable || error} />
      ${upload && !current && html`<${Loading} />`}
      ${report && html`
        <p role="status">
          <strong>${t("summary", { n: report.new, all: report.readings, series: report.series_count })}</strong>
          <br /><small>${factsOf(report)}</small>
        </p>
        <${Measures} report=${report} settings=${settings} set=${set} />
        <${SeriesTable} report=${report} zone=${form.timezone} />
        <${Notes} report=${report} />`}
    <//>`;
}

/** @param {Report} r */
const factsOf = (r) => [
  r.format, r.time_column && t("times", { column: r.time_column }), r.end_times && t("endTimes"),
  r.timezone || t("zoneInFile"),
  r.ignored_columns && t("ignored", { columns: r.ignored_columns.join(", ") }),
].filter(Boolean).join(" · ");

/**
 * @param {{report: Report, settings: Map<string, Setting>, set: (source: string, change: Setting) => void}} props
 */
function Measures({ report, settings, set }) {
  const found = new Map(report.series.map((s) => [s.source, s]));
  const control = (/** @type {string} */ source, /** @type {keyof Setting} */ name, /** @type {string} */ title) => ({
    "aria-label": title + common("colon") + source, disabled: settings.get(source)?.skip,
    onInput: (/** @type {any} */ e) => set(source, { [name]: e.target.value }),
  });
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    {
      title: t("source"),
      cell: (source) => html`
        <${Field} type="checkbox" label=${source} value=${!settings.get(source)?.skip}
          onChange=${(/** @type {boolean} */ on) => set(source, { skip: !on })} />`,
    },
    {
      title: common("measure"),
      cell: (source) => html`
        <input ...${control(source, "name", common("measure"))} placeholder=${found.get(source)?.measure}
          value=${settings.get(source)?.name || ""} />`,
    },
    {
      title: t("unit"),
      cell: (source) => html`
        <input size="6" ...${control(source, "unit", t("unit"))} placeholder=${found.get(source)?.unit}
          value=${settings.get(source)?.unit || ""} />`,
    },
    {
      title: t("kind"),
      cell: (source) => html`
        <select ...${control(source, "kind", t("kind"))} value=${settings.get(source)?.kind || found.get(source)?.kind}>
          ${kinds.map((kind) => html`<option key=${kind} value=${kind}>${t("kinds." + kind)}</option>`)}
        </select>`,
    },
  ];
  const rows = [...new Set([...settings.keys(), ...found.keys()])];
  return html`<${Table} label=${t("measures")} columns=${columns} rows=${rows} rowKey=${String} size=${8} />`;
}

/** @param {{report: Report, zone: string}} props */
function SeriesTable({ report, zone }) {
  const format = timeFormat({ dateStyle: "medium", timeStyle: "short", timeZone: zone });
  const end = (/** @type {string} */ at, /** @type {string} */ value, /** @type {string} */ unit) =>
    html`${format.format(Date.parse(at))}<small>${value} ${unit}</small>`;
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    {
      title: common("device"),
      cell: (s) => html`
        ${s.device} ${s.new_device && html`<${Badge} tone="info">${t("new")}<//>`}<small>${s.measure}</small>`,
    },
    { title: t("first"), cell: (s) => end(s.from, s.first, s.unit) },
    { title: t("last"), cell: (s) => end(s.to, s.last, s.unit) },
    { title: t("every"), cell: (s) => s.interval_seconds ? duration(s.interval_seconds * 1000) : "" },
    { title: t("newReadings"), class: "number", cell: (s) => `${whole(s.new)} / ${whole(s.readings)}` },
  ];
  return html`<${Table} label=${t("series")} columns=${columns} rows=${report.series} size=${8} />`;
}

/** @param {{report: Report}} props */
function Notes({ report }) {
  const day = timeFormat({ dateStyle: "long", timeZone: "UTC" }), kept = report.kept || {};
  return html`
    ${report.notes.map((note) => html`
      <p key=${note.code} class="notice ${note.incomplete ? "bad" : ""}">
        ${t("notes." + note.code, { n: note.count })} ${note.example && html`<small>(${note.example})</small>`}
      </p>`)}
    ${report.kept && html`
      <p class="notice info">
        ${["readings", "hours", "days"].filter((table) => kept[table]).map((table) =>
          t("kept." + table, { day: day.format(Date.parse(kept[table])) })).join(" ")} ${t("keptHint")}
      </p>`}`;
}

/** The button that opens the dialog, for users who may edit all devices. */
export function ImportButton() {
  const [open, setOpen] = useState(false);
  return canAll("edit") && html`
    <button type="button" onClick=${() => setOpen(true)}>${t("title")}</button>
    ${open && html`<${ImportReadings} onClose=${() => setOpen(false)} />`}`;
}
