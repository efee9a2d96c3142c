// The panels of a view, in rows of four columns.
import { Card, Empty, html } from "../ui/index.js";
import { Panel, panelName } from "./panel.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").PanelSettings} PanelSettings */

/** @type {WeakMap<PanelSettings, number>} */
const keys = new WeakMap();
let lastKey = 0;
/** @param {PanelSettings} panel @param {PanelSettings} [before] its previous version @returns {number} its identity */
export function keyOf(panel, before) {
  if (!keys.has(panel)) keys.set(panel, before ? keyOf(before) : ++lastKey);
  return Number(keys.get(panel));
}

/** @param {PanelSettings[]} panels @returns {string} the rows' heights. Those of values take no spare height. */
function rowsOf(panels) {
  const rows = [];
  let used = Infinity;
  for (const { kind, width } of panels) {
    if ((used += width) > 4) [used, rows[rows.length]] = [width, "auto"];
    if (kind !== "value") rows[rows.length - 1] = "1fr";
  }
  return rows.join(" ");
}

/**
 * @param {{view: import("./panel.js").SavedView, range: string, onRange?: (range: string) => void,
 *   tools?: (panel: PanelSettings, index: number) => any}} props With tools, the keyboard reaches only those.
 */
export function Grid({ view, range, onRange, tools }) {
  if (!view.panels.length) return html`<${Card}><${Empty}>${t("noPanels")}<//><//>`;
  return html`
    <div class="panels" style=${{ "--rows": rowsOf(view.panels) }}>
      ${view.panels.map((panel, i) => html`
        <section key=${tools ? keyOf(panel) : `${i} ${JSON.stringify(panel)}`} class="card panel w${panel.width}"
          data-kind=${panel.kind} aria-label=${panelName(panel)}>
          ${tools?.(panel, i)}
          <div class="contents" inert=${Boolean(tools)}>
            <${Panel} panel=${panel} within=${view.select} range=${range} onRange=${onRange} />
          </div>
        </section>`)}
    </div>`;
}
