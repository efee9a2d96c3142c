// The dialogs that edit a view's settings and its panels.
import { presets } from "../explore/calendar.js";
import { labelled, useMeasures } from "../explore/measures.js";
import { bys, compares, optionsOf, shows, steps, t as chartWord } from "../explore/words.js";
import {
  Choice, Dialog, Field, SelectorField, canAll, common, html, session, useSettled, useState,
} from "../ui/index.js";
import { Panel, both, hasPeriod, panelName } from "./panel.js";
import { Placing } from "./placing.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").PanelSettings} PanelSettings */
/** @typedef {import("./panel.js").SavedView} SavedView */

const titleMax = 100, typingMs = 400;

/** @type {Record<string, string[]>} what each kind can show. "" is the present, except in a chart. */
const showsOf = {
  chart: shows, value: ["", "total", "average", "consumption", "states"],
  table: ["", "average", "consumption", "states"],
};

/** @returns {SavedView} one that the user may save */
export const emptyView = () =>
  ({ name: "", select: canAll("edit") ? "" : session.value?.scope?.[0] || "", range: "24h", panels: [] });

/**
 * @param {[string, string][]} options @param {string} value
 * @returns {[string, string][]} also with an imported value
 */
const including = (options, value) => options.some(([v]) => v === value) ? options
  : [...options, [value, /^\d+-\d+$/.test(value) ? chartWord("custom") : value]];

/**
 * @param {{title: string, submit: string, view: SavedView, onSubmit: (view: SavedView) => unknown,
 *   onClose: () => void}} props
 */
export function ViewDialog({ view: initial, onSubmit, ...dialog }) {
  const [view, setView] = useState(initial), range = view.range || "24h";
  const set = (/** @type {string} */ name) => (/** @type {string} */ value) =>
    setView((old) => ({ ...old, [name]: value }));
  return html`
    <${Dialog} ...${dialog} onSubmit=${() => onSubmit(view)}>
      <${Field} label=${common("name")} required maxlength=${titleMax} value=${view.name} onChange=${set("name")} />
      <${SelectorField} value=${view.select || ""} onChange=${set("select")} />
      <small>${t("audience")}</small>
      <${Field} label=${t("defaultRange")} value=${range} options=${including(optionsOf("ranges", presets), range)}
        onChange=${set("range")} />
    <//>`;
}

/** @param {PanelSettings} p @returns {PanelSettings} without the settings that its kind does not use */
function cleaned(p) {
  if (p.kind === "picture") {
    return { kind: p.kind, title: p.title?.trim(), width: p.width, picture: p.picture, values: p.values };
  }
  const measure = p.kind === "alerts" ? "" : p.measure;
  const show = measure && showsOf[p.kind]?.includes(p.show || "") ? p.show : "", period = hasPeriod({ ...p, show });
  return {
    kind: p.kind, title: p.title?.trim(), select: p.select?.trim(), measure, show, width: p.width,
    ...period && { range: p.range, compare: p.compare, by: p.kind === "value" ? "" : p.by },
    ...p.kind === "chart" && { step: p.step },
  };
}

/**
 * @param {{panel?: PanelSettings, id: string, view: SavedView, onSubmit: (panel: PanelSettings) => void,
 *   onClose: () => void}} props
 * Without a panel it adds one. `id` is the view's.
 */
export function PanelDialog({ panel: initial, id, view, onSubmit, onClose }) {
  const [draft, setDraft] = useState(initial || { kind: "chart", width: 2 }), p = cleaned(draft);
  const select = useSettled(p.select, typingMs), { names } = useMeasures(both(view.select, select));
  const set = (/** @type {Partial<PanelSettings>} */ changes) => setDraft((old) => ({ ...old, ...changes }));
  const field = (/** @type {keyof PanelSettings} */ name, /** @type {string} */ label,
    /** @type {[string, string][]} */ options) => html`
    <${Field} key=${name} label=${label} value=${p[name] || ""} options=${including(options, `${p[name] || ""}`)}
      required=${name === "measure" && needsMeasure}
      onChange=${(/** @type {string} */ v) => set({ [name]: name === "width" ? Number(v) : v })} />`;
  const needsMeasure = p.kind === "chart" || p.kind === "value", period = hasPeriod(p);
  /** @type {(group: string, values: string[]) => [string, string][]} */
  const own = (group, values) => values.map((v) => [v, t(`${group}.${v}`)]);
  const appearance = html`
    <${Field} key="title" label=${t("title")} maxlength=${titleMax} placeholder=${panelName({ ...p, title: "" })}
      value=${draft.title || ""} onChange=${(/** @type {string} */ title) => set({ title })} />
    ${field("width", t("width"), own("widths", ["1", "2", "3", "4"]))}`;
  return html`
    <${Dialog} wide title=${t(initial ? "editPanel" : "addPanel")}
      submit=${initial ? chartWord("apply") : common("add")}
      disabled=${p.kind === "picture" && !p.picture} onSubmit=${() => onSubmit(p)} onClose=${onClose}>
      <div>
        <${Choice} label=${t("kind")} value=${p.kind}
          options=${own("kinds", ["chart", "value", "table", "map", "alerts", "picture"])}
          onChange=${(/** @type {string} */ kind) =>
            set({ kind, ...!initial && { width: { value: 1, picture: 4 }[kind] ?? 2 } })} />
      </div>
      ${p.kind === "picture" ? html`
        <${Placing} panel=${p} view=${id} within=${view.select} onChange=${set}>${appearance}<//>` : html`
      <div class="panel-editor">
        <div class="stack">
          <${SelectorField} value=${draft.select || ""} onChange=${(/** @type {string} */ v) => set({ select: v })}
            within=${view.select} />
          <div class="fields">
            ${p.kind !== "alerts" && field("measure", common("measure"),
              [["", t(needsMeasure ? "chooseMeasure" : "noMeasure")],
                ...labelled([...names, ...p.measure ? [p.measure] : []])])}
            ${p.measure && showsOf[p.kind] &&
              field("show", chartWord("show"),
                p.kind === "chart" ? optionsOf("shows", shows) : own("summaries", showsOf[p.kind]))}
            ${period && field("range", chartWord("range"), [["", t("viewRange")], ...optionsOf("ranges", presets)])}
            ${period && p.kind !== "value" && field("by", chartWord("by"), p.kind === "chart" ? optionsOf("bys", bys)
              : [["", chartWord("bys.device")], ["place", chartWord("bys.place")]])}
            ${p.kind === "chart" && field("step", chartWord("step"), optionsOf("steps", steps))}
            ${period && field("compare", chartWord("compare"), optionsOf("compares", compares))}
            ${appearance}
          </div>
        </div>
        <div class="card panel" data-kind=${p.kind} inert>
          ${needsMeasure && !p.measure ? html`<div class="empty">${t("preview")}</div>`
            : html`<${Panel} key=${p.kind} panel=${{ ...p, select }} within=${view.select}
              range=${view.range || "24h"} />`}
        </div>
      </div>`}
    <//>`;
}
