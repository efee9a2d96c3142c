// The texts of recipients and channels.
import { words } from "../ui/index.js";

const en = {
  recipients: "Recipients", recipient: "Recipient", newRecipient: "New recipient", channels: "Channels",
  channel: "Channel", newChannel: "New channel", kind: "Kind", destination: "Destination", delivery: "Delivery",
  noRecipients: "No recipients yet. A recipient is a person or a team that gets alerts and reports.",
  noChannels: "No channels yet. A channel is the mail server or the service through which recipients are reached.",
  needsChannel: "First add the mail server or the service through which this recipient is reached.",
  askAdministrator: "There is no recipient that you can choose. An administrator can add one.",
  sendAlerts: "Send alerts",
  nameHint: "A person or a team, such as Night shift.", addresses: "Email addresses", numbers: "Phone numbers",
  several: "Separate several with commas.", gets: "Alerts", onlyAbout: "Only about these devices", only: "Only:",
  levels: {
    "": "Only when a rule names it", critical: "All critical alerts",
    warning: "All warnings and critical alerts", info: "All alerts",
  },
  builtin: "Also problems of Sluice itself, such as an offline gateway", builtinToo: "problems of Sluice",
  reminder: "Reminder until acknowledged", none: "None", everySo: "Every {d}", language: "Language",
  usedBy: "Named by: {names}", limitedTo: "{name} gets only the alerts of: {select}",
  isFailing: "Messages to {name} are failing.", saved: "The recipient “{name}” is saved.",
  deleteIt: "Delete “{name}”?",
  deleted: { recipients: "It gets no more messages, even those that wait.", channels: "Its secret is deleted too." },
  file: "File", fileHelp: "It is in a file of the bridge, and is read-only here.", hidden: "Secret",
  failing: "Failing", noFailure: "No recent message", sentAt: "Sent {t}", keptAt: "Kept {t}", messages: "Messages",
  messagesTo: "Messages to {name}", messagesHelp: "The last messages that this bridge has sent since its start.",
  test: "Send a test", sending: "Sending…", testSent: "The test message to {name} was accepted.",
  testTo: "Send a test to", testNeedsAddress: "Enter the address to which the test goes.",
  accepted: "The test message was accepted.",
  trialHelp: "A trial channel sends nothing. Its recipients’ messages can be read on this page.",
  secretHidden: "It is never shown again.", secretKept: "Leave it empty to keep the saved one.",
  secretAgain: "The settings have changed, so the saved one is not kept. Enter it again.",
  kinds: {
    mail: "Mail server", twilio: "SMS (Twilio)", slack: "Slack", teams: "Microsoft Teams", webhook: "Webhook",
    pagerduty: "PagerDuty", mqtt: "MQTT", alertmanager: "Alertmanager", trial: "Trial (sends nothing)",
  },
  fields: {
    server: "Server and port", sender: "Sender address", user: "User", password: "Password", tls: "Encryption",
    account: "Account SID", token: "Auth token", number: "Sending number", hook: "Webhook URL", url: "URL",
    key: "Secret key", body: "Body", integration: "Integration key", broker: "Broker", topic: "Topic", instance: "URL",
  },
  hints: {
    url: "Write {secret} in place of a key. Otherwise the secret key is sent as a bearer token.",
    body: "Optional. By default, the alert as JSON.",
  },
  modes: { "": "Automatic", starttls: "STARTTLS", implicit: "TLS", none: "None" },
};

/** @type {typeof en} */
const fr = {
  recipients: "Destinataires", recipient: "Destinataire", newRecipient: "Nouveau destinataire", channels: "Canaux",
  channel: "Canal", newChannel: "Nouveau canal", kind: "Type", destination: "Destination", delivery: "Envoi",
  noRecipients: "Aucun destinataire. Un destinataire est une personne ou une équipe qui reçoit alertes et rapports.",
  noChannels: "Aucun canal. Un canal est le serveur de messagerie ou le service qui joint les destinataires.",
  needsChannel: "Ajoutez d’abord le serveur de messagerie ou le service qui joint ce destinataire.",
  askAdministrator: "Vous ne pouvez choisir aucun destinataire. Un administrateur peut en ajouter.",
  sendAlerts: "Envoyer les alertes",
  nameHint: "Une personne ou une équipe, par exemple Astreinte.", addresses: "Adresses e-mail",
  numbers: "Numéros de téléphone", several: "Séparez-les par des virgules.", gets: "Alertes",
  onlyAbout: "Seulement pour ces appareils", only: "Seulement\u00a0:",
  levels: {
    "": "Celles des règles qui le désignent", critical: "Toutes les alertes critiques",
    warning: "Tous les avertissements et alertes critiques", info: "Toutes les alertes",
  },
  builtin: "Aussi les problèmes de Sluice, comme une passerelle hors ligne", builtinToo: "problèmes de Sluice",
  reminder: "Rappel jusqu’à l’acquittement", none: "Aucun", everySo: "À intervalle de {d}", language: "Langue",
  usedBy: "Désigné par\u00a0: {names}", limitedTo: "{name} ne reçoit que les alertes de\u00a0: {select}",
  isFailing: "Les envois à {name} échouent.", saved: "Le destinataire «\u00a0{name}\u00a0» est enregistré.",
  deleteIt: "Supprimer «\u00a0{name}\u00a0»\u00a0?",
  deleted: { recipients: "Il ne reçoit plus rien, pas même les messages en attente.", channels: "Son secret aussi." },
  file: "Fichier", fileHelp: "Il figure dans un fichier du bridge, et est en lecture seule ici.", hidden: "Secret",
  failing: "En échec", noFailure: "Aucun message récent", sentAt: "Envoyé {t}", keptAt: "Conservé {t}",
  messages: "Messages", messagesTo: "Messages à {name}",
  messagesHelp: "Les derniers messages que ce bridge a envoyés depuis son démarrage.",
  test: "Envoyer un test", sending: "Envoi…", testSent: "Le message de test pour {name} a été accepté.",
  testTo: "Envoyer un test à", testNeedsAddress: "Saisissez l’adresse qui recevra le test.",
  accepted: "Le message de test a été accepté.",
  trialHelp: "Un canal d’essai n’envoie rien. Les messages de ses destinataires se lisent sur cette page.",
  secretHidden: "Cette valeur ne sera plus jamais affichée.",
  secretKept: "Laissez vide pour garder la valeur enregistrée.",
  secretAgain: "Les réglages ont changé\u00a0: la valeur enregistrée n’est pas conservée. Saisissez-la de nouveau.",
  kinds: {
    mail: "Serveur de messagerie", twilio: "SMS (Twilio)", slack: "Slack", teams: "Microsoft Teams", webhook: "Webhook",
    pagerduty: "PagerDuty", mqtt: "MQTT", alertmanager: "Alertmanager", trial: "Essai (n’envoie rien)",
  },
  fields: {
    server: "Serveur et port", sender: "Adresse d’expédition", user: "Utilisateur", password: "Mot de passe",
    tls: "Chiffrement", account: "SID du compte", token: "Jeton d’authentification", number: "Numéro d’expédition",
    hook: "URL du webhook", url: "URL", key: "Clé secrète", body: "Corps", integration: "Clé d’intégration",
    broker: "Broker", topic: "Topic", instance: "URL",
  },
  hints: {
    url: "Écrivez {secret} à la place d’une clé. Sinon, la clé secrète est envoyée comme jeton Bearer.",
    body: "Facultatif. Par défaut, l’alerte en JSON.",
  },
  modes: { "": "Automatique", starttls: "STARTTLS", implicit: "TLS", none: "Aucun" },
};

export const t = words({ en, fr });
