//! AddRaftVoter (80): makes a controller that follows the metadata log a voter (KIP-853).
//!
//! Since version 1 the response may be sent before the change is committed (KIP-1186).

use crate::api::context::{Disconnect, RequestContext};
use crate::api::quorum;
use klamm_base::error::sentence;
use klamm_protocol::messages::{AddRaftVoterRequest, AddRaftVoterResponse};
use klamm_quorum::message::{AddVoterRequest, RaftRequest};
use klamm_quorum::{ReplicaKey, VersionRange, Voter};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: AddRaftVoterRequest,
    _version: i16,
) -> Result<AddRaftVoterResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::Alter) {
        let error_message = Some(sentence(code).to_owned());
        return Ok(AddRaftVoterResponse::default()
            .with_error_code(code.code())
            .with_error_message(error_message.map(Into::into)));
    }

    let result = match quorum::check_cluster_id(context, request.cluster_id.as_deref()) {
        Ok(()) => quorum::send(context, RaftRequest::AddVoter(quorum_request(&request))).await,
        Err(code) => Err(code),
    };

    let (error_code, error_message) = quorum::outcome(result);
    Ok(AddRaftVoterResponse::default().with_error_code(error_code).with_error_message(error_message))
}

fn quorum_request(request: &AddRaftVoterRequest) -> AddVoterRequest {
    let listeners = request.listeners.iter();
    let voter = Voter {
        key: ReplicaKey { id: request.voter_id, directory_id: request.voter_directory_id },
        endpoints: listeners
            .map(|listener| quorum::endpoint(&listener.name, &listener.host, listener.port))
            .collect(),
        // The leader requests the supported features from the new voter.
        kraft_versions: VersionRange::SUPPORTED,
    };
    AddVoterRequest { voter, ack_when_committed: request.ack_when_committed }
}
