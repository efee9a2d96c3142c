// The table of current and future silences.
import {
  alertList, api, Badge, common, deviceName, html, measureName, moment, post, selectorText, serverNow, Table, toast,
  useApi, useEffect,
} from "../ui/index.js";
import { dayName, days } from "./silence-dialog.js";
import { me, whoOf, withinText } from "./text.js";
import { t } from "./words.js";

const refreshMs = 10000;

/** @param {any} s @returns {string} which alerts a silence covers */
function coverOf(s) {
  const plain = (/** @type {string} */ pattern = "") => pattern.replace(/\\(.)/g, "$1");
  const names = [s.select && selectorText(s.select), s.device && deviceName(plain(s.device)),
    plain(s.key), s.measure && measureName(plain(s.measure)), s.zone && plain(s.zone),
    s.rule && t("rule") + common("colon") + plain(s.rule)];
  return names.filter(Boolean).join(", ") || t("allAlerts");
}

/** @param {{s: any}} props */
function When({ s }) {
  const period = [Date.parse(s.since) > serverNow() && t("startsAt", { t: moment(s.since) }),
    s.until.startsWith("9999") ? t("noEnd") : t("endsAt", { t: moment(s.until) })].filter(Boolean).join(", ");
  if (!s.weekly) return period;
  const windows = s.weekly.toLowerCase().replace(/, */g, ", ").replaceAll("-", "–")
    .replace(/[a-z]{3}/g, (/** @type {string} */ day) => dayName(days.indexOf(day)));
  return html`${windows}<small>${s.timezone}, ${period}</small>`;
}

export function SilenceTable() {
  const { data, error, reload } = useApi(api("silences"), refreshMs);
  const live = alertList.use()?.silences.map((/** @type {any} */ s) => s.id).join();
  useEffect(() => { if (data) reload(); }, [live]);
  const end = (/** @type {any} */ s) => post(api("alerts/unsilence"), { alert: s.alert, by: me.value.trim() })
    .then(() => {
      toast(t("silenceEnded"));
      document.querySelector("main")?.focus({ preventScroll: true });
    }, toast);
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: t("covers"), sort: "covers", value: coverOf, cell: (s) => html`
      <strong>${coverOf(s)}</strong>
      ${s.scope && html`<small>${withinText(s.scope)}</small>`}` },
    { title: common("state"), class: "tight", cell: (s) => html`
      <${Badge} tone=${s.active ? "info" : ""}>${t(s.active ? "inForce" : "planned")}<//>` },
    { title: t("when"), sort: "until", value: (s) => Date.parse(s.until), cell: (s) => html`<${When} s=${s} />` },
    { title: t("note"), cell: (s) => s.note },
    { title: t("author"), sort: "by", value: (s) => whoOf(s.by), class: "extra", cell: (s) => whoOf(s.by) },
    { title: common("actions"), head: html`<span class="unseen">${common("actions")}</span>`, class: "tight",
      cell: (s) => s.editable && html`<button type="button" onClick=${() => end(s)}>${t("unsilence")}</button>` },
  ];
  return html`
    <${Table} label=${t("silences")} columns=${columns} rows=${data?.silences} error=${error} empty=${t("noSilences")}
      rowKey=${(/** @type {any} */ s) => s.alert} />`;
}
