// The part of the rule editor that says who is notified.
import { RecipientChoice, useRecipients } from "../recipients/choice.js";
import { Card, duration, Field, html, Problem } from "../ui/index.js";
import { listOf, msOf } from "./definition.js";
import { t } from "./words.js";

const delays = ["5m", "10m", "15m", "30m", "1h", "2h", "4h", "8h", "1d"];
const ranks = ["info", "warning", "critical"];

/** @param {string} pattern in which * is any text @param {string} name */
const fits = (pattern, name) =>
  new RegExp(`^${pattern.replace(/[^\w*?]/g, "\\$&").replaceAll("*", ".*").replaceAll("?", ".")}$`, "s").test(name);

/** @param {import("./editor.js").Part & {editable: boolean}} props */
export function Routing({ d, change, editable }) {
  const { recipients, error } = useRecipients(), notify = listOf(d.notify), later = listOf(d.escalateTo);
  const subscribed = (recipients || []).filter((r) => r.severity && !notify.includes(r.name) &&
    ranks.indexOf(r.severity) <= ranks.indexOf(d.severity || "warning") &&
    (!r.rules || r.rules.some((pattern) => fits(pattern, d.name || ""))));
  const ms = msOf(d.escalateAfter), after = ms ? delays.find((one) => msOf(one) === ms) || d.escalateAfter : "";
  const options = [...new Set([...delays, after].filter(Boolean))].sort((a, b) => msOf(a) - msOf(b))
    .map((one) => [one, t("escalateAfter", { d: duration(msOf(one)) })]);
  /** @param {string[]} names */
  const setNotify = (names) => change({ notify: names, escalateTo: later.filter((name) => !names.includes(name)) });
  /** @param {string} escalateAfter */
  const setDelay = (escalateAfter) => change({ escalateAfter, escalateTo: escalateAfter ? later : [] });
  return html`
    <${Card} title=${t("recipients")}>
      <${Problem} error=${error} />
      <fieldset class="stack" disabled=${!editable}>
        <${RecipientChoice} label=${t("notify")} recipients=${recipients} chosen=${notify} onChange=${setNotify} />
        ${subscribed.length > 0 ? html`
          <small>${t("subscribed", { names: subscribed.map((r) => r.name).join(", ") })}</small>`
          : recipients && !notify.length && !later.length && html`<small>${t("noneNamed")}</small>`}
        ${(recipients?.length || after) ? html`
          <${Field} label=${t("escalate")} value=${after} options=${[["", t("never")], ...options]}
            onChange=${setDelay} />` : ""}
        ${after && html`
          <${RecipientChoice} label=${t("escalateTo")} chosen=${later}
            recipients=${recipients?.filter((r) => !notify.includes(r.name))}
            onChange=${(/** @type {string[]} */ escalateTo) => change({ escalateTo })} />`}
        ${subscribed.filter((r) => later.includes(r.name)).map((r) => html`
          <small class="bad">${t("getsAtOnce", r)}</small>`)}
      </fieldset>
    <//>`;
}
