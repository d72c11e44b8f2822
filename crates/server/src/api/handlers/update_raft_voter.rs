//! UpdateRaftVoter (82): updates the endpoints and supported `kraft.version` levels of a voter of the metadata
//! quorum (KIP-853).

use kafka_protocol::messages::update_raft_voter_response::CurrentLeader;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::outcome::text;
use crate::api::quorum;
use klamm_base::error::ErrorCode;
use klamm_client::transport::{Tcp, Transport as _};
use klamm_client::{Address, PeerOptions};
use klamm_protocol::messages::{UpdateRaftVoterRequest, UpdateRaftVoterResponse};
use klamm_quorum::message::{RaftRequest, RaftResponse};
use klamm_quorum::{ReplicaKey, VersionRange, Voter, Voters};
use klamm_security::acl::Operation;

/// Half of the default fetch timeout, as the voter does not fetch while it waits for the response.
const PROBE_TIMEOUT_MS: i64 = 1_000;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: UpdateRaftVoterRequest,
    _version: i16,
) -> Result<UpdateRaftVoterResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        return Ok(UpdateRaftVoterResponse::default().with_error_code(code.code()));
    }
    Ok(match update(context, &request).await {
        Ok(response) => response,
        Err(code) => UpdateRaftVoterResponse::default().with_error_code(code.code()),
    })
}

async fn update(
    context: &RequestContext,
    request: &UpdateRaftVoterRequest,
) -> Result<UpdateRaftVoterResponse, ErrorCode> {
    quorum::check_cluster_id(context, request.cluster_id.as_deref())?;

    let listeners = request.listeners.iter();
    let range = &request.k_raft_version_feature;
    let mut voter = Voter {
        key: ReplicaKey { id: request.voter_id, directory_id: request.voter_directory_id },
        endpoints: listeners
            .map(|listener| quorum::endpoint(&listener.name, &listener.host, listener.port))
            .collect(),
        kraft_versions: VersionRange { min: range.min_supported_version, max: range.max_supported_version },
    };

    if let Err(code) = Box::pin(probe_new_address(context, &voter)).await {
        if context.broker.metadata.quorum().stored_voters().is_some() {
            // The voter repeats its request.
            return Err(code);
        }
        // A static quorum works without that address, but must not be upgraded to one that stores it.
        voter.kraft_versions.max = 0;
    }

    let quorum_request = RaftRequest::UpdateVoter(request.current_leader_epoch, voter);
    let RaftResponse::UpdateVoter(header) = quorum::send(context, quorum_request).await?.response else {
        return Err(ErrorCode::UnknownServerError);
    };

    let mut leader = CurrentLeader::default()
        .with_leader_id(quorum::leader(&header).into())
        .with_leader_epoch(header.epoch);
    if let Some((_, endpoint)) = quorum::leader_endpoint(context, &header) {
        leader = leader.with_host(text(endpoint.host.clone())).with_port(endpoint.port.into());
    }
    Ok(UpdateRaftVoterResponse::default().with_error_code(quorum::code(&header)).with_current_leader(leader))
}

/// Refuses to replace a voter's address by one that accepts no connection.
async fn probe_new_address(context: &RequestContext, voter: &Voter) -> Result<(), ErrorCode> {
    let metadata = &context.broker.metadata;
    let stored = metadata.quorum().stored_voters().unwrap_or_else(|| {
        let configured = metadata.broker_config().quorum_voters();
        Voters::fixed(
            metadata.quorum().listener(),
            configured.into_iter().map(|voter| (voter.id, voter.host, voter.port)),
        )
    });

    let is_leader = metadata.leader() == Some(metadata.node_id());
    if !is_leader || !stored.contains(voter.key) {
        return Ok(());
    }
    let Some(endpoint) = voter.endpoints.first() else { return Ok(()) };
    if stored.endpoints(voter.key.id).contains(endpoint) {
        return Ok(());
    }

    let address = Address { host: endpoint.host.as_str().into(), port: endpoint.port };
    let options = PeerOptions {
        connect_timeout_ms: PROBE_TIMEOUT_MS,
        ..PeerOptions::new("raft-client", context.broker.clock.clone())
    };
    if let Err(error) = Tcp.connect(&address, &options).await {
        tracing::warn!(voter = voter.key.id, %address, %error, "cannot reach the new address of a voter: check its --advertise");
        return Err(ErrorCode::RequestTimedOut);
    }
    Ok(())
}
