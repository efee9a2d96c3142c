// What an error means to who reads it. The API says it in English, with Kafka's name of the error where there is one.
import { languageNow } from "./words.js";

/**
 * Failure is an error that the API has answered with, or that nobody answered.
 */
export class Failure extends Error {
  /**
   * @param {{error: string, code?: string, hint?: string}} answer
   * @param {number} [status] of HTTP, 0 when nobody answered
   */
  constructor(answer, status = 0) {
    super(answer.error);
    this.code = answer.code || "";
    this.hint = answer.hint || "";
    this.status = status;
  }
}

/** @typedef {[en: string, fr: string]} Sentence */

const noRight = /** @type {Sentence} */ (["You do not have permission for this operation.", "Vous n’avez pas la permission d’effectuer cette opération."]);
const noAnswer = /** @type {Sentence} */ (["The request timed out. A majority of the nodes must be running.", "Le cluster ne répond pas à temps. La majorité de ses nœuds doit fonctionner."]);

/** @type {Record<string, Sentence>} by Kafka's name of the error */
const byCode = {
  TOPIC_ALREADY_EXISTS: ["A topic with this name already exists.", "Un topic porte déjà ce nom."],
  INVALID_TOPIC_EXCEPTION: ["A topic name can have up to 249 ASCII letters, digits, dots, - and _.", "Le nom d’un topic a au plus 249 lettres sans accent, chiffres, points, - et _."],
  INVALID_REPLICATION_FACTOR: ["The replication factor cannot exceed the number of nodes.", "Un topic ne peut pas avoir plus de répliques que le cluster n’a de nœuds."],
  INVALID_PARTITIONS: ["The partition count can only be increased.", "Le nombre de partitions d’un topic ne peut qu’augmenter."],
  INVALID_REPLICA_ASSIGNMENT: ["Invalid replica assignment.", "Affectation des répliques invalide."],
  INVALID_CONFIG: ["Unknown property or invalid value.", "Propriété inconnue ou valeur invalide."],
  INVALID_REQUEST: ["Invalid request.", "Requête invalide."],
  POLICY_VIOLATION: ["A cluster policy forbids this operation.", "Une règle du cluster l’interdit."],
  UNKNOWN_TOPIC_OR_PARTITION: ["Topic or partition not found.", "Ce topic ou cette partition n’existe pas."],
  GROUP_ID_NOT_FOUND: ["Group not found.", "Ce groupe n’existe pas."],
  NON_EMPTY_GROUP: ["The group still has members. Stop its consumers first.", "Le groupe a encore des membres. Arrêtez d’abord ses consommateurs."],
  UNKNOWN_MEMBER_ID: ["The group still has members. Stop its consumers first.", "Le groupe a encore des membres. Arrêtez d’abord ses consommateurs."],
  REBALANCE_IN_PROGRESS: ["The group is rebalancing. Try again in a moment.", "Le groupe est en cours de rééquilibrage. Réessayez dans un instant."],
  TRANSACTIONAL_ID_NOT_FOUND: ["Transactional ID not found.", "Cette transaction n’existe pas."],
  INVALID_TXN_STATE: ["The transaction is complete or is being completed.", "La transaction est terminée ou se termine."],
  CONCURRENT_TRANSACTIONS: ["The transaction is being completed. Try again in a moment.", "La transaction se termine. Réessayez dans un instant."],
  RESOURCE_NOT_FOUND: ["Resource not found.", "Ressource introuvable."],
  DUPLICATE_RESOURCE: ["The resource already exists.", "La ressource existe déjà."],
  MESSAGE_TOO_LARGE: ["The message is larger than the topic allows (max.message.bytes).", "Le message est plus grand que le topic ne le permet (max.message.bytes)."],
  INVALID_RECORD: [
    "Invalid record. A compacted topic requires a key, and a topic with schema validation a registered schema.",
    "Le topic n’accepte pas ce message. Un topic compacté exige une clé, et un topic qui valide les schémas un " +
      "schéma enregistré.",
  ],
  NOT_ENOUGH_REPLICAS: ["There are too few in-sync replicas to accept writes.", "Trop peu de répliques sont à jour : l’écriture est impossible."],
  KAFKA_STORAGE_ERROR: [
    "A disk in the cluster is full or has failed, or an object in tiered storage is missing or corrupt.",
    "Un disque du cluster est plein ou en panne, ou un objet du stockage hiérarchisé est absent ou corrompu.",
  ],
  OFFSET_NOT_AVAILABLE: [
    "These records are unavailable for now. Tiered storage may be down, or a segment is being repaired.",
    "Ces messages sont indisponibles pour l’instant. Le stockage hiérarchisé est peut-être en panne, ou un " +
      "segment est en cours de réparation.",
  ],
  THROTTLING_QUOTA_EXCEEDED: ["Quota exceeded. Try again later.", "Votre quota est atteint. Réessayez plus tard."],
  LEADER_NOT_AVAILABLE: noAnswer, NOT_LEADER_FOR_PARTITION: noAnswer, COORDINATOR_NOT_AVAILABLE: noAnswer, NOT_COORDINATOR: noAnswer, REQUEST_TIMED_OUT: noAnswer,
  TOPIC_AUTHORIZATION_FAILED: noRight, GROUP_AUTHORIZATION_FAILED: noRight, CLUSTER_AUTHORIZATION_FAILED: noRight, TRANSACTIONAL_ID_AUTHORIZATION_FAILED: noRight,
};

/** @type {Record<string, Sentence>} by HTTP status, where the API's own sentence is not enough for its reader */
const byStatus = {
  400: ["", "Requête invalide."], 401: ["Authentication required. Reload this page to log in.", "Connectez-vous d’abord : rechargez cette page."], 403: noRight, 404: ["", "Introuvable."],
  409: ["", "Ce n’est pas possible dans l’état actuel du cluster."], 413: ["", "La requête est trop volumineuse."], 429: ["", "Trop de demandes. Réessayez plus tard."], 500: ["", "Le nœud a rencontré une erreur."],
  422: ["", "Le schéma ou l’opération n’est pas valide."], 502: noAnswer, 503: noAnswer, 504: noAnswer,
};

/**
 * explain returns what an error means in the reader's language, if that is known, and then what the API said, in English.
 * @param {any} error
 * @returns {{meaning: string, said: string[]}} not both empty
 */
export function explain(error) {
  const mine = languageNow() === "fr" ? 1 : 0;
  if (!(error instanceof Failure) || error.status === 0) return { meaning: error.message, said: [] };
  if (Object.hasOwn(byCode, error.code)) return { meaning: byCode[error.code][mine], said: [[error.code, ...details(error.message)].join(": ")] };
  const meaning = (byStatus[error.status] || ["", ""])[mine];
  return { meaning, said: error.status === 401 ? [] : [error.message, error.hint].filter(Boolean) };
}

/**
 * details takes out of "create topic a: CODE: Kafka's sentence. (What it is about.)" what it is about, once where several partitions have the same.
 * @param {string} text
 */
function details(text) {
  const found = [...text.matchAll(/: [A-Z_]+: [^(]*\(((?:[^()]|\([^()]*\))*)\)/g)].map((m) => m[1]);
  return found.length ? [[...new Set(found)].join(" ")] : [];
}
