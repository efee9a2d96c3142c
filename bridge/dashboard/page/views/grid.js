// The panels of a view, in rows of four columns.
import { Card, Empty, html } from "../ui/index.js";
import { Panel, panelName } from "./panel.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").PanelSettings} PanelSettings */

export const columns = 4;

/** @type {WeakMap<PanelSettings, number>} */
const keys = new WeakMap();
let lastKey = 0;
/** @param {PanelSettings} panel @param {PanelSettings} [before] its previous version @returns {number} its identity */
export function keyOf(panel, before) {
  if (!keys.has(panel)) keys.set(panel, before ? keyOf(before) : ++lastKey);
  return Number(keys.get(panel));
}

/** @param {PanelSettings[]} panels @returns {PanelSettings[][]} */
function rowsOf(panels) {
  /** @type {PanelSettings[][]} */
  const rows = [];
  const used = (/** @type {PanelSettings[]} */ row) => row.reduce((sum, p) => sum + p.width, 0);
  for (const panel of panels) {
    if (!rows.length || used(rows[rows.length - 1]) + panel.width > columns) rows.push([]);
    rows[rows.length - 1].push(panel);
  }
  return rows;
}

/**
 * @param {{id: string, view: import("./panel.js").SavedView, range: string, wall?: boolean,
 *   onRange?: (range: string) => void, tools?: (panel: PanelSettings, index: number) => any}} props
 * With tools, the keyboard reaches only those. On a wall, the alerts have a column of their own, which stays on the
 * screen, and the other rows share the height.
 */
export function Grid({ id, view, range, wall, onRange, tools }) {
  if (!view.panels.length) return html`<${Card}><${Empty}>${t("noPanels")}<//><//>`;
  const section = (/** @type {PanelSettings} */ panel) => {
    const i = view.panels.indexOf(panel);
    return html`
      <section key=${tools ? keyOf(panel) : `${i} ${JSON.stringify(panel)}`} class="card panel w${panel.width}"
        style=${{ "--width": String(panel.width) }} data-kind=${panel.kind}
        aria-label=${panelName(panel)}>
        ${tools?.(panel, i)}
        <div class="contents" inert=${Boolean(tools)}>
          <${Panel} panel=${panel} view=${id} within=${view.select} range=${range} onRange=${onRange} />
        </div>
      </section>`;
  };
  if (!wall) return html`<div class="panels">${view.panels.map(section)}</div>`;
  const alerts = view.panels.filter((p) => p.kind === "alerts");
  const others = view.panels.filter((p) => p.kind !== "alerts");
  return html`
    <div class="wall">
      ${others.length > 0 && html`
        <div class="wall-rows">
          ${rowsOf(others).map((row) => html`<div>${row.map(section)}</div>`)}
        </div>`}
      ${alerts.length > 0 && html`<div class="wall-alerts">${alerts.map(section)}</div>`}
    </div>`;
}
