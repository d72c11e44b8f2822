//! Forwarding of requests to the active controller: they are wrapped in an Envelope (58), and the client gets the
//! controller's response (KIP-590, Kafka's `ForwardingManager`).
//!
//! If the controller cannot be reached in time, the request is handled on this broker, which returns
//! NOT_CONTROLLER. Clients retry after that error.

use bytes::Bytes;

use super::context::{Context, Disconnect};
use super::request::{Request, Serve};
use super::response::{Encoded, Running};
use crate::node::cluster::client_principal::Principal;
use crate::node::cluster::forwarding::{self, Sender};
use klamm_base::error::ErrorCode;
use klamm_config::listener::ListenerKind;

/// True if the request has to be handled by another node as the active controller.
pub(super) fn is_needed(context: &Context) -> bool {
    let from_client = !context.forwarded && context.connection.listener.kind != ListenerKind::Controller;
    from_client && !context.broker.metadata.is_active()
}

/// Sends the request to the active controller.
pub(super) fn start(request: Request, context: Context, serve: Serve) -> Running {
    Box::pin(async move {
        match forwarding::send(&context.broker, &request.header, &request.body, &sender(&context)).await {
            Ok(response) => {
                super::note_forwarded(&context, &request.header, response.clone());
                let length = u32::try_from(response.len())
                    .map_err(|_| Disconnect::unencodable(format!("{} bytes", response.len())))?;
                let length = Bytes::copy_from_slice(&length.to_be_bytes());
                Ok(Some(Encoded::from_pieces(vec![length, response])))
            }
            // The new controller supports other versions: the client has to request the API versions again.
            Err(error) if error.code == ErrorCode::UnsupportedVersion => {
                Err(Disconnect::Malformed(error.to_string()))
            }
            Err(error) => {
                klamm_base::warn!(%error, api = request.header.api_key, "cannot forward request to controller");
                serve(request, Context { forwarded: true, ..context })?.await
            }
        }
    })
}

/// Client of a request, as the controller sees it.
pub(super) fn sender(context: &Context) -> Sender {
    let connection = &context.connection;
    let principal = Principal::of(connection.principal(), connection.is_by_token());
    Sender::new(context.client_id(), principal, connection.host())
}
