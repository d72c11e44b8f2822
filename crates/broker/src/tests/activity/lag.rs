//! The search for the next record, from which the lag in time follows.

use super::*;
use klamm_activity::NextRecord::{Dated, Deferred, NoneBefore, Unknown};
use klamm_client::admin::nodes::activity;
use klamm_client::cluster::Coordinator;
use klamm_protocol::messages::{EndTxnRequest, InitProducerIdRequest};

const TRANSACTIONAL: i16 = 0x10;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_next_record_is_neither_a_marker_nor_aborted() {
    let node =
        Single::start(&[], |settings| settings.topics = vec![topic("t", &[("retention.ms", "-1")])]).await;
    let client = node.broker.node().client(Caller::Node, "test").await.unwrap();
    let plain = BatchBuilder::new().record(100, None, None).record(-1, None, None).record(300, None, None);
    node.call(produce("t", plain.build()), 12).await;
    let topic_id = node.broker.handles.metadata.image().topics.get("t").unwrap().id;
    client.find_coordinator(Coordinator::Transaction, "x").await.unwrap();
    let init = InitProducerIdRequest::default()
        .with_transactional_id(Some(text("x")))
        .with_transaction_timeout_ms(60_000);
    // It succeeds only once the markers of the previous transaction are written.
    let next_producer = || {
        tokio::time::timeout(PATIENCE, async {
            loop {
                let response = node.call(init.clone(), 4).await;
                if response.error_code == 0 {
                    break (response.producer_id, response.producer_epoch);
                }
            }
        })
    };
    for (timestamp, commits) in [(400, false), (500, true)] {
        let (id, epoch) = next_producer().await.unwrap();
        let batch = BatchBuilder::new()
            .producer(id.0, epoch, 0)
            .attributes(TRANSACTIONAL)
            .record(timestamp, None, None);
        node.call(produce("t", batch.build()).with_transactional_id(Some(text("x"))), 12).await;
        let end = EndTxnRequest::default()
            .with_transactional_id(text("x"))
            .with_producer_id(id)
            .with_producer_epoch(epoch);
        assert_eq!(node.call(end.with_committed(commits), 5).await.error_code, 0);
    }
    next_producer().await.unwrap();

    for (partition, mut offset, expected) in [
        (0, -1, Dated(100)),
        (0, 1, Unknown),
        (0, 2, Dated(300)),
        (0, 3, Dated(500)),
        (0, 6, NoneBefore(7)),
        (0, i64::MAX, NoneBefore(i64::MAX)),
        (1, 0, Deferred),
    ] {
        // On a busy machine a search may run out of time, and is then continued.
        let found = loop {
            let query =
                Query { places: vec![(topic_id.as_u64_pair(), partition, offset)], ..Query::default() };
            match activity(&client, 1, &query).await.unwrap().unwrap().next_records.pop() {
                Some(NoneBefore(next)) if next > offset => offset = next,
                Some(found) => break found,
                None => {}
            }
        };
        assert_eq!(found, expected, "{offset}");
    }
    node.broker.end().await;
}
