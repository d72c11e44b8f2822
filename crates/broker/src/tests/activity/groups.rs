//! Events, errors and lag of groups, and the history of throughput.

use kafka_protocol::messages::AlterShareGroupOffsetsRequest;
use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::streams_group_heartbeat_request::{Subtopology, Topology};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;

use super::*;
use klamm_activity::{GroupHistory, SAMPLE_INTERVAL_MS};
use klamm_base::types::TopicPartition;
use klamm_client::cluster::Coordinator;
use klamm_client::groups::{self, CommittedPosition, Committer};
use klamm_protocol::messages::{
    ConsumerGroupHeartbeatRequest, JoinGroupRequest, LeaveGroupRequest, OffsetCommitRequest,
    ShareGroupHeartbeatRequest, StreamsGroupHeartbeatRequest, SyncGroupRequest,
};
use klamm_server::exporter::sampler::{self, ActivitySampler};

/// Subscription to `order`, and assignment of its partitions 0 and 1, in version 0 of the consumer protocol.
const SUBSCRIPTION: &[u8] = b"\0\0\0\0\0\x01\0\x05order\xff\xff\xff\xff";
const ASSIGNMENT: &[u8] = b"\0\0\0\0\0\x01\0\x05order\0\0\0\x02\0\0\0\0\0\0\0\x01\xff\xff\xff\xff";

async fn coordinating(config: &[(&str, &str)]) -> (Single, Arc<Client>) {
    let node = Single::start(config, |_| {}).await;
    let client = node.broker.node().client(Caller::Node, "test").await.unwrap();
    client.find_coordinator(Coordinator::Group, GROUP).await.unwrap();
    groups::committed(&client, GROUP).await.unwrap();
    (node, client)
}

fn join(assignor: &str, session_timeout_ms: i32) -> JoinGroupRequest {
    let protocol =
        JoinGroupRequestProtocol::default().with_name(text(assignor)).with_metadata(SUBSCRIPTION.into());
    JoinGroupRequest::default()
        .with_group_id(text(GROUP))
        .with_protocol_type(text("consumer"))
        .with_protocols(vec![protocol])
        .with_session_timeout_ms(session_timeout_ms)
        .with_rebalance_timeout_ms(300_000)
}

fn group<'a>(report: &'a Report, id: &str) -> &'a GroupHistory {
    report.groups.iter().find(|group| group.group == id).unwrap()
}

fn events(report: &Report, id: &str) -> Vec<String> {
    group(report, id).events.iter().map(|one| format!("{}: {}", one.event, one.cause)).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_classic_group_has_a_timeline_and_explained_errors() {
    let (node, _) = coordinating(&[("group.min.session.timeout.ms", "10")]).await;
    node.call(join("range", 5), 9).await;
    node.refusal("INVALID_SESSION_TIMEOUT", &["of 5 ms", "between 10 ", "1800000"]).await;
    let member_id = node.call(join("range", 60_000), 9).await.member_id;
    node.call(join("range", 60_000).with_member_id(member_id.clone()).with_reason(Some(text("started"))), 9)
        .await;
    let assignment = SyncGroupRequestAssignment::default()
        .with_member_id(member_id.clone())
        .with_assignment(ASSIGNMENT.into());
    let sync = SyncGroupRequest::default()
        .with_group_id(text(GROUP))
        .with_generation_id(1)
        .with_member_id(member_id.clone());
    node.call(sync.with_assignments(vec![assignment]), 4).await;
    assert_eq!(group(&node.report().await, GROUP).subscriptions, ["order"]);
    node.call(join("sticky", 60_000), 9).await;
    node.refusal("INCONSISTENT_GROUP_PROTOCOL", &["partition.assignment.strategy"]).await;

    let reason = Some(text("consumer poll timeout has expired."));
    let leaving = MemberIdentity::default().with_member_id(member_id.clone()).with_reason(reason);
    node.call(LeaveGroupRequest::default().with_group_id(text(GROUP)).with_members(vec![leaving]), 5).await;
    let partitions = vec![OffsetCommitRequestPartition::default()];
    let topics =
        vec![OffsetCommitRequestTopic::default().with_name(text("orders")).with_partitions(partitions)];
    let (group_id, member_id) = (GROUP.to_owned(), member_id.to_string());
    node.call(
        OffsetCommitRequest::default()
            .with_group_id(GroupId(group_id.into()))
            .with_member_id(member_id.into())
            .with_generation_id_or_member_epoch(1)
            .with_topics(topics),
        8,
    )
    .await;
    assert_eq!(node.refusal("UNKNOWN_MEMBER_ID", &["not committed"]).await.group.as_deref(), Some(GROUP));

    node.call(join("range", 50), 3).await;
    let report = node.report_with(|report| events(report, GROUP).len() == 13).await;
    let expected = [
        "Member joined: started",
        "Rebalance started: member joined",
        "New generation: generation 1 with 1 member and the assignor range",
        "New assignment: generation 1: 2 partitions for 1 member",
        "Member left: it did not poll within max.poll.interval.ms (300 s)",
        "Rebalance started: members left the group",
        "Group is empty: ",
    ];
    assert_eq!(events(&report, GROUP)[..7], expected);
    assert_eq!(
        events(&report, GROUP)[10],
        "Member expelled: no heartbeat within the session timeout of 50 ms"
    );
    assert_eq!(report.refusals.len(), 3, "steps of the protocol are no refusals: {:?}", report.refusals);

    let fixed = join("range", 60_000).with_group_instance_id(Some(text("one")));
    let replaced = node.call(fixed.clone(), 9).await.member_id;
    node.call(fixed.clone(), 9).await;
    node.call(fixed.with_member_id(replaced), 9).await;
    node.refusal("FENCED_INSTANCE_ID", &["its own `group.instance.id`"]).await;
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn consumer_share_and_streams_groups_have_timelines() {
    let config = [("group.consumer.max.size", "2"), ("group.consumer.assignment.interval.ms", "0")];
    let (node, _) = coordinating(&config).await;
    let consumer = |member_id: &str, topic: &str| {
        ConsumerGroupHeartbeatRequest::default()
            .with_group_id(text(GROUP))
            .with_member_id(text(member_id))
            .with_rebalance_timeout_ms(60_000)
            .with_subscribed_topic_names(Some(vec![text(topic)]))
            .with_topic_partitions(Some(Vec::new()))
    };
    for (member_id, topic) in [("a", "orders"), ("b", "orders"), ("c", "orders"), ("b", "late")] {
        node.call(consumer(member_id, topic), 1).await;
    }
    node.refusal("GROUP_MAX_SIZE_REACHED", &["of 2 members", "group.consumer.max.size"]).await;
    node.call(consumer("a", "orders").with_server_assignor(Some(text("magic"))), 1).await;
    node.refusal("UNSUPPORTED_ASSIGNOR", &["magic", "uniform"]).await;
    let share = ShareGroupHeartbeatRequest::default().with_group_id(text("share")).with_member_id(text("a"));
    node.call(share.clone().with_subscribed_topic_names(Some(vec![text("orders")])), 1).await;
    let part =
        Subtopology::default().with_subtopology_id("0".into()).with_source_topics(vec![text("orders")]);
    let streams = StreamsGroupHeartbeatRequest::default()
        .with_group_id(text("streams"))
        .with_member_id("a".into())
        .with_rebalance_timeout_ms(60_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![part])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
        .with_process_id(Some("p".into()));
    assert_eq!(node.call(streams, 0).await.error_message, None);

    let report = node.report().await;
    let expected = [
        "Member joined: ",
        "New assignment: epoch 2: 1 partition for 1 member",
        "Member joined: ",
        "New assignment: epoch 3: 1 partition for 2 members, 1 of them idle",
        "Subscription changed: ",
    ];
    assert_eq!(events(&report, GROUP)[..5], expected);
    assert_eq!(group(&report, GROUP).subscriptions, ["late", "orders"]);
    for id in ["share", "streams"] {
        assert_eq!(
            (&*events(&report, id)[0], &group(&report, id).subscriptions[..]),
            ("Member joined: ", &["orders".to_owned()][..])
        );
    }
    node.call(share.with_member_epoch(-1), 1).await;
    assert!(events(&node.report().await, "share").last().unwrap().starts_with("Member left"));
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn samples_have_the_throughput_and_the_lag() {
    let (node, client) = coordinating(&[]).await;
    let mut sampler = ActivitySampler::new(&node.broker.handles);
    for _ in 0..3 {
        node.call(produce("orders", batch(100)), 12).await;
    }
    node.call(fetch("orders", 0), 12).await;
    client.call_in(&client.peer(1).unwrap(), fetch("orders", 0), 12..=12).await.unwrap();
    let offsets = [(
        TopicPartition { topic: "orders".into(), partition: 0 },
        CommittedPosition { offset: 1, leader_epoch: None },
    )];
    groups::commit(&client, GROUP, &Committer::without_member(), &offsets.into()).await.unwrap();
    let start = AlterShareGroupOffsetsRequestTopic::default()
        .with_topic_name(text("orders"))
        .with_partitions(vec![AlterShareGroupOffsetsRequestPartition::default()]);
    let altered = node
        .call(
            AlterShareGroupOffsetsRequest::default().with_group_id(text("share")).with_topics(vec![start]),
            0,
        )
        .await;
    assert_eq!(altered.error_code, 0);
    sampler.sample(&node.broker.handles, 5_000).await;

    let report = node.report().await;
    let [sample] = report.history[..] else { panic!("{report:?}") };
    assert_eq!((sample.lag, &group(&report, GROUP).lag[..]), (Some(5), &[(5_000, 2)][..]));
    assert_eq!(group(&report, "share").lag, [(5_000, 3)]);
    assert_eq!((sample.bytes_in_per_second / sample.records_in_per_second).round(), batch(100).len() as f64);
    assert_eq!(
        sample.bytes_out_per_second, sample.bytes_in_per_second,
        "the read in the process does not count"
    );
    node.broker.end().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_sampler_samples_at_aligned_times_until_the_node_stops() {
    let node = Single::start(&[], |_| {}).await;
    sampler::start(&node.broker.handles, &node.broker.tasks);
    let sample = node.report_with(|report| !report.history.is_empty()).await.history[0];
    assert_eq!((sample.at_ms % SAMPLE_INTERVAL_MS, sample.lag), (0, Some(0)));
    tokio::time::timeout(PATIENCE, node.broker.end()).await.unwrap();
}
