// Arranging a view. Edits go into a draft, which is saved as a whole.
import {
  Badge, Dialog, Icon, IconButton, Page, Problem, api, common, get, go, html, moment, post, session, store, toast,
  useAction, useLayoutEffect, useRef, useState,
} from "../ui/index.js";
import { t as chartWord } from "../explore/words.js";
import { PanelDialog, ViewDialog } from "./dialogs.js";
import { filesOf, uploadFiles } from "./files.js";
import { Grid, columns, keyOf } from "./grid.js";
import { panelName } from "./panel.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").Saved} Saved */
/** @typedef {import("./panel.js").PanelSettings} PanelSettings */
/** @typedef {Saved & {changed?: boolean, user?: string}} Draft */

// The bridge accepts no more.
const panelsMax = 24;

/** The drafts by id. They outlive a visit to another page, and a session that has expired. */
const drafts = store(/** @type {Draft[]} */ ([]));
addEventListener("beforeunload", (e) => { if (drafts.value.some((d) => d.changed)) e.preventDefault(); });

/** @param {string} id @returns {Draft|undefined} */
export const useDraft = (id) => drafts.use().find((d) => d.id === id && d.user === session.value?.user);
/** @param {string} id */
const dropDraft = (id) => drafts.set(drafts.value.filter((d) => d.id !== id));
/** @param {Draft} draft */
export const keepDraft = (draft) =>
  drafts.set([...drafts.value.filter((d) => d.id !== draft.id), { ...draft, user: session.value?.user }]);

/** @param {{draft: Draft, crumbs: {href: string, text: string}[], onSaved: (saved: Saved) => void}} props */
export function Editor({ draft, crumbs, onSaved }) {
  const { id, view } = draft, { run, busy, error } = useAction(), [said, say] = useState("");
  const [dialog, setDialog] = useState(/** @type {{name: string, index?: number, theirs?: Saved}} */ ({ name: "" }));
  const close = () => setDialog({ name: "" }), focused = useRef(), adder = useRef();
  const update = (/** @type {object} */ changes) =>
    keepDraft({ ...draft, changed: true, view: { ...view, ...changes } });
  useLayoutEffect(() => adder.current.focus({ preventScroll: true }), []);
  useLayoutEffect(() => { // an element that is moved loses the focus
    if (focused.current) (focused.current.isConnected ? focused.current : adder.current).focus();
    focused.current = undefined;
  });

  const write = async (/** @type {{id?: string, version?: number, view: object}} */ edit) => {
    const files = await filesOf(id, view), saved = await post(api("views"), edit);
    const failure = await uploadFiles(saved.id, files).catch((why) => why);
    onSaved(saved);
    dropDraft(id);
    if (failure) keepDraft({ ...saved, changed: true }); // saving again repeats the upload
    toast(failure || t("saved"));
    if (saved.id !== id) go("views", { id: saved.id });
  };
  const save = (/** @type {number} */ version) => write({ id, version, view }).catch(async (problem) => {
    if (problem.status !== 409 && problem.status !== 404) throw problem;
    const theirs = problem.status === 409 ? (await get(api("views", { id }))).views[0] : undefined;
    setDialog({ name: "conflict", theirs });
    return false;
  });
  const remove = async () => {
    await post(api("views/delete"), { id, version: draft.version });
    dropDraft(id);
    toast(t("deleted", { name: view.name }));
    go("views");
  };
  /** @type {(i: number, to: number, changes?: Partial<PanelSettings>) => void} */
  const arrange = (i, to, changes) => {
    const panel = { ...view.panels[i], ...changes };
    keyOf(panel, view.panels[i]);
    update({ panels: view.panels.toSpliced(i, 1).toSpliced(to, 0, panel) });
    say(t("position", { name: panelName(panel), i: to + 1, n: view.panels.length, width: t("widths." + panel.width) }));
  };
  const tools = (/** @type {PanelSettings} */ p, /** @type {number} */ i) => {
    /** @type {[string, string, boolean, () => void][]} */
    const buttons = [
      ["earlier", "left", i > 0, () => arrange(i, i - 1)],
      ["later", "right", i < view.panels.length - 1, () => arrange(i, i + 1)],
      ["narrower", "narrower", p.width > 1, () => arrange(i, i, { width: p.width - 1 })],
      ["wider", "wider", p.width < columns, () => arrange(i, i, { width: p.width + 1 })],
      ["edit", "edit", true, () => setDialog({ name: "panel", index: i })],
      ["remove", "delete", true, () => {
        update({ panels: view.panels.toSpliced(i, 1) });
        say(t("removed", { name: panelName(p) }));
      }],
    ];
    return html`
      <div class="row joined tools" role="group" aria-label=${panelName(p)}>
        ${buttons.map(([name, icon, possible, act]) => html`
          <${IconButton} key=${name} icon=${icon} label=${t("moves." + name)} aria-disabled=${!possible}
            onClick=${(/** @type {Event} */ e) => {
              if (possible && name !== "edit") focused.current = e.currentTarget;
              if (possible) act();
            }} />`)}
      </div>`;
  };
  const add = () => view.panels.length < panelsMax ? setDialog({ name: "panel" })
    : toast(t("panelsMax", { n: panelsMax }));
  const actions = html`
    <button type="button" ref=${adder} onClick=${add}><${Icon} name="add" />${t("addPanel")}</button>
    <button type="button" onClick=${() => setDialog({ name: "settings" })}>${t("settings")}</button>
    <button type="button" onClick=${() => setDialog({ name: "delete" })}>${common("delete")}</button>
    <button type="button" onClick=${() => dropDraft(id)}>${draft.changed ? t("discard") : common("cancel")}</button>
    <button type="button" class="primary" aria-disabled=${busy} onClick=${() => run(() => save(draft.version))}>
      ${common("save")}
    </button>`;
  const { index = view.panels.length, theirs } = dialog;
  return html`
    <${Page} title=${view.name} crumbs=${crumbs} actions=${actions}
      badges=${draft.changed && html`<${Badge} tone="warn">${t("unsaved")}<//>`}>
      <${Problem} error=${error} />
      <p class="unseen" role="status">${said}</p>
      <${Grid} id=${id} view=${view} range=${view.range || "24h"} tools=${tools} />
      ${dialog.name === "panel" && html`
        <${PanelDialog} id=${id} view=${view} panel=${view.panels[index]} onClose=${close}
          onSubmit=${(/** @type {PanelSettings} */ panel) => {
            keyOf(panel, view.panels[index]);
            update({ panels: view.panels.toSpliced(index, 1, panel) });
          }} />`}
      ${dialog.name === "settings" && html`
        <${ViewDialog} title=${t("settings")} submit=${chartWord("apply")} view=${view} onSubmit=${update}
          onClose=${close} />`}
      ${dialog.name === "delete" && html`
        <${Dialog} title=${t("deleteView")} submit=${common("delete")} danger onSubmit=${remove} onClose=${close}>
          <p>${t("deleteWarning", { name: view.name })}</p>
        <//>`}
      ${dialog.name === "conflict" && html`
        <${Dialog} title=${t("conflict")} submit=${t("saveCopy")} onClose=${close}
          onSubmit=${() =>
            write({ view: { ...view, name: theirs ? t("copyOf", { name: view.name.slice(0, 90) }) : view.name } })}
          actions=${theirs?.editable && html`
            <button type="button"
              onClick=${() => { close(); run(() => save(theirs.version)); }}>${t("overwrite")}</button>`}>
          <p>${theirs ? t("changedBy", { name: theirs.author || t("somebody"), t: moment(theirs.edited) })
            : t("gone")}</p>
          <p>${t("unsavedAdvice")}</p>
        <//>`}
    <//>`;
}
