// The file formats of an export.

/**
 * Message is a record as the API returns it with decode=raw. Bytes that are not UTF-8 are in the Base64 fields.
 * @typedef {{partition: number, offset: number, timestamp: string|null, key: string|null, keyBase64?: string,
 *   value: string|null, valueBase64?: string, headers: object[], transaction?: string,
 *   schemaError?: string}} Message
 * @typedef {{type: string, head: string, line: (m: Message) => string}} Format
 */

/**
 * jsonLinesFormat is the format that `sluice produce --json` reads.
 * @param {string} topic
 * @returns {Format}
 */
export function jsonLinesFormat(topic) {
  /** @param {Message} m */
  const line = ({ partition, offset, timestamp, key, keyBase64, value, valueBase64, headers }) =>
    JSON.stringify({ topic, partition, offset, timestamp, key, keyBase64, value, valueBase64, headers }) + "\n";
  return { type: "application/x-ndjson", head: "", line };
}

const plainNumber = /^[+-]?\d+(?:[.,]\d+)?(?:[eE][+-]?\d+)?$/;
const controlCharacter = /[\x00-\x08\x0b\x0c\x0e-\x1f\x7f]/;
// A spreadsheet that expects the other separator ignores the quotes, and starts a cell after each of these characters.
const innerFormula = /[,;\t\r\n]"*(?:[=@]|[+-](?!\d+(?:\.\d+)?(?:[eE][+-]?\d+)?(?:[,;\]}\r\n]|$)))/;

/**
 * encode returns a cell that no spreadsheet evaluates, and the name of its encoding. It loses nothing: text that
 * begins with an apostrophe always has one added.
 * @param {string|null} text
 * @param {string} [base64]
 * @returns {[string, string]}
 */
function encode(text, base64) {
  if (text !== null && (controlCharacter.test(text) || innerFormula.test(text))) {
    base64 = btoa(Array.from(new TextEncoder().encode(text), (byte) => String.fromCharCode(byte)).join(""));
  }
  if (base64) return [guard(base64), "base64"];
  return text === null ? ["", "null"] : [guard(text), "text"];
}

/** @param {string} text */
const guard = (text) => (/^[\s'"=+@＝＋－＠-]/.test(text) && !plainNumber.test(text) ? "'" + text : text);

/**
 * csvFormat has a byte order mark, without which Excel does not read UTF-8. French spreadsheets expect semicolons.
 * @param {boolean} french
 * @returns {Format}
 */
export function csvFormat(french) {
  /** @param {string} cell */
  const quote = (cell) => (/[",;\t\r\n]| $/.test(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);
  const row = (/** @type {string[]} */ cells) => cells.map(quote).join(french ? ";" : ",") + "\r\n";
  const head = french ?
    ["heure (UTC)", "partition", "offset", "clé", "codage de la clé", "valeur", "codage de la valeur", "en-têtes"] :
    ["time (UTC)", "partition", "offset", "key", "key encoding", "value", "value encoding", "headers"];
  // Headers have only strings, in which JSON can escape the first character of a formula.
  const headers = (/** @type {object[]} */ list) => JSON.stringify(list)
    .replace(/(?<=[,;](?:\\?")*)[=@+-]/g, (c) => "\\u00" + c.charCodeAt(0).toString(16));
  /** @param {Message} m */
  const line = (m) => row([
    m.timestamp ? new Date(m.timestamp).toISOString().replace("T", " ").replace("Z", "") : "",
    String(m.partition), String(m.offset), ...encode(m.key, m.keyBase64), ...encode(m.value, m.valueBase64),
    m.headers.length ? headers(m.headers) : "",
  ]);
  return { type: "text/csv;charset=utf-8", head: "\ufeff" + row(head), line };
}

/**
 * fileName names an export after its topic, its search and the times of its records, without an extension. It is valid
 * on Windows, macOS and Linux.
 * @param {string} topic
 * @param {Record<string, string>} search
 * @param {string} first an ISO time, or ""
 * @param {string} last
 */
export function fileName(topic, { key, contains, partition }, first, last) {
  const partMax = 20, topicMax = 60; // characters of up to three bytes; file systems allow 255 bytes
  const clean = (/** @type {string|undefined} */ text) =>
    (text ?? "").replace(/[^\p{L}\p{N}]+/gu, "-").slice(0, partMax).replace(/^-|[-\ud800-\udbff]$/g, "");
  const time = (/** @type {string} */ iso) => iso.slice(0, 19).replaceAll(":", "");
  return [
    topic.slice(0, topicMax), partition ? "p" + clean(partition) : "", clean(key), clean(contains),
    first ? `${time(first)}_${time(last)}_UTC` : "",
  ].filter(Boolean).join("_");
}
