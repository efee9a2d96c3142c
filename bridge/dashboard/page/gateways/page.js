// The list of gateways with their state and backlog.
import { PresenceCounts } from "../commands/presence.js";
import { statusWords } from "../devices/status.js";
import {
  Age, Card, Field, Page, Problem, Table, api, byteCount, common, duration, href, html, own, setQuery, term, useApi,
  whole, words,
} from "../ui/index.js";
import { GatewayBadge, stateRank, useGateways } from "./state.js";
import { useSearch, versionOf } from "./search.js";

/** @typedef {import("./state.js").Gateway} Gateway */

const t = words({
  en: {
    title: "Gateways", backlog: "Backlog", version: "Version", noBacklog: "None", unknown: "Unknown",
    waiting: ["{n} record ({bytes}), {d} old", "{n} records ({bytes}), the oldest {d} old"],
    drain: ", sent in about {d}", reported: "reported ", problem: "Cannot read the gateways' reports: {why}",
    none: "No gateway has reported yet.", noMatch: "No gateway matches.",
    servers: "Active: {active}; standby: {standbys}", noStandby: "none",
  },
  fr: {
    title: "Passerelles", backlog: "En attente", version: "Version", noBacklog: "Rien", unknown: "Inconnu",
    waiting: ["{n} message ({bytes}), depuis {d}", "{n} messages ({bytes}), depuis {d}"],
    drain: ", envoi dans {d} environ", reported: "rapport ",
    problem: "Impossible de lire les rapports des passerelles\u00a0: {why}",
    none: "Aucune passerelle ne s’est encore signalée.", noMatch: "Aucune passerelle ne correspond.",
    servers: "Actif\u00a0: {active}\u00a0; en secours\u00a0: {standbys}", noStandby: "aucun",
  },
});

/** @param {Gateway} g The last report. An offline gateway has buffered more since then. */
function backlogOf(g) {
  const b = g.backlog;
  if (!b || g.state === "offline" && !b.records) return html`<span class="soft">${t("unknown")}</span>`;
  return html`
    ${b.records ? t("waiting", { n: b.records, bytes: byteCount(b.bytes), d: duration(b.oldest_seconds * 1000) })
      : t("noBacklog")}
    ${b.drain_seconds && g.state !== "offline" ? t("drain", { d: duration(b.drain_seconds * 1000) }) : ""}
    ${g.reported && html`<small>${t("reported")}<${Age} at=${g.reported} /></small>`}`;
}

/** @param {Gateway} g */
function serversOf({ servers, state }) {
  if (!servers || state === "offline") return null;
  const standbys = servers.standbys.join(", ") || t("noStandby");
  return html`<small>${t("servers", { active: servers.active, standbys })}</small>`;
}

const countsRefreshMs = 5000;

/** @param {{select: string, all?: number, silent?: number}} props They are counted as the linked lists are. */
const DeviceCounts = ({ select, all = 0, silent = 0 }) => html`
  <a href=${href("devices", { select })}>${whole(all)}</a>
  ${silent > 0 && html`
    <small>
      <a class="warn" href=${href("devices", { select, status: "silent" })}>
        ${statusWords("silentCount", { n: silent })}
      </a>
    </small>`}`;

/** @param {import("../ui/route.js").Route} route */
export function GatewaysPage({ query }) {
  const { gateways, problem, error } = useGateways(), name = query.name || "";
  /** @type {Record<string, Record<string, number>>|undefined} */
  const counts = useApi(api("inventory/gateways"), countsRefreshMs).data;
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    {
      title: common("gateway"), sort: "name", value: (g) => g.name,
      cell: (/** @type {Gateway} */ g) => html`
        <strong>${g.name}</strong>${serversOf(g)}
        ${g.problems?.map((text) => html`<small class="bad">${text}</small>`)}`,
    },
    { title: common("state"), sort: "state", value: stateRank, cell: (g) => html`<${GatewayBadge} gateway=${g} />` },
    {
      title: common("lastSeen"), sort: "seen", value: (g) => -(g.last_seen || 0),
      cell: (g) => g.last_seen && html`<${Age} at=${g.last_seen} />`,
    },
    { title: t("backlog"), sort: "backlog", value: (g) => -(g.backlog?.records || 0), class: "named", cell: backlogOf },
    {
      title: common("devices"), sort: "devices", value: (g) => -(own(counts, g.name)?.all || 0), class: "number",
      cell: (g) => counts && html`<${DeviceCounts} select=${term("gateway", g.name)} ...${own(counts, g.name)} />`,
    },
    { title: t("version"), sort: "version", value: (g) => g.version || "", class: "extra", cell: versionOf },
  ];
  const search = useSearch(name);
  return html`
    <${Page} title=${t("title")}>
      <${Problem} error=${problem && t("problem", { why: problem })} />
      <${Problem} error=${search.error} />
      <${Card}>
        <div class="toolbar">
          <${Field} type="search" label=${common("name")} value=${name} placeholder="pump, version=0.1.*"
            onChange=${(/** @type {string} */ text) => setQuery({ name: text, offset: null }, true)} />
        </div>
        <${Table} label=${t("title")} columns=${columns} error=${error} position=${query} onChange=${setQuery}
          rows=${gateways?.filter(search.matches)}
          rowKey=${(/** @type {Gateway} */ g) => g.name} empty=${t(name ? "noMatch" : "none")} />
      <//>
      <${PresenceCounts} />
    <//>`;
}
