// The test's plant on node-opcua. Arguments: PORT DIRECTORY FIRST_COUNT [ITEMS].
// ITEMS further variables change once a second, for the benchmark.
import {
  DataType, OPCUACertificateManager, OPCUAServer, StatusCodes, VariantArrayType, standardUnits,
} from "node-opcua";

const [port, directory, first, items = "0"] = process.argv.slice(2);
const server = new OPCUAServer({
  port: Number(port),
  host: "127.0.0.1",
  serverCertificateManager: new OPCUACertificateManager({
    rootFolder: directory,
    automaticallyAcceptUnknownCertificate: true, // as the default manager, whose folder is the user's
  }),
  userManager: { isValidUser: (user, password) => user === "operator" && password === "secret" },
});
await server.initialize();
const space = server.engine.addressSpace;
const namespace = space.registerNamespace("urn:sluice:test");
const plant = namespace.addObject({ organizedBy: space.rootFolder.objects, browseName: "Plant" });

/**
 * @param {string} browseName
 * @param {import("node-opcua").VariantOptions} value
 * @param {object} [more] further options of the variable
 */
function add(browseName, value, more = {}) {
  const options = { componentOf: plant, browseName, dataType: DataType[value.dataType], ...more };
  const variable =
    "engineeringUnitsRange" in more ? namespace.addAnalogDataItem(options) : namespace.addVariable(options);
  variable.setValueFromSource(value);
  return variable;
}

let count = Number(first);
const counter = add("Counter", { dataType: DataType.UInt32, value: count });
const celsius = { engineeringUnits: standardUnits.degree_celsius, engineeringUnitsRange: { low: 5, high: 30 } };
add("Temperature", { dataType: DataType.Double, value: 21.5 }, celsius);
add("Setpoint", { dataType: DataType.Float, value: 20 }, celsius);
const states = namespace.addEnumerationType({ browseName: "DriveState", enumeration: ["running", "tripped"] });
add("State", { dataType: DataType.Int32, value: 1 }, { dataType: states });
add("Total", { dataType: DataType.Int64, arrayType: VariantArrayType.Scalar, value: [2 ** 21, 1] });
add("Levels", { dataType: DataType.Double, arrayType: VariantArrayType.Array, value: [1.5, 2.5] }, { valueRank: 1 });
const load = Array.from({ length: Number(items) }, (_, i) =>
  add(`v${i}`, { dataType: DataType.Double, value: 0 }, { nodeId: `s=v${i}` }));

await server.start();
setInterval(() => {
  const now = new Date();
  counter.setValueFromSource({ dataType: DataType.UInt32, value: ++count }, StatusCodes.Good, now);
  console.log("count", count, now.getTime());
}, 300);
setInterval(() => {
  for (const v of load) v.setValueFromSource({ dataType: DataType.Double, value: Math.random() * 100 });
}, 1000);
