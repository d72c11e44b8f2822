//! Tests of the clock, conditions and events with a streams group, which the lab's Python client cannot join.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::streams_group_heartbeat_request::{
    StreamsGroupHeartbeatRequest, Subtopology, Topology,
};

use crate::Lab;
use crate::clock::ClockChange;
use crate::cluster::{ClusterSpec, VirtualCluster};
use crate::condition::{WaitCondition, lag};
use klamm_activity::Query;
use klamm_base::types::TopicPartition;
use klamm_client::admin::nodes::activity;
use klamm_client::cluster::Coordinator;
use klamm_client::failure::check;
use klamm_client::groups::{self, CommittedPosition, Committer};
use klamm_metadata::command::NewTopic;
use klamm_seed::record::SeedRecord;
use klamm_seed::write;
use klamm_server::faults::rule::ClusterEvent;

/// A cluster with a paused clock, and the topic `in` with two partitions.
async fn start() -> (Arc<Lab>, Arc<VirtualCluster>) {
    let lab = Lab::new(klamm_server::logging::LogLevels::default()).expect("a lab");
    let topics = vec![NewTopic { partitions: 2, ..NewTopic::with_defaults("in".to_owned()) }];
    let cluster = lab
        .create(None, ClusterSpec { nodes: 1, topics, ..ClusterSpec::default() })
        .await
        .expect("a cluster");
    cluster.change_clock(ClockChange::Stop).await.expect("a stopped clock");
    (lab, cluster)
}

/// Joins the group `app` with a topology that reads one topic. Returns the number of the member's tasks.
async fn join(cluster: &VirtualCluster, member: &str, topic: &str) -> usize {
    let subtopology = Subtopology::default()
        .with_subtopology_id("0".into())
        .with_source_topics(vec![TopicName(topic.to_owned().into())]);
    let request = StreamsGroupHeartbeatRequest::default()
        .with_group_id(GroupId("app".into()))
        .with_member_id(member.to_owned().into())
        .with_rebalance_timeout_ms(60_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![subtopology])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
        .with_process_id(Some(member.to_owned().into()));
    let client = &cluster.client().await.expect("a client");
    let joined = client.ask_coordinator(Coordinator::Group, "app", request, |response| {
        check(response.error_code, response.error_message.as_deref()).map(|()| response.active_tasks)
    });
    joined.await.expect("a member").unwrap_or_default().iter().map(|ids| ids.partitions.len()).sum()
}

/// Checks a condition once.
async fn holds(cluster: &VirtualCluster, condition: &str) -> Result<(), String> {
    WaitCondition::parse(condition)?.wait(&cluster.client().await?, Duration::ZERO).await
}

async fn run(cluster: &Arc<VirtualCluster>, event: &str) -> Result<(), String> {
    cluster.run_event(&ClusterEvent::parse(event)?).await
}

async fn forward(cluster: &VirtualCluster, by: &str) -> Vec<String> {
    let change = ClockChange::parse(&format!("forward {by}")).expect("a change");
    cluster.change_clock(change).await.expect("a jump")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_are_assigned_while_the_clock_stands() {
    let (lab, cluster) = start().await;
    // A member that joins owns no task, so the second one takes one from the first, which joins again.
    for (member, tasks) in [("a", 2), ("b", 0), ("a", 1), ("b", 1)] {
        assert_eq!(join(&cluster, member, "in").await, tasks, "{member}");
    }
    assert!(lab.delete(&cluster.name).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_jump_of_any_length_leaves_a_session_the_time_that_it_had() {
    let (lab, cluster) = start().await;
    for by in ["1s", "44999ms", "45s", "1d"] {
        join(&cluster, "a", "in").await;
        assert!(forward(&cluster, by).await.is_empty(), "{by}");
        assert!(forward(&cluster, "44999ms sessions=expire").await.is_empty(), "{by}");
        let happened = forward(&cluster, "1ms sessions=expire").await;
        assert_eq!(happened, ["1 member removed from group app"], "{by}");
    }
    assert!(lab.delete(&cluster.name).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn conditions_and_events_see_members_state_and_lag() {
    let (lab, cluster) = start().await;
    let client = &cluster.client().await.expect("a client");
    join(&cluster, "a", "in").await;
    for condition in ["group app has 1 member", "group app is stable", "group app has no lag"] {
        assert_eq!(holds(&cluster, condition).await, Ok(()));
    }
    let record = SeedRecord { partition: Some(1), ..SeedRecord::default() };
    write::produce(client, "in", vec![record], cluster.now().1, klamm_base::testing::PATIENCE)
        .await
        .expect("a record");
    assert_eq!(holds(&cluster, "group app has no lag").await, Err("group app lags by 1 in in-1".to_owned()));
    join(&cluster, "b", "in").await;
    for (event, expected) in [
        ("expire-member group=app client=other", "no member with the client id"),
        ("rebalance group=app", "not a classic group"),
    ] {
        assert!(run(&cluster, event).await.expect_err(event).contains(expected));
    }
    assert_eq!(holds(&cluster, "group app has 2 members").await, Ok(()));
    assert_eq!(run(&cluster, "expire-member group=app").await, Ok(()));
    let partition = TopicPartition { topic: "in".into(), partition: 1 };
    let offsets = BTreeMap::from([(partition, CommittedPosition { offset: 1, leader_epoch: None })]);
    groups::commit(client, "app", &Committer::without_member(), &offsets).await.expect("a commit");
    for condition in ["group app has 0 members", "group app is empty", "group app has no lag"] {
        assert_eq!(holds(&cluster, condition).await, Ok(()));
    }
    assert!(lab.delete(&cluster.name).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_task_is_stuck_only_while_it_does_not_commit() {
    let (lab, cluster) = start().await;
    let client = &cluster.client().await.expect("a client");
    let records = vec![SeedRecord { partition: Some(1), ..SeedRecord::default() }; 10];
    write::produce(client, "in", records, cluster.now().1, klamm_base::testing::PATIENCE)
        .await
        .expect("records");
    join(&cluster, "a", "in").await;
    let described = groups::describe_streams(client, "app").await.expect("the group");
    let member = Committer {
        member_id: "a".to_owned(),
        generation: described.members[0].member_epoch,
        instance_id: None,
    };

    let steps = [(1, 0), (2, 0), (3, 0), (3, 9), (3, 18), (4, 0)];
    for (offset, waited_minutes) in steps {
        forward(&cluster, "9m").await;
        let partition = TopicPartition { topic: "in".into(), partition: 1 };
        let offsets = BTreeMap::from([(partition, CommittedPosition { offset, leader_epoch: None })]);
        groups::commit(client, "app", &member, &offsets).await.expect("a commit");

        // On a busy machine a search may run out of time.
        let row = crate::poll(|| async {
            let table = lag::table(client, "app").await.map_err(|failure| failure.to_string())?;
            Some(table.topics[0].partitions[1]).filter(|row| row.waited_ms.is_some()).ok_or_else(String::new)
        });
        let row = row.await.expect("a waiting record");
        assert_eq!((row.lag, row.waited_ms), (Some(10 - offset), Some(waited_minutes * 60_000)));

        let report = activity(client, 1, &Query::default()).await.expect("a response").expect("a report");
        let is_named =
            report.problems.iter().any(|problem| problem.cause.contains("app at offset 3 of in-1"));
        assert_eq!(is_named, waited_minutes > 10);
    }
    assert!(lab.delete(&cluster.name).await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_without_its_source_topic_is_not_ready_and_not_done() {
    let (lab, cluster) = start().await;
    join(&cluster, "a", "missing").await;
    assert_eq!(holds(&cluster, "group app is NotReady").await, Ok(()));
    assert!(holds(&cluster, "group app has no lag").await.is_err());
    assert!(lab.delete(&cluster.name).await);
}
