// Adds the charts of Explore to a saved view.
import { Dialog, Field, api, common, go, html, post, toast, useApi, useState } from "../ui/index.js";
import { t as chartWord } from "../explore/words.js";
import { emptyView } from "./dialogs.js";
import { t } from "./words.js";

/** @param {{question: import("../explore/data.js").Question, onClose: () => void}} props */
export function AddToView({ question: { measures, select, range, show, by, step, compare }, onClose }) {
  const { data } = useApi(api("views")), [id, setID] = useState(""), [name, setName] = useState("");
  /** @type {import("./panel.js").Saved[]} */
  const views = (data?.views || []).filter((/** @type {{editable: boolean}} */ v) => v.editable);
  const add = async () => {
    const old = views.find((v) => v.id === id), view = old?.view || { ...emptyView(), name, range };
    const own = range === (view.range || "24h") ? "" : range;
    const panels = measures.map((measure) =>
      ({ kind: "chart", width: 2, measure, select, range: own, show, by, step, compare }));
    const saved = await post(api("views"),
      { id, version: old?.version, view: { ...view, panels: [...view.panels, ...panels] } });
    toast(t("added", { name: saved.view.name }));
    go("views", { id: saved.id });
  };
  return html`
    <${Dialog} title=${chartWord("addToView")} submit=${common("add")} onSubmit=${add} onClose=${onClose}>
      <${Field} label=${t("view")} value=${id} onChange=${setID}
        options=${[["", t("newView")], ...views.map((v) => [v.id, v.view.name])]} />
      ${!id && html`<${Field} label=${common("name")} required value=${name} onChange=${setName} />`}
    <//>`;
}
