// Registers, encodes and decodes with @kafkajs/confluent-schema-registry. A second client must fetch the schema.
import assert from "node:assert/strict";
import { SchemaRegistry } from "@kafkajs/confluent-schema-registry";

const client = () => new SchemaRegistry({ host: process.env.REGISTRY });

/** @type {Record<string, (type: string) => string>} a schema whose field "value" has a type, by format */
const schemas = {
  AVRO: (type) => JSON.stringify({ type: "record", namespace: "city", name: "R", fields: [{ name: "value", type }] }),
  PROTOBUF: (type) => `syntax = "proto3"; package city; message R { ${type} value = 1; }`,
  JSON: (type) => JSON.stringify({ type: "object", properties: { value: { type: type.replace("double", "number") } } }),
};

async function main() {
  for (const [type, schemaOf] of Object.entries(schemas)) {
    const subject = `kafkajs-${type}-value`, schema = { type, schema: schemaOf("double") };
    const { id } = await client().register(schema, { subject });
    assert.deepEqual(await client().register(schema, { subject }), { id });
    assert.equal(await client().getLatestSchemaId(subject), id);
    assert.equal(await client().getRegistryIdBySchema(subject, schema), id);
    assert.equal((await client().decode(await client().encode(id, { value: 21.5 }))).value, 21.5);
    await assert.rejects(client().register({ type, schema: schemaOf("string") }, { subject }), /incompatible.*value/);
    console.log("ok", subject);
  }
}

await main();
