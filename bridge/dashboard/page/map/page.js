// The map as a page.
import { statusWords } from "../devices/status.js";
import {
  Card, Field, Page, SelectorField, api, common, compareMeasures, html, measureName, setQuery, useApi, useEffect,
  useState, words,
} from "../ui/index.js";
import { DeviceMap } from "./map.js";

const t = words({ en: { title: "Map", colour: "Colour by" }, fr: { title: "Carte", colour: "Couleur selon" } });

/** @param {import("../ui/route.js").Route} route */
export function MapPage({ query }) {
  const { select = "", measure = "", status = "" } = query, [typed, setTyped] = useState(select);
  useEffect(() => setTyped(select), [select]);
  const { data } = useApi(api("inventory/map", { select }));
  /** @type {string[]} */
  const measures = [...new Set([measure, ...data?.measures.map((/** @type {any} */ m) => m.measure) || []])];
  return html`
    <${Page} title=${t("title")}>
      <${Card} class="map-page">
        <div class="toolbar">
          <${SelectorField} value=${typed} onChange=${setTyped}
            onCommit=${(/** @type {string} */ text) => text !== select && setQuery({ select: text })} />
          <${Field} label=${common("state")} value=${status}
            onChange=${(/** @type {string} */ s) => setQuery({ status: s })}
            options=${["", "alerting", "silent", "expected"].map((s) => [s, statusWords("many." + (s || "all"))])} />
          <${Field} label=${t("colour")} value=${measure}
            onChange=${(/** @type {string} */ m) => setQuery({ measure: m })}
            options=${[["", common("state")],
              ...measures.filter(Boolean).sort(compareMeasures).map((m) => [m, measureName(m)])]} />
        </div>
        <${DeviceMap} select=${select} measure=${measure} status=${status} wheel at=${query.at}
          onMove=${(/** @type {string} */ at) => setQuery({ at }, true)} />
      <//>
    <//>`;
}
