// Components of the areas that are loaded at their first use.
import { lazy } from "./ui/index.js";

export const AlertTable = lazy(() => import("./alerts/table.js"), "AlertTable");
export const CommandDialog = lazy(() => import("./commands/dialog.js"), "CommandDialog");
export const DeviceCommands = lazy(() => import("./commands/device.js"), "DeviceCommands");
export const PresenceCounts = lazy(() => import("./commands/presence.js"), "PresenceCounts");
export const History = lazy(() => import("./explore/history.js"), "History");
