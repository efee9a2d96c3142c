// The texts of scheduled reports.
import { words } from "../ui/index.js";

const en = {
  reports: "Reports", report: "Report", newReport: "New report", mailIt: "Mail regularly",
  none: "No reports yet. A report mails a table or a saved view every day, week or month.",
  noHistory: "Reports need a history, and this bridge keeps none.",
  content: "Content", aTable: "A table of a measure", theView: "View: {name}", choose: "Choose…",
  show: "Show", shows: {
    "": "What suits the measure", consumption: "Consumption", average: "Average", total: "Sum of the devices",
    states: "Time in each state",
  },
  by: "One line for", bys: {
    device: "Each device", innermost: "Each building or street", place: "Each main place", "": "All together",
  },
  byHints: {
    innermost: "The innermost place of each device.",
    place: "The places one level below the selection, such as districts.",
  },
  compare: "Compare with", compares: {
    "": "Nothing", previous: "The period before", day: "A day earlier", week: "A week earlier",
    month: "A month earlier", year: "A year earlier",
  },
  every: "Sent", everys: { day: "Every day", week: "Every Monday", month: "Every month" },
  covers: { day: "Covers the day before.", week: "Covers the week before.", month: "On the 1st, for last month." },
  whens: { day: "Every day at {at}", week: "Mondays at {at}", month: "On the 1st at {at}" },
  at: "At", zone: "Time zone", format: "File", language: "Language", to: "Send to", sentTo: "To {names}",
  chooseRecipient: "Choose at least one recipient.", saved: "The report “{name}” is scheduled.",
  owner: "belongs to {owner}", takeOver: "Become its owner",
  ownedBy: "It has what {owner} may see. It would then have what you may see.",
  preview: "Preview", building: "Preparing…", download: "Download the file", sendNow: "Send now",
  wasSent: "The report “{name}” was sent.", pause: "Pause", resume: "Resume", paused: "Paused", next: "Next: {t}",
  last: "Last run", notYet: "Not sent yet", earlier: "Earlier runs",
  states: { sent: "Sent", sending: "Sending", retrying: "Retrying", failed: "Failed", missed: "Missed" },
  deleteIt: "Delete the report “{name}”?", deleted: "It is no longer sent.",
};

/** @type {typeof en} */
const fr = {
  reports: "Rapports", report: "Rapport", newReport: "Nouveau rapport", mailIt: "Envoyer régulièrement",
  none: "Aucun rapport. Un rapport envoie un tableau ou une vue par e-mail, chaque jour, semaine ou mois.",
  noHistory: "Les rapports demandent un historique, et ce bridge n’en conserve pas.",
  content: "Contenu", aTable: "Le tableau d’une grandeur", theView: "Vue\u00a0: {name}", choose: "Choisir…",
  show: "Afficher", shows: {
    "": "Selon la grandeur", consumption: "Consommation", average: "Moyenne", total: "Somme des appareils",
    states: "Durée de chaque état",
  },
  by: "Une ligne pour", bys: {
    device: "Chaque appareil", innermost: "Chaque bâtiment ou rue", place: "Chaque lieu principal", "": "L’ensemble",
  },
  byHints: {
    innermost: "Le lieu le plus précis de chaque appareil.",
    place: "Les lieux situés juste sous la sélection, comme les quartiers.",
  },
  compare: "Comparer avec", compares: {
    "": "Rien", previous: "La période précédente", day: "Un jour plus tôt", week: "Une semaine plus tôt",
    month: "Un mois plus tôt", year: "Un an plus tôt",
  },
  every: "Envoi", everys: { day: "Chaque jour", week: "Chaque lundi", month: "Chaque mois" },
  covers: { day: "Couvre la veille.", week: "Couvre la semaine précédente.", month: "Le 1er, pour le mois précédent." },
  whens: { day: "Chaque jour à {at}", week: "Le lundi à {at}", month: "Le 1er à {at}" },
  at: "À", zone: "Fuseau horaire", format: "Fichier", language: "Langue", to: "Envoyer à", sentTo: "À {names}",
  chooseRecipient: "Choisissez au moins un destinataire.", saved: "Le rapport «\u00a0{name}\u00a0» est planifié.",
  owner: "appartient à {owner}", takeOver: "En devenir propriétaire",
  ownedBy: "Il contient ce que {owner} peut voir. Il contiendrait alors ce que vous pouvez voir.",
  preview: "Aperçu", building: "Préparation…", download: "Télécharger le fichier", sendNow: "Envoyer maintenant",
  wasSent: "Le rapport «\u00a0{name}\u00a0» a été envoyé.", pause: "Suspendre", resume: "Reprendre", paused: "Suspendu",
  next: "Prochain\u00a0: {t}", last: "Dernier envoi", notYet: "Pas encore envoyé", earlier: "Envois précédents",
  states: { sent: "Envoyé", sending: "En cours", retrying: "Nouvel essai", failed: "Échec", missed: "Manqué" },
  deleteIt: "Supprimer le rapport «\u00a0{name}\u00a0»\u00a0?", deleted: "Il n’est plus envoyé.",
};

export const t = words({ en, fr });
