//! Where the response of each API has its error codes, and which topic or group they are about.

use kafka_protocol::messages::{GroupId, TopicName, TransactionalId};
use kafka_protocol::protocol::StrBytes;

use super::refusals::RequestSubject;
use crate::api::targets::RequestPart;
use klamm_metadata::ResourceType;
use klamm_protocol::messages::*;

/// Receiver of the parts of a response, each with its error code, which may be 0.
pub(in crate::api) trait ErrorSink {
    fn add(&mut self, place: RequestPart<'_>, code: i16, message: Option<&str>);
}

/// Request whose errors the console shows.
pub(in crate::api) trait ResponseErrors: Request {
    fn subject(&self) -> RequestSubject {
        RequestSubject::default()
    }

    fn errors(_response: &Self::Response, _errors: &mut impl ErrorSink) {}
}

/// String field of a message.
trait StringField {
    fn text(&self) -> Option<&str>;
}

impl<T: StringField> StringField for Option<T> {
    fn text(&self) -> Option<&str> {
        self.as_ref()?.text()
    }
}

macro_rules! texts {
    ($($type:ty),*) => {$(
        impl StringField for $type {
            fn text(&self) -> Option<&str> {
                Some(self.as_str())
            }
        }
    )*};
}

texts!(StrBytes, TopicName, GroupId, TransactionalId);

/// Visits a response or a part of it.
///
/// - `code`, `message`: it has `error_code`, or `error_message` too;
/// - `topic(field)`, `topic_id`, `partition`, `index(field)`, `group(field)`, `resource`: what the errors from here on are about;
/// - `field { … }`: the same for each item of a list.
macro_rules! walk {
    ($part:ident $place:ident $errors:ident;) => {};
    ($part:ident $place:ident $errors:ident; code $($rest:tt)*) => {
        $errors.add($place, $part.error_code, None);
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; message $($rest:tt)*) => {
        $errors.add($place, $part.error_code, $part.error_message.text());
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; topic_id $($rest:tt)*) => {
        let $place = RequestPart { topic_id: $part.topic_id, ..$place };
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; partition $($rest:tt)*) => {
        walk!($part $place $errors; index(partition_index) $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; index($field:ident) $($rest:tt)*) => {
        let $place = RequestPart { partition: Some($part.$field), ..$place };
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; resource $($rest:tt)*) => {
        let has_kind = |kind| ResourceType::from_id($part.resource_type) == Some(kind);
        let name = |kind| $part.resource_name.text().filter(|_| has_kind(kind));
        let $place = RequestPart { topic: name(ResourceType::Topic), group: name(ResourceType::Group), ..$place };
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; $kind:ident($field:ident) $($rest:tt)*) => {
        let $place = RequestPart { $kind: $part.$field.text(), ..$place };
        walk!($part $place $errors; $($rest)*);
    };
    ($part:ident $place:ident $errors:ident; $list:ident { $($item:tt)* } $($rest:tt)*) => {
        for $part in &$part.$list {
            walk!($part $place $errors; $($item)*);
        }
        walk!($part $place $errors; $($rest)*);
    };
}

/// Declares `Request [field of Subject: field of the request, …] { response }`.
macro_rules! refusable {
    ($($request:ident $([$($subject_field:ident: $field:ident),*])? { $($walk:tt)* })*) => {
        $(impl ResponseErrors for $request {
            $(fn subject(&self) -> RequestSubject {
                let mut subject = RequestSubject::default();
                $(refusable!(@set subject $subject_field self.$field);)*
                subject
            })?

            fn errors(response: &Self::Response, errors: &mut impl ErrorSink) {
                let place = RequestPart::default();
                walk!(response place errors; $($walk)*);
            }
        })*
    };
    (@set $subject:ident timeout_ms $value:expr) => { $subject.timeout_ms = $value };
    (@set $subject:ident $subject_field:ident $value:expr) => { $subject.$subject_field = $value.text().map(str::to_owned) };
}

refusable! {
    FetchRequest { code responses { topic(topic) topic_id partitions { partition code } } }
    ListOffsetsRequest { topics { topic(name) partitions { partition code } } }
    MetadataRequest { topics { topic(name) code } }
    OffsetCommitRequest [group: group_id] { topics { topic(name) topic_id partitions { partition code } } }
    OffsetFetchRequest [group: group_id] {
        code
        topics { topic(name) partitions { partition code } }
        groups { group(group_id) code topics { topic(name) topic_id partitions { partition code } } }
    }
    FindCoordinatorRequest { message coordinators { message } }
    JoinGroupRequest [group: group_id, timeout_ms: session_timeout_ms] { code }
    HeartbeatRequest [group: group_id] { code }
    LeaveGroupRequest [group: group_id] { code members { code } }
    SyncGroupRequest [group: group_id] { code }
    DescribeGroupsRequest { groups { group(group_id) message } }
    ListGroupsRequest { code }
    SaslHandshakeRequest { code }
    SaslAuthenticateRequest { message }
    ApiVersionsRequest { code }
    CreateTopicsRequest { topics { topic(name) message } }
    DeleteTopicsRequest { responses { topic(name) message } }
    DeleteRecordsRequest { topics { topic(name) partitions { partition code } } }
    InitProducerIdRequest [transactional_id: transactional_id, timeout_ms: transaction_timeout_ms] { code }
    OffsetForLeaderEpochRequest { topics { topic(topic) partitions { index(partition) code } } }
    AddOffsetsToTxnRequest [group: group_id, transactional_id: transactional_id] { code }
    EndTxnRequest [transactional_id: transactional_id] { code }
    TxnOffsetCommitRequest [group: group_id, transactional_id: transactional_id] {
        topics { topic(name) topic_id partitions { partition code } }
    }
    DescribeAclsRequest { message }
    CreateAclsRequest { results { message } }
    DeleteAclsRequest { filter_results { message } }
    DescribeConfigsRequest { results { resource message } }
    AlterConfigsRequest { responses { resource message } }
    IncrementalAlterConfigsRequest { responses { resource message } }
    AlterReplicaLogDirsRequest { results { topic(topic_name) partitions { partition code } } }
    DescribeLogDirsRequest { code }
    CreatePartitionsRequest { results { topic(name) message } }
    CreateDelegationTokenRequest { code }
    RenewDelegationTokenRequest { code }
    ExpireDelegationTokenRequest { code }
    DescribeDelegationTokenRequest { code }
    DeleteGroupsRequest { results { group(group_id) message } }
    ElectLeadersRequest { code replica_election_results { topic(topic) partition_result { index(partition_id) message } } }
    AlterPartitionReassignmentsRequest { message responses { topic(name) partitions { partition message } } }
    ListPartitionReassignmentsRequest { message }
    OffsetDeleteRequest [group: group_id] { code topics { topic(name) partitions { partition code } } }
    DescribeClientQuotasRequest { message }
    AlterClientQuotasRequest { entries { message } }
    DescribeUserScramCredentialsRequest { message }
    AlterUserScramCredentialsRequest { results { message } }
    DescribeQuorumRequest { message }
    UpdateFeaturesRequest { message results { message } }
    DescribeClusterRequest { message }
    DescribeProducersRequest { topics { topic(name) partitions { partition message } } }
    UnregisterBrokerRequest { message }
    DescribeTransactionsRequest { transaction_states { code } }
    ListTransactionsRequest { code }
    ConsumerGroupHeartbeatRequest [group: group_id] { message }
    ConsumerGroupDescribeRequest { groups { group(group_id) message } }
    GetTelemetrySubscriptionsRequest { code }
    PushTelemetryRequest { code }
    ListConfigResourcesRequest { code }
    DescribeTopicPartitionsRequest { topics { topic(name) code } }
    ShareGroupHeartbeatRequest [group: group_id] { message }
    ShareGroupDescribeRequest { groups { group(group_id) message } }
    ShareAcknowledgeRequest [group: group_id] { message responses { topic_id partitions { partition message } } }
    AddRaftVoterRequest { message }
    RemoveRaftVoterRequest { message }
    StreamsGroupHeartbeatRequest [group: group_id] { message }
    StreamsGroupDescribeRequest { groups { group(group_id) message } }
    DescribeShareGroupOffsetsRequest { groups { group(group_id) message } }
    AlterShareGroupOffsetsRequest [group: group_id] { message responses { topic(topic_name) partitions { partition message } } }
    DeleteShareGroupOffsetsRequest [group: group_id] { message responses { topic(topic_name) message } }
    StreamsGroupTopologyDescriptionUpdateRequest [group: group_id] { message }
    UnregisterControllerRequest { message }
}

impl ResponseErrors for ProduceRequest {
    fn errors(response: &ProduceResponse, errors: &mut impl ErrorSink) {
        for topic in &response.responses {
            let place =
                RequestPart { topic: topic.name.text(), topic_id: topic.topic_id, ..RequestPart::default() };
            for partition in &topic.partition_responses {
                let place = RequestPart { partition: Some(partition.index), ..place };
                // The message of the batch only wraps those of its records.
                let record_message =
                    partition.record_errors.first().and_then(|first| first.batch_index_error_message.text());
                let record_message = record_message.map(without_content);
                errors.add(place, partition.error_code, record_message.or(partition.error_message.text()));
            }
        }
    }
}

/// The reason why a record is invalid, without the details after its colon. Even a path may be content, as the key of a map.
fn without_content(reason: &str) -> &str {
    reason.split_once(": ").map_or(reason, |(summary, _)| summary)
}

impl ResponseErrors for ShareFetchRequest {
    fn errors(response: &ShareFetchResponse, errors: &mut impl ErrorSink) {
        errors.add(RequestPart::default(), response.error_code, response.error_message.text());
        for topic in &response.responses {
            let place = RequestPart { topic_id: topic.topic_id, ..RequestPart::default() };
            for partition in &topic.partitions {
                let place = RequestPart { partition: Some(partition.partition_index), ..place };
                errors.add(place, partition.error_code, partition.error_message.text());
                errors.add(
                    place,
                    partition.acknowledge_error_code,
                    partition.acknowledge_error_message.text(),
                );
            }
        }
    }
}

/// Later versions are between brokers.
impl ResponseErrors for AddPartitionsToTxnRequest {
    fn subject(&self) -> RequestSubject {
        RequestSubject {
            transactional_id: Some(self.v3_and_below_transactional_id.to_string()),
            ..RequestSubject::default()
        }
    }

    fn errors(response: &AddPartitionsToTxnResponse, errors: &mut impl ErrorSink) {
        for topic in &response.results_by_topic_v3_and_below {
            let place = RequestPart { topic: topic.name.text(), ..RequestPart::default() };
            for partition in &topic.results_by_partition {
                let place = RequestPart { partition: Some(partition.partition_index), ..place };
                errors.add(place, partition.partition_error_code, None);
            }
        }
    }
}

/// Declares requests between nodes, whose errors the sender logs.
macro_rules! of_nodes {
    ($($request:ident)*) => { $(impl ResponseErrors for $request {})* };
}

of_nodes! {
    WriteTxnMarkersRequest VoteRequest BeginQuorumEpochRequest EndQuorumEpochRequest AlterPartitionRequest
    FetchSnapshotRequest BrokerRegistrationRequest BrokerHeartbeatRequest AllocateProducerIdsRequest
    ControllerRegistrationRequest AssignReplicasToDirsRequest UpdateRaftVoterRequest InitializeShareGroupStateRequest
    ReadShareGroupStateRequest WriteShareGroupStateRequest DeleteShareGroupStateRequest ReadShareGroupStateSummaryRequest
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_reason_of_an_invalid_record_quotes_nothing_from_it() {
        let summary = r#"The value does not match version 2 of subject "t-value""#;
        for details in [
            "$.card: expected `int`, but found the bytes [41, 11]",
            r#"$["ann@example.com"]: expected integer"#,
        ] {
            assert_eq!(super::without_content(&format!("{summary}: {details}")), summary);
        }
    }
}
