"""Produces and consumes with Confluent's serializers, through topics that require a registered schema."""

import json
import os
from collections.abc import Callable
from typing import Any

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory, timestamp_pb2

KAFKA = {"bootstrap.servers": os.environ["BROKER"]}
AVRO = json.dumps({"type": "record", "name": "Reading", "fields": [{"name": "value", "type": "double"}]})
JSON = json.dumps({"title": "Reading", "type": "object", "properties": {"value": {"type": "number"}}})


def registry() -> SchemaRegistryClient:
    """Returns a client with an empty cache."""
    return SchemaRegistryClient({"url": os.environ["REGISTRY"]})


def protobuf_class() -> Any:
    """Returns the second message of a file that imports a file of its own and a well-known one."""
    place = descriptor_pb2.FileDescriptorProto(name="city/place.proto", package="city", syntax="proto3")
    place.message_type.add(name="Place").field.add(name="name", number=1, type="TYPE_STRING", label="LABEL_OPTIONAL")
    file = descriptor_pb2.FileDescriptorProto(name="reading.proto", package="city", syntax="proto3")
    file.dependency.extend([place.name, timestamp_pb2.DESCRIPTOR.name])
    file.message_type.add(name="Unused")
    fields = file.message_type.add(name="Reading").field
    fields.add(name="place", number=1, type="TYPE_MESSAGE", type_name=".city.Place", label="LABEL_OPTIONAL")
    fields.add(name="at", number=2, type="TYPE_MESSAGE", type_name=".google.protobuf.Timestamp", label="LABEL_OPTIONAL")
    pool = descriptor_pool.Default()
    pool.Add(place)
    pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("city.Reading"))


def round_trip(topic: str, serializer: Callable[..., Any], deserializer: Callable[..., Any], value: Any) -> None:
    admin = AdminClient(KAFKA)
    admin.create_topics([NewTopic(topic, 1, config={"confluent.value.schema.validation": "true"})])[topic].result()
    context = SerializationContext(topic, MessageField.VALUE, [])
    producer = Producer(KAFKA)
    errors: list[int | None] = []
    for data, headers in ((serializer(value, context), context.headers), (b"no schema", [])):
        producer.produce(topic, data, headers=headers, on_delivery=lambda e, _: errors.append(e.code() if e else None))
        producer.flush(60)
    assert errors == [None, KafkaError.INVALID_RECORD], (topic, errors)

    consumer = Consumer({**KAFKA, "group.id": topic})
    consumer.assign([TopicPartition(topic, 0, 0)])
    message = consumer.poll(60)
    assert message is not None, topic
    got = deserializer(message.value(), SerializationContext(topic, MessageField.VALUE, message.headers()))
    consumer.close()
    assert got == value, (topic, got)
    print("ok", topic)


def main() -> None:
    reading = protobuf_class()
    variants: dict[str, dict[str, Any]] = {
        "defaults": {},
        "shared-cache": {},
        "lookup": {"auto.register.schemas": False},
        "header": {"schema.id.serializer": header_schema_id_serializer},
        "lookup-header": {"auto.register.schemas": False, "schema.id.serializer": header_schema_id_serializer},
    }
    formats: dict[str, tuple[Callable[..., Any], Callable[..., Any], Any]] = {
        "avro": (lambda client, conf: AvroSerializer(client, AVRO, conf=conf), AvroDeserializer, {"value": 21.5}),
        "json": (
            lambda client, conf: JSONSerializer(JSON, client, conf=conf),
            lambda client: JSONDeserializer(None, schema_registry_client=client),
            {"value": 21.5},
        ),
        "protobuf": (
            lambda client, conf: ProtobufSerializer(reading, client, conf),
            lambda client: ProtobufDeserializer(reading, schema_registry_client=client),
            reading(place={"name": "École"}, at={"seconds": 1}),
        ),
    }
    for name, (serializer, deserializer, value) in formats.items():
        for variant, conf in variants.items():
            topic, client = f"python-{name}-{variant}", registry()
            if variant.startswith("lookup"):  # another producer registers the schema
                serializer(registry(), {})(value, SerializationContext(topic, MessageField.VALUE))
            reader = client if variant == "shared-cache" else registry()
            round_trip(topic, serializer(client, conf), deserializer(reader), value)


if __name__ == "__main__":
    main()
