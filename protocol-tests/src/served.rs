//! Type-erased codecs of every message that the broker reads or writes.

use std::ops::RangeInclusive;

use bytes::{Bytes, BytesMut};
use klamm_protocol::guard;
use klamm_protocol::messages::*;

/// An API with the codecs of its messages.
pub struct Served {
    /// API key.
    pub key: i16,
    /// Versions that the codec supports.
    pub versions: RangeInclusive<i16>,
    /// Decodes a request.
    pub decode_request: fn(&mut Bytes, i16) -> Result<(), MessageError>,
    /// Decodes a request, checks its computed size, and encodes it again.
    pub recode_request: fn(&mut Bytes, i16) -> Result<BytesMut, MessageError>,
    /// Decodes a response, checks its computed size, and encodes it again.
    pub recode_response: fn(&mut Bytes, i16) -> Result<BytesMut, MessageError>,
}

impl Served {
    /// Name of the API.
    pub fn name(&self) -> &'static str {
        guard::api_name(self.key).unwrap_or("an API without a shape")
    }

    /// Reads the body of a request as the broker does: the guard first, then the decoder. Both must consume the same bytes.
    pub fn read(&self, version: i16, body: &Bytes) -> Result<(), String> {
        let length = guard::length(self.key, version, body).map_err(|error| error.to_string())?;
        let mut rest = body.clone();
        (self.decode_request)(&mut rest, version).map_err(|error| error.to_string())?;
        assert_eq!(body.len() - rest.len(), length, "the end of {} {version} in {body:?}", self.name());
        Ok(())
    }
}

fn recode<T: Body>(buf: &mut Bytes, version: i16) -> Result<BytesMut, MessageError> {
    let body = T::decode(buf, version)?;
    let mut again = BytesMut::new();
    body.encode(&mut again, version)?;
    assert_eq!(body.size(version)?, again.len(), "the size that version {version} of a message says it has");
    Ok(again)
}

macro_rules! served {
    ($($request:ident)*) => {
        &[$(Served {
            key: <$request as Request>::KEY,
            versions: <$request as Body>::VERSIONS,
            decode_request: |buf, version| <$request as Body>::decode(buf, version).map(drop),
            recode_request: recode::<$request>,
            recode_response: recode::<<$request as Request>::Response>,
        }),*]
    };
}

/// All APIs, by key.
pub const SERVED: &[Served] = served! {
    ProduceRequest FetchRequest ListOffsetsRequest MetadataRequest OffsetCommitRequest OffsetFetchRequest
    FindCoordinatorRequest JoinGroupRequest HeartbeatRequest LeaveGroupRequest SyncGroupRequest
    DescribeGroupsRequest ListGroupsRequest ApiVersionsRequest CreateTopicsRequest DeleteTopicsRequest
    DeleteRecordsRequest InitProducerIdRequest OffsetForLeaderEpochRequest AddPartitionsToTxnRequest
    AddOffsetsToTxnRequest EndTxnRequest WriteTxnMarkersRequest TxnOffsetCommitRequest DescribeConfigsRequest
    AlterConfigsRequest AlterReplicaLogDirsRequest DescribeLogDirsRequest CreatePartitionsRequest DeleteGroupsRequest
    IncrementalAlterConfigsRequest OffsetDeleteRequest DescribeClientQuotasRequest AlterClientQuotasRequest
    DescribeQuorumRequest UpdateFeaturesRequest
    DescribeClusterRequest DescribeProducersRequest DescribeTransactionsRequest ListTransactionsRequest
    ConsumerGroupHeartbeatRequest ConsumerGroupDescribeRequest GetTelemetrySubscriptionsRequest PushTelemetryRequest
    ListConfigResourcesRequest SaslHandshakeRequest SaslAuthenticateRequest
    DescribeAclsRequest CreateAclsRequest DeleteAclsRequest
    CreateDelegationTokenRequest RenewDelegationTokenRequest ExpireDelegationTokenRequest DescribeDelegationTokenRequest
    DescribeUserScramCredentialsRequest AlterUserScramCredentialsRequest
    DescribeTopicPartitionsRequest BrokerRegistrationRequest BrokerHeartbeatRequest UnregisterBrokerRequest
    ControllerRegistrationRequest ElectLeadersRequest AlterPartitionReassignmentsRequest
    ListPartitionReassignmentsRequest AlterPartitionRequest AllocateProducerIdsRequest
    AssignReplicasToDirsRequest EnvelopeRequest VoteRequest BeginQuorumEpochRequest EndQuorumEpochRequest
    ShareFetchRequest ShareAcknowledgeRequest FetchSnapshotRequest AddRaftVoterRequest RemoveRaftVoterRequest UpdateRaftVoterRequest
    ShareGroupHeartbeatRequest ShareGroupDescribeRequest DescribeShareGroupOffsetsRequest
    AlterShareGroupOffsetsRequest DeleteShareGroupOffsetsRequest
    InitializeShareGroupStateRequest ReadShareGroupStateRequest WriteShareGroupStateRequest
    DeleteShareGroupStateRequest ReadShareGroupStateSummaryRequest
    StreamsGroupHeartbeatRequest StreamsGroupDescribeRequest StreamsGroupTopologyDescriptionUpdateRequest
    UnregisterControllerRequest
};
