//! The topics, groups and transactions that a request is about, for the request log and the lab's rules.

use std::collections::BTreeSet;

use kafka_protocol::messages::TopicName;
use uuid::Uuid;

use super::handlers::produce::record_count;
use super::request::{EncodedRequest, decode};
use crate::node::BrokerHandles;
use klamm_activity::text;
use klamm_metadata::MetadataImage;
use klamm_protocol::messages::*;
use klamm_share_partition::sessions::ShareMember;

/// Detail of a Metadata request that names no topics.
pub(super) const ALL_TOPICS: &str = "all topics";
/// Number of subscribed topics or assignors in a detail.
const NAMES_SHOWN: usize = 5;

/// Part of a request or a response.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct RequestPart<'a> {
    /// Empty or absent in versions with topic ids.
    pub(super) topic: Option<&'a str>,
    pub(super) topic_id: Uuid,
    pub(super) partition: Option<i32>,
    pub(super) group: Option<&'a str>,
    pub(super) transaction: Option<&'a str>,
}

impl<'a> RequestPart<'a> {
    fn topic(name: &'a str) -> Self {
        Self { topic: Some(name), ..Self::default() }
    }

    fn name_or_id(name: Option<&'a TopicName>, topic_id: Uuid) -> Self {
        Self { topic: name.map(|name| name.as_str()), topic_id, ..Self::default() }
    }

    pub(super) fn group(id: &'a str) -> Self {
        Self { group: Some(id), ..Self::default() }
    }

    fn transaction(id: &'a str) -> Self {
        Self { transaction: Some(id), ..Self::default() }
    }

    /// True if it has a topic's name, and not only its id.
    pub(super) fn has_topic_name(&self) -> bool {
        self.topic.is_some_and(|name| !name.is_empty())
    }

    /// True unless it stands for the whole request.
    pub(super) fn names_resource(&self) -> bool {
        self.has_topic_name() || !self.topic_id.is_nil() || self.group.is_some() || self.transaction.is_some()
    }

    /// Name of the topic; `None` also for an unknown id.
    pub(super) fn topic_name(&self, image: &'a MetadataImage) -> Option<&'a str> {
        if self.has_topic_name() {
            return self.topic;
        }
        image.topics.by_id(self.topic_id).map(|topic| &*topic.name)
    }
}

/// Receiver of the places of a request. They are borrowed, because a request can have millions.
type PartVisitor<'a> = dyn FnMut(RequestPart<'_>) + 'a;

/// Request whose topics, partitions, groups and transactions can be listed.
trait VisitParts {
    fn visit(&self, broker: &BrokerHandles, visitor: &mut PartVisitor<'_>);
}

/// Visits the places of a request whose body has passed the guard. Returns the parameters that tell what the client is
/// doing. A request that cannot be decoded has neither.
pub(super) fn read(
    request: &EncodedRequest,
    broker: &BrokerHandles,
    visitor: &mut PartVisitor<'_>,
) -> String {
    macro_rules! by_key {
        ($($type:ident $(: $detail:expr)?),* $(,)?) => {
            $(if request.header.api_key == <$type as klamm_protocol::messages::Request>::KEY {
                let Ok(body) = decode::<$type>(&request.header, request.body()) else { return String::new() };
                body.visit(broker, visitor);
                return by_key!(@detail body $($detail)?);
            })*
        };
        (@detail $body:ident) => { String::new() };
        (@detail $body:ident $detail:expr) => { text::name(&$detail(&$body)) };
    }

    by_key! {
        ProduceRequest: produce_detail, FetchRequest, ListOffsetsRequest, MetadataRequest: metadata_detail, OffsetCommitRequest,
        OffsetFetchRequest, FindCoordinatorRequest, JoinGroupRequest: offered_protocols, HeartbeatRequest,
        LeaveGroupRequest, SyncGroupRequest, DescribeGroupsRequest, ListGroupsRequest, ApiVersionsRequest: software,
        CreateTopicsRequest, DeleteTopicsRequest, DeleteRecordsRequest, InitProducerIdRequest,
        OffsetForLeaderEpochRequest, AddPartitionsToTxnRequest, AddOffsetsToTxnRequest, EndTxnRequest: end_txn_detail,
        TxnOffsetCommitRequest, CreatePartitionsRequest, DeleteGroupsRequest, OffsetDeleteRequest,
        DescribeTransactionsRequest, ConsumerGroupHeartbeatRequest: consumer_change, ConsumerGroupDescribeRequest,
        ShareGroupHeartbeatRequest: share_consumer_change, ShareGroupDescribeRequest, ShareFetchRequest,
        ShareAcknowledgeRequest, StreamsGroupHeartbeatRequest: streams_change, StreamsGroupDescribeRequest,
    }
    String::new()
}

fn produce_detail(request: &ProduceRequest) -> String {
    let partitions = request.topic_data.iter().flat_map(|topic| &topic.partition_data);
    let records: u64 = partitions.filter_map(|partition| partition.records.as_ref()).map(record_count).sum();
    let plural = if records == 1 { "" } else { "s" };
    let acks = if request.acks == -1 { "all".to_owned() } else { request.acks.to_string() };
    format!("{records} record{plural}, acks={acks}")
}

fn metadata_detail(request: &MetadataRequest) -> String {
    if request.topics.is_none() { ALL_TOPICS.to_owned() } else { String::new() }
}

fn offered_protocols(request: &JoinGroupRequest) -> String {
    let names = request.protocols.iter().take(NAMES_SHOWN).map(|protocol| protocol.name.as_str());
    format!("offers {}", names.collect::<Vec<_>>().join(", "))
}

fn software(request: &ApiVersionsRequest) -> String {
    format!("{} {}", request.client_software_name, request.client_software_version).trim().to_owned()
}

fn end_txn_detail(request: &EndTxnRequest) -> String {
    if request.committed { "commits" } else { "aborts" }.to_owned()
}

fn consumer_change(request: &ConsumerGroupHeartbeatRequest) -> String {
    membership_change(request.member_epoch, request.subscribed_topic_names.as_deref().unwrap_or_default())
}

fn share_consumer_change(request: &ShareGroupHeartbeatRequest) -> String {
    membership_change(request.member_epoch, request.subscribed_topic_names.as_deref().unwrap_or_default())
}

fn streams_change(request: &StreamsGroupHeartbeatRequest) -> String {
    membership_change(request.member_epoch, &[])
}

/// Empty for the heartbeat of a member that stays.
fn membership_change(member_epoch: i32, topics: &[TopicName]) -> String {
    match member_epoch {
        ..0 => "leaves".to_owned(),
        0 if topics.is_empty() => "joins".to_owned(),
        0 => {
            let names: Vec<&str> = topics.iter().take(NAMES_SHOWN).map(|topic| topic.as_str()).collect();
            let more = if topics.len() > NAMES_SHOWN { ", …" } else { "" };
            format!("joins, and subscribes to {}{more}", names.join(", "))
        }
        1.. => String::new(),
    }
}

/// Requests with a place for each partition: `Request |request| common place => topics [name id] partitions [index]`.
macro_rules! each_partition {
    ($($type:ident |$request:ident| $common:expr => $topics:ident [$name:ident $($id:ident)?] $partitions:ident [$($index:ident)?];)*) => {$(
        impl VisitParts for $type {
            fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
                let $request = self;
                let common: RequestPart<'_> = $common;
                for topic in &self.$topics {
                    let place = RequestPart { topic: Some(topic.$name.as_str()), $(topic_id: topic.$id,)? ..common };
                    for partition in &topic.$partitions {
                        visitor(RequestPart { partition: Some(each_partition!(@index partition $($index)?)), ..place });
                    }
                }
            }
        }
    )*};
    (@index $partition:ident) => { *$partition };
    (@index $partition:ident $index:ident) => { $partition.$index };
}

each_partition! {
    ProduceRequest |request| RequestPart { transaction: request.transactional_id.as_ref().map(|id| id.as_str()), ..RequestPart::default() }
        => topic_data [name topic_id] partition_data [index];
    FetchRequest |_request| RequestPart::default() => topics [topic topic_id] partitions [partition];
    ListOffsetsRequest |_request| RequestPart::default() => topics [name] partitions [partition_index];
    OffsetForLeaderEpochRequest |_request| RequestPart::default() => topics [topic] partitions [partition];
    DeleteRecordsRequest |_request| RequestPart::default() => topics [name] partitions [partition_index];
    OffsetCommitRequest |request| RequestPart::group(&request.group_id) => topics [name topic_id] partitions [partition_index];
    TxnOffsetCommitRequest |request| RequestPart { group: Some(&request.group_id), ..RequestPart::transaction(&request.transactional_id) }
        => topics [name topic_id] partitions [partition_index];
    // Later versions are between brokers.
    AddPartitionsToTxnRequest |request| RequestPart::transaction(&request.v3_and_below_transactional_id)
        => v3_and_below_topics [name] partitions [];
}

/// Other requests: `Request |request| places`.
macro_rules! each_item {
    ($($type:ident |$request:ident| $places:expr;)*) => {$(
        impl VisitParts for $type {
            fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
                let $request = self;
                for place in $places {
                    visitor(place);
                }
            }
        }
    )*};
}

each_item! {
    ApiVersionsRequest |_request| [RequestPart::default()];
    ListGroupsRequest |_request| [RequestPart::default()];
    JoinGroupRequest |request| [RequestPart::group(&request.group_id)];
    HeartbeatRequest |request| [RequestPart::group(&request.group_id)];
    LeaveGroupRequest |request| [RequestPart::group(&request.group_id)];
    SyncGroupRequest |request| [RequestPart::group(&request.group_id)];
    ConsumerGroupHeartbeatRequest |request| [RequestPart::group(&request.group_id)];
    ShareGroupHeartbeatRequest |request| [RequestPart::group(&request.group_id)];
    StreamsGroupHeartbeatRequest |request| [RequestPart::group(&request.group_id)];
    InitProducerIdRequest |request|
        [RequestPart { transaction: request.transactional_id.as_ref().map(|id| id.as_str()), ..RequestPart::default() }];
    EndTxnRequest |request| [RequestPart::transaction(&request.transactional_id)];
    AddOffsetsToTxnRequest |request|
        [RequestPart { group: Some(request.group_id.as_str()), ..RequestPart::transaction(&request.transactional_id) }];
    CreateTopicsRequest |request| request.topics.iter().map(|topic| RequestPart::topic(&topic.name));
    CreatePartitionsRequest |request| request.topics.iter().map(|topic| RequestPart::topic(&topic.name));
    DescribeGroupsRequest |request| request.groups.iter().map(|id| RequestPart::group(id));
    DeleteGroupsRequest |request| request.groups_names.iter().map(|id| RequestPart::group(id));
    ConsumerGroupDescribeRequest |request| request.group_ids.iter().map(|id| RequestPart::group(id));
    ShareGroupDescribeRequest |request| request.group_ids.iter().map(|id| RequestPart::group(id));
    StreamsGroupDescribeRequest |request| request.group_ids.iter().map(|id| RequestPart::group(id));
    DescribeTransactionsRequest |request| request.transactional_ids.iter().map(|id| RequestPart::transaction(id));
}

impl VisitParts for MetadataRequest {
    fn visit(&self, broker: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        let Some(topics) = &self.topics else {
            let image = broker.metadata.image();
            for topic in image.topics.iter() {
                visitor(RequestPart::topic(&topic.name));
            }
            return;
        };
        for topic in topics {
            visitor(RequestPart::name_or_id(topic.name.as_ref(), topic.topic_id));
        }
    }
}

impl VisitParts for DeleteTopicsRequest {
    fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        for topic in &self.topics {
            visitor(RequestPart::name_or_id(topic.name.as_ref(), topic.topic_id));
        }
        for name in &self.topic_names {
            visitor(RequestPart::topic(name));
        }
    }
}

impl VisitParts for OffsetFetchRequest {
    fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        // Up to version 7 there is one group.
        if !self.group_id.is_empty() {
            visitor(RequestPart::group(&self.group_id));
        }
        for group in &self.groups {
            visitor(RequestPart::group(&group.group_id));
        }
    }
}

impl VisitParts for FindCoordinatorRequest {
    fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        const TRANSACTION: i8 = 1;
        // Up to version 3 there is one key.
        let single = Some(&self.key).filter(|key| !key.is_empty());
        for key in single.into_iter().chain(&self.coordinator_keys) {
            visitor(if self.key_type == TRANSACTION {
                RequestPart::transaction(key)
            } else {
                RequestPart::group(key)
            });
        }
    }
}

impl VisitParts for OffsetDeleteRequest {
    fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        let partitions = self.topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| Some(partition.partition_index));
            indexes.map(|partition| RequestPart { partition, ..RequestPart::topic(&topic.name) })
        });
        visit_in_group(&self.group_id, partitions, visitor);
    }
}

impl VisitParts for ShareAcknowledgeRequest {
    fn visit(&self, _: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        let partitions = self.topics.iter().flat_map(|topic| {
            let indexes = topic.partitions.iter().map(|partition| Some(partition.partition_index));
            indexes
                .map(|partition| RequestPart { partition, ..RequestPart::name_or_id(None, topic.topic_id) })
        });
        visit_in_group(self.group_id.as_ref().map_or("", |id| id.as_str()), partitions, visitor);
    }
}

/// A share fetch names only changes, so the other partitions come from its session.
impl VisitParts for ShareFetchRequest {
    fn visit(&self, broker: &BrokerHandles, visitor: &mut PartVisitor<'_>) {
        let member = ShareMember {
            group_id: self.group_id.as_ref().map_or("", |id| id.as_str()).into(),
            member_id: self.member_id.as_deref().unwrap_or_default().into(),
        };

        let mut partitions = BTreeSet::new();
        if self.share_session_epoch > 0 {
            partitions.extend(broker.shares.sessions().partitions(&member));
        }
        for topic in &self.forgotten_topics_data {
            for index in &topic.partitions {
                partitions.remove(&(topic.topic_id, *index));
            }
        }
        for topic in &self.topics {
            partitions
                .extend(topic.partitions.iter().map(|partition| (topic.topic_id, partition.partition_index)));
        }

        let places = partitions.into_iter().map(|(topic_id, index)| RequestPart {
            partition: Some(index),
            ..RequestPart::name_or_id(None, topic_id)
        });
        visit_in_group(&member.group_id, places, visitor);
    }
}

/// Visits each partition with its group, or the group alone if there is none.
fn visit_in_group<'a>(
    id: &'a str,
    partitions: impl Iterator<Item = RequestPart<'a>>,
    visitor: &mut PartVisitor<'_>,
) {
    let mut partitions = partitions.peekable();
    if partitions.peek().is_none() {
        visitor(RequestPart::group(id));
    }
    for partition in partitions {
        visitor(RequestPart { group: Some(id), ..partition });
    }
}
