//! Authorization of the APIs: what a user may do with and without ACLs, as in Apache Kafka 4.3.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes, BytesMut};
use kafka_protocol::messages::TransactionalId;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData};
use kafka_protocol::messages::alter_configs_request::AlterConfigsResource as ReplacedConfig;
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::ScramCredentialDeletion;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_share_group_state_request as delete_state;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request::TopicRequest as ProducersTopic;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::incremental_alter_configs_request::AlterConfigsResource;
use kafka_protocol::messages::initialize_share_group_state_request as initialize_state;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::read_share_group_state_request as read_state;
use klamm::clock::Clock;
use klamm::protocol::header::{decode_response_header, encode_request_header};
use klamm::protocol::messages::describe_share_group_offsets::DescribeShareGroupOffsetsRequestGroup;
use klamm::protocol::messages::offset_commit::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use klamm::protocol::messages::offset_fetch::{OffsetFetchRequestGroup, OffsetFetchRequestTopic};
use klamm::protocol::messages::read_share_group_state_summary::{
    ReadStateSummaryData, ReadStateSummaryPartition,
};
use klamm::protocol::messages::txn_offset_commit::{
    TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
};
use klamm::protocol::messages::write_share_group_state::{WriteStateData, WriteStatePartition};
use klamm::protocol::messages::write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic};
use klamm::protocol::messages::*;
use klamm::types::{CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID};
use protocol_tests::groups::{coordinator, group, text};
use protocol_tests::served::SERVED;
use protocol_tests::server::{
    Client, PATIENCE, PATIENCE_MS, SecuredServer, Topic, batch, decode_response, versions_request,
};

const TOPIC: i16 = 29;
const GROUP: i16 = 30;
const CLUSTER: i16 = 31;
const TRANSACTIONAL_ID: i16 = 53;
const TOKEN_NOT_FOUND: i16 = 62;
const DELEGATION_TOKEN: i16 = 65;

/// APIs for which no ACL is needed, with the reason.
const FREE: &[(i16, &str)] = &[
    (17, "SaslHandshake is part of a login"),
    (18, "ApiVersions is asked before a login"),
    (36, "SaslAuthenticate is part of a login"),
    (71, "GetTelemetrySubscriptions: the subscriptions of clients are public"),
    (72, "PushTelemetry: any client may report its metrics"),
];

/// User without ACLs, and the responses that differ from the expected ones.
struct Stranger {
    address: String,
    client: Client,
    /// Versions that the listener serves.
    versions: BTreeMap<i16, (i16, i16)>,
    /// APIs that were called.
    called: BTreeSet<i16>,
    wrong: Vec<String>,
}

impl Stranger {
    async fn connect(address: &str) -> Self {
        let mut client = Client::connect(address).await;
        client.log_in("alice").await;
        let keys = client.call(4, &versions_request("test")).await.api_keys;
        let versions = keys.iter().map(|api| (api.api_key, (api.min_version, api.max_version))).collect();
        Self { address: address.to_owned(), client, versions, called: BTreeSet::new(), wrong: Vec::new() }
    }

    /// Sends the request in each version that has all of its fields. The responses must have these error codes and no
    /// others, and name nothing that only others may see.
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
        let (min, max) = self.versions.get(&R::KEY).copied().unwrap_or((1, 0));
        let (min, max) = (min.max(*versions.start()), max.min(*versions.end()));
        let versions: Vec<_> =
            (min..=max).filter(|version| request.encode(&mut BytesMut::new(), *version).is_ok()).collect();
        if versions.is_empty() {
            self.wrong.push(format!("API {}: no version of {min} to {max} can carry the request", R::KEY));
        }
        self.called.insert(R::KEY);
        for version in versions {
            self.client.send(version, 7, &request).await;
            let Some(mut frame) = self.client.receive_frame().await else {
                self.wrong.push(format!("API {} version {version}: connection closed", R::KEY));
                self.client = Client::connect(&self.address).await;
                self.client.log_in("alice").await;
                continue;
            };
            frame.advance(4);
            let answer = format!("{:?}", decode_response::<R::Response>(R::KEY, version, frame));
            if codes(&answer) != expected || answer.contains("secret") {
                self.wrong
                    .push(format!("API {} version {version}: expected {expected:?}, got {answer}", R::KEY));
            }
        }
    }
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

fn any_acl_to_delete() -> DeleteAclsFilter {
    DeleteAclsFilter::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_pattern_type_filter(1)
        .with_operation(1)
        .with_permission_type(1)
}

fn produce(topic: &Topic, transactional_id: Option<&str>) -> ProduceRequest {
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

fn fetch(topic: &Topic) -> FetchRequest {
    let partition = FetchPartition::default().with_partition_max_bytes(1_000);
    let topic = FetchTopic::default()
        .with_topic(topic.wire_name())
        .with_topic_id(topic.id)
        .with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1_000).with_session_epoch(0).with_topics(vec![topic])
}

/// Fetch of the metadata log from its start, in the first leader epoch.
fn fetch_metadata_log() -> FetchRequest {
    let partition = FetchPartition::default().with_current_leader_epoch(1).with_partition_max_bytes(1 << 20);
    let topic = FetchTopic::default()
        .with_topic(text(CLUSTER_METADATA_TOPIC).into())
        .with_topic_id(CLUSTER_METADATA_TOPIC_ID)
        .with_partitions(vec![partition]);
    FetchRequest::default().with_max_bytes(1 << 20).with_topics(vec![topic])
}

fn metadata(topics: &[&str]) -> MetadataRequest {
    let topic = |name: &&str| MetadataRequestTopic::default().with_name(Some(text(name).into()));
    MetadataRequest::default().with_topics(Some(topics.iter().map(topic).collect()))
}

fn create(name: &str) -> CreateTopicsRequest {
    let topic = CreatableTopic::default()
        .with_name(text(name).into())
        .with_num_partitions(1)
        .with_replication_factor(1);
    CreateTopicsRequest::default().with_topics(vec![topic]).with_timeout_ms(PATIENCE_MS)
}

/// Reads and writes of records and offsets.
async fn data(stranger: &mut Stranger, topic: &Topic) {
    stranger.gets(&[TOPIC], produce(topic, None)).await;
    stranger.gets(&[TOPIC], fetch(topic)).await;
    let partition = ListOffsetsPartition::default().with_timestamp(-1);
    let asked = ListOffsetsTopic::default().with_name(topic.wire_name()).with_partitions(vec![partition]);
    stranger
        .gets(&[TOPIC], ListOffsetsRequest::default().with_replica_id((-1).into()).with_topics(vec![asked]))
        .await;
    stranger.gets(&[TOPIC], metadata(&[&topic.name, "missing"])).await;
    // Version 0 has no way to ask for all topics but an empty list.
    stranger.gets_in(1..=13, &[], MetadataRequest::default().with_topics(None)).await;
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
    let asked = OffsetCommitRequestTopic {
        name: topic.name.clone(),
        topic_id: topic.id,
        partitions: vec![partition],
        ..Default::default()
    };
    let request = OffsetCommitRequest { group_id: "g".to_owned(), topics: vec![asked], ..Default::default() };
    stranger.gets(&[GROUP], request).await;
    let asked = OffsetFetchRequestGroup { group_id: "g".to_owned(), ..Default::default() };
    stranger.gets(&[GROUP], OffsetFetchRequest { groups: vec![asked], ..Default::default() }).await;
    let asked = OffsetFetchRequestTopic {
        name: topic.name.clone(),
        partition_indexes: vec![0],
        ..Default::default()
    };
    let request =
        OffsetFetchRequest { group_id: "g".to_owned(), topics: Some(vec![asked]), ..Default::default() };
    stranger.gets(&[GROUP], request).await;
    // Coordinators of share partitions exist since version 6.
    for (kind, code, versions) in [(0, GROUP, 4..=6), (1, TRANSACTIONAL_ID, 4..=6), (2, CLUSTER, 6..=6)] {
        let key = text(&format!("g:{}:0", topic.id));
        let request = FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![key]);
        stranger.gets_in(versions, &[code], request).await;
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
    let (group_id, member_id) = (Some("g".to_owned()), Some("m".to_owned()));
    let request =
        ShareFetchRequest { group_id: group_id.clone(), member_id: member_id.clone(), ..Default::default() };
    stranger.gets(&[GROUP], request).await;
    stranger.gets(&[GROUP], ShareAcknowledgeRequest { group_id, member_id, ..Default::default() }).await;
    let asked = DescribeShareGroupOffsetsRequestGroup {
        group_id: "g".to_owned(),
        topics: None,
        ..Default::default()
    };
    stranger
        .gets(&[GROUP], DescribeShareGroupOffsetsRequest { groups: vec![asked], ..Default::default() })
        .await;
    stranger.gets(&[GROUP], AlterShareGroupOffsetsRequest::default().with_group_id(group("g"))).await;
    stranger.gets(&[GROUP], DeleteShareGroupOffsetsRequest::default().with_group_id(group("g"))).await;
    let request = StreamsGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: "m".to_owned(),
        ..Default::default()
    };
    stranger.gets(&[GROUP], request).await;
    let request =
        StreamsGroupTopologyDescriptionUpdateRequest { group_id: "g".to_owned(), ..Default::default() };
    stranger.gets(&[GROUP], request).await;
    let request = StreamsGroupDescribeRequest { group_ids: vec!["g".to_owned()], ..Default::default() };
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
    let asked = WriteStateData {
        topic_id: topic.id,
        partitions: vec![WriteStatePartition::default()],
        ..Default::default()
    };
    let request =
        WriteShareGroupStateRequest { group_id: "g".to_owned(), topics: vec![asked], ..Default::default() };
    stranger.gets(&[CLUSTER], request).await;
    let asked = ReadStateSummaryData {
        topic_id: topic.id,
        partitions: vec![ReadStateSummaryPartition::default()],
        ..Default::default()
    };
    let request = ReadShareGroupStateSummaryRequest {
        group_id: "g".to_owned(),
        topics: vec![asked],
        ..Default::default()
    };
    stranger.gets(&[CLUSTER], request).await;
}

async fn transactions(stranger: &mut Stranger, topic: &Topic) {
    stranger
        .gets(
            &[CLUSTER],
            InitProducerIdRequest::default().with_transactional_id(None).with_transaction_timeout_ms(1_000),
        )
        .await;
    let id = || TransactionalId(text("tx"));
    let request = InitProducerIdRequest::default().with_transactional_id(Some(id()));
    stranger.gets(&[TRANSACTIONAL_ID], request.with_transaction_timeout_ms(1_000)).await;
    let topics =
        vec![AddPartitionsToTxnTopic::default().with_name(topic.wire_name()).with_partitions(vec![0])];
    let request = AddPartitionsToTxnRequest::default().with_v3_and_below_transactional_id(id());
    stranger.gets(&[TRANSACTIONAL_ID], request.with_v3_and_below_topics(topics.clone())).await;
    let transaction =
        AddPartitionsToTxnTransaction::default().with_transactional_id(id()).with_topics(topics);
    stranger
        .gets(&[CLUSTER], AddPartitionsToTxnRequest::default().with_transactions(vec![transaction]))
        .await;
    let request = AddOffsetsToTxnRequest::default().with_transactional_id(id()).with_group_id(group("g"));
    stranger.gets(&[TRANSACTIONAL_ID], request).await;
    stranger.gets(&[TRANSACTIONAL_ID], EndTxnRequest::default().with_transactional_id(id())).await;
    let asked = TxnOffsetCommitRequestTopic {
        name: topic.name.clone(),
        topic_id: topic.id,
        partitions: vec![TxnOffsetCommitRequestPartition::default()],
        ..TxnOffsetCommitRequestTopic::default()
    };
    let request = TxnOffsetCommitRequest {
        transactional_id: id().to_string(),
        group_id: "g".to_owned(),
        topics: vec![asked],
        ..TxnOffsetCommitRequest::default()
    };
    stranger.gets(&[TRANSACTIONAL_ID], request).await;
    let asked =
        WritableTxnMarkerTopic { name: topic.name.clone(), partition_indexes: vec![0], ..Default::default() };
    let marker = WritableTxnMarker { producer_id: 1, topics: vec![asked], ..Default::default() };
    stranger.gets(&[CLUSTER], WriteTxnMarkersRequest { markers: vec![marker], ..Default::default() }).await;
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
    let all = DescribeLogDirsRequest { topics: None, ..Default::default() };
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
    stranger.gets(&[CLUSTER], UnregisterControllerRequest { controller_id: 99, ..Default::default() }).await;
    stranger.gets(&[CLUSTER], AddRaftVoterRequest { voter_id: 5, ..Default::default() }).await;
    stranger.gets(&[CLUSTER], RemoveRaftVoterRequest::default().with_voter_id(5)).await;
    stranger
        .gets(&[], DescribeClusterRequest::default().with_include_cluster_authorized_operations(true))
        .await;
}

/// Requests that nodes send to a controller.
async fn controller(stranger: &mut Stranger) {
    stranger.gets(&[CLUSTER], VoteRequest::default()).await;
    stranger.gets(&[CLUSTER], BeginQuorumEpochRequest::default()).await;
    stranger.gets(&[CLUSTER], EndQuorumEpochRequest::default()).await;
    // Older versions have no top-level error code.
    stranger.gets_in(7..=i16::MAX, &[CLUSTER], fetch_metadata_log()).await;
    stranger.gets_in(0..=6, &[], fetch_metadata_log()).await;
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

const DENY: i8 = 2;
const ALLOW: i8 = 3;

const ALL: i8 = 2;
const READ: i8 = 3;
const WRITE: i8 = 4;
const CREATE: i8 = 5;
const ALTER: i8 = 7;
const DESCRIBE: i8 = 8;
const CLUSTER_ACTION: i8 = 9;

/// ACL of alice about a topic.
fn acl(permission: i8, operation: i8, topic: &str) -> AclCreation {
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

#[tokio::test]
async fn a_user_without_acls_is_refused_by_each_api() {
    let server = SecuredServer::start(&["alice", "bob"], &[], Clock::system()).await;
    let mut admin = server.connect_as_admin().await;
    let topic = admin.create_topic_named("orders".to_owned(), 1, &[]).await;
    let hidden = admin.create_topic_named("secret".to_owned(), 1, &[]).await;
    assert_eq!(admin.produce(12, &hidden, 0, Some(batch(&["v"]))).await.error_code, 0);

    let mut stranger = Stranger::connect(&server.sasl).await;
    data(&mut stranger, &topic).await;
    groups(&mut stranger, &topic).await;
    share_state(&mut stranger, &topic).await;
    transactions(&mut stranger, &topic).await;
    topics_and_configurations(&mut stranger, &topic).await;
    administration(&mut stranger, &topic).await;
    let Stranger { mut called, mut wrong, .. } = stranger;

    let mut stranger = Stranger::connect(&server.controller).await;
    controller(&mut stranger).await;
    called.append(&mut stranger.called);
    wrong.append(&mut stranger.wrong);
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));

    called.extend(FREE.iter().map(|(key, _)| key));
    let forgotten: Vec<_> =
        SERVED.iter().filter(|api| !called.contains(&api.key)).map(|api| api.name()).collect();
    assert!(forgotten.is_empty(), "these APIs need a line here, or a reason in FREE: {forgotten:?}");
    server.server.stop().await;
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
