// The picker of devices: a search for places, models, tags and devices, a tree of places, and the choice as chips.
import { api, useApi } from "./api.js";
import { html, useEffect, useId, useLayoutEffect, useRef, useSettled, useState } from "./html.js";
import { Icon } from "./icon.js";
import { deviceName, placeName } from "./labels.js";
import { chipsOf, selectorProblem, selectorText, withValue } from "./terms.js";
import { common, words } from "./words.js";

const t = words({
  en: {
    prompt: "Type a place, device, model or tag", more: "Add or narrow down…", example: "place=north model=lamp",
    choices: "Suggestions", browse: "Browse places", asText: "Edit as text", asChips: "Back to the picker",
    remove: "Remove {name}", all: ["{n} device in all", "All {n} devices"], none: "No device is chosen yet",
    notFound: "Nothing is called “{q}”.", notFoundHere: "Nothing is called “{q}” among the chosen devices.",
    leftOut: "There is more: type to narrow down the list.", unfinished: "Choose from the list, or delete this text.",
    required: "Choose the devices.",
    kinds: { place: "Place", model: "Model", tag: "Tag", version: "Firmware version", platform: "Platform" },
  },
  fr: {
    prompt: "Lieu, appareil, modèle ou étiquette", more: "Ajouter ou affiner…", example: "place=nord model=lampe",
    choices: "Suggestions", browse: "Parcourir les lieux", asText: "Modifier en texte", asChips: "Revenir à la liste",
    remove: "Retirer {name}", all: ["{n} appareil en tout", "Les {n} appareils"], none: "Aucun appareil n’est choisi",
    notFound: "Rien ne s’appelle « {q} ».", notFoundHere: "Rien ne s’appelle « {q} » parmi les appareils choisis.",
    leftOut: "Il y en a d’autres : tapez pour affiner la liste.",
    unfinished: "Choisissez dans la liste, ou effacez ce texte.", required: "Choisissez les appareils.",
    kinds: { place: "Lieu", model: "Modèle", tag: "Étiquette", version: "Version du micrologiciel",
      platform: "Plateforme" },
  },
});

const typingMs = 120;
// Devices that were just added, or have just reported, appear after this time.
const refreshMs = 3000;

/** @typedef {{key: string, value: string, devices: number, label?: string, place?: string, branches?: boolean}} Item */

const iconOf = (/** @type {string} */ key) =>
  key.startsWith("tag.") ? "tag" : { place: "places", model: "model", gateway: "gateways" }[key] || "devices";
const isDevice = (/** @type {Item} */ item) => item.key === "id" || item.key === "name";
// Enter chooses a suggestion. Pressed once too often, it must not also send a command.
const neverSubmit = (/** @type {KeyboardEvent} */ e) => e.key === "Enter" && e.preventDefault();

/** @param {{select?: string}} props A selector in words, for tables and sentences. */
export function SelectorText({ select = "" }) {
  const { data } = useApi(/\bid!?=/i.test(select) && api("inventory/choices", { select }));
  return html`<span title=${select}>${selectorText(select, data?.names)}</span>`;
}

/**
 * The value is a selector. onChange gets each change, and onCommit those that are complete: all but the keystrokes in
 * the selector's text. The count and the choices cover only the devices of the selector `within`. With onSearch, the
 * page itself lists the devices that have the typed words, and keeps them in `search`.
 * @param {{label?: string, value: string, onChange: (text: string) => void, onCommit?: (text: string) => void,
 *   within?: string, search?: string, onSearch?: (words: string) => void, required?: boolean, disabled?: boolean,
 *   class?: string}} props
 */
export function SelectorField(props) {
  const { label = common("devices"), value = "", onChange, onCommit, within, onSearch, required, disabled } = props;
  const id = useId(), box = useRef(), input = useRef();
  const [asText, setAsText] = useState(false), [ownWords, setOwnWords] = useState("");
  const typed = onSearch ? props.search || "" : ownWords, setTyped = onSearch || setOwnWords;
  const [open, setOpen] = useState(Boolean(typed)), [active, setActive] = useState(-1);
  const [branches, setBranches] = useState(/** @type {string[]} */ ([]));
  const [picked, setPicked] = useState(/** @type {Record<string, string>} */ ({}));
  const q = typed.trim(), tree = open && !q;
  const wanted = api("inventory/choices",
    { select: value, within, q: open && q, tree: tree && ["/", ...branches].join("\n") });
  const url = useSettled(wanted, typingMs), { data, loading, error } = useApi(url, open ? refreshMs : 0);
  const current = url === wanted && !loading;
  const everything = required && tree && !value && data ? [{ key: "name", value: "*", devices: data.devices }] : [];
  /** @type {Item[]} */
  const items = open && data ? [...everything, ...data.choices.filter((/** @type {Item} */ item) =>
    !(onSearch && isDevice(item)))] : [];
  // Enter takes the best match, unless the words are themselves a search.
  const marked = active < 0 && q && !onSearch ? 0 : active;
  const chips = asText ? [] : chipsOf(value, data && { ...picked, ...data.names });
  const problem = current && (data?.problem ? selectorProblem(data.problem) : error?.message);

  const show = (/** @type {boolean} */ shown) => {
    setOpen(shown);
    setActive(-1);
  };
  const commit = (/** @type {string} */ select) => {
    onChange(select);
    onCommit?.(select);
    input.current.focus();
  };
  const choose = (/** @type {Item} */ item) => {
    setTyped("");
    if (item.label) setPicked({ ...picked, [item.value]: item.label }); // its chip has a name at once
    show(false);
    commit(everything[0] === item ? "*" : withValue(value, item.key, item.value));
  };
  const unfold = (/** @type {Item} */ item, /** @type {boolean} */ unfolded) =>
    setBranches([...branches.filter((place) => place !== item.value), ...unfolded ? [item.value] : []]);
  const changed = (/** @type {any} */ { target: { value: text } }) => {
    if (asText) return onChange(text);
    const isSelector = /(^|\s)(name|id|place|model|state|gateway|version|platform|tag\.\S+)!?=/i.test(text);
    setTyped(isSelector ? "" : text);
    show(!isSelector && Boolean(text));
    setAsText(isSelector);
    if (isSelector) onChange(`${value} ${text}`.trimStart());
  };
  const pressed = (/** @type {KeyboardEvent} */ e) => {
    const item = items[marked], n = items.length, step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    if (e.key === "Tab") return show(false);
    if (asText && e.key === "Enter" && onCommit) onCommit(value);
    else if (asText || e.isComposing) return;
    else if (step && n) setActive((Math.max(marked, step < 0 ? 0 : -1) + step + n) % n);
    else if (step) show(true);
    else if (tree && item?.branches && /^Arrow(Left|Right)$/.test(e.key)) unfold(item, e.key === "ArrowRight");
    else if (e.key === "Enter" && item && current) choose(item);
    else if (e.key === "Enter" && (q || open)) show(!onSearch);
    else if (e.key === "Escape" && open) show(false);
    else if (e.key === "Backspace" && !typed && chips.length && !e.repeat) commit(chips[chips.length - 1].without());
    else return;
    e.preventDefault();
  };

  // Words that were typed but not chosen must not pass for a choice: an empty selector means all devices.
  useLayoutEffect(() => input.current.setCustomValidity(
    q && !onSearch ? t("unfinished") : required && !value.trim() ? t("required") : ""));
  useLayoutEffect(() => { if (typed) input.current.focus(); }, []); // the search began on another page
  useEffect(() => {
    box.current.querySelector("[aria-selected=true]")?.scrollIntoView({ block: "nearest" });
  }, [active]);
  // The list takes room instead of covering buttons. If it closed on blur, they would move away during a click.
  useEffect(() => {
    const clicked = (/** @type {Event} */ e) => e.composedPath().includes(box.current) || show(false);
    addEventListener("click", clicked);
    return () => removeEventListener("click", clicked);
  }, []);

  const count = !data || data.problem ? "\u00a0" : required && !value ? t("none")
    : value || within || onSearch ? common("deviceCount", { n: data.devices }) : t("all", { n: data.devices });
  const note = !open || !current || onSearch ? "" : q && !items.length ? t(value ? "notFoundHere" : "notFound", { q })
    : data?.more ? t("leftOut") : "";
  return html`
    <div class="field selector ${props.class || ""}" ref=${box}>
      <label for=${id} class=${onSearch ? "unseen" : ""}>${label}</label>
      <div class="picked ${problem ? "invalid" : ""}">
        ${onSearch && html`<${Icon} name="search" />`}
        ${chips.map((chip) => html`
          ${chip.joint && html`<span class="soft">${chip.joint}</span>`}
          <span class="chip">
            <${Icon} name=${iconOf(chip.key)} /><span>${chip.text}</span>
            <button type="button" aria-label=${t("remove", { name: chip.text })} disabled=${disabled}
              onClick=${() => commit(chip.without())}><${Icon} name="close" /></button>
          </span>`)}
        <span class="entry" key="entry">
          <input id=${id} ref=${input} role="combobox" autocomplete="off" autocapitalize="none" spellcheck=${false}
            class=${asText ? "text" : ""} placeholder=${t(asText ? "example" : value ? "more" : "prompt")}
            aria-autocomplete="list" aria-haspopup="tree" aria-expanded=${items.length > 0} aria-controls=${id + "l"}
            aria-activedescendant=${items[marked] && id + "o" + marked} aria-describedby=${id + "n"}
            aria-invalid=${Boolean(problem)} disabled=${disabled} value=${asText ? value : typed} onInput=${changed}
            onKeyDown=${pressed} onClick=${() => asText || onSearch || show(true)}
            onKeyPress=${neverSubmit} onBlur=${() => asText && onCommit?.(value)} />
          ${!asText && html`
            <button type="button" class="quiet" tabindex="-1" aria-label=${t("browse")} title=${t("browse")}
              disabled=${disabled} onClick=${() => { show(!open); input.current.focus(); }}>
              <${Icon} name="places" /><${Icon} name=${open ? "up" : "down"} />
            </button>`}
        </span>
      </div>
      <div id=${id + "l"} role="tree" aria-label=${t("choices")} aria-busy=${!current} hidden=${!items.length}
        onMouseDown=${(/** @type {Event} */ e) => e.preventDefault()}>
        ${items.map((item, i) => html`
          <${Row} id=${id + "o" + i} item=${item} tree=${tree} marked=${i === marked}
            unfolded=${branches.includes(item.value)} onUnfold=${unfold} onChoose=${choose} />`)}
      </div>
      <div class="below">
        <small id=${id + "n"} class=${problem ? "bad" : ""} aria-live="polite">
          ${problem || note || (onSearch && q ? "\u00a0" : count)}
        </small>
        <button type="button" disabled=${disabled}
          onClick=${() => { setAsText(!asText); setTyped(""); show(false); input.current.focus(); }}>
          ${t(asText ? "asChips" : "asText")}
        </button>
      </div>
    </div>`;
}

/**
 * @param {{id: string, item: Item, tree: boolean, marked: boolean, unfolded: boolean,
 *   onUnfold: (item: Item, unfolded: boolean) => void, onChoose: (item: Item) => void}} props
 */
function Row({ id, item, tree, marked, unfolded, onUnfold, onChoose }) {
  const [kind, tag] = item.key.split(/\.(.*)/), levels = kind === "place" ? item.value.split("/") : [item.value];
  const level = tree ? levels.length : 1, device = isDevice(item) && item.label;
  const name = device ? deviceName(device) : isDevice(item) ? common("allDevices") : levels.at(-1);
  const context = isDevice(item) ? placeName(item.place) : tree && kind === "place" ? ""
    : [t("kinds." + kind), tag || placeName(levels.slice(0, -1).join("/"))].filter(Boolean).join(" · ");
  const toggle = (/** @type {Event} */ e) => {
    e.stopPropagation();
    onUnfold(item, !unfolded);
  };
  return html`
    <div id=${id} role="treeitem" aria-level=${level} aria-selected=${marked} style=${{ "--level": level - 1 }}
      aria-expanded=${item.branches ? unfolded : undefined} onClick=${() => onChoose(item)}>
      ${tree && html`
        <span class="fold" onClick=${item.branches && toggle}>
          ${item.branches && html`<${Icon} name=${unfolded ? "down" : "right"} />`}
        </span>`}
      <${Icon} name=${iconOf(item.key)} />
      <span class="grow"><strong>${name}</strong> <span class="soft">${context}</span></span>
      ${!device && html`<span class="soft count">${common("deviceCount", { n: item.devices })}</span>`}
    </div>`;
}
