//! Requests between quorum nodes in Kafka's messages.

use std::ops::RangeInclusive;
use std::sync::{Arc, OnceLock};

use kafka_protocol::error::ParseResponseErrorCode as _;
use kafka_protocol::messages::add_raft_voter_request as add;
use kafka_protocol::messages::begin_quorum_epoch_request as begin;
use kafka_protocol::messages::end_quorum_epoch_request as end;
use kafka_protocol::messages::fetch_request as fetch;
use kafka_protocol::messages::fetch_snapshot_request as fetch_snapshot;
use kafka_protocol::messages::fetch_snapshot_response::{LeaderIdAndEpoch, PartitionSnapshot};
use kafka_protocol::messages::update_raft_voter_request as update;
use kafka_protocol::messages::vote_request as vote;
use kafka_protocol::protocol::StrBytes;

use super::control::KRAFT_VERSION_FEATURE;
use super::core::message::{
    AddVoterRequest, BeginEpochRequest, EndEpochRequest, FetchRequest, FetchSnapshotRequest, FetchedSnapshot,
    RaftFetchProgress, RaftFetchResult, RaftRequest, RaftRequestError, RaftResponse, RaftResponseHeader,
    SnapshotId, VoteRequest, VoterChangeResult,
};
use super::disk::batches_of;
use super::election::ReplicaKey;
use super::voters::{VersionRange, Voter, VoterEndpoint};
use klamm_base::error::ErrorCode;
use klamm_base::types::{CLUSTER_METADATA_TOPIC, CLUSTER_METADATA_TOPIC_ID, LeaderEpoch, NodeId};
use klamm_client::{ClientError, Peer, versions_request};
use klamm_protocol::messages;

/// Parameters that all requests share.
pub(crate) struct RaftRequestSender {
    pub cluster_id: Arc<str>,
    /// Listener name that the endpoints in responses get.
    pub listener: String,
    pub timeout_ms: i64,
    /// Why TLS or the login has failed. The core sees only a disconnection.
    pub denial: OnceLock<String>,
}

type RaftCallResult = Result<RaftResponse, RaftRequestError>;

/// Fields about the metadata partition that all responses have.
struct PartitionHeader {
    error_code: i16,
    leader: NodeId,
    epoch: LeaderEpoch,
}

impl PartitionHeader {
    /// Stands in for the partition in a response that has only a top-level error.
    const ABSENT: Self = Self { error_code: 0, leader: -1, epoch: -1 };
}

impl RaftRequestSender {
    /// Sends a request of the core and decodes the response. The versions are those of Apache Kafka since 3.9, which
    /// introduced dynamic voters.
    pub async fn send(&self, peer: &Peer, request: RaftRequest) -> RaftCallResult {
        match request {
            RaftRequest::Vote(request) => self.vote(peer, request).await,
            RaftRequest::Begin(request) => self.begin(peer, request).await,
            RaftRequest::End(request) => self.end(peer, request).await,
            RaftRequest::Fetch(request) => self.fetch(peer, request).await,
            RaftRequest::FetchSnapshot(request) => self.fetch_snapshot(peer, request).await,
            RaftRequest::AddVoter(request) => self.add_voter(peer, request).await,
            RaftRequest::RemoveVoter(key) => self.remove_voter(peer, key).await,
            RaftRequest::UpdateVoter(epoch, voter) => self.update_voter(peer, epoch, &voter).await,
            RaftRequest::KraftVersions => self.kraft_versions(peer).await,
            // These are never sent.
            RaftRequest::UpgradeKraftVersion(_) | RaftRequest::Describe => {
                Err(RaftRequestError::UnsupportedVersion)
            }
        }
    }

    async fn call<R>(
        &self,
        peer: &Peer,
        request: R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, RaftRequestError>
    where
        R: messages::Request + Send + 'static,
    {
        match peer.call(request, versions, self.timeout_ms).await {
            Ok(reply) => Ok(reply.response),
            Err(ClientError::Unsupported { .. }) => Err(RaftRequestError::UnsupportedVersion),
            Err(problem) => {
                tracing::debug!(%problem, "quorum request failed");
                if matches!(problem, ClientError::Unreachable { is_denied: true, .. }) {
                    self.denial.get_or_init(|| problem.to_string());
                }
                Err(RaftRequestError::Disconnected)
            }
        }
    }

    fn cluster_id_field(&self) -> Option<StrBytes> {
        Some(text(&self.cluster_id))
    }

    async fn vote(&self, peer: &Peer, request: VoteRequest) -> RaftCallResult {
        let VoteRequest { epoch, candidate, voter, last_epoch, end_offset, pre_vote } = request;
        let voter = voter.unwrap_or(NOBODY);
        let partition = vote::PartitionData::default()
            .with_replica_epoch(epoch)
            .with_replica_id(candidate.id.into())
            .with_replica_directory_id(candidate.directory_id)
            .with_voter_directory_id(voter.directory_id)
            .with_last_offset_epoch(last_epoch)
            .with_last_offset(end_offset)
            .with_pre_vote(pre_vote);
        let topic = vote::TopicData::default().with_topic_name(topic_name()).with_partitions(vec![partition]);
        let request = messages::VoteRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_voter_id(voter.id.into())
            .with_topics(vec![topic]);

        let versions = if pre_vote { 2..=2 } else { 1..=2 };
        let response = self.call(peer, request, versions).await?;

        let endpoints = response.node_endpoints.iter().map(|node| (node.node_id.0, &node.host, node.port));
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let partition_header = partition.map_or(PartitionHeader::ABSENT, |partition| PartitionHeader {
            error_code: partition.error_code,
            leader: partition.leader_id.0,
            epoch: partition.leader_epoch,
        });
        let header = self.header(response.error_code, partition_header, endpoints);
        if header.error == Some(ErrorCode::UnsupportedVersion) {
            return Err(RaftRequestError::UnsupportedVersion);
        }
        Ok(RaftResponse::Vote(header, partition.is_some_and(|partition| partition.vote_granted)))
    }

    async fn begin(&self, peer: &Peer, request: BeginEpochRequest) -> RaftCallResult {
        let BeginEpochRequest { epoch, leader, endpoints, voter } = request;
        let voter = voter.unwrap_or(NOBODY);
        let partition = begin::PartitionData::default()
            .with_voter_directory_id(voter.directory_id)
            .with_leader_id(leader.into())
            .with_leader_epoch(epoch);
        let topic =
            begin::TopicData::default().with_topic_name(topic_name()).with_partitions(vec![partition]);
        let leader_endpoints = endpoints.iter().map(|endpoint| {
            begin::LeaderEndpoint::default()
                .with_name(text(&endpoint.listener))
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
        });
        let request = messages::BeginQuorumEpochRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_voter_id(voter.id.into())
            .with_topics(vec![topic])
            .with_leader_endpoints(leader_endpoints.collect());

        let response = self.call(peer, request, 1..=1).await?;
        let endpoints = response.node_endpoints.iter().map(|node| (node.node_id.0, &node.host, node.port));
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let partition_header = partition.map_or(PartitionHeader::ABSENT, |partition| PartitionHeader {
            error_code: partition.error_code,
            leader: partition.leader_id.0,
            epoch: partition.leader_epoch,
        });
        Ok(RaftResponse::Begin(self.header(response.error_code, partition_header, endpoints)))
    }

    async fn end(&self, peer: &Peer, request: EndEpochRequest) -> RaftCallResult {
        let EndEpochRequest { epoch, leader, endpoints, preferred } = request;
        let candidates = preferred.iter().map(|key| {
            end::ReplicaInfo::default()
                .with_candidate_id(key.id.into())
                .with_candidate_directory_id(key.directory_id)
        });
        let partition = end::PartitionData::default()
            .with_leader_id(leader.into())
            .with_leader_epoch(epoch)
            .with_preferred_candidates(candidates.collect());
        let topic = end::TopicData::default().with_topic_name(topic_name()).with_partitions(vec![partition]);
        let leader_endpoints = endpoints.iter().map(|endpoint| {
            end::LeaderEndpoint::default()
                .with_name(text(&endpoint.listener))
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
        });
        let request = messages::EndQuorumEpochRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_topics(vec![topic])
            .with_leader_endpoints(leader_endpoints.collect());

        let response = self.call(peer, request, 1..=1).await?;
        let endpoints = response.node_endpoints.iter().map(|node| (node.node_id.0, &node.host, node.port));
        let partition = response.topics.first().and_then(|topic| topic.partitions.first());
        let partition_header = partition.map_or(PartitionHeader::ABSENT, |partition| PartitionHeader {
            error_code: partition.error_code,
            leader: partition.leader_id.0,
            epoch: partition.leader_epoch,
        });
        Ok(RaftResponse::End(self.header(response.error_code, partition_header, endpoints)))
    }

    async fn fetch(&self, peer: &Peer, request: FetchRequest) -> RaftCallResult {
        let FetchRequest { epoch, replica, offset, last_epoch, high_watermark, bytes_max, wait_max_ms } =
            request;
        let partition = fetch::FetchPartition::default()
            .with_current_leader_epoch(epoch)
            .with_fetch_offset(offset)
            .with_last_fetched_epoch(last_epoch)
            .with_log_start_offset(-1)
            .with_partition_max_bytes(0)
            .with_replica_directory_id(replica.directory_id)
            .with_high_watermark(high_watermark);
        let topic = fetch::FetchTopic::default()
            .with_topic_id(CLUSTER_METADATA_TOPIC_ID)
            .with_partitions(vec![partition]);
        let request = messages::FetchRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_replica_state(fetch::ReplicaState::default().with_replica_id(replica.id.into()))
            .with_max_wait_ms(i32::try_from(wait_max_ms).unwrap_or(i32::MAX))
            .with_max_bytes(i32::try_from(bytes_max).unwrap_or(i32::MAX))
            .with_session_epoch(-1)
            .with_topics(vec![topic]);

        let response = self.call(peer, request, 17..=18).await?;
        let endpoints = response
            .node_endpoints
            .iter()
            .map(|node| (node.node_id.0, &node.host, u16::try_from(node.port).unwrap_or_default()));
        let partition = response.responses.first().and_then(|topic| topic.partitions.first());
        let Some(partition) = partition else {
            let header = self.header(response.error_code, PartitionHeader::ABSENT, endpoints);
            return Ok(RaftResponse::Fetch(header, fetched(RaftFetchProgress::Records(Vec::new()), -1, -1)));
        };

        let leader = &partition.current_leader;
        let partition_header = PartitionHeader {
            error_code: partition.error_code,
            leader: leader.leader_id.0,
            epoch: leader.leader_epoch,
        };
        let header = self.header(response.error_code, partition_header, endpoints);

        let diverging = &partition.diverging_epoch;
        let snapshot = &partition.snapshot_id;
        let progress = if diverging.epoch >= 0 {
            RaftFetchProgress::Diverging { epoch: diverging.epoch, end_offset: diverging.end_offset }
        } else if snapshot.epoch >= 0 || snapshot.end_offset >= 0 {
            RaftFetchProgress::Snapshot(SnapshotId { epoch: snapshot.epoch, end_offset: snapshot.end_offset })
        } else {
            RaftFetchProgress::Records(partition.records.as_ref().map(batches_of).unwrap_or_default())
        };
        let fetched = fetched(progress, partition.high_watermark, partition.log_start_offset);
        Ok(RaftResponse::Fetch(header, fetched))
    }

    async fn fetch_snapshot(&self, peer: &Peer, request: FetchSnapshotRequest) -> RaftCallResult {
        let FetchSnapshotRequest { epoch, replica, id, position, bytes_max } = request;
        let snapshot =
            fetch_snapshot::SnapshotId::default().with_end_offset(id.end_offset).with_epoch(id.epoch);
        let partition = fetch_snapshot::PartitionSnapshot::default()
            .with_current_leader_epoch(epoch)
            .with_snapshot_id(snapshot)
            .with_position(i64::try_from(position).unwrap_or(i64::MAX))
            .with_replica_directory_id(replica.directory_id);
        let topic =
            fetch_snapshot::TopicSnapshot::default().with_name(topic_name()).with_partitions(vec![partition]);
        let request = messages::FetchSnapshotRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_replica_id(replica.id.into())
            .with_max_bytes(i32::try_from(bytes_max).unwrap_or(i32::MAX))
            .with_topics(vec![topic]);

        let response = self.call(peer, request, 1..=1).await?;
        let endpoints = response.node_endpoints.iter().map(|node| (node.node_id.0, &node.host, node.port));
        let nobody = LeaderIdAndEpoch::default().with_leader_id((-1).into()).with_leader_epoch(-1);
        let empty = PartitionSnapshot::default().with_current_leader(nobody);
        let partition = response.topics.first().and_then(|topic| topic.partitions.first()).unwrap_or(&empty);

        let leader = &partition.current_leader;
        let partition_header = PartitionHeader {
            error_code: partition.error_code,
            leader: leader.leader_id.0,
            epoch: leader.leader_epoch,
        };
        let header = self.header(response.error_code, partition_header, endpoints);

        let chunk = FetchedSnapshot {
            id: SnapshotId {
                epoch: partition.snapshot_id.epoch,
                end_offset: partition.snapshot_id.end_offset,
            },
            size: u64::try_from(partition.size).unwrap_or(0),
            position: u64::try_from(partition.position).unwrap_or(u64::MAX),
            bytes: partition.unaligned_records.clone(),
            bytes_max,
        };
        Ok(RaftResponse::FetchSnapshot(header, chunk))
    }

    async fn add_voter(&self, peer: &Peer, request: AddVoterRequest) -> RaftCallResult {
        let AddVoterRequest { voter, ack_when_committed } = request;
        let listeners = voter.endpoints.iter().map(|endpoint| {
            add::Listener::default()
                .with_name(text(&endpoint.listener))
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
        });
        let request = messages::AddRaftVoterRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_timeout_ms(i32::try_from(self.timeout_ms).unwrap_or(i32::MAX))
            .with_voter_id(voter.key.id)
            .with_voter_directory_id(voter.key.directory_id)
            .with_listeners(listeners.collect());

        let newest = request.clone().with_ack_when_committed(ack_when_committed);
        let response = match self.call(peer, newest, 1..=1).await {
            // Version 0 lacks the flag, and its leader responds after the commit.
            Err(RaftRequestError::UnsupportedVersion) => self.call(peer, request, 0..=0).await,
            result => result,
        }?;
        Ok(RaftResponse::AddVoter(outcome(response.error_code, response.error_message.as_deref())))
    }

    async fn remove_voter(&self, peer: &Peer, key: ReplicaKey) -> RaftCallResult {
        let request = messages::RemoveRaftVoterRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_voter_id(key.id)
            .with_voter_directory_id(key.directory_id);
        let response = self.call(peer, request, 0..=0).await?;
        Ok(RaftResponse::RemoveVoter(outcome(response.error_code, response.error_message.as_deref())))
    }

    async fn update_voter(&self, peer: &Peer, epoch: LeaderEpoch, voter: &Voter) -> RaftCallResult {
        let listeners = voter.endpoints.iter().map(|endpoint| {
            update::Listener::default()
                .with_name(text(&endpoint.listener))
                .with_host(text(&endpoint.host))
                .with_port(endpoint.port)
        });
        let range = update::KRaftVersionFeature::default()
            .with_min_supported_version(voter.kraft_versions.min)
            .with_max_supported_version(voter.kraft_versions.max);
        let request = messages::UpdateRaftVoterRequest::default()
            .with_cluster_id(self.cluster_id_field())
            .with_current_leader_epoch(epoch)
            .with_voter_id(voter.key.id)
            .with_voter_directory_id(voter.key.directory_id)
            .with_listeners(listeners.collect())
            .with_k_raft_version_feature(range);

        let response = self.call(peer, request, 0..=0).await?;
        let leader = &response.current_leader;
        let port = u16::try_from(leader.port).unwrap_or_default();
        let endpoint = (!leader.host.is_empty()).then_some((leader.leader_id.0, &leader.host, port));
        let partition_header = PartitionHeader {
            error_code: response.error_code,
            leader: leader.leader_id.0,
            epoch: leader.leader_epoch,
        };
        Ok(RaftResponse::UpdateVoter(self.header(0, partition_header, endpoint.into_iter())))
    }

    async fn kraft_versions(&self, peer: &Peer) -> RaftCallResult {
        let request = versions_request();
        let response = self.call(peer, request, 3..=4).await?;
        if let Some(code) = response.error_code.err() {
            return Ok(RaftResponse::KraftVersions(Err(code)));
        }

        let feature =
            response.supported_features.iter().find(|feature| feature.name.as_str() == KRAFT_VERSION_FEATURE);
        let range =
            feature.map(|feature| VersionRange { min: feature.min_version, max: feature.max_version });
        Ok(RaftResponse::KraftVersions(Ok(range)))
    }

    /// Builds the header for the core. Of the nodes' ids, hosts and ports in a response, it keeps the leader's.
    fn header<'a>(
        &self,
        top_level_error: i16,
        partition: PartitionHeader,
        node_endpoints: impl Iterator<Item = (NodeId, &'a StrBytes, u16)>,
    ) -> RaftResponseHeader {
        let PartitionHeader { error_code, leader, epoch } = partition;
        let error = top_level_error.err().or(error_code.err());
        let endpoints = node_endpoints
            .filter(|(id, ..)| *id == leader)
            .map(|(_, host, port)| VoterEndpoint {
                listener: self.listener.clone(),
                host: host.to_string(),
                port,
            })
            .collect();
        RaftResponseHeader { error, epoch, leader: (leader >= 0).then_some(leader), endpoints }
    }
}

/// Key for a request that names no voter.
const NOBODY: ReplicaKey = ReplicaKey { id: -1, directory_id: uuid::Uuid::nil() };

fn fetched(progress: RaftFetchProgress, high_watermark: i64, log_start: i64) -> RaftFetchResult {
    let high_watermark = (high_watermark >= 0).then_some(high_watermark);
    RaftFetchResult { high_watermark, log_start, progress }
}

fn outcome(code: i16, message: Option<&str>) -> VoterChangeResult {
    match code.err() {
        None => Ok(()),
        Some(code) => Err((code, message.map(str::to_owned))),
    }
}

fn topic_name() -> kafka_protocol::messages::TopicName {
    StrBytes::from_static_str(CLUSTER_METADATA_TOPIC).into()
}

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
