// A field for a device selector, with suggestions and the number of devices that match.
import { api, useApi } from "./api.js";
import { whole } from "./format.js";
import { html, useId, useSettled, useState } from "./html.js";
import { common, words } from "./words.js";

const t = words({
  en: { example: "All devices, or place=north tag.use=lamp", suggestions: "Suggestions" },
  fr: { example: "Tous les appareils, ou place=north tag.use=lamp", suggestions: "Suggestions" },
});

const typingMs = 200;

/**
 * onChange gets the text at each keystroke. onCommit gets it after Enter, a chosen suggestion, or leaving the field.
 * The count and the suggestions cover only the devices of the selector `within`.
 * @param {{label?: string, value: string, onChange: (text: string) => void, onCommit?: (text: string) => void,
 *   within?: string, class?: string} & Record<string, any>} props
 */
export function SelectorField(props) {
  const { label = common("devices"), value, onChange, onCommit, within, class: more = "", ...rest } = props;
  const prefix = within ? within + " " : "";
  const id = useId(), [open, setOpen] = useState(false), [active, setActive] = useState(-1);
  const settled = useSettled(value, typingMs);
  const { data, loading, error } = useApi(api("inventory/suggest", { select: prefix + settled }));
  const current = settled === value && !loading;
  /** @type {{select: string, term: string, devices: number}[]} */
  const options = open && current && data?.suggestions || [];
  const show = (/** @type {boolean} */ shown) => { setOpen(shown); setActive(-1); };
  const choose = (/** @type {string} */ text) => {
    onChange(text);
    onCommit?.(text);
    show(false);
  };
  const pressed = (/** @type {KeyboardEvent} */ e) => {
    const step = { ArrowDown: 1, ArrowUp: -1 }[e.key];
    const n = options.length;
    if (step && n) setActive((Math.max(active, step < 0 ? 0 : -1) + step + n) % n);
    else if (step) show(true);
    else if (e.key === "Escape" && options.length) show(false);
    else if (e.key === "Enter" && (options[active] || onCommit)) choose(options[active]?.select.slice(prefix.length) ?? value);
    else return;
    e.preventDefault();
  };
  const problem = current && !options.length && (data?.problem || error?.message);
  return html`
    <div class="field selector ${more}">
      <label for=${id}>${label}</label>
      <input id=${id} role="combobox" autocomplete="off" autocapitalize="none" spellcheck=${false}
        placeholder=${t("example")} aria-autocomplete="list" aria-expanded=${options.length > 0}
          aria-controls=${id + "l"}
        aria-activedescendant=${options[active] && id + "o" + active} aria-describedby=${id + "n"}
        aria-invalid=${Boolean(problem)} ...${rest} value=${value} onKeyDown=${pressed} onClick=${() => show(true)}
        onInput=${(/** @type {any} */ e) => { onChange(e.target.value); show(true); }}
        onBlur=${() => { show(false); onCommit?.(value); }} />
      <ul id=${id + "l"} role="listbox" aria-label=${t("suggestions")} hidden=${!options.length}
        onMouseDown=${(/** @type {Event} */ e) => e.preventDefault()}>
        ${options.map((o, i) => html`
          <li id=${id + "o" + i} role="option" aria-selected=${i === active}
            onClick=${() => choose(o.select.slice(prefix.length))}>
            <span>${o.term}</span><span class="soft">${whole(o.devices)}</span>
          </li>`)}
      </ul>
      <small id=${id + "n"} class=${problem ? "bad" : ""} aria-live="polite">
        ${problem || (data && !data.problem ? common("deviceCount", { n: data.devices }) : "\u00a0")}
      </small>
    </div>`;
}
