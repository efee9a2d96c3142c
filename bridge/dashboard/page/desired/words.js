import { words } from "../ui/index.js";

export const t = words({
  en: {
    title: "Desired values", desired: "Desired", reported: "Reported", difference: "Difference", author: "Set by",
    differing: "Devices that differ", selections: "Selectors", noneDiffer: "No device differs from its desired values.",
    noMatch: "No device is in this state.", allDiffering: "All that differ",
    noSelections: "No selector has desired values.", order: "A later row overrides an earlier one.",
    set: "Set desired values", setFor: ["Save for {n} device", "Save for {n} devices"],
    values: "Values", valuesHint: "One on each line, such as brightness = 80. Remove a line to stop managing its value.",
    ownHint: "These override the values of selectors.", laterDevices: "They also apply to devices that match later.",
    badLine: "Write “{line}” as name = value.", none: "This device has no desired values.", own: "set for this device",
    deleteTitle: "Delete the desired values of {name}?", deleteQuestion: "The devices keep the values that they have.",
    paused: "A restore has paused the desired values. None is sent to a device.", resume: "Resume",
    resumeQuestion: "All devices that differ get their desired values. First repeat the changes made after the backup.",
    attempts: ["{n} command sent", "{n} commands sent"],
    states: {
      "in-sync": "In sync", pending: "On its way", differs: "Differs", failed: "Failed", unsupported: "Not supported",
      unreachable: "Unreachable",
    },
    hints: {
      "in-sync": "The device has reported all desired values.", pending: "Its gateway does not have the values yet.",
      differs: "The device has not reported the desired values.", failed: "Save the values again to retry.",
      unsupported: "The device has no shadow, and no profile maps the value.",
      unreachable: "No gateway can send commands to the device.",
    },
  },
  fr: {
    title: "Valeurs souhaitées", desired: "Souhaitée", reported: "Signalée", difference: "Écart", author: "Définies par",
    differing: "Appareils en écart", selections: "Sélecteurs",
    noneDiffer: "Aucun appareil ne s’écarte de ses valeurs souhaitées.",
    noMatch: "Aucun appareil n’est dans cet état.", allDiffering: "Tous les écarts",
    noSelections: "Aucun sélecteur n’a de valeurs souhaitées.", order: "Une ligne l’emporte sur les précédentes.",
    set: "Définir des valeurs", setFor: ["Enregistrer pour {n} appareil", "Enregistrer pour {n} appareils"],
    values: "Valeurs", valuesHint: "Une par ligne, comme brightness = 80. Retirez une ligne pour ne plus gérer sa valeur.",
    ownHint: "Elles l’emportent sur celles des sélecteurs.",
    laterDevices: "Elles s’appliquent aussi aux appareils qui correspondront plus tard.",
    badLine: "Écrivez «\u00a0{line}\u00a0» sous la forme nom = valeur.", none: "Cet appareil n’a pas de valeurs souhaitées.",
    own: "définie pour cet appareil", deleteTitle: "Supprimer les valeurs souhaitées de {name}\u00a0?",
    deleteQuestion: "Les appareils gardent leurs valeurs actuelles.",
    paused: "Une restauration a suspendu les valeurs souhaitées. Aucune n’est envoyée.", resume: "Reprendre",
    resumeQuestion: "Tous les appareils en écart recevront leurs valeurs souhaitées. " +
      "Refaites d’abord les modifications postérieures à la sauvegarde.",
    attempts: ["{n} commande envoyée", "{n} commandes envoyées"],
    states: {
      "in-sync": "Conforme", pending: "En route", differs: "En écart", failed: "Échec", unsupported: "Non pris en charge",
      unreachable: "Injoignable",
    },
    hints: {
      "in-sync": "L’appareil a signalé toutes les valeurs souhaitées.", pending: "Sa passerelle n’a pas encore les valeurs.",
      differs: "L’appareil n’a pas signalé les valeurs souhaitées.", failed: "Enregistrez de nouveau pour réessayer.",
      unsupported: "L’appareil n’a pas de shadow, et aucun profil ne traite cette valeur.",
      unreachable: "Aucune passerelle ne peut envoyer de commandes à l’appareil.",
    },
  },
});
