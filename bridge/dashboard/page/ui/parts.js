// The frame of a page, and small parts of it.
import { html, store, useId, useLayoutEffect } from "./html.js";
import { Icon } from "./icon.js";
import { common } from "./words.js";

/** @typedef {{href: string, text: string, current?: boolean}} Link */

export const pageTitle = store("");

/**
 * @param {{title: string, crumbs?: Link[], badges?: unknown, actions?: unknown, tabs?: Link[],
 *   children?: unknown}} props
 * The crumbs lead to the pages above this one.
 */
export function Page({ title, crumbs, badges, actions, tabs, children }) {
  useLayoutEffect(() => pageTitle.set(title), [title]);
  return html`
    <header class="page-head">
      <div>
        ${crumbs?.length ? html`<p class="crumbs">${crumbs.map((c) => html`<a href=${c.href}>${c.text}</a>`)}</p>` : ""}
        <div class="row"><h1>${title}</h1>${badges}</div>
      </div>
      ${actions && html`<div class="row">${actions}</div>`}
    </header>
    ${tabs && html`<${Tabs} label=${title} links=${tabs} />`}
    ${children}`;
}

/** @param {{label: string, links: Link[]}} props */
export const Tabs = ({ label, links }) => html`
  <nav class="tabs" aria-label=${label}>
    ${links.map((l) => html`<a href=${l.href} aria-current=${l.current ? "page" : undefined}>${l.text}</a>`)}
  </nav>`;

/** @param {{title?: unknown, actions?: unknown, class?: string, children?: unknown}} props */
export function Card({ title, actions, class: more = "", children }) {
  const id = useId();
  return html`
    <section class="card ${more}" aria-labelledby=${title ? id : undefined}>
      ${title && html`<header><h2 id=${id}>${title}</h2>${actions && html`<div class="row">${actions}</div>`}</header>`}
      ${children}
    </section>`;
}

/**
 * @param {{tone?: string, title?: string, children?: unknown}} props The tone is good, warn, bad, info or a severity.
 */
export const Badge = ({ tone = "", title, children }) => html`
  <span class="badge ${tone}" title=${title}>${children}</span>`;

/** @param {{error?: Error|string|null}} props It shows nothing without an error. */
export const Problem = ({ error }) =>
  error ? html`<p class="notice bad" role="alert">${typeof error === "string" ? error : error.message}</p>` : null;

/** @param {{children?: unknown}} props */
export const Empty = ({ children }) => html`<div class="empty">${children || common("nothing")}</div>`;

export const Loading = () => html`<div class="empty loading" aria-busy="true">${common("loading")}</div>`;

const toastMs = 6000;
const toasts = store(/** @type {{text: string, bad: boolean}[]} */ ([]));
const dismiss = (/** @type {unknown} */ one) => toasts.set(toasts.value.filter((other) => other !== one));

/** @param {string|Error} message A text confirms an action and disappears. An error stays until it is closed. */
export function toast(message) {
  const one = { text: typeof message === "string" ? message : message.message, bad: typeof message !== "string" };
  toasts.set([...toasts.value.filter((other) => other.text !== one.text).slice(-2), one]);
  if (!one.bad) setTimeout(() => dismiss(one), toastMs);
}

export const Toasts = () => html`
  <div class="toasts" role="status">
    ${toasts.use().map((one) => html`
      <div key=${one.text} class=${one.bad ? "bad" : "good"}>
        <${Icon} name=${one.bad ? "warning" : "check"} /><span>${one.text}</span>
        <button type="button" class="quiet" aria-label=${common("close")} onClick=${() => dismiss(one)}>
          <${Icon} name="close" />
        </button>
      </div>`)}
  </div>`;

/** @param {string} name @param {BlobPart} content @param {string} type saves a file */
export function download(name, content, type) {
  const link = Object.assign(document.createElement("a"),
    { download: name, href: URL.createObjectURL(new Blob([content], { type })) });
  link.click();
  setTimeout(() => URL.revokeObjectURL(link.href), 60000);
}
