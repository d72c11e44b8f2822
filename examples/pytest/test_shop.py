import pytest
from codec import Codec
from shop import place_order

from klamm import Kafka


@pytest.mark.kafka(topics=["orders:3"])
def test_a_lost_response_does_not_duplicate_the_order(kafka: Kafka) -> None:
    codec = Codec(kafka.schema_registry_url)
    fault = kafka.fault("Produce topic=orders after cut")

    place_order(kafka.bootstrap_servers, codec, "apples", 3)

    assert fault.hits() == 1
    orders = [codec.decode(record.value) for record in kafka.records("orders")]
    assert orders == [{"item": "apples", "quantity": 3}]
