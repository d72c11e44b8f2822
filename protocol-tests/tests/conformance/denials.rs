//! A user without ACLs is denied by every API, as each kind of caller, on each listener, and when forwarded. The test on
//! separate listeners also passes against Apache Kafka (`KLAMM_TEST_SECURED`).

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::GroupId;
use kafka_protocol::messages::TransactionalId;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData};
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource as ReplacedConfig;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_share_group_state_request as delete_state;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::ReplicaState;
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::initialize_share_group_state_request as initialize_state;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use kafka_protocol::messages::offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::read_share_group_state_request as read_state;
use kafka_protocol::messages::read_share_group_state_summary_request::{
    PartitionData as ReadStateSummaryPartition, ReadStateSummaryData,
};
use kafka_protocol::messages::txn_offset_commit_request::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use kafka_protocol::messages::write_share_group_state_request::{
    PartitionData as WriteStatePartition, WriteStateData,
};
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::protocol::StrBytes;
use klamm_base::clock::Clock;
use klamm_protocol::header::encode_request_header;
use klamm_protocol::messages::*;
use klamm_server::api::{ApiEntry, advertised};
use protocol_tests::groups::{group, text};
use protocol_tests::server::{
    Client, PATIENCE_MS, SecuredServer, Topic, batch, decode_response, versions_request,
};

use crate::authorization::{
    ALLOW, CLUSTER, READ, TOPIC, acl, any_acl_to_delete, create, fetch, fetch_metadata_log, metadata, produce,
};

const GROUP: i16 = 30;
const MISMATCHED_ENDPOINT_TYPE: i16 = 114;
const UNKNOWN_TOPIC_ID: i16 = 100;
const TRANSACTIONAL_ID: i16 = 53;
const TOKEN_NOT_FOUND: i16 = 62;
const DELEGATION_TOKEN: i16 = 65;

/// Branches of the API table for which no ACL is needed, with the reason.
const FREE: &[(&str, &str, &str)] = &[
    ("FindCoordinator", "no valid key", "the response is empty or an error"),
    ("SaslHandshake", "", "part of a login"),
    ("ApiVersions", "", "sent before a login"),
    ("SaslAuthenticate", "", "part of a login"),
    ("RenewDelegationToken", "", "the token names who may renew it"),
    ("ExpireDelegationToken", "", "the token names who may expire it"),
    ("DescribeCluster", "brokers", "Metadata lists the brokers too"),
    ("GetTelemetrySubscriptions", "", "the subscriptions of clients are public"),
    ("PushTelemetry", "", "any client may report its metrics"),
];

/// Way on which requests reach their handler.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Route {
    Broker,
    Controller,
    /// Listener for both roles, which only klamm has.
    Combined,
    /// In an Envelope, which a super user sends to the controller.
    Forwarded,
}

/// User without ACLs, and the responses that differ from the expected ones.
struct Stranger {
    address: String,
    route: Route,
    client: Client,
    /// Versions that the listener serves.
    versions: BTreeMap<i16, (i16, i16)>,
    /// Caller that the next request poses as.
    caller: &'static str,
    /// APIs that were called, each with the caller.
    called: BTreeSet<(i16, &'static str)>,
    wrong: Vec<String>,
}

async fn log_in(address: &str, route: Route) -> Client {
    let mut client = Client::connect(address).await;
    client.log_in(if route == Route::Forwarded { "admin" } else { "alice" }).await;
    client
}

impl Stranger {
    async fn connect(address: &str, route: Route) -> Self {
        let mut client = log_in(address, route).await;
        let keys = client.call(4, &versions_request("test")).await.api_keys;
        let mut versions: BTreeMap<_, _> =
            keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect();
        let is_forwarded = |key: i16| advertised().iter().any(|api| api.key == key && api.forwarded);
        versions.retain(|key, _| route != Route::Forwarded || is_forwarded(*key));
        let (address, called, wrong) = (address.to_owned(), BTreeSet::new(), Vec::new());
        Self { address, route, client, versions, caller: "", called, wrong }
    }

    /// Names the branch of the API table that the next request takes.
    fn posing_as(&mut self, caller: &'static str) -> &mut Self {
        self.caller = caller;
        self
    }

    /// Sends the request in each version that has all of its fields, if this route serves the API. The responses must have
    /// these error codes and no others, and name nothing that only others may see.
    async fn gets<R: Request<Response: Debug>>(&mut self, expected: &[i16], request: R) {
        self.gets_in(0..=i16::MAX, expected, request).await;
    }

    /// Same as [`Self::gets`] for some of the versions.
    async fn gets_in<R: Request<Response: Debug>>(
        &mut self,
        versions: RangeInclusive<i16>,
        expected: &[i16],
        request: R,
    ) {
        let caller = std::mem::take(&mut self.caller);
        let Some((min, max)) = self.versions.get(&R::KEY).copied() else { return };
        let (min, max) = (min.max(*versions.start()), max.min(*versions.end()));
        let versions: Vec<_> =
            (min..=max).filter(|version| request.encode(&mut BytesMut::new(), *version).is_ok()).collect();
        let name = format!("{:?}, API {} {caller}", self.route, R::KEY);
        if versions.is_empty() {
            self.wrong.push(format!("{name}: no version of {min} to {max} can carry the request"));
        }
        self.called.insert((R::KEY, caller));
        for version in versions {
            let Some(mut frame) = self.exchange(version, &request).await else {
                self.wrong.push(format!("{name} version {version}: no response"));
                self.client = log_in(&self.address, self.route).await;
                continue;
            };
            frame.advance(4);
            let answer = format!("{:?}", decode_response::<R::Response>(R::KEY, version, frame));
            if codes(&answer) != expected || answer.contains("secret") {
                self.wrong.push(format!("{name} version {version}: expected {expected:?}, got {answer}"));
            }
        }
    }

    /// Returns the response with its header.
    async fn exchange<R: Request>(&mut self, version: i16, request: &R) -> Option<Bytes> {
        if self.route != Route::Forwarded {
            self.client.send(version, 7, request).await;
            return self.client.receive_frame().await;
        }
        let mut frame = BytesMut::new();
        encode_request_header(&mut frame, R::KEY, version, 7, "test");
        request.encode(&mut frame, version).unwrap();
        let envelope = EnvelopeRequest::default()
            .with_request_data(frame.freeze())
            .with_request_principal(Some(Bytes::from_static(b"\0\0\x05User\x06alice\0\0")))
            .with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]));
        let answer = self.client.call(0, &envelope).await;
        answer.response_data.filter(|_| answer.error_code == 0)
    }

    /// Branches with an ACL, of the APIs that this route serves, that no request took.
    fn forgotten(&self) -> impl Iterator<Item = String> {
        let served = advertised().iter().filter(|api| self.versions.contains_key(&api.key));
        served.flat_map(branches).filter_map(|(api, caller, has_acl)| {
            let is_forgotten = has_acl && !self.called.contains(&(api.key, caller));
            is_forgotten
                .then(|| format!("{:?}: this test needs a request for {} {caller}", self.route, api.name))
        })
    }
}

fn branches(api: &'static ApiEntry) -> impl Iterator<Item = (&'static ApiEntry, &'static str, bool)> {
    api.callers().map(move |(caller, has_acl)| (api, caller, has_acl))
}

/// Distinct error codes of a response.
fn codes(answer: &str) -> Vec<i16> {
    let code = |rest: &str| {
        let end = rest.find(|character: char| character != '-' && !character.is_ascii_digit());
        rest[..end.unwrap_or(rest.len())].parse().unwrap()
    };
    let codes: BTreeSet<i16> =
        answer.split("error_code: ").skip(1).map(code).filter(|code| *code != 0).collect();
    codes.into_iter().collect()
}

fn any_acl() -> DescribeAclsRequest {
    DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
}

/// Fetches of consumers, followers and voters.
async fn fetches(stranger: &mut Stranger, topic: &Topic) {
    // A controller denies the whole request, for which versions before 7 have no field.
    let mut gets = async |caller, code: i16, versions: RangeInclusive<i16>, request: FetchRequest| {
        let code = if stranger.route == Route::Controller { CLUSTER } else { code };
        let from = if code == CLUSTER { 7 } else { 0 };
        stranger
            .posing_as(caller)
            .gets_in(from.max(*versions.start())..=*versions.end(), &[code], request.clone())
            .await;
    };
    let missing = Topic { name: "missing".to_owned(), id: uuid::Uuid::from_u128(7) };
    gets("consumer", TOPIC, 0..=18, fetch(topic)).await;
    gets("consumer", TOPIC, 0..=12, fetch(&missing)).await;
    gets("consumer", UNKNOWN_TOPIC_ID, 13..=18, fetch(&missing)).await;
    // The replica id of debugging tools.
    gets("consumer", TOPIC, 0..=14, fetch(topic).with_replica_id((-2).into())).await;
    for topic in [topic, &missing] {
        gets("follower", TOPIC, 0..=14, fetch(topic).with_replica_id(2.into())).await;
        let state = ReplicaState::default().with_replica_id(2.into());
        gets("follower", TOPIC, 15..=18, fetch(topic).with_replica_state(state)).await;
    }
    // For a broker alone, the metadata log is a topic that does not exist.
    let code = if stranger.route == Route::Broker { TOPIC } else { CLUSTER };
    for replica in [-1, 1] {
        let request = fetch_metadata_log().with_replica_id(replica.into());
        stranger.posing_as("voter or observer").gets_in(7..=12, &[code], request).await;
    }
    if stranger.route != Route::Broker {
        stranger.posing_as("voter or observer").gets_in(13..=18, &[CLUSTER], fetch_metadata_log()).await;
    }
    if stranger.route == Route::Combined {
        stranger.posing_as("voter or observer").gets_in(0..=6, &[], fetch_metadata_log()).await;
    }
}

/// Requests that are invalid too. Apache Kafka decides for each API which error comes first.
async fn invalid_requests(stranger: &mut Stranger, topic: &Topic) {
    let partitions = vec![ListOffsetsPartition::default().with_timestamp(-99); 2];
    let asked = ListOffsetsTopic::default().with_name(topic.wire_name()).with_partitions(partitions);
    stranger.gets(&[TOPIC], ListOffsetsRequest::default().with_topics(vec![asked])).await;
    let asked = ProducersTopic::default().with_name(text("a b").into()).with_partition_indexes(vec![0]);
    stranger.gets(&[17], DescribeProducersRequest::default().with_topics(vec![asked])).await;
    stranger.gets_in(5..=5, &[23], SyncGroupRequest::default().with_group_id(group("g"))).await;
    stranger.gets(&[GROUP], ConsumerGroupDescribeRequest::default().with_group_ids(vec![group("")])).await;
    stranger.gets(&[GROUP], ShareGroupDescribeRequest::default().with_group_ids(vec![group("")])).await;
    stranger
        .gets(&[GROUP], StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId(StrBytes::new())]))
        .await;
    stranger.gets(&[GROUP], AlterShareGroupOffsetsRequest::default()).await;
    stranger.gets(&[GROUP], DeleteShareGroupOffsetsRequest::default()).await;
    stranger.gets(&[42], ShareFetchRequest::default().with_group_id(None)).await;
    let missing = Topic { name: String::new(), id: uuid::Uuid::from_u128(7) };
    stranger.gets_in(13..=13, &[UNKNOWN_TOPIC_ID], produce(&missing, None)).await;
    stranger.gets_in(4..=6, &[], FindCoordinatorRequest::default()).await;
}

/// Writes of records, and reads of offsets and metadata.
async fn data(stranger: &mut Stranger, topic: &Topic) {
    stranger.gets(&[TOPIC], produce(topic, None)).await;
    let partition = ListOffsetsPartition::default().with_timestamp(-1);
    let asked = ListOffsetsTopic::default().with_name(topic.wire_name()).with_partitions(vec![partition]);
    stranger
        .gets(&[TOPIC], ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![asked]))
        .await;
    stranger.posing_as("topics by name").gets(&[TOPIC], metadata(&[&topic.name, "missing"])).await;
    // Version 0 has no way to ask for all topics but an empty list.
    stranger
        .posing_as("all topics or by id")
        .gets_in(1..=13, &[], MetadataRequest::default().with_topics(None))
        .await;
    let partition = OffsetForLeaderPartition::default();
    let asked =
        OffsetForLeaderTopic::default().with_topic(topic.wire_name()).with_partitions(vec![partition]);
    stranger
        .gets(
            &[TOPIC],
            OffsetForLeaderEpochRequest::default().with_replica_id((-1).into()).with_topics(vec![asked]),
        )
        .await;
    let asked = ProducersTopic::default().with_name(topic.wire_name()).with_partition_indexes(vec![0]);
    stranger.gets(&[TOPIC], DescribeProducersRequest::default().with_topics(vec![asked])).await;
    let asked = TopicRequest::default().with_name(topic.wire_name());
    stranger.gets(&[TOPIC], DescribeTopicPartitionsRequest::default().with_topics(vec![asked])).await;
    stranger.gets(&[], DescribeTopicPartitionsRequest::default().with_response_partition_limit(10)).await;
}

/// Groups of all kinds.
async fn groups(stranger: &mut Stranger, topic: &Topic) {
    let partition = OffsetCommitRequestPartition::default();
    let asked = OffsetCommitRequestTopic::default()
        .with_name(topic.wire_name())
        .with_topic_id(topic.id)
        .with_partitions(vec![partition]);
    let request = OffsetCommitRequest::default().with_group_id(GroupId("g".into())).with_topics(vec![asked]);
    stranger.gets(&[GROUP], request).await;
    let asked = OffsetFetchRequestGroup::default().with_group_id(GroupId("g".into()));
    stranger
        .posing_as("several groups")
        .gets(&[GROUP], OffsetFetchRequest::default().with_groups(vec![asked]))
        .await;
    let asked =
        OffsetFetchRequestTopic::default().with_name(topic.wire_name()).with_partition_indexes(vec![0]);
    let request =
        OffsetFetchRequest::default().with_group_id(GroupId("g".into())).with_topics(Some(vec![asked]));
    stranger.posing_as("one group").gets(&[GROUP], request).await;
    // Coordinators of share partitions exist since version 6.
    for (caller, kind, code, versions) in [
        ("group", 0, GROUP, 4..=6),
        ("transaction", 1, TRANSACTIONAL_ID, 4..=6),
        ("share partition", 2, CLUSTER, 6..=6),
    ] {
        let key = text(&format!("g:{}:0", topic.id));
        let request = FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![key]);
        stranger.posing_as(caller).gets_in(versions, &[code], request).await;
    }
    stranger.gets(&[GROUP], FindCoordinatorRequest::default().with_key(text("g"))).await;
    let request = JoinGroupRequest::default().with_group_id(group("g")).with_session_timeout_ms(10_000);
    stranger.gets(&[GROUP], request.with_protocol_type(text("consumer"))).await;
    stranger.gets(&[GROUP], HeartbeatRequest::default().with_group_id(group("g"))).await;
    stranger.gets(&[GROUP], LeaveGroupRequest::default().with_group_id(group("g"))).await;
    let request = SyncGroupRequest::default().with_group_id(group("g"));
    let request = request.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text("range")));
    stranger.gets(&[GROUP], request).await;
    stranger.gets(&[GROUP], DescribeGroupsRequest::default().with_groups(vec![group("g")])).await;
    stranger.gets(&[], ListGroupsRequest::default()).await;
    stranger.gets(&[GROUP], DeleteGroupsRequest::default().with_groups_names(vec![group("g")])).await;
    stranger.gets(&[GROUP], OffsetDeleteRequest::default().with_group_id(group("g"))).await;
    let request =
        ConsumerGroupHeartbeatRequest::default().with_group_id(group("g")).with_member_id(text("m"));
    let names = Some(vec![topic.wire_name()]);
    let request = request.with_rebalance_timeout_ms(1_000).with_subscribed_topic_names(names.clone());
    stranger.gets(&[GROUP], request.with_topic_partitions(Some(Vec::new()))).await;
    stranger.gets(&[GROUP], ConsumerGroupDescribeRequest::default().with_group_ids(vec![group("g")])).await;
    let request = ShareGroupHeartbeatRequest::default().with_group_id(group("g")).with_member_id(text("m"));
    stranger.gets(&[GROUP], request.with_subscribed_topic_names(names)).await;
    stranger.gets(&[GROUP], ShareGroupDescribeRequest::default().with_group_ids(vec![group("g")])).await;
    let (group_id, member_id) = (Some(group("g")), Some(text("m")));
    let request =
        ShareFetchRequest::default().with_group_id(group_id.clone()).with_member_id(member_id.clone());
    stranger.gets(&[GROUP], request).await;
    stranger
        .gets(&[GROUP], ShareAcknowledgeRequest::default().with_group_id(group_id).with_member_id(member_id))
        .await;
    let asked =
        DescribeShareGroupOffsetsRequestGroup::default().with_group_id(GroupId("g".into())).with_topics(None);
    stranger.gets(&[GROUP], DescribeShareGroupOffsetsRequest::default().with_groups(vec![asked])).await;
    stranger.gets(&[GROUP], AlterShareGroupOffsetsRequest::default().with_group_id(group("g"))).await;
    stranger.gets(&[GROUP], DeleteShareGroupOffsetsRequest::default().with_group_id(group("g"))).await;
    let request =
        StreamsGroupHeartbeatRequest::default().with_group_id(GroupId("g".into())).with_member_id("m".into());
    stranger.gets(&[GROUP], request).await;
    let request = StreamsGroupTopologyDescriptionUpdateRequest::default().with_group_id(GroupId("g".into()));
    stranger.gets(&[GROUP], request).await;
    let request = StreamsGroupDescribeRequest::default().with_group_ids(vec![GroupId("g".into())]);
    stranger.gets(&[GROUP], request).await;
}

/// State of share partitions, which brokers keep for each other.
async fn share_state(stranger: &mut Stranger, topic: &Topic) {
    let partition = initialize_state::PartitionData::default();
    let asked = initialize_state::InitializeStateData::default().with_topic_id(topic.id);
    let request = InitializeShareGroupStateRequest::default().with_group_id(text("g"));
    stranger.gets(&[CLUSTER], request.with_topics(vec![asked.with_partitions(vec![partition])])).await;
    let partition = read_state::PartitionData::default();
    let asked = read_state::ReadStateData::default().with_topic_id(topic.id);
    let request = ReadShareGroupStateRequest::default().with_group_id(text("g"));
    stranger.gets(&[CLUSTER], request.with_topics(vec![asked.with_partitions(vec![partition])])).await;
    let partition = delete_state::PartitionData::default();
    let asked = delete_state::DeleteStateData::default().with_topic_id(topic.id);
    let request = DeleteShareGroupStateRequest::default().with_group_id(text("g"));
    stranger.gets(&[CLUSTER], request.with_topics(vec![asked.with_partitions(vec![partition])])).await;
    let asked = WriteStateData::default()
        .with_topic_id(topic.id)
        .with_partitions(vec![WriteStatePartition::default()]);
    let request = WriteShareGroupStateRequest::default().with_group_id("g".into()).with_topics(vec![asked]);
    stranger.gets(&[CLUSTER], request).await;
    let asked = ReadStateSummaryData::default()
        .with_topic_id(topic.id)
        .with_partitions(vec![ReadStateSummaryPartition::default()]);
    let request =
        ReadShareGroupStateSummaryRequest::default().with_group_id("g".into()).with_topics(vec![asked]);
    stranger.gets(&[CLUSTER], request).await;
}

async fn transactions(stranger: &mut Stranger, topic: &Topic) {
    stranger
        .posing_as("idempotent")
        .gets(
            &[CLUSTER],
            InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(1_000),
        )
        .await;
    let id = || TransactionalId(text("tx"));
    let request = InitProducerIdRequest::default().with_transactional_id(Some(id()));
    stranger
        .posing_as("transactional")
        .gets(&[TRANSACTIONAL_ID], request.with_transaction_timeout_ms(1_000))
        .await;
    let topics =
        vec![AddPartitionsToTxnTopic::default().with_name(topic.wire_name()).with_partitions(vec![0])];
    let request = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(id());
    stranger
        .posing_as("producer")
        .gets(&[TRANSACTIONAL_ID], request.with_v3_and_below_topics(topics.clone()))
        .await;
    let transaction =
        AddPartitionsToTxnTransaction::default().with_transactional_id(id()).with_topics(topics);
    stranger
        .posing_as("broker")
        .gets(&[CLUSTER], AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]))
        .await;
    let request = AddOffsetsToTxnRequest::default().with_transactional_id(id()).with_group_id(group("g"));
    stranger.gets(&[TRANSACTIONAL_ID], request).await;
    stranger.gets(&[TRANSACTIONAL_ID], EndTxnRequest::default().with_transactional_id(id())).await;
    let asked = TxnOffsetCommitRequestTopic::default()
        .with_name(topic.wire_name())
        .with_topic_id(topic.id)
        .with_partitions(vec![TxnOffsetCommitRequestPartition::default()]);
    let request = TxnOffsetCommitRequest::default()
        .with_transactional_id(TransactionalId(text(&id())))
        .with_group_id(GroupId("g".into()))
        .with_topics(vec![asked]);
    stranger.gets(&[TRANSACTIONAL_ID], request).await;
    let asked =
        WritableTxnMarkerTopic::default().with_name(topic.wire_name()).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default().with_producer_id(1.into()).with_topics(vec![asked]);
    stranger.gets(&[CLUSTER], WriteTxnMarkersRequest::default().with_markers(vec![marker])).await;
    let request = DescribeTransactionsRequest::default().with_transactional_ids(vec![id()]);
    stranger.gets(&[TRANSACTIONAL_ID], request).await;
    stranger.gets(&[], ListTransactionsRequest::default()).await;
}

async fn topics_and_configurations(stranger: &mut Stranger, topic: &Topic) {
    stranger.gets(&[TOPIC], create("new")).await;
    let by_name = DeleteTopicState::default().with_name(Some(topic.wire_name()));
    let by_id = DeleteTopicState::default().with_name(None).with_topic_id(topic.id);
    let request = DeleteTopicsRequest::default().with_topics(vec![by_name, by_id]);
    stranger.gets(&[TOPIC], request.with_timeout_ms(PATIENCE_MS)).await;
    let request =
        DeleteTopicsRequest::default().with_topic_names(vec![topic.wire_name(), text("missing").into()]);
    stranger.gets_in(0..=5, &[TOPIC], request.with_timeout_ms(PATIENCE_MS)).await;
    let partition = DeleteRecordsPartition::default();
    let asked = DeleteRecordsTopic::default().with_name(topic.wire_name()).with_partitions(vec![partition]);
    stranger.gets(&[TOPIC], DeleteRecordsRequest::default().with_topics(vec![asked])).await;
    let asked =
        CreatePartitionsTopic::default().with_name(topic.wire_name()).with_count(3).with_assignments(None);
    let request = CreatePartitionsRequest::default().with_topics(vec![asked]);
    stranger.gets(&[TOPIC], request.with_timeout_ms(PATIENCE_MS)).await;
    for (kind, name, code) in [
        (2, &*topic.name, TOPIC),
        (4, "1", CLUSTER),
        (8, "1", CLUSTER),
        (16, "metrics", CLUSTER),
        (32, "g", GROUP),
    ] {
        let asked =
            DescribeConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
        let request =
            DescribeConfigsRequest::default().with_resources(vec![asked.with_configuration_keys(None)]);
        stranger.gets(&[code], request).await;
        let asked = AlterConfigsResource::default().with_resource_type(kind).with_resource_name(text(name));
        stranger.gets(&[code], IncrementalAlterConfigsRequest::default().with_resources(vec![asked])).await;
    }
    let asked = ReplacedConfig::default().with_resource_type(2).with_resource_name(text(&topic.name));
    stranger.gets(&[TOPIC], AlterConfigsRequest::default().with_resources(vec![asked])).await;
    stranger.gets(&[CLUSTER], ListConfigResourcesRequest::default()).await;
}

/// Users, quotas, ACLs and the cluster.
async fn administration(stranger: &mut Stranger, topic: &Topic) {
    stranger.gets(&[CLUSTER], any_acl()).await;
    stranger
        .gets(&[CLUSTER], CreateAclsRequest::default().with_creations(vec![acl(ALLOW, READ, &topic.name)]))
        .await;
    stranger.gets(&[CLUSTER], DeleteAclsRequest::default().with_filters(vec![any_acl_to_delete()])).await;
    let request = CreateDelegationTokenRequest::default().with_max_lifetime_ms(-1);
    let request =
        request.with_owner_principal_type(Some(text("User"))).with_owner_principal_name(Some(text("bob")));
    stranger.gets(&[DELEGATION_TOKEN], request).await;
    let hmac = Bytes::from_static(b"unknown");
    stranger.gets(&[TOKEN_NOT_FOUND], RenewDelegationTokenRequest::default().with_hmac(hmac.clone())).await;
    stranger.gets(&[TOKEN_NOT_FOUND], ExpireDelegationTokenRequest::default().with_hmac(hmac)).await;
    stranger.gets(&[], DescribeDelegationTokenRequest::default().with_owners(None)).await;
    stranger.gets(&[CLUSTER], DescribeClientQuotasRequest::default()).await;
    let entity = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("alice")));
    let entry = EntryData::default().with_entity(vec![entity]);
    stranger.gets(&[CLUSTER], AlterClientQuotasRequest::default().with_entries(vec![entry])).await;
    // Apache Kafka never answers the refused question about all users.
    let bob = UserName::default().with_name(text("bob"));
    let request = DescribeUserScramCredentialsRequest::default().with_users(Some(vec![bob]));
    stranger.gets(&[CLUSTER], request).await;
    let deletion = ScramCredentialDeletion::default().with_name(text("bob")).with_mechanism(1);
    stranger
        .gets(&[CLUSTER], AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]))
        .await;
    let asked = AlterReplicaLogDirTopic::default().with_name(topic.wire_name()).with_partitions(vec![0]);
    let asked = AlterReplicaLogDir::default().with_path(text("/x")).with_topics(vec![asked]);
    stranger.gets(&[CLUSTER], AlterReplicaLogDirsRequest::default().with_dirs(vec![asked])).await;
    let all = DescribeLogDirsRequest::default().with_topics(None);
    stranger.gets_in(3..=5, &[CLUSTER], all.clone()).await;
    // There is no field for the error before.
    stranger.gets_in(1..=2, &[], all).await;
    let partitions = TopicPartitions::default().with_topic(topic.wire_name()).with_partitions(vec![0]);
    stranger
        .gets(&[CLUSTER], ElectLeadersRequest::default().with_topic_partitions(Some(vec![partitions])))
        .await;
    stranger.gets(&[CLUSTER], AlterPartitionReassignmentsRequest::default()).await;
    stranger.gets(&[CLUSTER], ListPartitionReassignmentsRequest::default().with_topics(None)).await;
    stranger.gets(&[CLUSTER], DescribeQuorumRequest::default()).await;
    stranger.gets(&[CLUSTER], UpdateFeaturesRequest::default()).await;
    stranger.gets(&[CLUSTER], UnregisterBrokerRequest::default().with_broker_id(99.into())).await;
    stranger.gets(&[CLUSTER], UnregisterControllerRequest::default().with_controller_id(99)).await;
    stranger.gets(&[CLUSTER], AddRaftVoterRequest::default().with_voter_id(5)).await;
    stranger.gets(&[CLUSTER], RemoveRaftVoterRequest::default().with_voter_id(5)).await;
    let request = DescribeClusterRequest::default().with_include_cluster_authorized_operations(true);
    let expected: &[i16] = if stranger.route == Route::Controller { &[CLUSTER] } else { &[] };
    stranger.posing_as("brokers").gets(expected, request.clone()).await;
    let code = if stranger.route == Route::Broker { MISMATCHED_ENDPOINT_TYPE } else { CLUSTER };
    stranger.posing_as("controllers").gets(&[code], request.with_endpoint_type(2)).await;
}

/// Requests that nodes send to a controller.
async fn controller(stranger: &mut Stranger) {
    stranger.gets(&[CLUSTER], VoteRequest::default()).await;
    stranger.gets(&[CLUSTER], BeginQuorumEpochRequest::default()).await;
    stranger.gets(&[CLUSTER], EndQuorumEpochRequest::default()).await;
    stranger.gets(&[CLUSTER], FetchSnapshotRequest::default()).await;
    stranger.gets(&[CLUSTER], AlterPartitionRequest::default()).await;
    stranger.gets(&[CLUSTER], BrokerRegistrationRequest::default()).await;
    stranger.gets(&[CLUSTER], BrokerHeartbeatRequest::default()).await;
    stranger.gets(&[CLUSTER], AllocateProducerIdsRequest::default()).await;
    stranger.gets(&[CLUSTER], ControllerRegistrationRequest::default()).await;
    stranger.gets(&[CLUSTER], AssignReplicasToDirsRequest::default()).await;
    stranger.gets(&[CLUSTER], UpdateRaftVoterRequest::default()).await;
    let principal = Some(Bytes::from_static(b"\0\0\x05User\x06admin\0\0"));
    let request = EnvelopeRequest::default().with_request_principal(principal);
    stranger.gets(&[CLUSTER], request.with_client_host_address(Bytes::from_static(&[127, 0, 0, 1]))).await;
}

/// Sends all requests on each route, and asserts that all were denied.
async fn assert_denied(server: &SecuredServer, routes: &[(&str, Route)]) {
    let mut admin = server.connect_as_admin().await;
    let topic = admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    let hidden = admin.create_topic_named("secret".to_owned(), 1, &[]).await;
    assert_eq!(admin.produce(12, &hidden, 0, Some(batch(&["v"]))).await.error_code, 0);
    let mut wrong = Vec::new();
    for (address, route) in routes {
        let mut stranger = Stranger::connect(address, *route).await;
        if *route == Route::Controller && !server.server.is_klamm() {
            // A controller of Apache Kafka advertises DescribeDelegationToken and DescribeUserScramCredentials, and answers
            // both with UNKNOWN_SERVER_ERROR.
            stranger.versions.retain(|key, _| ![41, 50].contains(key));
        }
        fetches(&mut stranger, &topic).await;
        data(&mut stranger, &topic).await;
        groups(&mut stranger, &topic).await;
        share_state(&mut stranger, &topic).await;
        transactions(&mut stranger, &topic).await;
        topics_and_configurations(&mut stranger, &topic).await;
        administration(&mut stranger, &topic).await;
        controller(&mut stranger).await;
        invalid_requests(&mut stranger, &topic).await;
        wrong.extend(stranger.forgotten());
        wrong.append(&mut stranger.wrong);
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[tokio::test]
async fn a_user_without_acls_is_denied_on_separate_listeners() {
    let server = SecuredServer::start(&["admin", "alice", "bob"], &[], Clock::system()).await;
    let (sasl, controller) = (server.sasl.as_str(), server.controller.as_str());
    assert_denied(
        &server,
        &[(sasl, Route::Broker), (controller, Route::Controller), (controller, Route::Forwarded)],
    )
    .await;
    server.server.stop().await;
}

#[tokio::test]
async fn a_user_without_acls_is_denied_on_a_listener_for_both_roles() {
    let server = SecuredServer::without_controller_listener().await;
    assert_denied(&server, &[(&server.sasl, Route::Combined)]).await;
    server.server.stop().await;
}

#[test]
fn only_known_branches_need_no_acl() {
    let free = advertised().iter().flat_map(branches).filter(|(_, _, has_acl)| !has_acl);
    let free: Vec<_> = free.map(|(api, caller, _)| (api.name, caller)).collect();
    assert_eq!(free, FREE.iter().map(|(api, caller, _)| (*api, *caller)).collect::<Vec<_>>());
}
