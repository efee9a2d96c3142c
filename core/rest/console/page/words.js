// Every word of the console, in both languages.
const words = {
  en: {
    title: "Sluice", skip: "Skip to content", views: "Views", language: "Language", api: "JSON API",
    loading: "Loading…", updated: "Updated {t}", open: "Not authenticated", node: "Node {n}",
    topics: "Topics", groups: "Groups", nodes: "Nodes", gateways: "Gateways", users: "Users",
    transactions: "Transactions", settings: "Configuration",
    topic: "Topic", group: "Group", user: "User", name: "Name", partitions: "Partitions", partition: "Partition",
    replicas: "Replicas", retention: "Retention", cleanup: "Cleanup policy", records: "Records", size: "Size",
    remoteSize: "Size in tiered storage",
    search: "Search", internal: "Show internal topics", none: "No data", noneFound: "No results for “{q}”",
    shown: "{a}–{b} of {n}", before: "Previous", after: "Next",
    overview: "Overview", messages: "Messages", leader: "Leader", inSync: "In-sync replicas", start: "Start offset",
    end: "End offset", forever: "unlimited", days: "{n} days", hours: "{n} h", minutes: "{n} min", seconds: "{n} s",
    create: "Create topic", addPartitions: "Add partitions", remove: "Delete", removeTopic: "Delete topic {n}",
    removeTopicText: "All records of this topic will be deleted permanently.", move: "Reassign",
    removeTieredText: "All records of this topic will be deleted permanently, including those in tiered storage, " +
      "which may be their only copy.",
    moveText: "The first node is the preferred leader. The topic stays available during the reassignment.",
    toNodes: "Target node IDs, such as 2,3,1", cancel: "Cancel", save: "Save", run: "Confirm", close: "Close",
    howMany: "New partition count", rate: "Records/s",
    sizesDenied: "Sizes require the describe permission on the cluster.",
    export: "Export", exportJSON: "JSON Lines, for programs", exportCSV: "CSV, for spreadsheets",
    exportNewest: "Exports the newest records of the displayed search, as they are stored.",
    exportFrom: "Exports the records of the displayed search from its start position, as they are stored.",
    exportMost: "Maximum number of records", exportRange: "Enter a number from 1 to {n}.",
    exporting: "Records read: {n}…", exported: "Records exported: {n}. File: {f}",
    exportEmpty: "No record matches, so no file was created.",
    exportMore: "Limit reached; there may be more records. Narrow the search, or use sluice consume.",
    exportUncommitted: "Records of aborted or open transactions, which were omitted: {n}.",
    key: "Key", contains: "Contains", from: "Start from", newest: "newest first", earliest: "earliest",
    fromHelp: "earliest, 1500, -2d, 14:00, 2026-01-31", format: "Decode as", shape: "Format", find: "Search",
    notDecoded: "The value is not decoded:",
    time: "Time", offset: "Offset", value: "Value", headers: "Headers",
    more: "Load more", searching: "Searching…", looked: "Scanned {n} records ({b}).",
    stoppedTime: "Time limit reached; there may be more results.",
    stoppedBytes: "Stopped at the limit of {b}; there may be more results.", allLooked: "Search complete.",
    omitted: "{n} partitions were not searched: select a partition.", write: "Produce record",
    written: "Produced to partition {p} at offset {o}.", whole: "Show all {b}", nullValue: "null",
    tombstone: "Tombstone (null value; deletes the key in a compacted topic)", all: "all", auto: "Auto-detect",
    readings: "Readings",
    well: "Healthy", troubles: "Problems: {n}", noAnswer: "Unreachable",
    lostAll: "Partitions that have lost all replicas: {n}.",
    lostAllDo: "Restart one of their nodes with its original disk.", leaderless: "Offline partitions (no leader): {n}.",
    leaderlessDo: "They cannot be read or written until a majority of their replicas is running.",
    lostMajority: "Partitions that have lost a majority of their replicas: {n}.",
    lostMajorityDo: "They stay offline until you rescue them. The command sluice doctor shows the steps.",
    replicasStopped: "Stopped replicas on: {n}.",
    replicasStoppedDo: "The command sluice doctor and the node’s log show the cause.",
    nodesGone: "Unreachable: {n}.",
    nodesGoneDo: "Start any stopped node and check the network. Replicas catch up automatically.",
    noMetadata: "No metadata leader: topics, users and configuration cannot be changed.",
    noMetadataDo: "A majority of the nodes must be running.",
    tierMissing: "Offsets missing from tiered storage: {n}.",
    tierMissingDo: "Put the objects back from a copy of the store. The command sluice cluster verify lists them.",
    tierStranded: "Offsets from before a loss that only tiered storage may have: {n}.",
    tierStrandedDo: "The command sluice doctor shows how to restore them.",
    tieringFails: "Tiered storage fails or is behind on: {n}.",
    tieringFailsDo: "Old records may be unreadable, and disks may fill up. The command sluice doctor shows the cause.",
    behind: "Under-replicated partitions: {n}.",
    behindDo: "They are available, but another node failure may take them offline.",
    diskFull: "Disk full (reserve reached): {n}.",
    diskFullDo: "Writes fail if most replicas are on full disks. Free disk space or reduce topic retention.",
    diskNear: "Low disk space: {n}.", diskNearDo: "Free disk space or reduce the retention of large topics.",
    gatewayAlarms: "Gateways with an alarm: {n}.", gatewayAlarmsDo: "See the gateway list for details.",
    gatewaysSilent: "Gateways not reporting: {n}.", gatewaysSilentDo: "Check their power and network connection.",
    state: "State", members: "Members", lag: "Lag", committed: "Committed offset", client: "Client ID", host: "Host",
    byLag: "Sort by lag", byName: "Sort by name", coordinator: "Coordinator", reset: "Reset offsets",
    resetText: "Stop the group’s consumers first.", to: "Reset to", ofTopics: "Topics (empty: all)",
    preview: "Dry run", removeGroup: "Delete group {n}",
    removeGroupText: "Its committed offsets will be deleted. Its consumers then start at auto.offset.reset.",
    unknown: "unknown", missing: "No response from: {n}",
    address: "Address", rack: "Rack", version: "Version", metadata: "Metadata role", leaders: "Leaders", free: "Free",
    used: "Data", drain: "Drain", undrain: "Cancel drain", takeOut: "Decommission", removeNode: "Decommission node {n}",
    removeNodeText: "Drain the node first: it must have no replicas.",
    drainText: "The node’s replicas and leaderships will move to other nodes.", balance: "Rebalance",
    balanceText: "Replicas and leaders will be distributed evenly across all nodes.", finalize: "Finalize upgrade",
    finalizeText: "After this, nodes cannot be downgraded to the previous release.",
    security: "Security warnings", cluster: "Cluster", shards: "Shards", shard: "Shard", moves: "Reassignments",
    disk: "Disk", adding: "Adding replicas", removing: "Removing replicas", balancing: "Rebalancing", lost: "lost",
    draining: "draining",
    live: "live", dead: "down", silent: "not reporting", ok: "ok", alarm: "alarm",
    seen: "Last report", backlog: "Backlog", oldest: "Oldest record", alarms: "Alarms", forget: "Remove",
    forgetText: "Removes a decommissioned gateway from the list. A running gateway reappears.",
    noGateways: "No gateway has reported yet.", ago: "{t} ago",
    mechanisms: "SASL mechanisms", addUser: "Create user",
    firstUser: "Once a user exists, the console requires authentication.", password: "Password",
    passwd: "Change password", removeUser: "Delete user {n}",
    removeUserText: "The user’s open connections will be closed.",
    rights: "ACLs", right: "Permission", operation: "Operation", resource: "Resource", allow: "allow", deny: "deny",
    addRight: "Create ACL", removeRight: "Delete ACL",
    closes: "Confirm that users without an ACL lose access to this resource", kind: "Resource type",
    prefix: "Match the name as a prefix",
    quotas: "Quotas", quota: "Quota", clients: "Entity", setQuota: "Set quota", byDefault: "(default)",
    producer: "Producer ID", abort: "Abort", abortText: "The transaction will be aborted and its producer fenced.",
    hanging: "Hanging transactions",
    hangingText: "Transactions that are open in a partition but that no coordinator will complete.", timeout: "Timeout",
    since: "Open since",
    setting: "Property", source: "Source", change: "Edit", default: "Reset to default", changedOnly: "Only overridden",
    allNodes: "Cluster configuration", readOnly: "read-only", secret: "sensitive", addSetting: "Set another property",
    automatic: "automatic", aborted: "Aborted", uncommitted: "Uncommitted",
    abortedText: "This record belongs to an aborted transaction. Consumers with read_committed do not receive it.",
    uncommittedText: "This record is in an open transaction. Consumers with read_committed receive it after a commit.",
    failed: "Request failed", tryAgain: "Retry", offline: "The node is unreachable.", notHere: "Page not found.",
    schemas: "Schemas", subject: "Subject", schemaVersion: "Version", schemaVersions: "Versions", schemaType: "Type",
    schemaText: "Schema", latestVersion: "Latest version", compatibility: "Compatibility", schemaMode: "Mode",
    registerSchema: "Register schema", registerVersion: "Register new version", register: "Register",
    registerText: "The values of the topic orders have the subject orders-value, and its keys orders-key.",
    references: "References", referenceLines: "References, one per line: NAME=SUBJECT:VERSION",
    badReference: "Invalid reference “{q}”: use NAME=SUBJECT:VERSION.", softDeleted: "soft-deleted",
    compareWith: "Compare with version {n}", comparison: "Changes from version {a} to version {b}",
    isCompatible: "Compatible at the level {n}.", isIncompatible: "Incompatible at the level {n}:",
    noSchemas: "No schemas are registered.", sameSchemas: "The texts are identical.",
    registryOff: "The schema registry is off on this node. Set schemaRegistry.listen in its configuration.",
  },
  fr: {
    title: "Sluice", skip: "Aller au contenu", views: "Vues", language: "Langue", api: "API JSON",
    loading: "Chargement…", updated: "Mis à jour à {t}", open: "Non authentifié", node: "Nœud {n}",
    topics: "Topics", groups: "Groupes", nodes: "Nœuds", gateways: "Passerelles", users: "Utilisateurs",
    transactions: "Transactions", settings: "Configuration",
    topic: "Topic", group: "Groupe", user: "Utilisateur", name: "Nom", partitions: "Partitions", partition: "Partition",
    replicas: "Répliques", retention: "Rétention", cleanup: "Politique de nettoyage", records: "Messages",
    size: "Taille", remoteSize: "Taille dans le stockage hiérarchisé",
    search: "Rechercher", internal: "Afficher les topics internes", none: "Aucune donnée",
    noneFound: "Aucun résultat pour « {q} »", shown: "{a}–{b} sur {n}", before: "Précédent", after: "Suivant",
    overview: "Aperçu", messages: "Messages", leader: "Leader", inSync: "Répliques synchronisées",
    start: "Offset de début", end: "Offset de fin", forever: "illimitée", days: "{n} jours", hours: "{n} h",
    minutes: "{n} min", seconds: "{n} s",
    create: "Créer un topic", addPartitions: "Ajouter des partitions", remove: "Supprimer",
    removeTopic: "Supprimer le topic {n}",
    removeTopicText: "Tous les messages de ce topic seront définitivement supprimés.", move: "Réaffecter",
    removeTieredText: "Tous les messages de ce topic seront définitivement supprimés, y compris ceux du stockage " +
      "hiérarchisé, qui en est peut-être la seule copie.",
    moveText: "Le premier nœud est le leader préféré. Le topic reste disponible pendant la réaffectation.",
    toNodes: "Nœuds cibles, p. ex. 2,3,1", cancel: "Annuler", save: "Enregistrer", run: "Confirmer", close: "Fermer",
    howMany: "Nouveau nombre de partitions", rate: "Msg/s",
    sizesDenied: "Les tailles exigent la permission describe sur le cluster.",
    export: "Exporter", exportJSON: "JSON Lines, pour les programmes", exportCSV: "CSV, pour les tableurs",
    exportNewest: "Exporte les messages les plus récents de la recherche affichée, tels qu’ils sont stockés.",
    exportFrom: "Exporte les messages de la recherche affichée depuis son point de départ, tels qu’ils sont stockés.",
    exportMost: "Nombre maximal de messages", exportRange: "Saisissez un nombre de 1 à {n}.",
    exporting: "Messages lus : {n}…", exported: "Messages exportés : {n}. Fichier : {f}",
    exportEmpty: "Aucun message ne correspond ; aucun fichier n’a été créé.",
    exportMore: "Limite atteinte ; il peut y avoir d’autres messages. Affinez la recherche ou utilisez sluice consume.",
    exportUncommitted: "Messages de transactions annulées ou ouvertes, qui ont été omis : {n}.",
    key: "Clé", contains: "Contient", from: "À partir de", newest: "les plus récents", earliest: "du début",
    fromHelp: "earliest, 1500, -2d, 14:00, 2026-01-31", format: "Décoder en", shape: "Format", find: "Rechercher",
    notDecoded: "La valeur n’est pas décodée :",
    time: "Heure", offset: "Offset", value: "Valeur", headers: "En-têtes",
    more: "Charger la suite", searching: "Recherche…", looked: "{n} messages parcourus ({b}).",
    stoppedTime: "Limite de temps atteinte ; il peut y avoir d’autres résultats.",
    stoppedBytes: "Limite de {b} atteinte ; il peut y avoir d’autres résultats.", allLooked: "Recherche terminée.",
    omitted: "{n} partitions n’ont pas été parcourues : choisissez une partition.", write: "Produire un message",
    written: "Produit dans la partition {p}, à l’offset {o}.", whole: "Afficher tout ({b})", nullValue: "null",
    tombstone: "Tombstone (valeur null ; supprime la clé dans un topic compacté)", all: "toutes", readings: "Mesures",
    auto: "Détection automatique",
    well: "Opérationnel", troubles: "Problèmes : {n}", noAnswer: "Injoignable",
    lostAll: "Partitions qui ont perdu toutes leurs répliques : {n}.",
    lostAllDo: "Redémarrez l’un de leurs nœuds avec son disque d’origine.",
    leaderless: "Partitions hors ligne (sans leader) : {n}.",
    leaderlessDo: "Lecture et écriture sont impossibles sans la majorité de leurs répliques.",
    lostMajority: "Partitions qui ont perdu la majorité de leurs répliques : {n}.",
    lostMajorityDo: "Elles restent hors ligne jusqu’à leur sauvetage. La commande sluice doctor indique les étapes.",
    replicasStopped: "Répliques arrêtées sur : {n}.",
    replicasStoppedDo: "La commande sluice doctor et le journal du nœud en indiquent la cause.",
    nodesGone: "Injoignable : {n}.",
    nodesGoneDo: "Démarrez les nœuds arrêtés et vérifiez le réseau. Les répliques se resynchronisent seules.",
    noMetadata: "Aucun leader des métadonnées : topics, utilisateurs et configuration sont figés.",
    noMetadataDo: "La majorité des nœuds doit fonctionner.",
    tierMissing: "Offsets absents du stockage hiérarchisé : {n}.",
    tierMissingDo: "Rétablissez les objets depuis une copie du stockage. La commande sluice cluster verify les liste.",
    tierStranded: "Offsets antérieurs à une perte, présents peut-être seulement dans le stockage " +
      "hiérarchisé : {n}.",
    tierStrandedDo: "La commande sluice doctor indique comment les restaurer.",
    tieringFails: "Stockage hiérarchisé en échec ou en retard sur : {n}.",
    tieringFailsDo: "Les anciens messages peuvent être illisibles et les disques se remplir. La commande sluice " +
      "doctor en indique la cause.",
    behind: "Partitions sous-répliquées : {n}.",
    behindDo: "Elles sont disponibles, mais une autre panne de nœud peut les mettre hors ligne.",
    diskFull: "Disque plein (réserve atteinte) : {n}.",
    diskFullDo: "L’écriture échoue si la majorité des répliques est touchée. Libérez de l’espace ou réduisez la rétention.",
    diskNear: "Espace disque faible : {n}.",
    diskNearDo: "Libérez de l’espace ou réduisez la rétention des gros topics.",
    gatewayAlarms: "Passerelles en alarme : {n}.", gatewayAlarmsDo: "Consultez la liste des passerelles.",
    gatewaysSilent: "Passerelles sans rapport récent : {n}.",
    gatewaysSilentDo: "Vérifiez leur alimentation et leur connexion réseau.",
    state: "État", members: "Membres", lag: "Retard", committed: "Offset validé", client: "ID client", host: "Hôte",
    byLag: "Trier par retard", byName: "Trier par nom", coordinator: "Coordinateur", reset: "Réinitialiser les offsets",
    resetText: "Arrêtez d’abord les consommateurs du groupe.", to: "Nouvelle position",
    ofTopics: "Topics (vide : tous)",
    preview: "Simulation", removeGroup: "Supprimer le groupe {n}",
    removeGroupText: "Ses offsets validés seront supprimés. Ses consommateurs suivront alors auto.offset.reset.",
    unknown: "inconnu", missing: "Sans réponse : {n}",
    address: "Adresse", rack: "Rack", version: "Version", metadata: "Rôle (métadonnées)", leaders: "Leaders",
    free: "Libre", used: "Données", drain: "Drainer", undrain: "Annuler le drainage", takeOut: "Retirer",
    removeNode: "Retirer le nœud {n}", removeNodeText: "Drainez d’abord le nœud : il ne doit plus avoir de répliques.",
    drainText: "Les répliques et les rôles de leader du nœud passeront à d’autres nœuds.", balance: "Rééquilibrer",
    balanceText: "Répliques et leaders seront répartis uniformément sur tous les nœuds.",
    finalize: "Finaliser la mise à niveau", finalizeText: "Les nœuds ne pourront plus revenir à la version précédente.",
    security: "Avertissements de sécurité", cluster: "Cluster", shards: "Shards", shard: "Shard",
    moves: "Réaffectations", disk: "Disque", adding: "Répliques ajoutées", removing: "Répliques retirées",
    balancing: "Rééquilibrage en cours", lost: "perdu", draining: "en drainage",
    live: "actif", dead: "hors ligne", silent: "sans rapport", ok: "ok", alarm: "alarme",
    seen: "Dernier rapport", backlog: "En attente", oldest: "Message le plus ancien", alarms: "Alarmes",
    forget: "Retirer",
    forgetText: "Retire de la liste une passerelle hors service. Une passerelle active réapparaîtra.",
    noGateways: "Aucune passerelle ne s’est encore signalée.", ago: "il y a {t}",
    mechanisms: "Mécanismes SASL", addUser: "Créer un utilisateur",
    firstUser: "Dès qu’un utilisateur existe, la console exige une authentification.", password: "Mot de passe",
    passwd: "Changer le mot de passe", removeUser: "Supprimer l’utilisateur {n}",
    removeUserText: "Les connexions de cet utilisateur seront fermées.",
    rights: "ACL", right: "Permission", operation: "Opération", resource: "Ressource", allow: "autoriser",
    deny: "refuser", addRight: "Créer une ACL", removeRight: "Supprimer l’ACL",
    closes: "Confirmer que les utilisateurs sans ACL perdent l’accès à cette ressource", kind: "Type de ressource",
    prefix: "Utiliser le nom comme préfixe",
    quotas: "Quotas", quota: "Quota", clients: "Entité", setQuota: "Définir un quota", byDefault: "(par défaut)",
    producer: "ID du producteur", abort: "Annuler la transaction",
    abortText: "La transaction sera annulée et son producteur exclu (fencing).", hanging: "Transactions bloquées",
    hangingText: "Transactions ouvertes dans une partition, qu’aucun coordinateur ne terminera.", timeout: "Délai",
    since: "Ouverte depuis",
    setting: "Propriété", source: "Source", change: "Modifier", default: "Rétablir la valeur par défaut",
    changedOnly: "Modifiées uniquement", allNodes: "Configuration du cluster", readOnly: "lecture seule",
    secret: "confidentiel", addSetting: "Définir une autre propriété",
    automatic: "automatique", aborted: "Annulé", uncommitted: "Non validé",
    abortedText: "La transaction de ce message est annulée. Les consommateurs read_committed ne le reçoivent pas.",
    uncommittedText: "Sa transaction est ouverte. Les consommateurs read_committed le recevront si elle est validée.",
    failed: "Échec de la requête", tryAgain: "Réessayer", offline: "Le nœud est injoignable.",
    notHere: "Page introuvable.",
    schemas: "Schémas", subject: "Sujet", schemaVersion: "Version", schemaVersions: "Versions", schemaType: "Type",
    schemaText: "Schéma", latestVersion: "Dernière version", compatibility: "Compatibilité", schemaMode: "Mode",
    registerSchema: "Enregistrer un schéma", registerVersion: "Enregistrer une nouvelle version",
    register: "Enregistrer",
    registerText: "Les valeurs du topic orders ont le sujet orders-value, et ses clés orders-key.",
    references: "Références", referenceLines: "Références, une par ligne : NOM=SUJET:VERSION",
    badReference: "Référence « {q} » invalide : utilisez NOM=SUJET:VERSION.", softDeleted: "supprimée logiquement",
    compareWith: "Comparer avec la version {n}", comparison: "Modifications de la version {a} à la version {b}",
    isCompatible: "Compatible au niveau {n}.", isIncompatible: "Incompatible au niveau {n} :",
    noSchemas: "Aucun schéma n’est enregistré.", sameSchemas: "Les textes sont identiques.",
    registryOff: "Le registre de schémas est désactivé sur ce nœud. Définissez schemaRegistry.listen dans sa " +
      "configuration.",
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
