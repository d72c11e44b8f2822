use std::time::Duration;

use klamm::embedded::{EmbeddedBroker, Error};
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use rdkafka::{ClientConfig, Message};

#[test]
fn billing_receives_an_order() -> Result<(), Error> {
    // The broker stops and deletes its data when it is dropped.
    let broker = EmbeddedBroker::builder().topic("orders", 3).start()?;
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", broker.bootstrap_servers());

    let producer: BaseProducer = config.create()?;
    producer.send(BaseRecord::to("orders").key("o-1").payload("apples")).map_err(|(error, _)| error)?;
    producer.flush(Duration::from_secs(60))?;

    config.set("group.id", "billing").set("auto.offset.reset", "earliest");
    let consumer: BaseConsumer = config.create()?;
    consumer.subscribe(&["orders"])?;
    // A poll also returns without a record when the group rebalances.
    let order = (0..60).find_map(|_| consumer.poll(Duration::from_secs(1))).ok_or("no order arrived")??;

    assert_eq!(order.payload(), Some("apples".as_bytes()));
    Ok(())
}
