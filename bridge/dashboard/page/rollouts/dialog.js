// Choosing an artifact and its devices or gateways, and confirming their number.
import { ConfirmedDialog } from "../commands/dialog.js";
import { newID } from "../commands/parts.js";
import { skipText } from "../commands/words.js";
import { Field, Problem, SelectorField, api, ask, duration, go, html, post, useApi, useState } from "../ui/index.js";
import { t } from "./words.js";

const profiles = [["standard", "Sluice"], ["tasmota", "Tasmota"], ["shelly", "Shelly"], ["zigbee2mqtt", "Zigbee2MQTT"],
  ["hawkbit", "hawkBit"]];
const soakMinutes = [1, 10, 60, 360, 1440, 10080];

/** @param {{body: {artifact: string}, preview: Record<string, any>}} props */
function Summary({ body, preview: p }) {
  const what = t(p.profile === "gateway" ? "gatewayCount" : "devices", { n: p.devices });
  return html`
    <div class="stack" role="status">
      <p class="command-count">${t("goesTo", { artifact: body.artifact, what })}</p>
      <p class="soft">${t("plan", { sizes: p.stages.join(" + "), names: p.names.join(", ") })}</p>
      ${p.current > 0 && html`<p class="soft">${t("current", { n: p.current })}</p>`}
      ${p.unsuited > 0 && html`<p class="soft">${t("unsuited", { n: p.unsuited })}</p>`}
      ${p.offline > 0 && html`<p class="notice">${t("offline", { n: p.offline })}</p>`}
      ${Object.entries(p.skipped).map(([code, n]) => html`
        <p class="notice">${t("unaddressed", { n, why: skipText(code) })}</p>`)}
    </div>`;
}

/** @param {{onClose: () => void}} props After starting, it opens the rollout. */
export function RolloutDialog({ onClose }) {
  const [id] = useState(newID), { data, error } = useApi(api("artifacts"));
  const [form, setForm] = useState(
    { artifact: "", select: "", profile: "standard", topic: "", stages: "1, 10, 100", soak: "3600", threshold: "5" });
  const field = (/** @type {keyof typeof form} */ name) =>
    ({ value: form[name], onChange: (/** @type {string} */ value) => setForm({ ...form, [name]: value }) });
  /** @type {{artifact: string, kind: string}[]} */
  const artifacts = data?.artifacts || [];
  const program = artifacts.some((a) => a.artifact === form.artifact && a.kind === "program");
  const hasTopic = !program && form.profile !== "standard" && form.profile !== "hawkbit";
  const body = {
    artifact: form.artifact, select: form.select, profile: program ? "" : form.profile,
    target: hasTopic ? form.topic.trim() : "", stages: form.stages.match(/[\d.]+/g)?.map(Number),
    soak_seconds: Number(form.soak), threshold_percent: Number(form.threshold),
  };
  const start = async (/** @type {object} */ confirmed) => {
    await post(api("rollouts"), { ...confirmed, id });
    go("commands/rollout", { id });
  };
  return html`
    <${ConfirmedDialog} title=${t("start")} onClose=${onClose} onConfirm=${start} confirm="startFor" custom=${{
      body, Summary, words: t, load: () => ask(api("rollouts/preview"), body) }}>
      <${Problem} error=${error} />
      <${Field} label=${t("artifact")} required hint=${data && !artifacts.length && t("noArtifacts")}
        options=${[["", t("choose")], ...artifacts.map((a) => [a.artifact, a.artifact])]} ...${field("artifact")} />
      ${program ? html`<${Field} label=${t("gateways")} required hint=${t("gatewaysHint")} ...${field("select")} />`
        : html`
          <${SelectorField} required placeholder="model=lamp" ...${field("select")} />
          <div class="fields">
            <${Field} label=${t("profile")} options=${profiles} ...${field("profile")} />
            ${hasTopic && html`
              <${Field} label=${t("topic")} hint=${t("topicHint", { name: "{device}" })} ...${field("topic")} />`}
          </div>`}
      <div class="fields">
        <${Field} label=${t("stages")} required ...${field("stages")} />
        <${Field} label=${t("soak")} options=${soakMinutes.map((m) => [String(m * 60), duration(m * 60000)])}
          ...${field("soak")} />
        <${Field} label=${t("threshold")} type="number" min="0" max="99" step="any" required ...${field("threshold")} />
      </div>
    <//>`;
}
