// The controls of a place's devices.
import { Card, can, html, useState } from "../ui/index.js";
import { Offers, useOffers } from "./controls.js";
import { CommandDialog } from "./dialog.js";
import { t } from "./words.js";

/** @param {{select: string}} props It shows nothing if no device has controls, or the user may not use them. */
export const PlaceControls = ({ select }) => can("command") && html`<${Available} select=${select} />`;

/** @param {{select: string}} props */
function Available({ select }) {
  const offered = useOffers(select);
  const [action, setAction] = useState(/** @type {import("./controls.js").Action|undefined} */ (undefined));
  return offered.offers.length > 0 && html`
    <${Card} title=${t("controls")} class="place-controls"><${Offers} ...${offered} onAction=${setAction} /><//>
    ${action && html`<${CommandDialog} select=${select} action=${action} onClose=${() => setAction(undefined)} />`}`;
}
