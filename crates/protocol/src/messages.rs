//! Messages of the supported APIs: the types of the `kafka-protocol` crate, with the versions that klamm serves.
//!
//! Decode a body only after the [guard](crate::guard) has checked it.

use std::fmt::Display;
use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};
use kafka_protocol::protocol::{Decodable, Encodable, Message, Request as CrateRequest};

/// Error in decoding or encoding a body.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("version {version}: {reason}")]
pub struct MessageError {
    pub version: i16,
    pub reason: String,
}

/// Body of a request or response.
pub trait Body: Sized {
    /// Supported versions.
    const VERSIONS: RangeInclusive<i16>;

    /// Decodes the body at the front of `buf`. Byte fields are slices of it.
    fn decode(buf: &mut Bytes, version: i16) -> Result<Self, MessageError>;

    /// Appends the encoded body to `buf`.
    fn encode(&self, buf: &mut BytesMut, version: i16) -> Result<(), MessageError>;

    /// Returns the encoded size in bytes.
    fn size(&self, version: i16) -> Result<usize, MessageError>;
}

/// Body of a request.
pub trait Request: Body {
    /// API key.
    const KEY: i16;
    type Response: Response;
}

/// Body of a response.
pub trait Response: Body {}

fn error(version: i16, reason: impl Display) -> MessageError {
    MessageError { version, reason: format!("{reason:#}") }
}

fn check_version<T: Body>(version: i16) -> Result<(), MessageError> {
    if T::VERSIONS.contains(&version) {
        Ok(())
    } else {
        Err(error(version, format_args!("expected one of {:?}", T::VERSIONS)))
    }
}

/// Declares the supported versions of a type, and checks at compile time that the crate has them.
macro_rules! body {
    ($type:ident, $first:literal ..= $last:literal) => {
        pub use kafka_protocol::messages::$type;
        const _: () =
            assert!(<$type as Message>::VERSIONS.min <= $first && $last <= <$type as Message>::VERSIONS.max);

        impl Body for $type {
            const VERSIONS: RangeInclusive<i16> = $first..=$last;

            fn decode(buf: &mut Bytes, version: i16) -> Result<Self, MessageError> {
                check_version::<Self>(version)?;
                Decodable::decode(buf, version).map_err(|reason| error(version, reason))
            }

            fn encode(&self, buf: &mut BytesMut, version: i16) -> Result<(), MessageError> {
                check_version::<Self>(version)?;
                Encodable::encode(self, buf, version).map_err(|reason| error(version, reason))
            }

            fn size(&self, version: i16) -> Result<usize, MessageError> {
                check_version::<Self>(version)?;
                self.compute_size(version).map_err(|reason| error(version, reason))
            }
        }
    };
}

macro_rules! messages {
    ($($request:ident, $response:ident: $first:literal ..= $last:literal;)*) => {$(
        body!($request, $first..=$last);
        body!($response, $first..=$last);

        impl Request for $request {
            const KEY: i16 = <Self as CrateRequest>::KEY;
            type Response = $response;
        }

        impl Response for $response {}
    )*};
}

// APIs for clients, with all versions that Kafka 4.4 supports.
messages! {
    ProduceRequest, ProduceResponse: 3..=13;
    FetchRequest, FetchResponse: 4..=18;
    ListOffsetsRequest, ListOffsetsResponse: 1..=11;
    MetadataRequest, MetadataResponse: 0..=13;
    FindCoordinatorRequest, FindCoordinatorResponse: 0..=6;
    JoinGroupRequest, JoinGroupResponse: 0..=9;
    HeartbeatRequest, HeartbeatResponse: 0..=4;
    LeaveGroupRequest, LeaveGroupResponse: 0..=5;
    SyncGroupRequest, SyncGroupResponse: 0..=5;
    DescribeGroupsRequest, DescribeGroupsResponse: 0..=6;
    ListGroupsRequest, ListGroupsResponse: 0..=5;
    CreateTopicsRequest, CreateTopicsResponse: 2..=7;
    DeleteTopicsRequest, DeleteTopicsResponse: 1..=6;
    DeleteRecordsRequest, DeleteRecordsResponse: 0..=2;
    InitProducerIdRequest, InitProducerIdResponse: 0..=5;
    OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse: 2..=4;
    AddPartitionsToTxnRequest, AddPartitionsToTxnResponse: 0..=5;
    AddOffsetsToTxnRequest, AddOffsetsToTxnResponse: 0..=4;
    EndTxnRequest, EndTxnResponse: 0..=5;
    DescribeConfigsRequest, DescribeConfigsResponse: 1..=4;
    AlterConfigsRequest, AlterConfigsResponse: 0..=2;
    AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse: 1..=2;
    CreatePartitionsRequest, CreatePartitionsResponse: 0..=3;
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse: 0..=1;
    OffsetDeleteRequest, OffsetDeleteResponse: 0..=0;
    DescribeQuorumRequest, DescribeQuorumResponse: 0..=2;
    UpdateFeaturesRequest, UpdateFeaturesResponse: 0..=2;
    DescribeClientQuotasRequest, DescribeClientQuotasResponse: 0..=1;
    AlterClientQuotasRequest, AlterClientQuotasResponse: 0..=1;
    DescribeClusterRequest, DescribeClusterResponse: 0..=2;
    DescribeProducersRequest, DescribeProducersResponse: 0..=0;
    DescribeTransactionsRequest, DescribeTransactionsResponse: 0..=0;
    ListTransactionsRequest, ListTransactionsResponse: 0..=2;
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse: 0..=1;
    ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse: 0..=1;
    GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse: 0..=0;
    PushTelemetryRequest, PushTelemetryResponse: 0..=0;
    ListConfigResourcesRequest, ListConfigResourcesResponse: 0..=1;
    SaslHandshakeRequest, SaslHandshakeResponse: 0..=1;
    SaslAuthenticateRequest, SaslAuthenticateResponse: 0..=2;
    DescribeAclsRequest, DescribeAclsResponse: 1..=3;
    CreateAclsRequest, CreateAclsResponse: 1..=3;
    DeleteAclsRequest, DeleteAclsResponse: 1..=3;
    CreateDelegationTokenRequest, CreateDelegationTokenResponse: 1..=3;
    RenewDelegationTokenRequest, RenewDelegationTokenResponse: 1..=2;
    ExpireDelegationTokenRequest, ExpireDelegationTokenResponse: 1..=2;
    DescribeDelegationTokenRequest, DescribeDelegationTokenResponse: 1..=3;
    DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse: 0..=0;
    AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse: 0..=0;
    DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse: 0..=0;
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse: 1..=1;
    ShareGroupDescribeRequest, ShareGroupDescribeResponse: 1..=1;
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse: 0..=0;
    DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse: 0..=0;
    ApiVersionsRequest, ApiVersionsResponse: 0..=5;
    TxnOffsetCommitRequest, TxnOffsetCommitResponse: 0..=6;
    OffsetCommitRequest, OffsetCommitResponse: 2..=10;
    OffsetFetchRequest, OffsetFetchResponse: 1..=10;
    DescribeLogDirsRequest, DescribeLogDirsResponse: 1..=5;
    ShareFetchRequest, ShareFetchResponse: 1..=2;
    ShareAcknowledgeRequest, ShareAcknowledgeResponse: 1..=2;
    StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse: 0..=1;
    StreamsGroupDescribeRequest, StreamsGroupDescribeResponse: 0..=1;
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsResponse: 0..=1;
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse: 0..=0;
    DeleteGroupsRequest, DeleteGroupsResponse: 0..=3;
}

// APIs between the nodes of a cluster.
messages! {
    VoteRequest, VoteResponse: 0..=2;
    BeginQuorumEpochRequest, BeginQuorumEpochResponse: 0..=1;
    EndQuorumEpochRequest, EndQuorumEpochResponse: 0..=1;
    FetchSnapshotRequest, FetchSnapshotResponse: 0..=1;
    RemoveRaftVoterRequest, RemoveRaftVoterResponse: 0..=0;
    UpdateRaftVoterRequest, UpdateRaftVoterResponse: 0..=0;
    BrokerRegistrationRequest, BrokerRegistrationResponse: 0..=4;
    UnregisterBrokerRequest, UnregisterBrokerResponse: 0..=0;
    ControllerRegistrationRequest, ControllerRegistrationResponse: 0..=0;
    AlterPartitionRequest, AlterPartitionResponse: 2..=3;
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse: 0..=0;
    ReadShareGroupStateRequest, ReadShareGroupStateResponse: 0..=0;
    DeleteShareGroupStateRequest, DeleteShareGroupStateResponse: 0..=0;
    AllocateProducerIdsRequest, AllocateProducerIdsResponse: 0..=0;
    AssignReplicasToDirsRequest, AssignReplicasToDirsResponse: 0..=0;
    EnvelopeRequest, EnvelopeResponse: 0..=0;
    ElectLeadersRequest, ElectLeadersResponse: 0..=2;
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse: 0..=1;
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse: 0..=0;
    WriteTxnMarkersRequest, WriteTxnMarkersResponse: 1..=2;
    WriteShareGroupStateRequest, WriteShareGroupStateResponse: 0..=1;
    ReadShareGroupStateSummaryRequest, ReadShareGroupStateSummaryResponse: 0..=1;
    BrokerHeartbeatRequest, BrokerHeartbeatResponse: 0..=2;
    AddRaftVoterRequest, AddRaftVoterResponse: 0..=1;
    UnregisterControllerRequest, UnregisterControllerResponse: 0..=0;
}
