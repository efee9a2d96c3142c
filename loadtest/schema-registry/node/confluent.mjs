// Serializes with @confluentinc/schemaregistry, and deserializes with a second client that must fetch the schema.
import assert from "node:assert/strict";
import sr from "@confluentinc/schemaregistry";
import { create, createFileRegistry } from "@bufbuild/protobuf";
import { FileDescriptorProtoSchema, TimestampSchema } from "@bufbuild/protobuf/wkt";

const client = () => new sr.SchemaRegistryClient({ baseURLs: [process.env.REGISTRY] });
const { VALUE } = sr.SerdeType;

/** Returns the descriptor of a message that imports a well-known type. */
function readingDescriptor() {
  const file = create(FileDescriptorProtoSchema, {
    name: "reading.proto", package: "city", syntax: "proto3", dependency: ["google/protobuf/timestamp.proto"],
    messageType: [{
      name: "Reading",
      field: [
        { name: "value", jsonName: "value", number: 1, type: 1, label: 1 },
        { name: "at", jsonName: "at", number: 2, type: 11, label: 1, typeName: ".google.protobuf.Timestamp" },
      ],
    }],
  });
  return createFileRegistry(file, () => TimestampSchema.file).getMessage("city.Reading");
}

async function main() {
  const descriptor = readingDescriptor();
  // The client registers nothing by default.
  const config = () => ({ autoRegisterSchemas: true });
  const protobuf = new sr.ProtobufSerializer(client(), VALUE, config());
  protobuf.registry.add(descriptor);
  for (const [format, serializer, Deserializer, value] of [
    ["avro", new sr.AvroSerializer(client(), VALUE, config()), sr.AvroDeserializer, { value: 21.5 }],
    ["json", new sr.JsonSerializer(client(), VALUE, config()), sr.JsonDeserializer, { value: 21.5 }],
    ["protobuf", protobuf, sr.ProtobufDeserializer, create(descriptor, { value: 21.5 })],
  ]) {
    const topic = "confluent-js-" + format, data = await serializer.serialize(topic, value);
    assert.equal((await new Deserializer(client(), VALUE, {}).deserialize(topic, data)).value, 21.5);

    const lookup = new serializer.constructor(client(), VALUE, {});
    lookup.registry?.add(descriptor);
    assert.deepEqual(await lookup.serialize(topic, value), data);

    // With the GUID in a header, which the serializer takes from the response to a registration or a lookup.
    for (const options of [config(), {}]) {
      const headers = {}, schemaIdSerializer = sr.HeaderSchemaIdSerializer;
      const byGuid = new serializer.constructor(client(), VALUE, { ...options, schemaIdSerializer });
      byGuid.registry?.add(descriptor);
      const bare = await byGuid.serialize(topic, value, headers);
      assert.equal(headers[sr.VALUE_SCHEMA_ID_HEADER][0], 1);
      assert.equal((await new Deserializer(client(), VALUE, {}).deserialize(topic, bare, headers)).value, 21.5);
    }
    assert.deepEqual(await client().getAllVersions(topic + "-value"), [1]);
    console.log("ok", topic);
  }
}

await main();
