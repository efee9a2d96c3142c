// Fields, forms and dialogs.
import { html, useId, useLayoutEffect, useRef, useState } from "./html.js";
import { Icon } from "./icon.js";
import { Problem } from "./parts.js";
import { common } from "./words.js";

/**
 * A labelled control: a select if it has options, else by its type a checkbox, a textarea or an input. onChange gets
 * the new value at each keystroke. `list` has suggestions. Other properties go to the control.
 * @param {{label: string, value?: any, onChange?: (value: any) => void, type?: string, hint?: unknown, error?: string,
 *   options?: [string, string][], list?: string[], class?: string} & Record<string, any>} props
 */
export function Field(props) {
  const { label, value, onChange, type = "text", hint, error, options, list, class: more = "", ...rest } = props;
  const id = useId(), note = error || hint;
  const shared = { id, "aria-describedby": note ? id + "n" : undefined, "aria-invalid": error ? true : undefined,
    ...rest };
  const changed = (/** @type {any} */ e) => onChange?.(type === "checkbox" ? e.target.checked : e.target.value);
  const control = options ? html`
    <select ...${shared} value=${value} onChange=${changed}>
      ${options.map(([v, text]) => html`<option key=${v} value=${v}>${text}</option>`)}
    </select>`
    : type === "checkbox" ? html`<input type="checkbox" ...${shared} checked=${Boolean(value)} onChange=${changed} />`
    : type === "textarea" ? html`<textarea spellcheck=${false} ...${shared} value=${value} onInput=${changed} />`
    : html`<input type=${type} autocomplete="off" list=${list && id + "l"} ...${shared} value=${value}
        onInput=${changed} />`;
  return html`
    <div class="field ${type === "checkbox" ? "check" : ""} ${more}">
      <label for=${id}>${label}</label>${control}
      ${list && html`<datalist id=${id + "l"}>${list.map((v) => html`<option key=${v} value=${v} />`)}</datalist>`}
      ${note && html`<small id=${id + "n"} class=${error ? "bad" : ""}>${note}</small>`}
    </div>`;
}

/** @param {{label: string, value: string, options: [string, string][], onChange: (value: string) => void}} props */
export const Choice = ({ label, value, options, onChange }) => html`
  <div class="choice" role="group" aria-label=${label}>
    ${options.map(([v, text]) => html`
      <button key=${v} type="button" aria-pressed=${v === value} onClick=${() => onChange(v)}>${text}</button>`)}
  </div>`;

/**
 * useAction runs one action at a time, and keeps its error. `run` resolves to whether it succeeded.
 * @returns {{run: (action: () => unknown) => Promise<boolean>, busy: boolean, error?: Error}}
 */
export function useAction() {
  const [state, setState] = useState(/** @type {{busy: boolean, error?: Error}} */ ({ busy: false }));
  const running = useRef(false);
  const run = async (/** @type {() => unknown} */ action) => {
    if (running.current) return false;
    running.current = true;
    setState({ busy: true });
    try {
      await action();
      setState({ busy: false });
      return true;
    } catch (error) {
      setState({ busy: false, error: /** @type {Error} */ (error) });
      return false;
    } finally {
      running.current = false;
    }
  };
  return { ...state, run };
}

/**
 * A modal form, open while it is rendered. It closes after onSubmit, unless that returns false, or throws an error,
 * which it shows. Without onSubmit it has only a Close button.
 * @param {{title: string, onClose: () => void, onSubmit?: () => unknown, submit?: string, danger?: boolean,
 *   disabled?: boolean, wide?: boolean, actions?: unknown, children?: unknown}} props
 */
export function Dialog({ title, onClose, onSubmit, submit, danger, disabled, wide, actions, children }) {
  const id = useId(), box = useRef(), { run, busy, error } = useAction();
  useLayoutEffect(() => {
    const dialog = box.current, opener = /** @type {HTMLElement|null} */ (document.activeElement);
    dialog.showModal();
    return () => {
      dialog.close();
      setTimeout(() => { // the opener may be gone, with the row that was deleted
        if (document.activeElement !== document.body) return;
        (opener?.isConnected ? opener : document.querySelector("main"))?.focus({ preventScroll: true });
      });
    };
  }, []);
  const submitted = (/** @type {Event} */ e) => {
    e.preventDefault();
    e.stopPropagation();
    if (onSubmit && !disabled) run(async () => { if (await onSubmit() !== false) onClose(); });
  };
  const cancelled = (/** @type {Event} */ e) => {
    if (e.target !== box.current) return; // a file input has this event too
    e.preventDefault();
    onClose();
  };
  return html`
    <dialog ref=${box} class=${wide ? "wide" : ""} aria-labelledby=${id} onCancel=${cancelled}>
      <form onSubmit=${submitted}>
        <h2 id=${id}>${title}</h2>
        <div class="dialog-body stack">${children}</div>
        <${Problem} error=${error} />
        <footer class="row">
          ${actions}<span class="grow" />
          <button type="button" onClick=${onClose}>${common(onSubmit ? "cancel" : "close")}</button>
          ${onSubmit && html`
            <button class=${danger ? "danger" : "primary"} aria-disabled=${Boolean(busy || disabled)}>
              ${submit || common("save")}
            </button>`}
        </footer>
      </form>
    </dialog>`;
}

/** @param {{icon: string, label: string} & Record<string, any>} props A button that shows only an icon. */
export const IconButton = ({ icon, label, ...rest }) => html`
  <button type="button" class="quiet square" aria-label=${label} title=${label} ...${rest}><${Icon} name=${icon} />
    </button>`;
