// The list of saved views, and one view.
import { isRange, spanOf, spanText } from "../explore/calendar.js";
import { CopyLink, RangePicker } from "../explore/range.js";
import { ReportButton } from "../reports/dialog.js";
import {
  Card, Dialog, Field, Icon, Loading, Page, Problem, SelectorText, Table, api, can, common, download, go, href, html,
  moment, post, seconds, serverNow, setQuery, timeFormat, timeZone, toast, useApi, useEffect, useState,
} from "../ui/index.js";
import { ViewDialog, emptyView } from "./dialogs.js";
import { Editor, keepDraft, useDraft } from "./editor.js";
import { filesOf, uploadFiles } from "./files.js";
import { Grid } from "./grid.js";
import { hasPeriod } from "./panel.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").Saved} Saved */
/** @typedef {import("../ui/route.js").Route} Route */

// A screen on a wall shows an edit after this time.
const refreshMs = 30000;
// This has room for a picture in each panel.
const fileBytesMax = 21e6;

/** @param {Route} route */
export const Views = ({ query }) =>
  query.id ? html`<${OneView} key=${query.id} query=${query} />` : html`<${List} query=${query} />`;

/** @param {{query: Route["query"]}} props */
function List({ query }) {
  const { data, error } = useApi(api("views"), refreshMs), [dialog, setDialog] = useState("");
  const close = () => setDialog("");
  /** @param {import("./panel.js").SavedView & {pictures?: import("./files.js").Files}} file */
  const create = async ({ pictures, ...view }) => {
    const saved = await post(api("views"), { view });
    await uploadFiles(saved.id, pictures || {}).catch(toast);
    if (!saved.view.panels.length) keepDraft(saved);
    go("views", { id: saved.id });
  };
  /** @type {import("../ui/table.js").Column[]} */
  const columns = [
    { title: common("name"), sort: "name", value: (v) => v.view.name,
      cell: (v) => html`<a href=${href("views", { id: v.id })}>${v.view.name}</a>` },
    { title: common("devices"),
      cell: (v) => v.view.select ? html`<${SelectorText} select=${v.view.select} />` : common("allDevices") },
    { title: t("panels"), class: "number", cell: (v) => v.view.panels.length },
    {
      title: t("edited"), class: "extra", sort: "edited", value: (v) => v.edited,
      cell: (v) => [moment(v.edited), v.author && t("by", { name: v.author })].filter(Boolean).join(" "),
    },
  ];
  const search = (query.q || "").toLowerCase();
  const rows = data?.views.filter((/** @type {Saved} */ v) => v.view.name.toLowerCase().includes(search));
  const actions = can("edit") && html`
    <button type="button" onClick=${() => setDialog("import")}><${Icon} name="upload" />${t("import")}</button>
    <button type="button" class="primary"
      onClick=${() => setDialog("new")}><${Icon} name="add" />${t("newView")}</button>`;
  return html`
    <${Page} title=${t("views")} actions=${actions}>
      <${Card}>
        ${(search || data?.views.length > 10) && html`
          <div class="toolbar">
            <${Field} label=${common("search")} type="search" value=${query.q || ""}
              onChange=${(/** @type {string} */ q) => setQuery({ q, offset: null }, true)} />
          </div>`}
        <${Table} label=${t("views")} columns=${columns} rows=${rows} error=${error} position=${query}
          onChange=${setQuery}
          rowKey=${(/** @type {Saved} */ v) => v.id} empty=${search ? "" : t("none")} />
      <//>
      ${dialog === "new" && html`
        <${ViewDialog} title=${t("newView")} submit=${t("create")} view=${emptyView()} onSubmit=${create}
          onClose=${close} />`}
      ${dialog === "import" && html`<${Import} onView=${create} onClose=${close} />`}
    <//>`;
}

/** @param {{onView: (view: any) => Promise<void>, onClose: () => void}} props */
function Import({ onView, onClose }) {
  const [file, setFile] = useState(/** @type {File|undefined} */ (undefined));
  const read = async () => {
    const view = file && file.size <= fileBytesMax && await file.text().then(JSON.parse).catch(() => null);
    if (!Array.isArray(view?.panels)) throw new Error(t("notAView"));
    await onView(view);
  };
  return html`
    <${Dialog} title=${t("importTitle")} submit=${t("import")} onSubmit=${read} onClose=${onClose}>
      <label class="field">
        <span class="label">${t("file")}</span>
        <input type="file" accept=".json,application/json" required
          onChange=${(/** @type {any} */ e) => setFile(e.target.files[0])} />
      </label>
      <small>${t("fileHint")}</small>
    <//>`;
}

// The parameter hides the navigation. Only a click can also hide the browser.
function enterFullScreen() {
  setQuery({ full: 1 }, true);
  document.querySelector("main")?.focus({ preventScroll: true });
  document.documentElement.requestFullscreen?.().catch(() => {}); // phones and kiosks may refuse
}
/** @returns {() => void} ends the browser's full screen. Until then, leaving that also shows the navigation. */
function followFullScreen() {
  const changed = () => { if (!document.fullscreenElement) setQuery({ full: null }, true); };
  document.addEventListener("fullscreenchange", changed);
  return () => {
    document.removeEventListener("fullscreenchange", changed);
    if (document.fullscreenElement) document.exitFullscreen().catch(() => {}); // it may be ending already
  };
}

/** @param {{query: Route["query"]}} props */
function OneView({ query }) {
  const { data, error } = useApi(api("views", { id: query.id }), refreshMs), draft = useDraft(query.id);
  const [written, setWritten] = useState(/** @type {Saved|undefined} */ (undefined)), full = Boolean(query.full);
  const crumbs = [{ href: href("views"), text: t("views") }];
  useEffect(() => full ? followFullScreen() : undefined, [full]);
  if (draft) return html`<${Editor} draft=${draft} crumbs=${crumbs} onSaved=${setWritten} />`;
  if (!data) return html`<${Page} title=${t("view")} crumbs=${crumbs}>
    <${Problem} error=${error} />${!error && html`<${Loading} />`}<//>`;
  /** @type {Saved} */
  const saved = written?.id === query.id && written.version > data.views[0].version ? written : data.views[0];
  const { view } = saved, range = isRange(query.range) ? query.range : view.range || "24h";
  const onRange = (/** @type {string} */ to) => setQuery({ range: to });
  const save = () => filesOf(saved.id, view).then((files) => {
    const file = { ...view, pictures: Object.keys(files).length ? files : undefined };
    download(`${view.name.replace(/[^\p{L}\p{N}]+/gu, "-")}.json`, JSON.stringify(file, null, 2) + "\n",
      "application/json");
  }, toast);
  const periodic = view.panels.some((p) => hasPeriod(p) && !p.range);
  const actions = !full && html`
    <${CopyLink} />
    <button type="button" onClick=${save}><${Icon} name="download" />${t("export")}</button>
    <button type="button" onClick=${() => print()}><${Icon} name="print" />${t("print")}</button>
    <${ReportButton} view=${saved} />
    <button type="button" onClick=${enterFullScreen}><${Icon} name="full" />${t("fullScreen")}</button>
    ${saved.editable && html`
      <button type="button" class="primary"
        onClick=${() => keepDraft(saved)}><${Icon} name="edit" />${common("edit")}</button>`}`;
  return html`
    <${Page} title=${view.name} crumbs=${full ? [] : crumbs} actions=${actions}>
      <${Problem} error=${error} />
      <${Printed} range=${periodic && range} />
      ${!full && periodic && html`<${RangePicker} range=${range} onRange=${onRange} />`}
      <${Grid} id=${saved.id} view=${view} range=${range} wall=${full} onRange=${onRange} />
    <//>`;
}

/** @param {{range: string|false}} props On paper, "now" and "today" need a date. */
function Printed({ range }) {
  seconds.use();
  const at = timeFormat({ dateStyle: "long", timeStyle: "short" }).format(serverNow()), zone = timeZone();
  return html`
    <p class="on-paper soft">${range && spanText(spanOf(range, zone), zone) + " · "}${t("printed", { at, zone })}</p>`;
}
