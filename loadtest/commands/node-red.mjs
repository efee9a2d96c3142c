// Runs Node-RED with MQTT nodes that echo water/#. Arguments: PORT DIRECTORY, which has the file `password`.
// The settings are those with which the editor creates the nodes. Two of them overlap on one MQTT 5 connection.
import { readFileSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import runtime from "@node-red/runtime";
import util from "@node-red/util";

const [port, userDir] = process.argv.slice(2);
const login = { user: "flows", password: readFileSync(`${userDir}/password`, "utf8").trim() };
const brokers = [4, 5].map((protocolVersion) => ({
  id: `v${protocolVersion}`, type: "mqtt-broker", broker: "127.0.0.1", port, protocolVersion, clientid: "",
  autoConnect: true, keepalive: 60, cleansession: true, autoUnsubscribe: true,
}));
const echoes = [["v4", "v4", "water/#"], ["v5-all", "v5", "water/#"], ["v5-levels", "v5", "water/+/level"]]
  .flatMap(([name, broker, topic]) => [
    { id: `in-${name}`, z: "tab", type: "mqtt in", broker, topic, qos: "2", datatype: "auto-detect", nl: false,
      rap: true, rh: 0, x: 0, y: 0, wires: [[`out-${name}`]] },
    { id: `out-${name}`, z: "tab", type: "mqtt out", broker, topic: `echo/${name}`, x: 0, y: 0, wires: [] },
  ]);
writeFileSync(`${userDir}/flows.json`, JSON.stringify([{ id: "tab", type: "tab" }, ...brokers, ...echoes]));
writeFileSync(`${userDir}/flows_cred.json`, JSON.stringify({ v4: login, v5: login }));

const settings = {
  userDir, flowFile: "flows.json", credentialSecret: false, httpAdminRoot: false, httpNodeRoot: false,
  nodesDir: fileURLToPath(new URL("network", import.meta.url)), telemetry: { enabled: false },
  externalModules: { autoInstall: false, palette: { allowInstall: false } },
};
util.init(settings);
runtime.init(settings);
await runtime.start();
