// The files of a view's pictures, as data URLs. One that was just chosen stays in the browser until its view is saved.
import { api, get, post, useApi } from "../ui/index.js";
import { newID } from "../commands/parts.js";
import { t } from "./words.js";

/** @typedef {import("./panel.js").SavedView} SavedView */
/** @typedef {Record<string, string>} Files by the id of each picture */

// The bridge accepts 600 KiB, which take a third more in base64.
const urlLengthMax = 800 * 1024, sideMax = 2400, sideMin = 400, chosenBytesMax = 40e6;
// A picture is stored a moment after its view.
const retryMs = 5000;

/** @type {Map<string, string>} by the random id of a chosen picture, or by VIEW/ID */
const known = new Map();
const knownFile = (/** @type {string} */ view, /** @type {string} */ id) => known.get(`${view}/${id}`) || known.get(id);
const pictureURL = (/** @type {string} */ view, /** @type {string} */ id) => api("views/picture", { view, id });
const dataURL = (/** @type {{type: string, file: string}} */ p) => `data:${p.type};base64,${p.file}`;

/** @param {string} view its id @param {string} [id] @returns {{url?: string, error?: Error & {status: number}}} */
export function usePicture(view, id = "") {
  const { data, error, loading } = useApi(id && !knownFile(view, id) && pictureURL(view, id), retryMs);
  if (data && !loading) known.set(`${view}/${id}`, dataURL(data));
  return { url: knownFile(view, id), error };
}

/** @param {string} id of the view @param {SavedView} view @returns {Promise<Files>} without those that are missing */
export async function filesOf(id, view) {
  /** @type {Files} */
  const files = {};
  for (const picture of view.panels.flatMap((p) => p.picture || [])) {
    try {
      files[picture] = knownFile(id, picture) || dataURL(await get(pictureURL(id, picture)));
    } catch (error) {
      if (Object(error).status !== 404) throw error; // its panel reports that
    }
  }
  return files;
}

/** @param {string} view the id of one that is saved @param {Files} files */
export async function uploadFiles(view, files) {
  for (const [id, url] of Object.entries(files)) {
    await post(api("views/picture"), { view, id, file: String(url).split(",")[1] }).catch((why) => {
      throw new Error(t("pictureUnsaved", { why: why.message }));
    });
  }
}

/** @param {File} file @returns {Promise<HTMLImageElement>} An image element runs no script and loads nothing. */
const imageOf = (file) => new Promise((resolve, reject) => {
  const reader = new FileReader(), image = new Image();
  reader.onload = () => { image.src = String(reader.result); };
  image.onload = () => resolve(image);
  reader.onerror = image.onerror = reject;
  reader.readAsDataURL(file);
});

/** @param {HTMLImageElement} image @param {number} side the longer one @returns {HTMLCanvasElement} */
function drawn(image, side) {
  const scale = side / Math.max(image.width, image.height), canvas = document.createElement("canvas");
  canvas.width = Math.max(1, Math.round(image.width * scale));
  canvas.height = Math.max(1, Math.round(image.height * scale));
  const pen = /** @type {CanvasRenderingContext2D} */ (canvas.getContext("2d"));
  pen.fillStyle = "#fff"; // a transparent drawing would vanish in the dark theme
  pen.fillRect(0, 0, canvas.width, canvas.height);
  pen.drawImage(image, 0, 0, canvas.width, canvas.height);
  return canvas;
}

/**
 * Only the file's pixels are kept, as a PNG or JPEG that is small enough.
 * @param {File} file @returns {Promise<string>} the id of the picture
 */
export async function choosePicture(file) {
  if (file.size > chosenBytesMax) throw new Error(t("pictureTooLarge"));
  const image = await imageOf(file).catch(() => { throw new Error(t("notAPicture")); });
  const first = file.type === "image/svg+xml" ? sideMax : Math.min(sideMax, Math.max(image.width, image.height));
  for (let side = first; side >= Math.min(first, sideMin); side *= 0.8) {
    const canvas = drawn(image, side);
    const url = [canvas.toDataURL("image/png"), canvas.toDataURL("image/jpeg", 0.85)]
      .find((one) => one.length <= urlLengthMax);
    if (!url) continue;
    const id = newID();
    known.set(id, url);
    return id;
  }
  throw new Error(t("pictureTooLarge"));
}
