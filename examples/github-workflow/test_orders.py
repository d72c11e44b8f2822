import os
from contextlib import closing

from confluent_kafka import Consumer, Producer


def test_billing_receives_an_order() -> None:
    connection = {"bootstrap.servers": os.environ["BOOTSTRAP_SERVERS"]}
    producer = Producer(connection)
    producer.produce("orders", "apples")
    producer.flush(60)

    with closing(Consumer({**connection, "group.id": "billing", "auto.offset.reset": "earliest"})) as consumer:
        consumer.subscribe(["orders"])
        order = consumer.poll(60)

    assert order is not None
    assert order.value() == b"apples"
