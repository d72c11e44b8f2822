//! UnregisterController (94): removes the registration of a controller that is permanently gone (KIP-1312).

use crate::api::context::{Disconnect, RequestContext};
use klamm_base::error::{ApiError, wire_code};
use klamm_metadata::controller::brokers;
use klamm_protocol::messages::{UnregisterControllerRequest, UnregisterControllerResponse};
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: UnregisterControllerRequest,
    _version: i16,
) -> Result<UnregisterControllerResponse, Disconnect> {
    let removed = match context.check_cluster(Operation::Alter) {
        Ok(()) => {
            let id = request.controller_id;
            let decided =
                context.broker.metadata.decide(move |context| brokers::unregister_controller(context, id));
            decided.await.flatten()
        }
        Err(code) => Err(ApiError::from(code)),
    };
    Ok(UnregisterControllerResponse::default()
        .with_error_code(wire_code(&removed))
        .with_error_message(removed.err().and_then(|error| error.message).map(Into::into)))
}
