// The list of scheduled reports.
import {
  api, Badge, can, Card, common, Dialog, html, Icon, IconButton, moment, Page, post, session, Table, timeFormat,
  timeZone, toast, useApi, useState,
} from "../ui/index.js";
import { ReportDialog, reportTimeoutMs } from "./dialog.js";
import { t } from "./words.js";

/** @typedef {import("./dialog.js").Saved} Saved */
/** @typedef {{dialog: "edit"|"delete"|"runs", of?: Saved}} Opened */

const refreshMs = 10000;
/** @type {Record<string, string>} */
const tones = { sent: "good", sending: "info", retrying: "warn", failed: "bad", missed: "bad" };

/** @param {string} at @param {string} zone */
const dateOf = (at, zone) => timeFormat({ dateStyle: "medium", timeZone: zone }).format(new Date(at));

export function ReportsPage() {
  const { data, error } = useApi(api("reports"), refreshMs);
  const [opened, open] = useState(/** @type {Opened|undefined} */ (undefined)), close = () => open(undefined);
  const { dialog, of } = opened || {};
  /** @type {(import("../ui/table.js").Column|false)[]} */
  const columns = [
    { title: t("report"), sort: "name", value: (s) => s.report.name, cell: (s) => html`
      <strong>${s.report.name}</strong>
      <small>${t("sentTo", { names: s.report.to.join(", ") })}${!s.own && s.owner && " · " + t("owner", s)}</small>` },
    { title: t("every"), cell: (s) => html`
      ${t("whens." + s.report.every, s.report)}
      ${s.report.timezone !== timeZone() && html`<span class="soft"> ${s.report.timezone}</span>`}
      ${s.next && html`<small>${t("next", { t: dateOf(s.next, s.report.timezone) })}</small>`}
      ${s.report.paused && html`<${Badge} tone="warn">${t("paused")}<//>`}` },
    { title: t("last"), cell: (s) => html`
      <div class="row delivery">
        ${s.runs ? html`<${State} run=${s.runs[0]} />` : html`<span class="soft">${t("notYet")}</span>`}
        ${s.runs?.length > 1 && html`
          <button type="button" class="quiet small" onClick=${() => open({ dialog: "runs", of: s })}>
            ${t("earlier")}
          </button>`}
      </div>
      <small>${s.runs?.[0].problem || s.problem}</small>` },
    can("edit") && { title: common("actions"), head: html`<span class="unseen">${common("actions")}</span>`,
      class: "tight", cell: (s) => html`<${Actions} saved=${s} open=${open} />` },
  ];
  const add = can("edit") && session.value?.history && html`
    <button type="button" class="primary" onClick=${() => open({ dialog: "edit" })}>
      <${Icon} name="add" />${t("newReport")}
    </button>`;
  return html`
    <${Page} title=${t("reports")} actions=${add}>
      <${Card}>
        <${Table} label=${t("reports")} columns=${columns} rows=${data?.reports} error=${error}
          rowKey=${(/** @type {Saved} */ s) => s.id} empty=${t(session.value?.history ? "none" : "noHistory")} />
      <//>
      ${dialog === "edit" && html`<${ReportDialog} saved=${of} onClose=${close} />`}
      ${dialog === "delete" && of && html`
        <${Dialog} title=${t("deleteIt", of.report)} danger submit=${common("delete")} onClose=${close}
          onSubmit=${() => post(api("reports/delete"), { id: of.id, version: of.version })}>
          <p>${t("deleted")}</p>
        <//>`}
      ${dialog === "runs" && html`
        <${Dialog} title=${of?.report.name} onClose=${close}>
          <ul class="message-list stack" tabindex="0" aria-label=${t("earlier")}>
            ${of?.runs?.map((run) => html`<li><${State} run=${run} /><small>${run.problem}</small></li>`)}
          </ul>
        <//>`}
    <//>`;
}

/** @param {{run: import("./dialog.js").Run}} props */
const State = ({ run }) => html`
  <${Badge} tone=${tones[run.state]}>${t("states." + run.state)} · ${moment(run.due)}<//>`;

/** @param {{saved: Saved, open: (opened: Opened) => void}} props */
function Actions({ saved, open }) {
  const { id, version, report } = saved, [busy, setBusy] = useState(false);
  const send = () => {
    setBusy(true);
    post(api("reports/send"), { id }, reportTimeoutMs)
      .then(() => toast(t("wasSent", report)), toast).then(() => setBusy(false));
  };
  const toggle = () =>
    post(api("reports"), { id, version, report: { ...report, paused: !report.paused } }).catch(toast);
  return html`
    <div class="row row-actions">
      <button type="button" class="small" aria-disabled=${busy} onClick=${() => busy || send()}>
        ${t(busy ? "building" : "sendNow")}
      </button>
      <button type="button" class="small" onClick=${toggle}>${t(report.paused ? "resume" : "pause")}</button>
      <${IconButton} icon="edit" label=${common("edit")} onClick=${() => open({ dialog: "edit", of: saved })} />
      <${IconButton} icon="delete" label=${common("delete")} onClick=${() => open({ dialog: "delete", of: saved })} />
    </div>`;
}
