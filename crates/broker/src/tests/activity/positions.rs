//! The table of positions, on a cluster in which another node than the coordinator leads the partition.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};

use super::users::client;
use super::*;
use crate::tests::cluster::{Cluster, eventually};
use klamm_activity::positions::{GroupLag, ReaderId};
use klamm_client::admin::nodes::activity;
use klamm_client::cluster::Coordinator;
use klamm_protocol::messages::{ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteRecordsRequest};
use klamm_security::acl::{Operation, ResourceType};

async fn positions(client: &Client, node: NodeId) -> Vec<GroupLag> {
    let query = Query { positions: vec![GROUP.to_owned()], ..Query::default() };
    activity(client, node, &query).await.unwrap().unwrap().positions
}

/// Repeats the attempt until it returns true.
async fn until(what: &str, attempt: impl AsyncFn() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !attempt().await {
        assert!(Instant::now() < end, "timed out: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_coordinator_learns_from_the_leader_what_is_left_and_shows_it_only_to_who_may_see_it() {
    let config = [
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:ANONYMOUS;User:admin"),
        ("offsets.topic.num.partitions", "1"),
        ("broker.session.timeout.ms", "60000"),
        ("replica.lag.time.max.ms", "30000"),
    ];
    let cluster = Cluster::three(&config).await;
    let admin = client(&cluster, "admin", "test").await;
    klamm_client::groups::committed(&admin, GROUP).await.unwrap();
    let coordinator = admin.find_coordinator(Coordinator::Group, GROUP).await.unwrap();
    let leader = coordinator % 3 + 1;
    cluster.create(&[leader], &[]).await;

    let to_leader = peer(cluster.nodes[&leader].broker.kafka_addr(), "app");
    for _ in 0..5 {
        until("a record", async || {
            let response = call(&to_leader, produce("t", batch(1)), 12).await;
            response.responses[0].partition_responses[0].error_code == 0
        })
        .await;
    }

    // The member subscribes by pattern, and crashes after its first valid fetch.
    let heartbeat = ConsumerGroupHeartbeatRequest::default()
        .with_group_id(text(GROUP))
        .with_member_id(text("a"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(text("t.*")))
        .with_topic_partitions(Some(Vec::new()));
    let to_coordinator = peer(cluster.nodes[&coordinator].broker.kafka_addr(), "app");
    until("the assignment", async || {
        let assignment = call(&to_coordinator, heartbeat.clone(), 1).await.assignment;
        assignment.is_some_and(|assignment| !assignment.topic_partitions.is_empty())
    })
    .await;
    for offset in [99, 1, 5] {
        call(&to_leader, fetch("t", offset), 12).await;
    }
    drop(to_leader);

    let has_lag = async |lag| {
        let groups = positions(&admin, coordinator).await;
        let row = groups.first().and_then(|group| group.topics.first()).map(|topic| topic.partitions[0]);
        row.is_some_and(|row| row.lag == Some(lag) && row.committed.is_none() && row.waited_ms.is_some())
    };
    until("the lag from the first fetch", async || has_lag(4).await).await;

    let partitions = vec![DeleteRecordsPartition::default().with_offset(3)];
    let topics = vec![DeleteRecordsTopic::default().with_name(text("t")).with_partitions(partitions)];
    let deletion = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(30_000);
    // The client may have connected before its node listed all brokers.
    admin.describe(false).await.unwrap();
    admin.ask_node(leader, deletion).await.unwrap();
    until("the lag without deleted records", async || has_lag(2).await).await;
    assert_eq!(positions(&admin, leader).await, []);

    let allow = AclCreation::default()
        .with_resource_type(ResourceType::Group.code())
        .with_resource_name(text(GROUP))
        .with_resource_pattern_type(3)
        .with_principal(text("User:bob"))
        .with_host(text("*"))
        .with_operation(Operation::Describe.code())
        .with_permission_type(3);
    admin.ask_controller(CreateAclsRequest::default().with_creations(vec![allow])).await.unwrap();
    let metadata = &cluster.nodes[&coordinator].broker.handles.metadata;
    eventually("the ACL", || metadata.image().security.acls_with_ids().next().is_some()).await;

    let bob = client(&cluster, "bob", "other").await;
    let without_topics = [GroupLag { group: GROUP.to_owned(), members: 1, topics: Vec::new() }];
    until("the group without its topic", async || positions(&bob, coordinator).await == without_topics).await;
    assert_eq!(positions(&*client(&cluster, "eve", "other").await, coordinator).await, []);

    let topic_id = metadata.image().topics.get("t").unwrap().id.as_u64_pair();
    let query = Query { partitions: vec![(topic_id, 0), (topic_id, 1)], ..Query::default() };
    for (user, expected) in [(&admin, vec![Some(5), None]), (&bob, Vec::new())] {
        assert_eq!(activity(user, leader, &query).await.unwrap().unwrap().committed_ends, expected);
    }

    let query = Query { readers: vec![ReaderId::of("app", "127.0.0.1")], ..Query::default() };
    for (user, expected) in [(&admin, 1), (&bob, 0)] {
        assert_eq!(activity(user, leader, &query).await.unwrap().unwrap().first_fetches.len(), expected);
    }
    cluster.stop_all().await;
}
