// The dialog that corrects the history of one device's measure, and withdraws corrections.
import {
  Dialog, Field, Icon, Problem, Table, api, ask, can, dayMs, deviceName, html, post, quantity, serverNow, timeFormat,
  toast, unitName, useAction, useApi, useEffect, useSettled, useState, words,
} from "../ui/index.js";
import { spanText, wall } from "./calendar.js";

const minuteMs = 60000;

const t = words({
  en: {
    correctOf: "Correct {name}", title: "Correct {name} of {device}", action: "Correction",
    actions: {
      exclude: "Exclude readings", set: "Set one reading", restart: "Mark a meter change", total: "Set a day's total",
    },
    hints: {
      exclude: "The readings in this range count as bad. Drag in the chart first to choose the range.",
      set: "The list has the newest readings of the range.",
      restart: "The largest step in this range no longer counts as consumption.",
      total: "The day gets this consumption, whatever its readings show.",
    },
    from: "From", to: "To (not included)", day: "Day", reading: "Reading", choose: "Choose…", value: "Right value",
    reason: "Reason", reasonHint: "Required, also to withdraw a correction. The stored readings do not change.",
    effects: {
      consumption: "The consumption of {days} changes from {before} to {after}.",
      mean: "The average of {days} changes from {before} to {after}.",
    },
    same: {
      consumption: "The consumption of {days} stays at {after}.", mean: "The average of {days} stays at {after}.",
    },
    unknown: "unknown", save: "Save the correction", saved: "The correction is saved.", earlier: "Earlier corrections",
    when: "Time", author: "Author", withdraw: "Withdraw", withdrawn: "Withdrawn by {author}: {reason}",
    needsReason: "Enter a reason first.",
  },
  fr: {
    correctOf: "Corriger {name}", title: "Corriger {name} de {device}", action: "Correction",
    actions: {
      exclude: "Exclure des relevés", set: "Modifier un relevé", restart: "Signaler un changement de compteur",
      total: "Fixer le total d’un jour",
    },
    hints: {
      exclude: "Les relevés de cette période sont invalidés. Faites d’abord glisser sur le graphique pour la choisir.",
      set: "La liste contient les derniers relevés de la période.",
      restart: "Le plus grand saut de cette période ne compte plus dans la consommation.",
      total: "Le jour reçoit cette consommation, quels que soient ses relevés.",
    },
    from: "Du", to: "Au (exclu)", day: "Jour", reading: "Relevé", choose: "Choisir…", value: "Valeur correcte",
    reason: "Motif", reasonHint: "Obligatoire, aussi pour retirer une correction. Les relevés stockés ne changent pas.",
    effects: {
      consumption: "La consommation ({days}) passe de {before} à {after}.",
      mean: "La moyenne ({days}) passe de {before} à {after}.",
    },
    same: { consumption: "La consommation ({days}) reste à {after}.", mean: "La moyenne ({days}) reste à {after}." },
    unknown: "une valeur inconnue", save: "Enregistrer la correction", saved: "La correction est enregistrée.",
    earlier: "Corrections précédentes", when: "Date", author: "Auteur", withdraw: "Retirer",
    withdrawn: "Retirée par {author} : {reason}", needsReason: "Saisissez d’abord un motif.",
  },
});

/**
 * @typedef {{id?: string, device?: string, measure: string, name: string, unit?: string, consumes: boolean,
 *   zone: string, from: number, to: number, action?: string}} Props A device's measure, and the form's first values.
 * @typedef {{time: number, author?: string, reason?: string}} Note
 * @typedef {{id: string, action: string, from: number, to: number, value: number, unit?: string, created: Note,
 *   withdrawn?: Note}} Correction
 */

/** @param {Props} props It shows nothing without an id, or if the user may not edit. */
export function CorrectButton(props) {
  const [open, setOpen] = useState(false), label = t("correctOf", { name: props.name });
  if (!props.id || !can("edit")) return null;
  return html`
    <button type="button" class="quiet small" aria-label=${label} title=${label} onClick=${() => setOpen(true)}>
      <${Icon} name="edit" />
    </button>
    ${open && html`<${CorrectDialog} ...${props} onClose=${() => setOpen(false)} />`}`;
}

/** @param {number} ms @param {string} zone */
const timeText = (ms, zone) => timeFormat({ dateStyle: "medium", timeStyle: "medium", timeZone: zone }).format(ms);

/** @param {Props & {onClose: () => void}} props */
function CorrectDialog({ id, device = "", measure, name, consumes, zone, onClose, ...first }) {
  const subject = { device: id, measure };
  const local = (/** @type {number} */ ms) => wall(ms, zone).toISOString().slice(0, 16);
  const [form, setForm] = useState({
    action: first.action || "exclude", from: local(first.from), to: local(first.to + minuteMs - 1),
    day: local(Math.min(first.to - 1, serverNow() - dayMs)).slice(0, 10), reading: "", value: "", reason: "",
  });
  const field = (/** @type {keyof typeof form} */ key, /** @type {object} */ more) => html`
    <${Field} key=${key} label=${t(key)} value=${form[key]} ...${more}
      onChange=${(/** @type {string} */ v) => setForm((old) => ({ ...old, [key]: v }))} />`;
  const { action, from, to } = form, takesValue = action === "set" || action === "total";
  const readings = useApi(action === "set" && from && to &&
    api("explore/readings", { ...subject, from, to, timezone: zone }));
  /** @type {{time: number, value: unknown, unit?: string}[]} */
  const found = readings.data?.readings || [];
  const unit = found.find((r) => String(r.time) === form.reading && action === "set")?.unit || first.unit;
  const times = action === "set" ? { at: form.reading } : action === "total" ? { at: form.day } : { from, to };
  const complete = Object.values(times).every(Boolean) && (!takesValue || form.value !== "");
  const value = takesValue ? { value: Number(form.value), unit } : {};
  const request = { ...subject, action, ...times, ...value, timezone: zone };
  const save = async () => {
    await post(api("history/corrections"), { ...request, reason: form.reason });
    toast(t("saved"));
  };
  const actions = consumes ? ["exclude", "set", "restart", "total"] : ["exclude", "set"];
  const choices = found.map((r) => [String(r.time), `${timeText(r.time, zone)} · ${r.value} ${unitName(r.unit)}`]);
  return html`
    <${Dialog} title=${t("title", { name, device: deviceName(device) })}
      wide onClose=${onClose} onSubmit=${save} submit=${t("save")} disabled=${!complete}>
      ${field("action", { options: actions.map((a) => [a, t("actions." + a)]), hint: t("hints." + action) })}
      <div class="fields">
        ${action === "total" ? field("day", { type: "date" })
          : [field("from", { type: "datetime-local" }), field("to", { type: "datetime-local" })]}
      </div>
      ${action === "set" &&
        field("reading", { options: [["", t("choose")], ...choices], error: readings.error?.message })}
      ${takesValue && field("value", { type: "number", step: "any", hint: unitName(unit) })}
      <${Effect} request=${complete ? JSON.stringify(request) : ""} zone=${zone} />
      ${field("reason", { required: true, maxlength: 500, hint: t("reasonHint") })}
      <${Earlier} subject=${subject} zone=${zone} reason=${form.reason} />
    <//>`;
}

/** @param {string} action @returns {string} */
export const correctionName = (action) => t("actions." + action);

/** @param {{request: string, zone: string}} props What saving would change. `request` is JSON, or "". */
function Effect({ request, zone }) {
  const settled = useSettled(request, 300);
  const [result, setResult] = useState(/** @type {{of?: string, effect?: any, error?: Error}} */ ({}));
  useEffect(() => {
    if (!settled) return;
    let current = true;
    ask(api("history/corrections"), { ...JSON.parse(settled), preview: true }).then(
      ({ effect }) => current && setResult({ of: settled, effect }),
      (error) => current && setResult({ of: settled, error }));
    return () => { current = false; };
  }, [settled]);
  const { effect, error } = result.of === request ? result : { effect: undefined, error: undefined };
  const text = (/** @type {number|null} */ v) => v === null ? t("unknown") : quantity(v, effect.unit);
  return html`
    <div role="status">
      ${error && html`<p class="notice">${error.message}</p>`}
      ${effect && t((text(effect.before) === text(effect.after) ? "same." : "effects.") + effect.quantity,
        { days: spanText(effect, zone), before: text(effect.before), after: text(effect.after) })}
    </div>`;
}

/** @param {{subject: {device?: string, measure: string}, zone: string, reason: string}} props */
function Earlier({ subject, zone, reason }) {
  const { data, error } = useApi(api("history/corrections", subject)), withdrawal = useAction();
  if (!error && !data?.corrections.length) return null;
  const withdraw = (/** @type {Correction} */ c) => withdrawal.run(() => {
    if (!reason.trim()) throw new Error(t("needsReason"));
    return post(api("history/corrections/withdraw"), { id: c.id, reason });
  });
  /** @type {{title: string, cell: (c: Correction) => unknown}[]} */
  const columns = [
    { title: t("action"), cell: (c) => [t("actions." + c.action),
      c.action === "set" || c.action === "total" ? quantity(c.value, c.unit) : ""].filter(Boolean).join(" · ") },
    { title: t("when"), cell: (c) => c.to - c.from <= 1000 ? timeText(c.from, zone) : spanText(c, zone) },
    { title: t("author"), cell: (c) => c.created.author },
    { title: t("reason"), cell: (c) => c.created.reason },
    { title: t("withdraw"), cell: (c) => c.withdrawn ? t("withdrawn", { ...c.withdrawn }) : html`
      <button type="button" class="small" onClick=${() => withdraw(c)}>${t("withdraw")}</button>` },
  ];
  return html`
    <h3>${t("earlier")}</h3>
    <${Table} label=${t("earlier")} columns=${columns} rows=${data?.corrections} size=${5} error=${error} />
    <${Problem} error=${withdrawal.error} />`;
}
