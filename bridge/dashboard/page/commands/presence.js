// Whether devices are connected: their numbers, and a list of all.
import {
  Age, Badge, Card, Field, Page, Problem, Table, api, common, deviceHref, href, html, pageRows, setQuery, useApi,
  useSettled, whole,
} from "../ui/index.js";
import { deviceTabs } from "../devices/tabs.js";
import { reasonText, t } from "./words.js";

/**
 * @typedef {{device: string, state: string, gateway: string, since: string, reason?: string, protocol?: string,
 *   client?: string, also_at?: string[], commands: boolean, zone?: string, reading_device?: string}} Presence
 */

const refreshMs = 5000, typingMs = 250;
/** @type {Record<string, string>} */
const tones = { online: "good", offline: "", unknown: "warn" };

/** @param {{state: string}} props */
export const PresenceBadge = ({ state }) => html`<${Badge} tone=${tones[state]}>${t("presenceStates." + state)}<//>`;

/** @param {Presence} p */
export const gatewaysOf = (p) => [p.gateway, ...p.also_at || []].join(", ");

/** The numbers of connections by state. It shows nothing if no gateway reports presence. */
export function PresenceCounts() {
  const { data, error } = useApi(api("presence", { state: "none" }), refreshMs);
  if (!data || !Object.keys(data.gateways).length) return null;
  if (error) return html`<${Problem} error=${t("presenceFailed", { why: error.message })} />`;
  return html`
    <${Card} title=${t("presence")}>
      <div class="row presence-counts">
        ${Object.entries(tones).map(([state, tone]) => html`
          <a key=${state} href=${href("presence", { state })}>
            <strong>${whole(data.counts[state] || 0)}</strong>${" "}
            <${Badge} tone=${data.counts[state] ? tone : ""}>${t("presenceStates." + state)}<//>
          </a>`)}
      </div>
      <small>${t("presenceHint")}</small>
    <//>`;
}

/** @param {import("../ui/route.js").Route} route */
export function PresencePage({ query }) {
  const { state = "", offset } = query, q = useSettled(query.q, typingMs);
  const { data, error } = useApi(api("presence", { state, q, offset, limit: pageRows }), refreshMs);
  const states = Object.keys(tones).map((s) => [s, `${t("presenceStates." + s)} (${whole(data?.counts[s] || 0)})`]);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: common("device"), cell: (p) => html`
      <a href=${deviceHref({ zone: p.zone, device: p.reading_device || p.device })}>${p.device}</a>` },
    { title: common("state"), cell: (p) => html`<${PresenceBadge} state=${p.state} />` },
    { title: t("lastChange"), cell: (p) => html`<${Age} at=${p.since} />` },
    { title: common("gateway"), class: "extra", cell: gatewaysOf },
    { title: t("reason"), cell: (p) => reasonText(p.reason) },
  ];
  return html`
    <${Page} title=${common("devices")} tabs=${deviceTabs()}>
      <${Problem} error=${data?.denied && t("presenceDenied")} />
      <${Card}>
        <p class="soft">${t("presenceHint")}</p>
        <div class="toolbar">
          <${Field} label=${common("search")} type="search" value=${query.q ?? ""}
            onChange=${(/** @type {string} */ text) => setQuery({ q: text, offset: null }, true)} />
          <${Field} label=${common("state")} value=${state} options=${[["", t("allStates")], ...states]}
            onChange=${(/** @type {string} */ chosen) => setQuery({ state: chosen, offset: null })} />
        </div>
        <${Table} label=${t("presence")} columns=${columns} rows=${data?.devices} total=${data?.total} error=${error}
          position=${query} onChange=${setQuery} rowKey=${(/** @type {Presence} */ p) => p.device} />
      <//>
    <//>`;
}
