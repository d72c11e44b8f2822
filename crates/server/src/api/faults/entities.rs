//! Errors for single topics, groups and transactions: a rule about one topic leaves the rest of a request real.

use kafka_protocol::messages::add_partitions_to_txn_response::{
    AddPartitionsToTxnPartitionResult, AddPartitionsToTxnTopicResult,
};
use kafka_protocol::messages::create_partitions_response::CreatePartitionsTopicResult;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use kafka_protocol::messages::delete_topics_response::DeletableTopicResult;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::offset_commit_response::{
    OffsetCommitResponsePartition, OffsetCommitResponseTopic,
};
use kafka_protocol::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use kafka_protocol::messages::txn_offset_commit_response::{
    TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
};
use kafka_protocol::protocol::StrBytes;
use uuid::Uuid;

use super::{decoded, encode};
use crate::api::activity::responses::ResponseErrors;
use crate::api::context::{Disconnect, RequestContext};
use crate::api::request::{EncodedRequest, ServeFn, decode};
use crate::api::response::EncodedResponse;
use crate::faults::rule::FaultTarget;
use crate::faults::rules::FaultDecision;
use klamm_metadata::MetadataImage;
use klamm_protocol::messages::*;

/// Key type of FindCoordinator for a transactional id.
const TRANSACTION_KEY_TYPE: i8 = 1;

/// Names of topics that newer requests have ids for.
pub(super) struct TopicNameResolver<'a> {
    pub(super) image: &'a MetadataImage,
}

impl TopicNameResolver<'_> {
    /// Returns `name`, or if that is empty, the name of the topic with this id.
    pub(super) fn of(&self, name: &str, id: Uuid) -> Option<String> {
        if name.is_empty() {
            self.image.topics.by_id(id).map(|topic| topic.name.to_string())
        } else {
            Some(name.to_owned())
        }
    }
}

/// Error that a rule puts in the place of results.
pub(super) struct InjectedError<'a> {
    pub(super) code: i16,
    pub(super) decision: &'a FaultDecision,
    pub(super) names: &'a TopicNameResolver<'a>,
}

impl InjectedError<'_> {
    fn hits(&self, target: &FaultTarget) -> bool {
        self.decision.rule.hits(target)
    }
}

/// Request whose parts can fail individually.
pub(super) trait FailableRequest: ResponseErrors {
    /// True if the request changes nothing, so that it can be carried out before parts of its response are replaced.
    const READS: bool;

    /// [`Self::READS`] for this request.
    fn only_reads(&self) -> bool {
        Self::READS
    }

    /// Makes a request that waits for something respond at once, as brokers do with errors.
    fn hurry(&mut self) {}

    /// Takes the parts that fail out of the request. Returns them with their errors, and whether something is left.
    fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool);

    /// Adds the parts that failed to the response about the others.
    fn join(response: &mut Self::Response, failed: Self::Response);

    /// Puts errors into a response.
    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>);
}

/// Responds to a request with the errors of a rule.
async fn refuse_typed<R: FailableRequest>(
    request: EncodedRequest,
    context: RequestContext,
    fault: &InjectedError<'_>,
    serve: ServeFn,
) -> Result<Option<EncodedResponse>, Disconnect> {
    let header = request.header.clone();
    let trace = context.trace.clone();
    let Some(response) = serve_with_errors::<R>(request, context, fault, serve).await? else {
        return Ok(None);
    };

    if let Some(mut trace) = trace.as_deref() {
        trace.discard_response();
        R::errors(&response, &mut trace);
    }
    EncodedResponse::response(&header, &response).map(Some)
}

/// Carries out the parts of a request that the rule does not fail.
async fn serve_with_errors<R: FailableRequest>(
    request: EncodedRequest,
    context: RequestContext,
    fault: &InjectedError<'_>,
    serve: ServeFn,
) -> Result<Option<R::Response>, Disconnect> {
    let api = request.api;
    let (header, body) = request.into_parts();
    let mut typed: R = decode(&header, body.clone())?;

    if typed.only_reads() || fault.decision.rule.after {
        let body = if fault.decision.rule.after {
            body
        } else {
            typed.hurry();
            encode(&typed, header.api_version)?
        };
        let Some(response) = serve(EncodedRequest::from_parts(api, header.clone(), body)?, context)?.await?
        else {
            return Ok(None);
        };
        let mut response = decoded::<R>(&header, response)?;
        typed.fail(&mut response, fault);
        return Ok(Some(response));
    }

    let (failed, has_rest) = typed.take(fault);
    if !has_rest {
        return Ok(Some(failed));
    }

    let rest = EncodedRequest::from_parts(api, header.clone(), encode(&typed, header.api_version)?)?;
    let Some(response) = serve(rest, context)?.await? else { return Ok(None) };
    let mut response = decoded::<R>(&header, response)?;
    R::join(&mut response, failed);
    Ok(Some(response))
}

/// Declares the requests by API key.
macro_rules! faulty {
    ($($key:literal $request:ty),* $(,)?) => {
        /// Responds to a request with the error of a rule.
        pub(super) async fn refuse(
            request: EncodedRequest,
            context: RequestContext,
            fault: &InjectedError<'_>,
            serve: ServeFn,
        ) -> Result<Option<EncodedResponse>, Disconnect> {
            match request.header.api_key {
                $($key => Box::pin(refuse_typed::<$request>(request, context, fault, serve)).await,)*
                // Rules with an error name one of these APIs.
                _ => serve(request, context)?.await,
            }
        }
    };
}

faulty! {
    0 ProduceRequest, 1 FetchRequest, 2 ListOffsetsRequest, 3 MetadataRequest, 8 OffsetCommitRequest, 9 OffsetFetchRequest,
    10 FindCoordinatorRequest, 11 JoinGroupRequest, 12 HeartbeatRequest, 13 LeaveGroupRequest, 14 SyncGroupRequest,
    15 DescribeGroupsRequest, 16 ListGroupsRequest, 18 ApiVersionsRequest, 19 CreateTopicsRequest, 20 DeleteTopicsRequest,
    21 DeleteRecordsRequest, 22 InitProducerIdRequest, 23 OffsetForLeaderEpochRequest, 24 AddPartitionsToTxnRequest,
    25 AddOffsetsToTxnRequest, 26 EndTxnRequest, 28 TxnOffsetCommitRequest, 37 CreatePartitionsRequest,
    68 ConsumerGroupHeartbeatRequest, 76 ShareGroupHeartbeatRequest, 88 StreamsGroupHeartbeatRequest,
}

/// Requests with topics and partitions, whose responses have an error for each partition.
///
/// `Request: topics [name id] partitions [index] => results [Result name id] partitions [Result index error]`
macro_rules! by_partition {
    ($request:ident, reads $reads:literal $(, hurry |$hurried:ident| $hurry:expr)?, about |$this:ident| $about:expr;
     $topics:ident [$name:ident $($id:ident)?] $partitions:ident [$index:ident]
     => $results:ident [$result:ident $result_name:ident] $result_partitions:ident [$part:ident $part_index:ident $error:ident]) => {
        impl FailableRequest for $request {
            const READS: bool = $reads;

            $(fn hurry(&mut self) {
                let $hurried = self;
                $hurry;
            })?

            fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
                let $this = &*self;
                let about: FaultTarget = $about;
                let mut failed = <Self as klamm_protocol::messages::Request>::Response::default();
                for topic in &mut self.$topics {
                    let id = by_partition!(@id topic $($id)?);
                    let name = fault.names.of(topic.$name.as_str(), id);
                    let mut result = $result::default();
                    result.$result_name = topic.$name.clone();
                    $(result.$id = id;)?

                    topic.$partitions.retain(|partition| {
                        let target =
                            FaultTarget { topic: name.clone(), partition: Some(partition.$index), ..about.clone() };
                        let is_hit = fault.hits(&target);
                        if is_hit {
                            let mut part = $part::default();
                            part.$part_index = partition.$index;
                            part.$error = fault.code;
                            result.$result_partitions.push(part);
                        }
                        !is_hit
                    });
                    if !result.$result_partitions.is_empty() {
                        failed.$results.push(result);
                    }
                }

                self.$topics.retain(|topic| !topic.$partitions.is_empty());
                (failed, !self.$topics.is_empty())
            }

            fn join(response: &mut Self::Response, failed: Self::Response) {
                // Some clients keep only the last entry of a topic.
                for result in failed.$results {
                    let is_same = |existing: &&mut $result| {
                        existing.$result_name == result.$result_name $(&& existing.$id == result.$id)?
                    };
                    match response.$results.iter_mut().find(is_same) {
                        Some(existing) => existing.$result_partitions.extend(result.$result_partitions),
                        None => response.$results.push(result),
                    }
                }
            }

            fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
                let $this = self;
                let about: FaultTarget = $about;
                for topic in &mut response.$results {
                    let id = by_partition!(@id topic $($id)?);
                    let name = fault.names.of(topic.$result_name.as_str(), id);
                    for partition in &mut topic.$result_partitions {
                        let target =
                            FaultTarget { topic: name.clone(), partition: Some(partition.$part_index), ..about.clone() };
                        if fault.hits(&target) {
                            let mut part = $part::default();
                            part.$part_index = partition.$part_index;
                            part.$error = fault.code;
                            *partition = part;
                        }
                    }
                }
            }
        }
    };
    (@id $topic:ident $id:ident) => { $topic.$id };
    (@id $topic:ident) => { Uuid::nil() };
}

use kafka_protocol::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use kafka_protocol::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use kafka_protocol::messages::offset_for_leader_epoch_response::{
    EpochEndOffset, OffsetForLeaderTopicResult,
};

by_partition!(ProduceRequest, reads false, about |request| FaultTarget {
        transaction: request.transactional_id.as_ref().map(|id| id.as_str().to_owned()),
        ..FaultTarget::default()
    };
    topic_data [name topic_id] partition_data [index]
    => responses [TopicProduceResponse name] partition_responses [PartitionProduceResponse index error_code]);
by_partition!(FetchRequest, reads true, hurry |request| request.max_wait_ms = 0, about |_request| FaultTarget::default();
    topics [topic topic_id] partitions [partition]
    => responses [FetchableTopicResponse topic] partitions [PartitionData partition_index error_code]);
by_partition!(ListOffsetsRequest, reads true, about |_request| FaultTarget::default();
    topics [name] partitions [partition_index]
    => topics [ListOffsetsTopicResponse name] partitions [ListOffsetsPartitionResponse partition_index error_code]);
by_partition!(OffsetForLeaderEpochRequest, reads true, about |_request| FaultTarget::default();
    topics [topic] partitions [partition]
    => topics [OffsetForLeaderTopicResult topic] partitions [EpochEndOffset partition error_code]);
by_partition!(DeleteRecordsRequest, reads false, about |_request| FaultTarget::default();
    topics [name] partitions [partition_index]
    => topics [DeleteRecordsTopicResult name] partitions [DeleteRecordsPartitionResult partition_index error_code]);
by_partition!(OffsetCommitRequest, reads false, about |request| FaultTarget { group: Some(request.group_id.to_string()), ..FaultTarget::default() };
    topics [name topic_id] partitions [partition_index]
    => topics [OffsetCommitResponseTopic name] partitions [OffsetCommitResponsePartition partition_index error_code]);
by_partition!(TxnOffsetCommitRequest, reads false, about |request| FaultTarget {
        group: Some(request.group_id.to_string()),
        transaction: Some(request.transactional_id.to_string()),
        ..FaultTarget::default()
    };
    topics [name topic_id] partitions [partition_index]
    => topics [TxnOffsetCommitResponseTopic name] partitions [TxnOffsetCommitResponsePartition partition_index error_code]);

/// Requests about topics as a whole.
macro_rules! by_topic {
    ($request:ident, $topics:ident => $results:ident $result:ident) => {
        impl FailableRequest for $request {
            const READS: bool = false;

            fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
                let mut failed = <Self as klamm_protocol::messages::Request>::Response::default();
                self.$topics.retain(|topic| {
                    let is_hit = fault.hits(&topic_target(topic.name.as_str()));
                    if is_hit {
                        let mut result = $result::default();
                        result.name = topic.name.clone();
                        result.error_code = fault.code;
                        failed.$results.push(result);
                    }
                    !is_hit
                });
                (failed, !self.$topics.is_empty())
            }

            fn join(response: &mut Self::Response, failed: Self::Response) {
                response.$results.extend(failed.$results);
            }

            fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
                for result in &mut response.$results {
                    if fault.hits(&topic_target(result.name.as_str())) {
                        result.error_code = fault.code;
                    }
                }
            }
        }
    };
}

fn topic_target(topic: &str) -> FaultTarget {
    FaultTarget { topic: Some(topic.to_owned()), ..FaultTarget::default() }
}

by_topic!(CreateTopicsRequest, topics => topics CreatableTopicResult);
by_topic!(CreatePartitionsRequest, topics => results CreatePartitionsTopicResult);

/// Requests with one result, whose error is at the top of the response.
macro_rules! whole {
    ($($request:ident)*) => {$(
        impl FailableRequest for $request {
            const READS: bool = false;

            fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
                let mut failed = <Self as klamm_protocol::messages::Request>::Response::default();
                failed.error_code = fault.code;
                (failed, false)
            }

            fn join(_: &mut Self::Response, _: Self::Response) {}

            fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
                response.error_code = fault.code;
            }
        }
    )*};
}

fn group_target(id: &str) -> FaultTarget {
    FaultTarget { group: Some(id.to_owned()), ..FaultTarget::default() }
}

fn transaction_target(id: &str) -> FaultTarget {
    FaultTarget { transaction: Some(id.to_owned()), ..FaultTarget::default() }
}

whole! {
    ApiVersionsRequest ListGroupsRequest JoinGroupRequest HeartbeatRequest LeaveGroupRequest SyncGroupRequest
    ConsumerGroupHeartbeatRequest ShareGroupHeartbeatRequest StreamsGroupHeartbeatRequest InitProducerIdRequest
    EndTxnRequest AddOffsetsToTxnRequest
}

impl FailableRequest for MetadataRequest {
    const READS: bool = false;

    /// A topic that is named may be created.
    fn only_reads(&self) -> bool {
        self.topics.as_ref().is_none_or(Vec::is_empty)
    }

    fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
        let mut failed = MetadataResponse::default();
        self.topics.get_or_insert_default().retain(|topic| {
            let name = fault.names.of(topic.name.as_ref().map_or("", |name| name.as_str()), topic.topic_id);
            let is_hit = fault.hits(&FaultTarget { topic: name.clone(), ..FaultTarget::default() });
            if is_hit {
                let id =
                    name.as_ref().and_then(|name| fault.names.image.topics.get(name)).map(|topic| topic.id);
                let result = MetadataResponseTopic::default()
                    .with_name(name.map(|name| StrBytes::from_string(name).into()))
                    .with_topic_id(id.unwrap_or(topic.topic_id));
                failed.topics.push(result.with_error_code(fault.code));
            }
            !is_hit
        });

        // The response always has the brokers.
        (failed, true)
    }

    fn join(response: &mut Self::Response, failed: Self::Response) {
        // In version 0, a request without topics asks for all.
        response.topics.retain(|topic| failed.topics.iter().all(|failed| failed.name != topic.name));
        response.topics.extend(failed.topics);
    }

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        for topic in &mut response.topics {
            if fault.hits(&topic_target(topic.name.as_ref().map_or("", |name| name.as_str()))) {
                topic.error_code = fault.code;
                topic.partitions.clear();
            }
        }
    }
}

impl FailableRequest for DescribeGroupsRequest {
    const READS: bool = true;

    fn take(&mut self, _: &InjectedError<'_>) -> (Self::Response, bool) {
        (DescribeGroupsResponse::default(), true)
    }

    fn join(_: &mut Self::Response, _: Self::Response) {}

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        for described in &mut response.groups {
            if fault.hits(&group_target(described.group_id.as_str())) {
                described.error_code = fault.code;
            }
        }
    }
}

impl FailableRequest for OffsetFetchRequest {
    const READS: bool = true;

    fn take(&mut self, _: &InjectedError<'_>) -> (Self::Response, bool) {
        (OffsetFetchResponse::default(), true)
    }

    fn join(_: &mut Self::Response, _: Self::Response) {}

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        if self.groups.is_empty() {
            response.error_code = fault.code;
        }
        for group in &mut response.groups {
            if fault.hits(&group_target(&group.group_id)) {
                group.error_code = fault.code;
                group.topics.clear();
            }
        }
    }
}

impl FailableRequest for FindCoordinatorRequest {
    const READS: bool = true;

    fn take(&mut self, _: &InjectedError<'_>) -> (Self::Response, bool) {
        (FindCoordinatorResponse::default(), true)
    }

    fn join(_: &mut Self::Response, _: Self::Response) {}

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        if self.coordinator_keys.is_empty() {
            response.error_code = fault.code;
        }
        for coordinator in &mut response.coordinators {
            let key = &coordinator.key;
            let target = if self.key_type == TRANSACTION_KEY_TYPE {
                transaction_target(key)
            } else {
                group_target(key)
            };
            if fault.hits(&target) {
                coordinator.error_code = fault.code;
            }
        }
    }
}

impl FailableRequest for DeleteTopicsRequest {
    const READS: bool = false;

    fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
        let mut failed = DeleteTopicsResponse::default();
        // Moves a topic to `failed` if the rule hits it. Returns true if it stays in the request.
        let mut keep_or_fail = |name: Option<kafka_protocol::messages::TopicName>, id: Uuid| {
            let topic = fault.names.of(name.as_ref().map_or("", |name| name.as_str()), id);
            let is_hit = fault.hits(&FaultTarget { topic, ..FaultTarget::default() });
            if is_hit {
                let result = DeletableTopicResult::default().with_name(name).with_topic_id(id);
                failed.responses.push(result.with_error_code(fault.code));
            }
            !is_hit
        };

        self.topics.retain(|topic| keep_or_fail(topic.name.clone(), topic.topic_id));
        self.topic_names.retain(|name| keep_or_fail(Some(name.clone()), Uuid::nil()));
        (failed, !self.topics.is_empty() || !self.topic_names.is_empty())
    }

    fn join(response: &mut Self::Response, failed: Self::Response) {
        response.responses.extend(failed.responses);
    }

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        for result in &mut response.responses {
            let name = fault.names.of(result.name.as_ref().map_or("", |name| name.as_str()), result.topic_id);
            if fault.hits(&FaultTarget { topic: name, ..FaultTarget::default() }) {
                result.error_code = fault.code;
            }
        }
    }
}

/// Clients use the versions up to 3. In newer ones brokers ask, and no rule is about them.
impl FailableRequest for AddPartitionsToTxnRequest {
    const READS: bool = false;

    /// One partition that fails makes the others fail too, as in Apache Kafka.
    fn take(&mut self, fault: &InjectedError<'_>) -> (Self::Response, bool) {
        const NOT_ATTEMPTED: i16 = 55;
        let common = transaction_target(self.v3_and_below_transactional_id.as_str());
        let mut failed = AddPartitionsToTxnResponse::default();
        for topic in &self.v3_and_below_topics {
            let mut result = AddPartitionsToTxnTopicResult::default();
            result.name = topic.name.clone();
            for partition in &topic.partitions {
                let target = FaultTarget {
                    topic: Some(topic.name.as_str().to_owned()),
                    partition: Some(*partition),
                    ..common.clone()
                };
                let mut part = AddPartitionsToTxnPartitionResult::default();
                part.partition_index = *partition;
                part.partition_error_code = if fault.hits(&target) { fault.code } else { NOT_ATTEMPTED };
                result.results_by_partition.push(part);
            }
            failed.results_by_topic_v3_and_below.push(result);
        }
        (failed, false)
    }

    fn join(_: &mut Self::Response, _: Self::Response) {}

    fn fail(&self, response: &mut Self::Response, fault: &InjectedError<'_>) {
        let common = transaction_target(self.v3_and_below_transactional_id.as_str());
        for topic in &mut response.results_by_topic_v3_and_below {
            for part in &mut topic.results_by_partition {
                let name = Some(topic.name.as_str().to_owned());
                if fault.hits(&FaultTarget {
                    topic: name,
                    partition: Some(part.partition_index),
                    ..common.clone()
                }) {
                    part.partition_error_code = fault.code;
                }
            }
        }
    }
}
