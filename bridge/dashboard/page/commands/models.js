// The controls of each model: their list and their editor.
import {
  Card, Dialog, Field, Icon, IconButton, Table, api, canAll, common, href, html, language, post, setQuery, term, toast,
  useApi, useState, whole, words,
} from "../ui/index.js";
import { localText } from "./controls.js";

/**
 * @typedef {import("./controls.js").Control} Control
 * @typedef {import("./controls.js").Offer} Offer
 * @typedef {import("./controls.js").Text} Text
 */

const t = words({
  en: {
    models: "Models", model: "Model", controls: "Controls", none: "None yet", define: "Define controls",
    noModels: "No device has a model yet. Select devices under Devices, choose Edit, and give them one.",
    explanation: "Devices get the buttons and sliders of their model.", title: "Controls of {name}",
    plural: "Word for several of them", pluralHint: "For buttons such as “{example}”", pluralExample: "lamps",
    template: "Add ready-made controls", choose: "Choose…", button: "Button", slider: "Slider",
    templates: {
      json: "On, off and dimmer (JSON)", text: "On and off (ON, OFF)", tasmota: "Tasmota: on, off and dimmer",
      zigbee: "Zigbee2MQTT: on, off and dimmer",
    },
    addButton: "Add a button", addSlider: "Add a slider", remove: "Remove this control", label: "Name",
    buttonExample: "A verb, such as Restart", message: "Message to the device", other: "Name in French",
    payload: "Payload", payloadHint: "From the device’s manual. {name} stands for the slider’s value.",
    topic: "MQTT topic", responseTopic: "Response topic",
    topicHint: "Optional. {name} stands for each device’s name.", min: "From", max: "To", step: "Step", unit: "Unit",
    schedules: "Existing schedules keep the messages with which they were saved.", saved: "The controls are saved.",
  },
  fr: {
    models: "Modèles", model: "Modèle", controls: "Actions", none: "Aucune", define: "Définir les actions",
    noModels: "Aucun appareil n’a de modèle. Sélectionnez des appareils dans Appareils, choisissez Modifier, et " +
      "donnez-leur-en un.",
    explanation: "Les appareils ont les boutons et les curseurs de leur modèle.", title: "Actions de {name}",
    plural: "Nom au pluriel", pluralHint: "Pour des boutons comme «\u00a0{example}\u00a0»", pluralExample: "lampes",
    template: "Ajouter des actions toutes faites", choose: "Choisir…", button: "Bouton", slider: "Curseur",
    templates: {
      json: "Marche, arrêt et variateur (JSON)", text: "Marche et arrêt (ON, OFF)",
      tasmota: "Tasmota\u00a0: marche, arrêt et variateur", zigbee: "Zigbee2MQTT\u00a0: marche, arrêt et variateur",
    },
    addButton: "Ajouter un bouton", addSlider: "Ajouter un curseur", remove: "Retirer cette action", label: "Nom",
    buttonExample: "Un verbe, comme Redémarrer", message: "Message envoyé à l’appareil", other: "Nom en anglais",
    payload: "Contenu", payloadHint: "Selon le manuel de l’appareil. {name} représente la valeur du curseur.",
    topic: "Topic MQTT", responseTopic: "Topic de réponse",
    topicHint: "Facultatif. {name} représente le nom de chaque appareil.", min: "De", max: "À", step: "Pas",
    unit: "Unité", schedules: "Les programmations existantes gardent les messages enregistrés avec elles.",
    saved: "Les actions sont enregistrées.",
  },
});

// The bridge accepts no more.
const controlsMax = 24, labelMax = 60;
const on = { en: "Switch on", fr: "Allumer" }, off = { en: "Switch off", fr: "Éteindre" };
const brightness = { en: "Brightness", fr: "Luminosité" }, percent = { min: 0, max: 100, step: 5, unit: "%" };

/** @type {Record<string, Control[]>} */
const templates = {
  json: [
    { label: on, command: { payload: '{"on":true}' } }, { label: off, command: { payload: '{"on":false}' } },
    { label: brightness, command: { payload: '{"brightness":{value}}' }, range: percent },
  ],
  text: [{ label: on, command: { payload: "ON" } }, { label: off, command: { payload: "OFF" } }],
  tasmota: [
    { label: on, command: { payload: "ON", topic: "cmnd/{rest}/POWER" } },
    { label: off, command: { payload: "OFF", topic: "cmnd/{rest}/POWER" } },
    { label: brightness, command: { payload: "{value}", topic: "cmnd/{rest}/Dimmer" }, range: percent },
  ],
  zigbee: [
    { label: on, command: { payload: '{"state":"ON"}', topic: "{device}/set" } },
    { label: off, command: { payload: '{"state":"OFF"}', topic: "{device}/set" } },
    { label: brightness, command: { payload: '{"brightness":{value}}', topic: "{device}/set" },
      range: { min: 0, max: 254, step: 1 } },
  ],
};

/** @param {{query: Record<string, string>}} props The parameter `model` opens the editor. */
export function Models({ query }) {
  const { data, error } = useApi(api("controls")), may = canAll("administer");
  /** @type {Offer[]|undefined} */
  const rows = data?.offers.filter((/** @type {Offer} */ o) => o.model);
  const edited = may && rows?.find((o) => o.model?.toLowerCase() === query.model?.toLowerCase());
  /** @type {(import("../ui/table.js").Column|false)[]} */
  const columns = [
    { title: t("model"), cell: (o) => o.model },
    { title: common("devices"), class: "number", cell: (o) => html`
      <a href=${href("devices", { select: term("model", o.model) })}>${whole(o.devices)}</a>` },
    { title: t("controls"), cell: (/** @type {Offer} */ o) =>
      o.controls.map((c) => localText(c.label)).join(", ") || html`<span class="soft">${t("none")}</span>` },
    may && { title: common("edit"), class: "tight", cell: (o) => html`
      <button type="button" onClick=${() => setQuery({ model: o.model }, true)}>
        ${o.controls.length ? common("edit") : t("define")}</button>` },
  ];
  return html`
    <${Card}>
      <p class="soft">${t("explanation")}</p>
      <${Table} label=${t("models")} columns=${columns} rows=${rows} error=${error} empty=${t("noModels")}
        rowKey=${(/** @type {Offer} */ o) => o.only} />
    <//>
    ${edited && html`<${ModelDialog} offer=${edited} onClose=${() => setQuery({ model: null }, true)} />`}`;
}

let lastKey = 0;
/** @param {Control} control @returns {Control & {key: number}} */
const keyed = (control) => ({ ...control, key: ++lastKey });

/** @param {Control} control as it is typed @returns {Control} */
function cleaned({ label, command, range }) {
  const topics = { topic: command.topic?.trim(), response_topic: command.response_topic?.trim() };
  return {
    label, command: { ...command, ...topics },
    range: range && { ...range, min: Number(range.min), max: Number(range.max), step: Number(range.step) },
  };
}

/** @param {{offer: Offer, onClose: () => void}} props */
function ModelDialog({ offer, onClose }) {
  const [version] = useState(offer.version), [plural, setPlural] = useState(offer.plural);
  const [controls, setControls] = useState(() => offer.controls.map(keyed));
  const add = (/** @type {Control[]} */ ...more) =>
    setControls([...controls, ...more.map(keyed)].slice(0, controlsMax));
  const save = async () => {
    await post(api("controls"), { model: offer.model, version, plural, controls: controls.map(cleaned) });
    toast(t("saved"));
  };
  const label = { en: "", fr: "" }, word = localText(plural) || t("pluralExample");
  const example = `${localText(on)} 6 ${word}`;
  return html`
    <${Dialog} wide title=${t("title", { name: offer.model })} onSubmit=${save} onClose=${onClose}
      disabled=${!version && !controls.length}>
      <div class="fields">
        <${Field} label=${t("plural")} hint=${t("pluralHint", { example })} maxlength=${labelMax}
          value=${plural[language.value]}
          onChange=${(/** @type {string} */ text) => setPlural({ ...plural, [language.value]: text })} />
        <${Field} label=${t("template")} value="" onChange=${(/** @type {string} */ name) => add(...templates[name])}
          options=${[["", t("choose")], ...Object.keys(templates).map((name) => [name, t("templates." + name)])]} />
      </div>
      ${controls.map((c, i) => html`
        <${ControlFields} key=${c.key} control=${c} onRemove=${() => setControls(controls.toSpliced(i, 1))}
          onChange=${(/** @type {object} */ changes) => setControls(controls.with(i, { ...c, ...changes }))} />`)}
      <div class="row">
        <button type="button" onClick=${() => add({ label, command: { payload: "" } })}>
          <${Icon} name="add" />${t("addButton")}</button>
        <button type="button" onClick=${() => add({ label, command: { payload: "{value}" }, range: percent })}>
          <${Icon} name="add" />${t("addSlider")}</button>
      </div>
      ${version && html`<small>${t("schedules")}</small>`}
    <//>`;
}

/** @param {{control: Control, onChange: (changes: object) => void, onRemove: () => void}} props */
function ControlFields({ control, onChange, onRemove }) {
  const [unnamed] = useState(!localText(control.label)), { range } = control;
  /** @type {(part: keyof Control, name: string, label: string, more?: object) => unknown} */
  const field = (part, name, label, more) => html`
    <${Field} key=${name} label=${t(label)} value=${Object(control[part])[name] ?? ""} ...${more}
      onChange=${(/** @type {string} */ value) => onChange({ [part]: { ...control[part], [name]: value } })} />`;
  const topicHint = t("topicHint", { name: "{device}" });
  return html`
    <fieldset class="control-fields">
      <legend>${t(range ? "slider" : "button")}</legend>
      <div class="fields">
        ${field("label", language.value, "label", { required: !localText(control.label), maxlength: labelMax,
          placeholder: localText(control.label) || (range ? "" : t("buttonExample")) })}
        ${range && ["min", "max", "step"].map((name) =>
          field("range", name, name, { type: "number", step: "any", required: true }))}
        ${range && field("range", "unit", "unit", { maxlength: labelMax })}
      </div>
      <${IconButton} icon="delete" label=${t("remove")} onClick=${onRemove} />
      <details open=${unnamed}>
        <summary>${t("message")}</summary>
        <div class="fields command-options">
          ${field("command", "payload", "payload", { hint: range && t("payloadHint", { name: "{value}" }) })}
          ${field("command", "topic", "topic", { hint: topicHint })}
          ${field("command", "response_topic", "responseTopic", { hint: topicHint })}
          ${field("label", language.value === "en" ? "fr" : "en", "other", { maxlength: labelMax })}
        </div>
      </details>
    </fieldset>`;
}
