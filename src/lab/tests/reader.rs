//! The reader of `klamm dump`, `klamm sql`, seeds and the lab, on a log that changes.

use crate::faults::rule::Event;
use crate::lab::Lab;
use crate::lab::cluster::Plan;
use klamm_base::testing::PATIENCE;
use klamm_metadata::command::NewTopic;
use klamm_tools::seed::read::{Reader, extents};
use klamm_tools::seed::record::Record;
use klamm_tools::seed::write;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_that_are_deleted_before_they_are_read_are_not_skipped() {
    let lab = Lab::new(crate::logging::LogLevels::default()).expect("a lab");
    let topics = vec![NewTopic { partitions: 1, ..NewTopic::with_defaults("t".to_owned()) }];
    let cluster = lab.create(None, Plan { nodes: 1, topics, ..Plan::default() }).await.expect("a cluster");
    let client = &cluster.client().await.expect("a client");
    write::produce(client, "t", vec![Record::default(); 3], cluster.now().1, PATIENCE)
        .await
        .expect("records");
    for before in [2, 3] {
        let extent = extents(client, "t").await.expect("offsets").remove(0);
        let event = Event::parse(&format!("delete-records topic=t before={before}")).expect("an event");
        cluster.run_event(&event).await.expect("a deletion");
        let read = Reader::open(client, &extent).await.expect("a reader").next().await;
        let error = read.map(|record| record.map(|record| record.offset)).expect_err("a gap").to_string();
        assert!(error.contains(&format!("at offset {} of 3: records were deleted", extent.start)), "{error}");
    }
    assert!(lab.delete(&cluster.name).await);
}
