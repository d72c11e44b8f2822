//! BrokerHeartbeat (63): keeps a broker registered, and requests that it is unfenced, fenced or stopped (KIP-631).
//!
//! Since version 1 it has failed directories (KIP-858), since version 2 cordoned ones (KIP-1066).

use crate::api::context::{Disconnect, RequestContext};
use klamm_metadata::command::BrokerHeartbeatCommand;
use klamm_metadata::controller::brokers;
use klamm_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: BrokerHeartbeatRequest,
    _version: i16,
) -> Result<BrokerHeartbeatResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        return Ok(BrokerHeartbeatResponse::default().with_error_code(code.code()));
    }

    let heartbeat = BrokerHeartbeatCommand {
        broker_id: request.broker_id.0,
        broker_epoch: request.broker_epoch,
        metadata_offset: request.current_metadata_offset,
        want_fence: request.want_fence,
        want_shut_down: request.want_shut_down,
        offline_log_dirs: request.offline_log_dirs,
        cordoned_log_dirs: request.cordoned_log_dirs,
    };
    let metadata = &context.broker.metadata;
    let reply = match metadata.decide(move |context| brokers::heartbeat(context, &heartbeat)).await.flatten()
    {
        Ok(reply) => reply,
        Err(error) => {
            return Ok(BrokerHeartbeatResponse::default().with_error_code(error.code.code()));
        }
    };

    context.connection.set_heartbeat_broker(request.broker_id.0, request.broker_epoch);
    Ok(BrokerHeartbeatResponse::default()
        .with_is_caught_up(reply.is_caught_up)
        .with_is_fenced(reply.is_fenced)
        .with_should_shut_down(reply.should_shut_down))
}
