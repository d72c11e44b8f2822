"""The serializers of confluent-kafka-python. ../setup describes the arguments."""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaException, Producer, TopicPartition
from confluent_kafka.schema_registry import Schema, SchemaReference, SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory

ACTION, FORMAT, BOOTSTRAP, URL, *ARGUMENTS = sys.argv[1:]
REGISTRY = SchemaRegistryClient({"url": URL})


def order_schema(version: str) -> Schema:
    """Returns a version in Avro or JSON Schema, and registers the schema that it refers to."""
    kind, name = ("AVRO", "shop.Customer") if FORMAT == "avsc" else ("JSON", "customer.json")
    customer = Schema(Path(f"customer.{FORMAT}").read_text(), kind)
    REGISTRY.register_schema("python-customer", customer)
    reference = SchemaReference(name, "python-customer", REGISTRY.lookup_schema("python-customer", customer).version)
    return Schema(Path(f"order-{version}.{FORMAT}").read_text(), kind, [reference])


def order_class(version: str) -> Any:
    pool = descriptor_pool.DescriptorPool()
    for file in descriptor_pb2.FileDescriptorSet.FromString(Path(f"order-{version}.pb").read_bytes()).file:
        pool.Add(file)
    return message_factory.GetMessageClass(pool.FindMessageTypeByName("shop.Order"))


def serialize(version: str, record: str, context: SerializationContext) -> bytes:
    if FORMAT == "avsc":
        return AvroSerializer(REGISTRY, order_schema(version))(json.loads(record), context)
    if FORMAT == "json":
        return JSONSerializer(order_schema(version), REGISTRY)(json.loads(record), context)
    order = order_class(version)
    return ProtobufSerializer(order, REGISTRY)(json_format.Parse(record, order()), context)


def deserializer() -> Callable[[bytes, SerializationContext], Any]:
    if FORMAT == "avsc":
        return AvroDeserializer(REGISTRY, order_schema("2"))
    if FORMAT == "json":
        return JSONDeserializer(order_schema("2"), schema_registry_client=REGISTRY)
    deserialize = ProtobufDeserializer(order_class("2"), schema_registry_client=REGISTRY)
    return lambda value, context: json_format.MessageToDict(deserialize(value, context))


def write(topic: str, *records: str) -> None:
    producer = Producer({"bootstrap.servers": BOOTSTRAP})
    for version, record in zip(records[::2], records[1::2], strict=False):
        try:
            value = serialize(version, record, SerializationContext(topic, MessageField.VALUE))
        except SchemaRegistryError as error:
            print("refused", error.http_status_code)
            continue
        producer.produce(topic, value, on_delivery=lambda error, _: print(error or "written"))
        producer.flush()


def read(count: str, *topics: str) -> None:
    deserialize = deserializer()
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "python", "fetch.wait.max.ms": 100})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING) for topic in topics])
    for message in consumer.consume(int(count)):
        if message.error():
            raise KafkaException(message.error())
        print(json.dumps(deserialize(message.value(), SerializationContext(message.topic(), MessageField.VALUE))))
    consumer.close()


{"write": write, "read": read}[ACTION](*ARGUMENTS)
