// The notice about possible duplicates, and the dialog that merges or dismisses them.
import {
  Dialog, Problem, Table, api, can, href, html, pageRows, placeName, toast, useAction, useApi, useState, words,
} from "../ui/index.js";
import { saveEdits } from "./edit.js";

/**
 * @typedef {{id: string, name: string, display_name?: string, place?: string}} Named
 * @typedef {{device: Named, into: Named, reason: string, edits: object[]}} Pair
 */

const refreshMs = 30000;

const t = words({
  en: {
    notice: ["{n} device may be listed twice.", "{n} devices may be listed twice."], review: "Review",
    shared: ["{n} entry may stand for several devices:", "{n} entries may each stand for several devices:"],
    title: "Possible duplicates", none: "No possible duplicates.", device: "Entry", into: "Continues as",
    text: "Merging shows the history of both entries together. The second keeps its name and its attributes, and " +
      "gets those that only the first has. You can separate them again on the device's page.",
    reason: "Reason", merge: "Merge", mergeOne: "Merge {name}", merged: "Merged.", different: "Different devices",
    differentOne: "Different devices: {name}",
    reasons: {
      expected: "One is expected under a matching name", zone: "Same name, different zones",
      name: "Same topic, different names", history: "One has only history from before the registry",
    },
  },
  fr: {
    notice: ["{n} appareil figure peut-être deux fois.", "{n} appareils figurent peut-être deux fois."],
    shared: ["{n} entrée regroupe peut-être plusieurs appareils\u00a0:",
      "{n} entrées regroupent peut-être chacune plusieurs appareils\u00a0:"],
    review: "Vérifier", title: "Doublons possibles", none: "Aucun doublon possible.", device: "Entrée",
    into: "Continue sous",
    text: "La fusion réunit l’historique des deux entrées. La seconde garde son nom et ses attributs, et reçoit ceux " +
      "que seule la première possède. Vous pouvez les séparer de nouveau sur la page de l’appareil.",
    reason: "Motif", merge: "Fusionner", mergeOne: "Fusionner {name}", merged: "Fusionné.",
    different: "Appareils différents", differentOne: "Appareils différents\u00a0: {name}",
    reasons: {
      expected: "L’un est attendu sous un nom correspondant", zone: "Même nom, zones différentes",
      name: "Même topic, noms différents", history: "L’un n’a qu’un historique antérieur au registre",
    },
  },
});

export function DuplicatesNotice() {
  const [open, setOpen] = useState(false), { data } = useApi(api("inventory/duplicates", { limit: 1 }), refreshMs);
  return html`
    ${data?.total > 0 && html`
      <div class="notice">
        <p class="row">
          ${t("notice", { n: data.total })}
          <button type="button" class="small" onClick=${() => setOpen(true)}>${t("review")}</button>
        </p>
      </div>`}
    ${data?.shared && html`
      <div class="notice">
        <p class="row">
          ${t("shared", { n: data.shared_total })}
          ${data.shared.map((/** @type {Named} */ d) => html`
            <a href=${href("device", { id: d.id })}>${d.display_name || d.name}</a>`)}
        </p>
      </div>`}
    ${open && html`<${DuplicatesDialog} onClose=${() => setOpen(false)} />`}`;
}

/** @param {Named} d */
const entryCell = (d) => html`
  <a href=${href("device", { id: d.id })}>${d.name}</a>
  <div class="soft">${[d.display_name, d.place && placeName(d.place)].filter(Boolean).join(" · ")}</div>`;

/** @param {{onClose: () => void}} props */
function DuplicatesDialog({ onClose }) {
  const [position, setPosition] = useState(/** @type {import("../ui/table.js").Position} */ ({}));
  const { data, error } = useApi(api("inventory/duplicates", { offset: position.offset, limit: pageRows }));
  const action = useAction();
  const merge = (/** @type {Pair} */ p) => action.run(() => saveEdits(...p.edits).then(() => toast(t("merged"))));
  const dismiss = (/** @type {Pair} */ p) =>
    action.run(() => saveEdits({ device: p.device.id, action: "distinguish", into: p.into.id }));
  const buttons = (/** @type {Pair} */ p) => html`
    <div class="row">
      <button type="button" class="small" aria-label=${t("mergeOne", { name: p.device.name })}
        onClick=${() => merge(p)}>${t("merge")}</button>
      <button type="button" class="small quiet" aria-label=${t("differentOne", { name: p.device.name })}
        onClick=${() => dismiss(p)}>${t("different")}</button>
    </div>`;
  const columns = [
    { title: t("device"), cell: (/** @type {Pair} */ p) => entryCell(p.device) },
    { title: t("into"), cell: (/** @type {Pair} */ p) => entryCell(p.into) },
    { title: t("reason"), cell: (/** @type {Pair} */ p) => t("reasons." + p.reason) },
    can("edit") && { title: t("review"), cell: buttons },
  ];
  return html`
    <${Dialog} wide title=${t("title")} onClose=${onClose}>
      <p class="soft">${t("text")}</p>
      <${Problem} error=${action.error} />
      <${Table} label=${t("title")} columns=${columns} rows=${data?.duplicates} total=${data?.total} error=${error}
        position=${position} onChange=${setPosition} empty=${t("none")}
        rowKey=${(/** @type {Pair} */ p) => p.device.id + p.into.id} />
    <//>`;
}
