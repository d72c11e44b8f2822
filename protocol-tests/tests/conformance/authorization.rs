//! Authorization: what ACLs allow, and on whose behalf the broker acts. [`crate::denials`] covers users without ACLs.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::TopicName;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::share_fetch_request::{
    AcknowledgementBatch, FetchPartition as ShareFetchPartition, FetchTopic as ShareFetchTopic,
};
use kafka_protocol::messages::streams_group_heartbeat_request::{Subtopology, TopicInfo, Topology};
use kafka_protocol::protocol::StrBytes;
use klamm_base::clock::Clock;
use klamm_base::types::{CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID};
use klamm_protocol::header::{decode_response_header, encode_request_header};
use klamm_protocol::messages::*;
use protocol_tests::groups::{coordinator, group, text};
use protocol_tests::server::{
    Client, PATIENCE, PATIENCE_MS, SecuredServer, Server, Topic, batch, reserve_port,
};

pub(crate) const TOPIC: i16 = 29;
pub(crate) const CLUSTER: i16 = 31;

pub(crate) fn any_acl_to_delete() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
}

pub(crate) fn produce(topic: &Topic, transactional_id: Option<&str>) -> ProduceRequest {
    let data = PartitionProduceData::default().with_records(Some(batch(&["v"])));
    let data = TopicProduceData::default()
        .with_name(topic.wire_name())
        .with_topic_id(topic.id)
        .with_partition_data(vec![data]);
    ProduceRequest::default()
        .with_transactional_id(transactional_id.map(|id| text(id).into()))
        .with_acks(1)
        .with_timeout_ms(PATIENCE_MS)
        .with_topic_data(vec![data])
}

pub(crate) fn fetch(topic: &Topic) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(1_000);
    let topic = FetchTopic::default()
        .with_topic(topic.wire_name())
        .with_topic_id(topic.id)
        .with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1_000).with_session_epoch(0).with_topics(vec![topic])
}

/// Fetch of the metadata log from its start, in the first leader epoch.
pub(crate) fn fetch_metadata_log() -> FetchRequest {
    let partition = FetchPartition::default().with_current_leader_epoch(1).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(text(CLUSTER_METADATA_TOPIC).into())
        .with_topic_id(CLUSTER_METADATA_TOPIC_ID)
        .with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic])
}

pub(crate) fn metadata(topics: &[&str]) -> MetadataRequest {
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(text(name).into()));
    MetadataRequest::default().with_topics(Some(topics.iter().map(topic).collect()))
}

pub(crate) fn create(name: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(text(name).into())
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(PATIENCE_MS)
}

const DENY: i8 = 2;
pub(crate) const ALLOW: i8 = 3;

const ALL: i8 = 2;
pub(crate) const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const CLUSTER_ACTION: i8 = 9;

/// ACL of alice about a topic.
pub(crate) fn acl(permission: i8, operation: i8, topic: &str) -> AclCreation {
    acl_on((2, topic), permission, operation)
}

/// ACL of alice about a resource: 2 is a topic, 3 a group, 4 the cluster.
fn acl_on((kind, name): (i8, &str), permission: i8, operation: i8) -> AclCreation {
    AclCreation::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_principal(text("User:alice"))
        .with_host(text("*"))
        .with_operation(operation)
        .with_permission_type(permission)
}

async fn add(admin: &mut Client, acls: &[AclCreation]) {
    let results = admin.call(3, &CreateAclsRequest::default().with_creations(acls.to_vec())).await.results;
    assert!(results.iter().all(|result| result.error_code == 0), "{results:?}");
}

async fn remove_all(admin: &mut Client) {
    let request = DeleteAclsRequest::default().with_filters(vec![any_acl_to_delete()]);
    assert_eq!(admin.call(3, &request).await.filter_results[0].error_code, 0);
}

async fn produced(client: &mut Client, topic: &Topic) -> i16 {
    client.call(12, &produce(topic, None)).await.responses[0].partition_responses[0].error_code
}

/// Error codes and allowed operations of topics, by name.
async fn seen(client: &mut Client, topics: Option<&[&str]>) -> Vec<(String, i16, i32)> {
    let mut request = topics.map_or_else(|| MetadataRequest::default().with_topics(None), metadata);
    request.include_topic_authorized_operations = true;
    let topics = client.call(12, &request).await.topics;
    let one = |topic: &MetadataResponseTopic| {
        (topic.name.as_ref().unwrap().to_string(), topic.error_code, topic.topic_authorized_operations)
    };
    let mut topics: Vec<_> = topics.iter().map(one).collect();
    topics.sort();
    topics
}

fn operations(allowed: &[i8]) -> i32 {
    allowed.iter().fold(0, |bits, operation| bits | 1 << operation)
}

#[tokio::test]
async fn an_allowed_operation_works_until_it_is_denied() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let topic = admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    admin.create_topic_named("other".to_owned(), 1, &[]).await;
    let mut alice = server.connect_as("alice").await;
    let hidden = |name: &str| (name.to_owned(), TOPIC, i32::MIN);
    let visible = |allowed: &[i8]| ("orders".to_owned(), 0, operations(allowed));

    assert_eq!(produced(&mut alice, &topic).await, TOPIC);
    assert_eq!(seen(&mut alice, None).await, []);
    add(&mut admin, &[acl(ALLOW, WRITE, "orders")]).await;
    assert_eq!(produced(&mut alice, &topic).await, 0);
    assert_eq!(seen(&mut alice, None).await, [visible(&[WRITE, DESCRIBE])]);
    let page = DescribeTopicPartitionsRequest::default().with_response_partition_limit(1);
    assert_eq!(alice.call(0, &page).await.next_cursor, None, "the cursor names no hidden topic");
    assert_eq!(
        seen(&mut alice, Some(&["orders", "other", "missing"])).await,
        [hidden("missing"), visible(&[WRITE, DESCRIBE]), hidden("other")]
    );

    // A denied operation denies no other: DESCRIBE stays, as ALL allows it.
    add(&mut admin, &[acl(ALLOW, ALL, "orders"), acl(DENY, WRITE, "orders")]).await;
    assert_eq!(produced(&mut alice, &topic).await, TOPIC);
    let all = [READ, CREATE, 6, ALTER, DESCRIBE, 10, 11];
    assert_eq!(seen(&mut alice, None).await, [visible(&all)]);

    remove_all(&mut admin).await;
    let prefix = acl(ALLOW, ALL, "ord").with_resource_pattern_type(4);
    add(&mut admin, &[prefix, acl(DENY, DESCRIBE, "orders")]).await;
    assert_eq!(seen(&mut alice, Some(&["orders"])).await, [hidden("orders")]);
    assert_eq!(produced(&mut alice, &topic).await, 0);
    server.server.stop().await;
}

#[tokio::test]
async fn authorized_operations_of_groups_and_the_cluster_are_those_of_the_client() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    add(&mut admin, &[acl_on((3, "g"), ALLOW, READ), acl_on((4, "kafka-cluster"), ALLOW, ALTER)]).await;
    coordinator(&server.server).await;
    let mut alice = server.connect_as("alice").await;
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let answer = alice.call(1, &request).await;
    assert_eq!(answer.cluster_authorized_operations, operations(&[ALTER, DESCRIBE]));
    let request = DescribeGroupsRequest::default().with_groups(vec![group("g")]);
    let answer = alice.call(5, &request.with_include_authorized_operations(true)).await;
    assert_eq!(answer.groups[0].authorized_operations, operations(&[READ, DESCRIBE]));
    server.server.stop().await;
}

#[tokio::test]
async fn a_removed_acl_stops_an_open_fetch_session() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let topic = admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    add(&mut admin, &[acl(ALLOW, READ, "orders")]).await;
    let mut alice = server.connect_as("alice").await;
    let opened = alice.call(12, &fetch(&topic)).await;
    assert_eq!((opened.error_code, opened.responses[0].partitions[0].error_code), (0, 0));
    assert_ne!(opened.session_id, 0);
    remove_all(&mut admin).await;
    let request = FetchRequest::default().with_session_id(opened.session_id).with_session_epoch(1);
    let answer = alice.call(12, &request.with_max_bytes(1_000)).await;
    assert_eq!((answer.error_code, answer.responses[0].partitions[0].error_code), (0, TOPIC));
    server.server.stop().await;
}

#[tokio::test]
async fn a_share_fetch_checks_the_group_first_and_the_topic_after_the_acknowledgements() {
    const GROUP: i16 = 30;
    const INVALID_REQUEST: i16 = 42;

    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let mut alice = server.connect_as("alice").await;
    let topic = admin.create_topic(3, &[]).await;
    let mut request = ShareFetchRequest::default()
        .with_group_id(Some(GroupId("g".into())))
        .with_member_id(Some(StrBytes::new()));
    assert_eq!(alice.call(2, &request).await.error_code, GROUP);

    add(&mut admin, &[acl_on((3, "g"), ALLOW, READ)]).await;
    assert_eq!(alice.call(2, &request).await.error_code, INVALID_REQUEST);
    request.member_id = Some("m".into());
    assert_eq!(alice.call(2, &request).await.error_code, 0);

    // The partitions have a valid acknowledgement, an invalid one, and none.
    let mut partitions = Vec::new();
    for (partition_index, acknowledge_type) in [(0, Some(1)), (1, Some(9)), (2, None)] {
        let batch =
            acknowledge_type.map(|kind| AcknowledgementBatch::default().with_acknowledge_types(vec![kind]));
        partitions.push(
            ShareFetchPartition::default()
                .with_partition_index(partition_index)
                .with_acknowledgement_batches(batch.into_iter().collect()),
        );
    }
    request.share_session_epoch = 1;
    request.topics = vec![ShareFetchTopic::default().with_topic_id(topic.id).with_partitions(partitions)];

    let answer = alice.call(2, &request).await;
    let mut codes: Vec<_> = answer.responses[0]
        .partitions
        .iter()
        .map(|partition| (partition.partition_index, partition.error_code, partition.acknowledge_error_code))
        .collect();
    codes.sort_unstable();
    assert_eq!(codes, [(0, TOPIC, TOPIC), (1, TOPIC, INVALID_REQUEST), (2, TOPIC, TOPIC)]);
    server.server.stop().await;
}

#[tokio::test]
async fn fetching_the_metadata_log_needs_cluster_action() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let cluster = (4, "kafka-cluster");
    let mut alice = Client::connect(&server.controller).await;
    alice.log_in("alice").await;
    let mut request = fetch_metadata_log();
    request.topics[0].partitions[0].last_fetched_epoch = 0;

    add(&mut admin, &[acl(ALLOW, ALL, "*"), acl_on(cluster, ALLOW, ALTER)]).await;
    // Version 12 names the log, version 13 has its id. Node 1 is the voter.
    for (version, replica) in [(12, -1), (13, -1), (12, 1)] {
        let answer = alice.call(version, &request.clone().with_replica_id(replica.into())).await;
        assert_eq!((answer.error_code, answer.responses.len()), (CLUSTER, 0), "version {version}");
    }
    // The refusal comes first, so it does not tell whether a cluster id is right.
    let answer = alice.call(12, &request.clone().with_cluster_id(Some(text("other")))).await;
    assert_eq!(answer.error_code, CLUSTER);

    add(&mut admin, &[acl_on(cluster, ALLOW, CLUSTER_ACTION)]).await;
    let answer = alice.call(13, &request).await;
    let partition = &answer.responses[0].partitions[0];
    assert_eq!((answer.error_code, partition.error_code), (0, 0));
    assert!(partition.records.as_ref().is_some_and(|records| !records.is_empty()), "{partition:?}");
    server.server.stop().await;
}

#[tokio::test]
async fn a_regular_expression_finds_only_visible_topics() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let visible = admin.create_topic_named("orders-1".to_owned(), 1, &[]).await;
    admin.create_topic_named("orders-2".to_owned(), 1, &[]).await;
    add(&mut admin, &[acl(ALLOW, READ, "orders-1"), acl_on((3, "g"), ALLOW, READ)]).await;
    coordinator(&server.server).await;
    let mut alice = server.connect_as("alice").await;
    let heartbeat =
        ConsumerGroupHeartbeatRequest::default().with_group_id(group("g")).with_member_id(text("m"));
    let mut request = heartbeat
        .clone()
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_regex(Some(text("orders-.*")))
        .with_topic_partitions(Some(Vec::new()));
    let assigned = async {
        loop {
            let answer = alice.call(1, &request).await;
            assert_eq!(answer.error_code, 0, "{:?}", answer.error_message);
            let topics = answer.assignment.map(|assignment| assignment.topic_partitions).unwrap_or_default();
            if !topics.is_empty() {
                return topics.iter().map(|topic| topic.topic_id).collect::<Vec<_>>();
            }
            request = heartbeat.clone().with_member_epoch(answer.member_epoch);
        }
    };
    assert_eq!(tokio::time::timeout(PATIENCE, assigned).await.unwrap(), [visible.id]);
    server.server.stop().await;
}

#[tokio::test]
async fn a_controller_checks_the_client_of_a_forwarded_request() {
    let server = SecuredServer::start(&["admin", "alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    add(&mut admin, &[acl(ALLOW, CREATE, "allowed").with_host(text("10.0.0.1"))]).await;
    let mut broker = Client::connect(&server.controller).await;
    broker.log_in("admin").await;
    for (name, host, code) in
        [("refused", [10, 0, 0, 1], TOPIC), ("allowed", [10, 0, 0, 2], TOPIC), ("allowed", [10, 0, 0, 1], 0)]
    {
        let mut frame = BytesMut::new();
        encode_request_header(&mut frame, CreateTopicsRequest::KEY, 7, 77, "inner");
        create(name).encode(&mut frame, 7).unwrap();
        let request = EnvelopeRequest::default()
            .with_request_data(frame.freeze())
            .with_request_principal(Some(Bytes::from_static(b"\0\0\x05User\x06alice\0\0")))
            .with_client_host_address(Bytes::copy_from_slice(&host));
        let answer = broker.call(0, &request).await;
        assert_eq!(answer.error_code, 0);
        let mut response = answer.response_data.unwrap();
        assert_eq!(decode_response_header(&mut response, CreateTopicsRequest::KEY, 7), Ok(77));
        let created = CreateTopicsResponse::decode(&mut response, 7).unwrap();
        assert_eq!(created.topics[0].error_code, code, "{name} from {host:?}");
    }
    server.server.stop().await;
}

#[tokio::test]
async fn a_fetch_session_serves_no_other_user() {
    let server = SecuredServer::start(&["admin", "alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as("admin").await;
    let topic = admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    assert_eq!(produced(&mut admin, &topic).await, 0);
    let session = admin.call(12, &fetch(&topic)).await.session_id;
    assert_ne!(session, 0);
    let next = fetch(&topic).with_session_id(session).with_session_epoch(1);
    let answer = server.connect_as("alice").await.call(12, &next).await;
    // Apache Kafka denies each partition, and advances the session of the other user.
    let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
    let codes: Vec<_> = [answer.error_code].into_iter().chain(partitions.map(|one| one.error_code)).collect();
    assert_eq!(codes, if server.server.is_klamm() { vec![70] } else { vec![0, TOPIC] });
    server.server.stop().await;
}

#[tokio::test]
async fn internal_topics_of_a_streams_group_need_create() {
    let server = SecuredServer::start(&["alice"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    add(&mut admin, &[acl(ALLOW, READ, "*"), acl_on((3, "app"), ALLOW, READ)]).await;
    coordinator(&server.server).await;
    let subtopology = Subtopology::default()
        .with_subtopology_id("0".into())
        .with_source_topics(vec![TopicName("orders".into())])
        .with_state_changelog_topics(vec![TopicInfo::default().with_name(TopicName("changelog".into()))]);
    let join = StreamsGroupHeartbeatRequest::default()
        .with_group_id(GroupId("app".into()))
        .with_member_id("m".into())
        .with_rebalance_timeout_ms(60_000)
        .with_topology(Some(Topology::default().with_subtopologies(vec![subtopology])))
        .with_active_tasks(Some(Vec::new()))
        .with_standby_tasks(Some(Vec::new()))
        .with_warmup_tasks(Some(Vec::new()))
        .with_process_id(Some("p".into()));
    let mut alice = server.connect_as("alice").await;
    let changelog = metadata(&["changelog"]).with_allow_auto_topic_creation(false);
    let steps = async {
        // The coordinator of Apache Kafka may still be loading.
        let answer = loop {
            let answer = alice.call(0, &join).await;
            if ![14, 15, 16].contains(&answer.error_code) {
                break answer;
            }
        };
        assert!(
            format!("{answer:?}").contains("; Unauthorized to CREATE on topics changelog."),
            "{answer:?}"
        );
        assert_eq!(admin.call(12, &changelog).await.topics[0].error_code, 3);

        add(&mut admin, &[acl(ALLOW, CREATE, "changelog")]).await;
        while admin.call(12, &changelog).await.topics[0].error_code != 0 {
            assert_eq!(alice.call(0, &join).await.error_code, 0);
        }
    };
    tokio::time::timeout(PATIENCE, steps).await.unwrap();
    server.server.stop().await;
}

#[tokio::test]
async fn a_controller_serves_only_nodes_until_it_has_loaded_the_acls() {
    let [own, absent] = [reserve_port(), reserve_port()];
    let address = own.local_addr().unwrap().to_string();
    let voters = format!("1@{address},2@{}", absent.local_addr().unwrap());
    let listeners = format!("CONTROLLER://{address}");
    let module = r#"org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password="node-secret"
        user_node="node-secret" user_admin="admin-secret" user_alice="alice-secret";"#;
    let config = [
        ("process.roles", "controller"),
        ("node.id", "1"),
        ("controller.quorum.voters", &voters),
        ("controller.listener.names", "CONTROLLER"),
        ("listeners", &listeners),
        ("listener.security.protocol.map", "CONTROLLER:SASL_PLAINTEXT"),
        ("sasl.enabled.mechanisms", "PLAIN"),
        ("sasl.mechanism.controller.protocol", "PLAIN"),
        ("listener.name.controller.plain.sasl.jaas.config", module),
        ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
        ("super.users", "User:admin"),
        ("allow.everyone.if.no.acl.found", "true"),
    ];
    let resource = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let is_served = async |user| {
        while tokio::net::TcpStream::connect(&address).await.is_err() {
            tokio::task::yield_now().await;
        }
        let mut client = Client::connect(&address).await;
        client.log_in(user).await;
        client.send(4, 7, &request).await;
        !client.is_closed().await
    };
    let served = async { [is_served("alice").await, is_served("admin").await, is_served("node").await] };
    tokio::select! {
        _ = Server::with(&config) => panic!("one of two voters cannot elect a leader"),
        served = tokio::time::timeout(PATIENCE, served) => assert_eq!(served.unwrap(), [false, true, true]),
    }
}
