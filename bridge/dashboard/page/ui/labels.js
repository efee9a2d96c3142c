// Names of measures, places and devices, and values, as people read them.
import { compareNames, quantity, unitName, whole } from "./format.js";
import { language, own, words } from "./words.js";

const tables = {
  en: {
    numbered: "Device {n}", on: "On", off: "Off", yes: "Yes", no: "No",
    measures: {
      temperature: "Temperature", air_quality: "Air quality", traffic: "Traffic", noise: "Noise", parking: "Parking",
      lighting: "Street lighting", lamp: "Lamp", humidity: "Humidity", pressure: "Pressure", battery: "Battery",
      power: "Power", energy: "Energy", voltage: "Voltage", current: "Current", frequency: "Frequency",
      power_factor: "Power factor", output: "Output", water: "Water", co2: "CO₂", pm25: "PM2.5", pm10: "PM10",
      rssi: "Signal strength", snr: "Signal-to-noise ratio", linkquality: "Link quality", illuminance: "Illuminance",
      state: "State", brightness: "Brightness",
    },
  },
  fr: {
    numbered: "Appareil {n}", on: "Allumé", off: "Éteint", yes: "Oui", no: "Non",
    measures: {
      temperature: "Température", air_quality: "Qualité de l’air", traffic: "Trafic", noise: "Bruit",
      parking: "Stationnement", lighting: "Éclairage public", lamp: "Lampe", humidity: "Humidité",
      pressure: "Pression", battery: "Batterie", power: "Puissance", energy: "Énergie", voltage: "Tension",
      current: "Courant", frequency: "Fréquence", power_factor: "Facteur de puissance", output: "Sortie",
      water: "Eau", co2: "CO₂", pm25: "PM2,5", pm10: "PM10", rssi: "Puissance du signal",
      snr: "Rapport signal sur bruit", linkquality: "Qualité de liaison", illuminance: "Éclairement",
      state: "État", brightness: "Luminosité",
    },
  },
};
const t = words(tables);

// What common firmware calls these measures.
const synonyms = {
  apower: "power", act_power: "power", "aenergy.total": "energy", "temperature.tc": "temperature", tc: "temperature",
  rh: "humidity", freq: "frequency", pf: "power_factor", pm2_5: "pm25",
};
// A Shelly component and its channel, such as "switch:0.".
const channel = /^(?:switch|light|cover|pm1|em1|temperature|humidity):(\d+)\./;

/** @param {string} measure @param {Record<string, string>} [labels] of the device, from the registry */
export function measureName(measure, labels) {
  const label = own(labels, measure);
  if (label) return label;
  const known = (/** @type {string} */ name) =>
    own(tables[language.value].measures, own(synonyms, name.toLowerCase()) || name.toLowerCase());
  const [prefix, index] = channel.exec(measure) || ["", "0"], rest = measure.slice(prefix.length);
  const level = (/** @type {string} */ name) =>
    known(name) || name.replaceAll("_", " ").replace(/^\p{Ll}(?!\p{Lu})/u, (first) => first.toUpperCase());
  const name = known(rest) || rest.split(/\.(?!\d)/).map(level).join(" · ");
  return Number(index) ? `${name} ${Number(index) + 1}` : name;
}

const usualOrder = ["temperature", "air_quality", "traffic", "noise", "parking", "lighting"];
/** @param {string} a @param {string} b @returns {number} the order in which measures are shown */
export function compareMeasures(a, b) {
  const rank = (/** @type {string} */ measure) => (usualOrder.indexOf(measure) + 100) % 100;
  return rank(a) - rank(b) || compareNames(a, b);
}

/** @param {string} [place] @returns {string} such as "north › Town hall". Users' names are never translated. */
export const placeName = (place = "") => place.replaceAll("/", " › ");
/** @param {string} name in readings @param {string} [displayName] */
export const deviceName = (name, displayName) =>
  displayName || (/^\d+$/.test(name) ? t("numbered", { n: name }) : name);

export const isSwitch = (/** @type {string} */ measure) =>
  /(^|[._:/ -])(lamp|light|lighting|output|switch|relay|power|state|on|ison|pump|fan|heater)\d*$/i.test(measure);
/** @param {string} measure @param {boolean|number} value @returns {string} such as "On" or "No" */
export const stateName = (measure, value) => t(isSwitch(measure) ? value ? "on" : "off" : value ? "yes" : "no");

/** @typedef {{measure: string, value: number, type?: string, text?: string, unit?: string}} Value */
/** @param {Value} v a current value, as api/v1/devices returns it @returns {string} */
export function valueText({ measure, value, type, text = "", unit }) {
  if (type === "boolean") return stateName(measure, value);
  if (type !== "integer" && type !== "text") return quantity(value, unit, Math.abs(value) >= 0.1 ? 3 : undefined);
  return [type === "text" ? text : whole(BigInt(text)), unitName(unit)].filter(Boolean).join("\u00a0");
}

const fold = (/** @type {string} */ text) => text.normalize("NFKD").replace(/[\u0300-\u036f]/g, "").toLowerCase();
/**
 * People type names as they are shown: "bruit" must find the measure noise, and "appareil 11" the device 11.
 * @param {string} text @returns {string} the parameter q of a search, with alternative spellings after "|"
 */
export function searchWords(text) {
  const { measures } = tables[language.value], numbered = t("numbered").trim().toLowerCase();
  const names = Object.entries(measures);
  return fold(text).replaceAll("|", "").split(/\s+/)
    .filter((word, i, all) => word && !(word === numbered && /^\d+$/.test(all[i + 1])))
    .map((word) => [word, ...names.filter(([name, shown]) => !name.includes(word) &&
      fold(shown).split(/[ ’]/).some((part) => part.startsWith(word))).map(([name]) => name)].join("|")).join(" ");
}
