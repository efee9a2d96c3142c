// The dashboard's pages, by the first level of their path.
import "./overview/frames.js";
import { Shell } from "./shell/shell.js";
import { html, lazy, render } from "./ui/index.js";

const DevicePage = lazy(() => import("./devices/device.js"), "DevicePage");
const PlacesPage = lazy(() => import("./places/page.js"), "PlacesPage");
const DevicesPage = lazy(() => import("./devices/page.js"), "DevicesPage");

/** @type {import("./shell/shell.js").PageEntry[]} */
const pages = [
  { path: "", menu: "overview", page: lazy(() => import("./overview/page.js"), "OverviewPage") },
  { path: "devices", menu: "devices", page: DevicesPage },
  { path: "device", under: "devices", page: DevicePage },
  { path: "messages", under: "devices", page: lazy(() => import("./devices/messages.js"), "MessagesPage") },
  { path: "presence", under: "devices", page: lazy(() => import("./commands/presence.js"), "PresencePage") },
  { path: "places", menu: "places", page: PlacesPage },
  { path: "map", menu: "map", page: lazy(() => import("./map/page.js"), "MapPage") },
  { path: "alerts", menu: "alerts", page: lazy(() => import("./alerts/page.js"), "AlertsPage") },
  { path: "explore", menu: "explore", page: lazy(() => import("./explore/explore.js"), "Explore") },
  { path: "views", menu: "views", page: lazy(() => import("./views/views.js"), "Views") },
  { path: "commands", menu: "commands", page: lazy(() => import("./commands/commands.js"), "CommandsPage") },
  { path: "gateways", menu: "gateways", page: lazy(() => import("./gateways/page.js"), "GatewaysPage") },
  { path: "access", menu: "access", right: "administer", page: lazy(() => import("./access/page.js"), "AccessPage") },
  // Notifications and bookmarks link to these.
  { path: "history", page: (route) => html`<${route.query.device ? DevicePage : PlacesPage} ...${route} />` },
  { path: "found", under: "devices", page: DevicesPage },
  { path: "zones", under: "places", page: PlacesPage },
];

render(html`<${Shell} pages=${pages} login=${lazy(() => import("./access/login.js"), "Login")} />`, document.body);
