// Every word of the console, in both languages.
const words = {
  en: {
    title: "Sluice", skip: "To the content", views: "Views", language: "Language", api: "JSON API", loading: "Loading…", updated: "As of {t}", open: "No login", node: "Node {n}",
    topics: "Topics", groups: "Groups", nodes: "Nodes", gateways: "Gateways", users: "Users", transactions: "Transactions", settings: "Settings",
    topic: "Topic", group: "Group", user: "User", name: "Name", partitions: "Partitions", partition: "Partition", replicas: "Replicas", retention: "Retention", cleanup: "Clean-up", records: "Records", size: "Size",
    search: "Search", internal: "The cluster’s own topics", none: "Nothing here", noneFound: "Nothing fits “{q}”", shown: "{a}–{b} of {n}", before: "Back", after: "Next",
    overview: "Overview", messages: "Messages", leader: "Leader", inSync: "In sync", start: "Start", end: "End", forever: "for ever", days: "{n} days", hours: "{n} h", minutes: "{n} min", seconds: "{n} s",
    create: "Create topic", addPartitions: "Add partitions", remove: "Delete", removeTopic: "Delete topic {n}", removeTopicText: "All of its records are gone for good.", move: "Move",
    moveText: "The first node leads. Records can be written and read meanwhile.", toNodes: "To nodes, as 2,3,1", cancel: "Cancel", save: "Save", run: "Do it", close: "Close", howMany: "How many it shall have",
    key: "Key", contains: "Contains", from: "From", newest: "newest first", earliest: "earliest", fromHelp: "earliest, 1500, -2d, 14:00, 2026-01-31", format: "Show as", shape: "Format", find: "Find", time: "Time", offset: "Offset", value: "Value", headers: "Headers",
    more: "Go on", searching: "Searching…", looked: "{n} records looked at ({b}).", stoppedTime: "Stopped after a while; there may be more.", stoppedBytes: "Stopped after {b}; there may be more.", allLooked: "That is all.",
    omitted: "{n} partitions were left out: choose one.", write: "Write a message", written: "Written to partition {p} at offset {o}.", whole: "Show all {b}", nullValue: "null", tombstone: "null, which deletes the key in a compacted topic", all: "all", auto: "as it looks", readings: "Readings",
    well: "All well", troubles: "Problems: {n}", noAnswer: "No answer",
    lostAll: "Partitions that have lost all of their replicas: {n}.", lostAllDo: "Bring the disk of one of their nodes back.", leaderless: "Partitions that can neither be written nor read: {n}.", leaderlessDo: "A majority of their replicas has to run.",
    nodesGone: "No answer: {n}.", nodesGoneDo: "Start what does not run, and look at the network. Replicas catch up by themselves.", noMetadata: "Topics, users and settings cannot be changed.", noMetadataDo: "A majority of the nodes has to run.",
    behind: "Partitions with a replica that is behind: {n}.", behindDo: "They can be written and read. Should another node fail, they may stop.",
    diskFull: "Disk down to its reserve: {n}.", diskFullDo: "Partitions with most of their replicas on such disks take no messages. Free space there, or shorten the retention of large topics.", diskNear: "Disk close to its reserve: {n}.", diskNearDo: "Free space there, or shorten the retention of large topics.",
    gatewayAlarms: "Gateways with an alarm: {n}.", gatewayAlarmsDo: "The list names it.", gatewaysSilent: "Gateways that no longer report: {n}.", gatewaysSilentDo: "Look whether they have power and a link.",
    state: "State", members: "Members", lag: "Lag", committed: "Committed", client: "Client", host: "Address", byLag: "Largest lag first", byName: "By name", coordinator: "Coordinator", reset: "Move offsets", resetText: "Its consumers must be stopped.", to: "To", ofTopics: "Topics (empty: all)",
    preview: "Preview", removeGroup: "Delete group {n}", removeGroupText: "Its offsets are gone, and its consumers begin anew.", unknown: "unknown", missing: "Did not answer: {n}",
    address: "Address", rack: "Rack", version: "Version", metadata: "Metadata", leaders: "Leads", free: "Free", used: "Data", drain: "Drain", undrain: "Take back", takeOut: "Remove", removeNode: "Remove node {n}", removeNodeText: "Drain it first: its replicas must be elsewhere.",
    drainText: "Its replicas and leaders go to other nodes.", balance: "Spread replicas", balanceText: "Replicas and leaders are spread over all nodes.", finalize: "End the upgrade", finalizeText: "Nodes cannot go back to the earlier release after this.",
    security: "Security", cluster: "Cluster", shards: "Shards", shard: "Shard", moves: "On their way", disk: "Disk", adding: "Coming", removing: "Going", balancing: "replicas are being spread", lost: "lost", draining: "draining",
    live: "live", dead: "dead", silent: "silent", ok: "ok", alarm: "alarm",
    seen: "Last seen", backlog: "Waiting", oldest: "Oldest", alarms: "Alarms", forget: "Forget", forgetText: "For a gateway that is gone for good. One that still runs comes back.", noGateways: "No gateway has reported yet.", ago: "{t} ago",
    mechanisms: "Mechanisms", addUser: "Add user", firstUser: "From the first user on, this console asks everybody for a name and a password.", password: "Password", passwd: "Change password", removeUser: "Delete user {n}", removeUserText: "Their connections end, too.",
    rights: "Rights", right: "Right", operation: "Operation", resource: "Resource", allow: "allow", deny: "deny", addRight: "Add right", removeRight: "Remove this right", closes: "Also close the resource to all others", kind: "Kind", prefix: "All names that begin so",
    quotas: "Quotas", quota: "Quota", clients: "Clients", setQuota: "Set quota", byDefault: "(default)",
    producer: "Producer", abort: "Abort", abortText: "Its producer is replaced, and fails when it goes on.", hanging: "Hanging transactions", hangingText: "Open in a partition, and no coordinator will end them.", timeout: "Timeout", since: "Open since",
    setting: "Setting", source: "Comes from", change: "Change", default: "Default again", changedOnly: "Only changed ones", allNodes: "All nodes", readOnly: "only in the node’s file", secret: "secret", addSetting: "Change another setting",
    failed: "That did not work", tryAgain: "Try again", offline: "The node does not answer.", notHere: "There is no such page.",
  },
  fr: {
    title: "Sluice", skip: "Au contenu", views: "Vues", language: "Langue", api: "API JSON", loading: "Chargement…", updated: "À {t}", open: "Sans connexion", node: "Nœud {n}",
    topics: "Topics", groups: "Groupes", nodes: "Nœuds", gateways: "Passerelles", users: "Utilisateurs", transactions: "Transactions", settings: "Réglages",
    topic: "Topic", group: "Groupe", user: "Utilisateur", name: "Nom", partitions: "Partitions", partition: "Partition", replicas: "Répliques", retention: "Rétention", cleanup: "Nettoyage", records: "Messages", size: "Taille",
    search: "Chercher", internal: "Topics internes", none: "Rien ici", noneFound: "Rien ne correspond à « {q} »", shown: "{a}–{b} sur {n}", before: "Précédent", after: "Suivant",
    overview: "Aperçu", messages: "Messages", leader: "Leader", inSync: "À jour", start: "Début", end: "Fin", forever: "sans limite", days: "{n} jours", hours: "{n} h", minutes: "{n} min", seconds: "{n} s",
    create: "Créer un topic", addPartitions: "Ajouter des partitions", remove: "Supprimer", removeTopic: "Supprimer le topic {n}", removeTopicText: "Tous ses messages seront perdus.", move: "Déplacer",
    moveText: "Le premier nœud est leader. On peut écrire et lire pendant ce temps.", toNodes: "Vers les nœuds, p. ex. 2,3,1", cancel: "Annuler", save: "Enregistrer", run: "Confirmer", close: "Fermer", howMany: "Nombre voulu",
    key: "Clé", contains: "Contient", from: "À partir de", newest: "les plus récents", earliest: "du début", fromHelp: "earliest, 1500, -2d, 14:00, 2026-01-31", format: "Afficher en", shape: "Format", find: "Chercher", time: "Heure", offset: "Offset", value: "Valeur", headers: "En-têtes",
    more: "Continuer", searching: "Recherche…", looked: "{n} messages lus ({b}).", stoppedTime: "Arrêt après un moment ; il y en a peut-être d’autres.", stoppedBytes: "Arrêt après {b} ; il y en a peut-être d’autres.", allLooked: "C’est tout.",
    omitted: "{n} partitions n’ont pas été lues : choisissez-en une.", write: "Écrire un message", written: "Écrit dans la partition {p}, offset {o}.", whole: "Afficher tout ({b})", nullValue: "null", tombstone: "null, ce qui supprime la clé dans un topic compacté", all: "toutes", readings: "Mesures", auto: "selon le contenu",
    well: "Tout va bien", troubles: "Problèmes : {n}", noAnswer: "Sans réponse",
    lostAll: "Partitions qui ont perdu toutes leurs répliques : {n}.", lostAllDo: "Remettez le disque de l’un de leurs nœuds.", leaderless: "Partitions bloquées, sans lecture ni écriture : {n}.", leaderlessDo: "La majorité de leurs répliques doit fonctionner.",
    nodesGone: "Sans réponse : {n}.", nodesGoneDo: "Redémarrez ce qui est arrêté et vérifiez le réseau. Les répliques rattrapent leur retard d’elles-mêmes.", noMetadata: "Topics, utilisateurs et réglages ne peuvent pas être modifiés.", noMetadataDo: "La majorité des nœuds doit fonctionner.",
    behind: "Partitions dont une réplique est en retard : {n}.", behindDo: "Lecture et écriture fonctionnent. Si un autre nœud tombe, elles peuvent s’arrêter.",
    diskFull: "Disque descendu à sa réserve : {n}.", diskFullDo: "Les partitions dont la plupart des répliques sont sur de tels disques n’acceptent plus de messages. Libérez de la place, ou réduisez la rétention des gros topics.", diskNear: "Disque proche de sa réserve : {n}.", diskNearDo: "Libérez de la place, ou réduisez la rétention des gros topics.",
    gatewayAlarms: "Passerelles en alarme : {n}.", gatewayAlarmsDo: "La liste en donne la raison.", gatewaysSilent: "Passerelles muettes : {n}.", gatewaysSilentDo: "Vérifiez leur alimentation et leur liaison.",
    state: "État", members: "Membres", lag: "Retard", committed: "Validé", client: "Client", host: "Adresse", byLag: "Plus grand retard d’abord", byName: "Par nom", coordinator: "Coordinateur", reset: "Déplacer les offsets", resetText: "Ses consommateurs doivent être arrêtés.", to: "Vers", ofTopics: "Topics (vide : tous)",
    preview: "Aperçu", removeGroup: "Supprimer le groupe {n}", removeGroupText: "Ses offsets sont perdus ; ses consommateurs recommencent.", unknown: "inconnu", missing: "Sans réponse : {n}",
    address: "Adresse", rack: "Baie", version: "Version", metadata: "Métadonnées", leaders: "Leader de", free: "Libre", used: "Données", drain: "Vider", undrain: "Reprendre", takeOut: "Retirer", removeNode: "Retirer le nœud {n}", removeNodeText: "Videz-le d’abord : ses répliques doivent être ailleurs.",
    drainText: "Ses répliques et ses rôles de leader vont à d’autres nœuds.", balance: "Répartir", balanceText: "Répliques et leaders sont répartis sur tous les nœuds.", finalize: "Terminer la mise à niveau", finalizeText: "Les nœuds ne pourront plus revenir à la version précédente.",
    security: "Sécurité", cluster: "Cluster", shards: "Shards", shard: "Shard", moves: "En déplacement", disk: "Disque", adding: "Arrive", removing: "Part", balancing: "répartition en cours", lost: "perdu", draining: "en vidage",
    live: "actif", dead: "arrêté", silent: "muet", ok: "ok", alarm: "alarme",
    seen: "Vu", backlog: "En attente", oldest: "Plus ancien", alarms: "Alarmes", forget: "Oublier", forgetText: "Pour une passerelle disparue pour de bon. Si elle fonctionne encore, elle revient.", noGateways: "Aucune passerelle ne s’est encore signalée.", ago: "il y a {t}",
    mechanisms: "Mécanismes", addUser: "Ajouter un utilisateur", firstUser: "Dès le premier utilisateur, cette console demande à tous un nom et un mot de passe.", password: "Mot de passe", passwd: "Changer le mot de passe", removeUser: "Supprimer l’utilisateur {n}", removeUserText: "Ses connexions prennent fin aussi.",
    rights: "Droits", right: "Droit", operation: "Opération", resource: "Ressource", allow: "autorise", deny: "interdit", addRight: "Ajouter un droit", removeRight: "Retirer ce droit", closes: "Fermer aussi la ressource à tous les autres", kind: "Type", prefix: "Tous les noms qui commencent ainsi",
    quotas: "Quotas", quota: "Quota", clients: "Clients", setQuota: "Fixer un quota", byDefault: "(par défaut)",
    producer: "Producteur", abort: "Abandonner", abortText: "Son producteur est remplacé et échoue s’il continue.", hanging: "Transactions bloquées", hangingText: "Ouvertes dans une partition, et aucun coordinateur n’y mettra fin.", timeout: "Délai", since: "Ouverte depuis",
    setting: "Réglage", source: "Origine", change: "Modifier", default: "Valeur par défaut", changedOnly: "Seulement les modifiés", allNodes: "Tous les nœuds", readOnly: "seulement dans le fichier du nœud", secret: "secret", addSetting: "Modifier un autre réglage",
    failed: "Cela n’a pas fonctionné", tryAgain: "Réessayer", offline: "Le nœud ne répond pas.", notHere: "Cette page n’existe pas.",
  },
};

/** @type {"en"|"fr"} */
let language = (new URLSearchParams(location.search).get("lang") || localStorage.getItem("lang") || navigator.language || "en").toLowerCase().startsWith("fr") ? "fr" : "en";

export const languageNow = () => language;

/** @param {string} l */
export function setLanguage(l) {
  language = l === "fr" ? "fr" : "en";
  localStorage.setItem("lang", language);
}

/**
 * word returns a text with its {values} filled in.
 * @param {string} key
 * @param {Record<string, string|number>} [values]
 */
export function word(key, values = {}) {
  return words[language][key].replace(/\{(\w+)\}/g, (_, k) => String(values[k]));
}

/**
 * wordFor translates a word of the cluster, such as a state. Those that are not here are shown as they are.
 * @param {string} name
 */
export function wordFor(name) {
  return Object.hasOwn(words[language], name) ? words[language][name] : name;
}

/** @param {number} n */
export const number = (n) => new Intl.NumberFormat(language).format(n);

/** @param {number|null|undefined} n */
export function bytes(n) {
  if (n === null || n === undefined || n < 0) return "–";
  const units = language === "fr" ? ["o", "Ko", "Mo", "Go", "To", "Po"] : ["B", "KB", "MB", "GB", "TB", "PB"];
  let i = 0;
  for (; n >= 1000 && i < units.length - 1; i++) n /= 1000;
  return new Intl.NumberFormat(language, { maximumFractionDigits: n < 10 && i > 0 ? 1 : 0 }).format(n) + "\u00a0" + units[i];
}

/**
 * duration writes milliseconds in the unit that people would use.
 * @param {number} ms
 */
export function duration(ms) {
  if (ms < 0) return word("forever");
  const units = /** @type {const} */ ([["days", 86400e3], ["hours", 3600e3], ["minutes", 60e3], ["seconds", 1e3]]);
  const [name, each] = units.find(([key, each]) => ms >= each * (key === "days" ? 2 : 1)) || units[3];
  return word(name, { n: new Intl.NumberFormat(language, { maximumFractionDigits: 1 }).format(ms / each) });
}

/**
 * instant turns a time that somebody has typed into one that means the same on every node, whose clock may go by another zone. Other text stays.
 * @param {string} text
 */
export function instant(text) {
  const typed = text.trim(), parts = typed.match(/^(\d{4}-\d\d-\d\d)?(?:(?:^|[ T])(\d?\d:\d\d(?::\d\d(?:\.\d+)?)?))?$/);
  if (!typed || !parts) return typed;
  const [, day = typedTime(new Date()).slice(0, 10), clock = "00:00"] = parts;
  const at = new Date(`${day}T${clock.replace(/^\d:/, "0$&")}`);
  return isNaN(at.getTime()) ? typed : at.toISOString();
}

/**
 * typedTime writes a time as people type it: 2026-01-31 14:00:00, which is how Swedes do. Text that is no instant stays.
 * @param {string|Date} at
 */
export function typedTime(at) {
  return typeof at === "string" && !/^\d{4}-.*Z$/.test(at) ? at : new Date(at).toLocaleString("sv");
}

/** time writes one so that it can be typed, or copied, into a field, and that nobody takes the month for the day. */
export const time = (/** @type {string|number|Date|null} */ at) => (at === null ? "–" : typedTime(new Date(at)));
