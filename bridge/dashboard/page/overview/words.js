import { words } from "../ui/index.js";

export const t = words({
  en: {
    title: "Overview", alerts: "Alerts", gateways: "Gateways", messages: "Readings", places: "Places", map: "Map",
    noAlerts: "No alerts", alertsUnknown: "Unknown", active: "{n} firing", open: "{n} unacknowledged",
    unseen: "{n} ended unseen",
    allAcknowledged: "All acknowledged or silenced", outdated: "Possibly outdated", noRules: "No alert rules",
    rules: "All rules are evaluated", allReporting: "None inactive", online: "{n} of {of} online",
    noGateways: "None yet", unknown: "{n} in an unknown state",
    backlog: ["{n} record waiting", "{n} records waiting"], noBacklog: "No backlog",
    down: "{n} offline or with an alarm", rate: "{n} per second", allDecoded: "All messages recognised",
    unrecognised: ["{n} unrecognised message", "{n} unrecognised messages"],
    partial: ["{n} message used only in part", "{n} messages used only in part"],
    mappingsError: "The changed mappings were not loaded",
    todo: {
      conflicting: ["{n} device in conflict", "{n} devices in conflict"],
      clock: ["{n} wrong clock", "{n} wrong clocks"], new: ["{n} new device", "{n} new devices"],
      expected: ["{n} expected device", "{n} expected devices"],
    },
    allPlaces: "All {n} places", unplaced: "Devices without a place", all: "Show all {n}",
    latest: "Latest readings", filter: "Filter", noneMatch: "No matching readings.",
    empty: "Waiting for the first readings. They appear here as soon as a device publishes a number or a JSON " +
      "object, on any topic.",
    emptyUnrecognised: "Messages are arriving, but none could be decoded yet.", seeWhy: "See why",
  },
  fr: {
    title: "Vue d’ensemble", alerts: "Alertes", gateways: "Passerelles", messages: "Mesures", places: "Lieux",
    map: "Carte", noAlerts: "Aucune alerte", alertsUnknown: "État inconnu", active: "{n} en cours",
    unseen: ["{n} terminée sans être vue", "{n} terminées sans être vues"],
    open: ["{n} non acquittée", "{n} non acquittées"], allAcknowledged: "Toutes acquittées ou en sourdine",
    outdated: "Liste peut-être périmée", noRules: "Aucune règle d’alerte", rules: "Toutes les règles sont évaluées",
    allReporting: "Aucun inactif", online: "{n} sur {of} en ligne", noGateways: "Aucune",
    unknown: "{n} dans un état inconnu",
    backlog: ["{n} message en attente", "{n} messages en attente"], noBacklog: "Rien en attente",
    down: "{n} hors ligne ou en alarme", rate: "{n} par seconde", allDecoded: "Tous les messages sont reconnus",
    unrecognised: ["{n} message non reconnu", "{n} messages non reconnus"],
    partial: ["{n} message utilisé en partie", "{n} messages utilisés en partie"],
    mappingsError: "Les mappings modifiés n’ont pas été chargés",
    todo: {
      conflicting: ["{n} appareil en conflit", "{n} appareils en conflit"],
      clock: ["{n} horloge fausse", "{n} horloges fausses"], new: ["{n} nouvel appareil", "{n} nouveaux appareils"],
      expected: ["{n} appareil attendu", "{n} appareils attendus"],
    },
    allPlaces: "Les {n} lieux", unplaced: "Appareils sans lieu", all: "Afficher les {n}",
    latest: "Dernières mesures", filter: "Filtrer", noneMatch: "Aucune mesure correspondante.",
    empty: "En attente des premières mesures. Elles apparaissent ici dès qu’un appareil publie un nombre ou un " +
      "objet JSON, sur n’importe quel topic.",
    emptyUnrecognised: "Des messages arrivent, mais aucun n’a encore pu être décodé.", seeWhy: "Voir pourquoi",
  },
});
