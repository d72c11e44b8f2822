"""application.py ADDRESS: writes to the topic `orders` and reads it in the group `billing`, until Ctrl-C.

It prints each acknowledged and each consumed record, and the positions at which it stops. It exits if a write fails.
"""

import itertools
import signal
import sys
import threading

from confluent_kafka import Consumer, KafkaError, KafkaException, Message, Producer

TOPIC = "orders"
PARTITIONS = 3


def describe(message: Message) -> str:
    return f"{message.partition()} {message.offset()} {(message.value() or b'').decode()}"


def send(producer: Producer, value: str) -> list[str]:
    """Writes a record to each partition."""
    results: list[tuple[KafkaError | None, Message]] = []
    for partition in range(PARTITIONS):
        producer.produce(TOPIC, value, partition=partition, on_delivery=lambda error, one: results.append((error, one)))
    producer.flush()
    for error, _ in results:
        if error:
            raise KafkaException(error)
    return [describe(message) for _, message in results]


def transact(producer: Producer, number: int) -> list[str]:
    """Returns the committed records. Every third transaction is aborted."""
    producer.begin_transaction()
    records = send(producer, f"transaction-{number}")
    if number % 3 == 0:
        producer.abort_transaction()
        return []
    producer.commit_transaction()
    return records


def main(address: str) -> None:
    stopping = threading.Event()
    signal.signal(signal.SIGINT, lambda *_: stopping.set())
    common = {"bootstrap.servers": address, "log_level": "0", "reconnect.backoff.max.ms": "1000"}
    plain = Producer({**common, "enable.idempotence": True})
    transactional = Producer({**common, "transactional.id": "shop"})
    transactional.init_transactions()
    consumer = Consumer({**common, "group.id": "billing", "auto.offset.reset": "earliest"})
    consumer.subscribe([TOPIC])
    unread: set[str] = set()
    for number in itertools.count():
        if not stopping.is_set():
            for record in transact(transactional, number) + send(plain, f"plain-{number}"):
                unread.add(record)
                print("acknowledged", record, flush=True)
        elif not unread:
            break
        for message in consumer.consume(1000, 0.1):
            if message.error():
                raise KafkaException(message.error())
            unread.discard(describe(message))
            print("consumed", describe(message), flush=True)
    for position in consumer.position(consumer.assignment()):
        print("stopped", position.partition, position.offset, "billing")
    consumer.close()


if __name__ == "__main__":
    main(sys.argv[1])
