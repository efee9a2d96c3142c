// The texts of commands, schedules and presence.
import { language, words } from "../ui/index.js";

export const t = words({
  en: {
    commands: "Commands", groups: "Sent to groups", schedules: "Schedules", command: "Command",
    sendToGroup: "Send a command", custom: "Custom command", payload: "Payload", more: "More options",
    topic: "MQTT topic", responseTopic: "Response topic", ttl: "Expires after", ttlHint: "Such as 90s or 10m",
    topicHint: "Optional. {name} stands for each device’s name.", optional: "Optional", rate: "Commands per second",
    send: "Send", sent: "Sent", sender: "Sender", response: "Response", result: "Result", results: "Results",
    review: "Continue", back: "Back", chooseDevices: "Choose the devices. * selects all.",
    sendTo: ["Send to {n} device", "Send to {n} devices"],
    goesTo: ["This command goes to {n} device.", "This command goes to {n} devices."],
    andMore: ["and {n} more", "and {n} more"],
    changed: "The selection has changed, so nothing was sent. Check the new number, and confirm again.",
    offline: ["{n} device is not online. Its command waits until it expires.",
      "{n} devices are not online. Their commands wait until they expire."],
    skipped: ["{n} device will be skipped: {why}.", "{n} devices will be skipped: {why}."],
    noGroups: "No command has been sent to a group yet.", groupCommand: "Group command", expires: "Expires",
    progress: "{ok} of {n} succeeded", stop: "Stop sending", allStates: "All states",
    stopQuestion: "Devices that have not received the command will not get it. The others are not changed back.",
    cancelledBy: "Cancelled by {name}.", missedBecause: "This run was missed: {why}", schedule: "Schedule",
    groupStates: { sending: "Sending", cancelling: "Cancelling", waiting: "Waiting for devices", done: "Done",
      missed: "Missed", cancelled: "Cancelled", partly: "Incomplete", paused: "Paused by a restore" },
    resumeQuestion: "The remaining devices get the command, even if it was cancelled or replaced after the backup.",
    states: { pending: "Not sent yet", skipped: "Skipped", queued: "Queued", "at-gateway": "At the gateway",
      delivered: "Delivered", succeeded: "Succeeded", failed: "Failed", expired: "Expired", cancelled: "Cancelled",
      refused: "Refused", unknown: "Unknown" },
    skips: {
      unreported: "no gateway reports the connection", disabled: "the gateway does not accept commands",
      ambiguous: "several connections or gateways could be meant",
      unordered: "an older command could still arrive through another gateway",
      hub: "a hub needs an MQTT topic with {name}", scope: "the connection also carries devices outside your role",
      denied: "the bridge may not send to the gateway", name: "the name is not valid in an MQTT topic",
    },
    reasons: {},
    within: "Only within {scope}", or: " or ",

    newSchedule: "New schedule", editSchedule: "Edit the schedule", when: "When", next: "Next run", last: "Last run",
    noSchedules: "No schedules yet. A schedule sends a command at a local time, at sunrise or at sunset.",
    kinds: { time: "At a local time", sunrise: "At sunrise", sunset: "At sunset" }, time: "Time",
    before: "{d} before {event}", after: "{d} after {event}", events: { sunrise: "sunrise", sunset: "sunset" },
    offset: "Offset in minutes", offsetHint: "Negative for earlier", lat: "Latitude", lon: "Longitude",
    timezone: "Time zone", days: "Days", everyDay: "Every day",
    nextRuns: "Next runs", never: "None within a year", paused: "Paused", stopped: "Cannot run", pause: "Pause",
    resume: "Resume", missedRuns: ["{n} missed run", "{n} missed runs"], saved: "The schedule is saved.",
    saveFor: ["Save for {n} device", "Save for {n} devices"], deleteSchedule: "Delete {name}?",
    selectsAgain: "Each run selects its devices again. A run that cannot start before its command expires is missed.",
    deleteQuestion: "The schedule will not run again.",

    presence: "Presence", presenceStates: { online: "Online", offline: "Offline", unknown: "Unknown" },
    presenceFailed: "Cannot read presence and commands: {why}", connection: "connection {name}", since: "since {at}",
    presenceDenied: "The bridge has no permission to read presence.",
    atGateway: "gateway {name}", lastChange: "Last change", reason: "Reason",
    cancelRequested: "cancellation requested", expiresAt: "expires at {at}", alsoSentBy: "also sent by {names}",
    access: {
      view: "You may not send commands to this device.", login: "Log in again to view and send commands.",
      denied: "You have no permission to view or send commands.",
    },
    login: "Log in", waits: "The device is not online. A command waits for it until the command expires.",
    triedOnce: "The device is not online. A Modbus write does not wait for it: it is tried once, as soon as it " +
      "reaches the gateway.",
    otherClient: "The user {name} is connected as another client, {client}, which would receive the command. " +
      "Give each device its own user, or set presence.identity: client on the gateway.",
    rejected: "The request was rejected: {why}",
    unsure: "The request may not have been stored. Check the list before you repeat it: {why}",
  },
  fr: {
    commands: "Commandes", groups: "Envois groupés", schedules: "Programmations", command: "Commande",
    sendToGroup: "Envoyer une commande", custom: "Commande personnalisée", payload: "Contenu", more: "Autres options",
    topic: "Topic MQTT", responseTopic: "Topic de réponse", ttl: "Expire après", ttlHint: "Par exemple 90s ou 10m",
    topicHint: "Facultatif. {name} représente le nom de chaque appareil.", optional: "Facultatif",
    rate: "Commandes par seconde",
    send: "Envoyer", sent: "Envoi", sender: "Expéditeur", response: "Réponse", result: "Résultat", results: "Résultats",
    review: "Continuer", back: "Retour", chooseDevices: "Choisissez les appareils. * les sélectionne tous.",
    sendTo: ["Envoyer à {n} appareil", "Envoyer à {n} appareils"],
    goesTo: ["Cette commande s’adresse à {n} appareil.", "Cette commande s’adresse à {n} appareils."],
    andMore: ["et {n} autre", "et {n} autres"],
    changed: "La sélection a changé, rien n’a donc été envoyé. Vérifiez le nouveau nombre et confirmez de nouveau.",
    offline: ["{n} appareil n’est pas en ligne. Sa commande l’attend jusqu’à son expiration.",
      "{n} appareils ne sont pas en ligne. Leurs commandes les attendent jusqu’à leur expiration."],
    skipped: ["{n} appareil sera ignoré\u00a0: {why}.", "{n} appareils seront ignorés\u00a0: {why}."],
    noGroups: "Aucune commande n’a encore été envoyée à un groupe.", groupCommand: "Commande groupée",
    expires: "Expiration", progress: "Réussite\u00a0: {ok} sur {n}", stop: "Arrêter l’envoi",
    allStates: "Tous les états",
    stopQuestion: "Les appareils qui n’ont pas reçu la commande ne la recevront pas. Les autres restent en l’état.",
    cancelledBy: "Annulée par {name}.", missedBecause: "Cette exécution a été manquée\u00a0: {why}",
    schedule: "Programmation",
    groupStates: { sending: "Envoi en cours", cancelling: "Annulation en cours", waiting: "En attente des appareils",
      done: "Terminée", missed: "Manquée", cancelled: "Annulée", partly: "Incomplète",
      paused: "Suspendue par une restauration" },
    resumeQuestion: "Les appareils restants recevront la commande, même annulée ou remplacée après la sauvegarde.",
    states: { pending: "Pas encore envoyée", skipped: "Ignorée", queued: "En attente",
      "at-gateway": "Sur la passerelle", delivered: "Remise", succeeded: "Réussie", failed: "Échouée",
      expired: "Expirée", cancelled: "Annulée", refused: "Refusée", unknown: "Inconnu" },
    skips: {
      unreported: "aucune passerelle ne signale la connexion", disabled: "la passerelle n’accepte pas les commandes",
      ambiguous: "plusieurs connexions ou passerelles sont possibles",
      unordered: "une commande plus ancienne pourrait encore arriver par une autre passerelle",
      hub: "un concentrateur demande un topic MQTT contenant {name}",
      scope: "la connexion dessert aussi des appareils hors de votre rôle",
      denied: "le bridge n’est pas autorisé à écrire à la passerelle", name: "le nom n’est pas valide dans un topic MQTT",
    },
    reasons: {
      "the gateway is silent": "la passerelle ne répond plus", "the gateway stopped": "la passerelle s’est arrêtée",
      "not reported since the gateway started": "non signalé depuis le démarrage de la passerelle",
      "the gateway restarted": "la passerelle a redémarré", "the device disconnected": "l’appareil s’est déconnecté",
      "the connection was lost": "la connexion a été perdue",
      "no request within presence.httpTimeout": "aucune requête dans le délai presence.httpTimeout",
      "the command expired before the gateway collected it": "la commande a expiré avant d’atteindre la passerelle",
      "the device was not connected": "l’appareil n’était pas connecté",
      "an earlier command for the device had not finished": "une commande précédente n’était pas terminée",
      "the gateway never collected the command": "la passerelle n’a jamais récupéré la commande",
      "the gateway has not reported the outcome": "la passerelle n’a pas signalé le résultat",
      "the bridge could not send the command in time": "le bridge n’a pas pu envoyer la commande à temps",
      "it expired before the bridge had sent it to all devices": "elle a expiré avant l’envoi à tous les appareils",
      "no bridge was running and connected to the core": "aucun bridge n’était en service et connecté au cluster",
    },
    within: "Seulement dans {scope}", or: " ou ",
    causes: {
      author: "{a} n’a plus le droit de commander ces appareils\u00a0: " +
        "un autre opérateur doit enregistrer la programmation",
      empty: "aucun appareil ne correspond au sélecteur {a}",
      denied: "le bridge n’est pas autorisé à écrire dans les topics {a}",
      slow: "l’envoi à {a} appareils serait trop long à {b} commandes par seconde\u00a0: augmentez la cadence",
      full: "les envois en cours compteraient {a} appareils, et la limite est de {b}",
      lost: "la liste des appareils est absente du topic {a}",
      clock: "l’horloge du bridge ne peut pas être vérifiée\u00a0: contrôlez les passerelles et l’heure de son hôte",
      earlier: "en attente de la commande précédente {a}",
      unsubscribed: "l’appareil est connecté, mais il n’est pas prêt ou n’est pas abonné à {a}",
    },

    newSchedule: "Nouvelle programmation", editSchedule: "Modifier la programmation", when: "Quand",
    next: "Prochaine exécution", last: "Dernière exécution",
    noSchedules: "Aucune programmation. Une programmation envoie une commande à une heure locale, au lever ou au " +
      "coucher du soleil.",
    kinds: { time: "À une heure locale", sunrise: "Au lever du soleil", sunset: "Au coucher du soleil" }, time: "Heure",
    before: "{d} avant {event}", after: "{d} après {event}",
    events: { sunrise: "le lever du soleil", sunset: "le coucher du soleil" },
    offset: "Décalage en minutes", offsetHint: "Négatif pour avancer", lat: "Latitude", lon: "Longitude",
    timezone: "Fuseau horaire", days: "Jours", everyDay: "Tous les jours",
    nextRuns: "Prochaines exécutions", never: "Aucune d’ici un an", paused: "Suspendue", stopped: "Bloquée",
    pause: "Suspendre", resume: "Reprendre", missedRuns: ["{n} exécution manquée", "{n} exécutions manquées"],
    saved: "La programmation est enregistrée.",
    saveFor: ["Enregistrer pour {n} appareil", "Enregistrer pour {n} appareils"],
    deleteSchedule: "Supprimer {name}\u00a0?",
    selectsAgain: "Chaque exécution sélectionne de nouveau ses appareils. Elle est manquée si elle ne peut pas " +
      "commencer avant l’expiration de sa commande.",
    deleteQuestion: "La programmation ne s’exécutera plus.",

    presence: "Présence", presenceStates: { online: "En ligne", offline: "Hors ligne", unknown: "Inconnu" },
    presenceFailed: "Impossible de lire la présence et les commandes\u00a0: {why}", connection: "connexion {name}",
    since: "depuis {at}", presenceDenied: "Le bridge n’est pas autorisé à lire la présence.",
    atGateway: "passerelle {name}", lastChange: "Dernier changement", reason: "Raison",
    cancelRequested: "annulation demandée", expiresAt: "expiration\u00a0: {at}", alsoSentBy: "envoyée aussi par {names}",
    access: {
      view: "Vous ne pouvez pas envoyer de commandes à cet appareil.",
      login: "Reconnectez-vous pour voir et envoyer des commandes.",
      denied: "Vous n’avez pas l’autorisation de voir ni d’envoyer des commandes.",
    },
    login: "Se connecter", waits: "L’appareil n’est pas en ligne. Une commande l’attend jusqu’à son expiration.",
    triedOnce: "L’appareil n’est pas en ligne. Une écriture Modbus ne l’attend pas\u00a0: elle est tentée une seule " +
      "fois, dès qu’elle atteint la passerelle.",
    otherClient: "L’utilisateur {name} est connecté avec un autre client, {client}, qui recevrait la commande. " +
      "Donnez à chaque appareil son utilisateur, ou réglez presence.identity: client sur la passerelle.",
    rejected: "La demande a été rejetée\u00a0: {why}",
    unsure: "La demande n’a peut-être pas été enregistrée. Vérifiez la liste avant de la répéter\u00a0: {why}",
  },
});

// The reasons that have a variable part. They are stored in English.
const causes = Object.entries({
  author: /^permission denied: its author (.*) may no longer command these devices/,
  empty: /^no device matches the selector (.*)/,
  denied: /^permission denied: the bridge may not write to the topics (\S+):/,
  slow: /^(\d+) devices take \S+ at (\d+) commands per second/,
  full: /^unfinished group commands would have (\d+) devices, and the limit is (\d+)/,
  lost: /^the list of devices of a group command is missing from topic (\S+)$/,
  clock: /^the bridge's clock cannot be verified/,
  earlier: /^waiting for the earlier command (\S+)$/,
  unsubscribed: /^the device is connected, but it is not ready or not subscribed to (.*)/,
});

/** @param {string} [reason] from the bridge or a gateway @returns {string} its translation, if it is a known one */
export function reasonText(reason = "") {
  for (const [key, pattern] of language.value === "en" ? [] : causes) {
    const found = pattern.exec(reason);
    if (found) return t("causes." + key, { a: found[1], b: found[2] });
  }
  return t("reasons." + reason);
}
/** @param {string} code @returns {string} why a device of a group gets no command */
export const skipText = (code) => t("skips." + code, { name: "{device}" });
