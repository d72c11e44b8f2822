import sys

from codec import Codec
from confluent_kafka import KafkaError, KafkaException, Message, Producer

SETTINGS = {"client.id": "shop", "enable.idempotence": True}


def report(error: KafkaError | None, record: Message) -> None:
    if error:
        raise KafkaException(error)
    print(f"stored in partition {record.partition()} at offset {record.offset()}")


def place_order(servers: str, codec: Codec, item: str, quantity: int) -> None:
    producer = Producer({"bootstrap.servers": servers, **SETTINGS})
    value = codec.encode({"item": item, "quantity": quantity})
    producer.produce("orders", key=item, value=value, on_delivery=report)
    producer.flush()


if __name__ == "__main__":
    place_order("localhost:9092", Codec(), sys.argv[1], int(sys.argv[2]))
