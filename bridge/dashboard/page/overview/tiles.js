// The four figures at the top of the overview. None is green unless the dashboard can be trusted.
import { reportingText, statusWords } from "../devices/status.js";
import { useGateways } from "../gateways/state.js";
import { Icon, alertList, common, condition, href, html, number } from "../ui/index.js";
import { activity } from "./frames.js";
import { t } from "./words.js";

/** @param {{icon: string, name: string, to: string, value?: string, note?: string, tone?: string}} props */
function Tile({ icon, name, to, value, note, tone = "" }) {
  const { trusted } = condition.use();
  return html`
    <a class="card figure" href=${to} data-tone=${tone === "good" && !trusted ? "" : tone}>
      <span class="soft"><${Icon} name=${icon} /> ${name}</span>
      <strong>${value || "–"}</strong>
      <span class="note">${note || "\u00a0"}</span>
    </a>`;
}

function AlertsTile() {
  const list = alertList.use(), { trusted } = condition.use();
  const { active = 0, open = 0, unseen = 0, rules = 0 } = list || {};
  const critical = list?.alerts?.some((/** @type {any} */ a) =>
    a.severity === "critical" && a.state === "firing" && !a.silenced);
  const value = active || unseen ? t("active", { n: active })
    : !trusted ? t("alertsUnknown") : rules ? t("noAlerts") : "";
  // A bridge without rules cannot detect whether the bridge that raised these alerts still runs.
  const note = !trusted ? t("outdated") : !rules ? t("noRules") : open ? t("open", { n: open })
    : unseen ? t("unseen", { n: unseen }) : t(active ? "allAcknowledged" : "rules");
  const tone = critical ? "bad" : active || unseen ? "warn" : rules ? "good" : "";
  return html`
    <${Tile} icon="alerts" name=${t("alerts")} to=${href("alerts")} value=${value} note=${note} tone=${tone} />`;
}

/** @param {{counts?: Record<string, number>}} props */
function DevicesTile({ counts }) {
  const { reporting = 0, silent = 0 } = counts || {};
  return html`
    <${Tile} icon="devices" name=${common("devices")} to=${href("devices", { status: silent > 0 && "silent" })}
      value=${counts && reportingText(counts)}
      note=${silent ? statusWords("silentCount", { n: silent }) : reporting ? t("allReporting") : ""}
      tone=${silent ? "warn" : reporting ? "good" : ""} />`;
}

function GatewaysTile() {
  const { gateways, problem } = useGateways(), all = gateways || [];
  const count = (/** @type {string[]} */ ...states) => all.filter((g) => states.includes(g.state)).length;
  const down = count("offline", "alarm"), waiting = all.reduce((n, g) => n + (g.backlog?.records || 0), 0);
  const value = !gateways ? "" : all.length ? t("online", { n: count("ok", "alarm"), of: all.length })
    : t("noGateways");
  const note = down ? t("down", { n: down }) : problem ? t("outdated")
    : count("unknown") ? t("unknown", { n: count("unknown") }) : waiting ? t("backlog", { n: waiting })
    : all.length && all.every((g) => g.backlog) ? t("noBacklog") : "";
  const tone = count("offline") ? "bad" : down || problem ? "warn" : all.length && !count("unknown") ? "good" : "";
  return html`
    <${Tile} icon="gateways" name=${t("gateways")} to=${href("gateways")} value=${value} note=${note} tone=${tone} />`;
}

/** @param {{problems?: any}} props */
function MessagesTile({ problems }) {
  const { rate } = activity.use();
  /** @type {import("../devices/messages.js").Entry[]} */
  const entries = [...problems?.undecoded || [], ...(problems?.history || []).map(
    (/** @type {object} */ e) => ({ ...e, partial: true }))];
  const [unrecognised, partial] = [false, true].map((is) =>
    entries.reduce((n, e) => n + (Boolean(e.partial) === is ? e.count : 0), 0));
  const trouble = problems?.mappings.error ? t("mappingsError") : unrecognised ? t("unrecognised", { n: unrecognised })
    : partial ? t("partial", { n: partial }) : "";
  const known = problems && !problems.restricted;
  return html`
    <${Tile} icon="explore" name=${t("messages")} to=${href(known ? "messages" : "devices")}
      value=${t("rate", { n: number(rate, rate < 10 ? 1 : 0) })} note=${trouble || (known ? t("allDecoded") : "")}
      tone=${trouble ? "warn" : known ? "good" : ""} />`;
}

/** @param {{counts?: Record<string, number>, problems?: any}} props */
export const Tiles = ({ counts, problems }) => html`
  <div class="figures">
    <${AlertsTile} /><${DevicesTile} counts=${counts} /><${GatewaysTile} /><${MessagesTile} problems=${problems} />
  </div>`;
