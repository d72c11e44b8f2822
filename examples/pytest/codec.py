import json

from confluent_kafka.schema_registry import SchemaRegistryClient
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.serialization import MessageField, SerializationContext

SCHEMA = {
    "type": "record",
    "name": "Order",
    "fields": [{"name": "item", "type": "string"}, {"name": "quantity", "type": "int"}],
}
CONTEXT = SerializationContext("orders", MessageField.VALUE)


class Codec:
    def __init__(self, registry_url: str = "http://localhost:8081") -> None:
        registry = SchemaRegistryClient({"url": registry_url})
        self.serializer = AvroSerializer(registry, json.dumps(SCHEMA))
        self.deserializer = AvroDeserializer(registry)

    def encode(self, order: object) -> bytes:
        return bytes(self.serializer(order, CONTEXT))

    def decode(self, value: bytes | None) -> object:
        return self.deserializer(value, CONTEXT)
