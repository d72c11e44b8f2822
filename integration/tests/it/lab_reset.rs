//! Members of a group that a reset of the lab has removed. `clients.rs` has the same with real clients.

use std::process::Command;

use integration::cluster::PATIENCE;
use integration::cluster::client::Routes;
use integration::{Klamm, binary, http, until};
use kafka_protocol::ResponseError;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::{GroupId, OffsetCommitRequest, TopicName};
use serde_json::json;

/// Creates a cluster in the lab, and returns its bootstrap address.
pub(super) fn create_cluster(klamm: &Klamm, name: &str) -> String {
    let cluster = json!({"name": name, "keep": true});
    let created = http::call("POST", &format!("{}/lab/clusters", klamm.admin_url()), Some(&cluster));
    let cluster = created.expect("an answer of the lab").success().json();
    cluster["bootstrap_servers"].as_str().expect("an address").to_owned()
}

/// After ILLEGAL_GENERATION, librdkafka 2.0 commits its position from before the reset, and then skips records.
#[test]
fn a_commit_from_before_a_reset_gets_unknown_member_id_in_every_version() {
    let klamm = Klamm::spawn(&["--lab"]);
    let bootstrap = create_cluster(&klamm, "c");
    let routes = || Routes::new(vec![bootstrap.clone()]);
    routes().create_topic("t", 1, 1, &[]);
    for event in ["snapshot", "reset"] {
        let at = klamm.admin_url().trim_start_matches("http://");
        let status = Command::new(binary()).args(["lab", event, "c", "--at", at]).status();
        assert!(status.expect("klamm can be started").success(), "{event}");
    }
    let topic = OffsetCommitRequestTopic::default()
        .with_name(TopicName("t".into()))
        .with_partitions(vec![OffsetCommitRequestPartition::default().with_committed_offset(200)]);
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId("g".into()))
        .with_member_id("member".into())
        .with_generation_id_or_member_epoch(1)
        .with_topics(vec![topic]);
    for version in 2..=9 {
        let error = until("a loaded coordinator", PATIENCE, || {
            let response = routes().coordinator("g").ok()?.call(version, &request).ok()?;
            let error = ResponseError::try_from_code(response.topics[0].partitions[0].error_code);
            error.is_none_or(|error| !error.is_retriable()).then_some(error)
        });
        assert_eq!(error, Some(ResponseError::UnknownMemberId), "version {version}");
    }
}
