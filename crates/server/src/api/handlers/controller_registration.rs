//! ControllerRegistration (70): registers a controller with the active one (KIP-919).

use crate::api::context::{Context, Disconnect};
use crate::api::outcome::code_and_message;
use klamm_metadata::controller::brokers;
use klamm_metadata::image::Endpoint;
use klamm_protocol::messages::{ControllerRegistrationRequest, ControllerRegistrationResponse};
use klamm_records::features::FeatureRange;
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &Context,
    request: ControllerRegistrationRequest,
    _version: i16,
) -> Result<ControllerRegistrationResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        return Ok(ControllerRegistrationResponse::default().with_error_code(code.code()));
    }
    let endpoint =
        |listener: &kafka_protocol::messages::controller_registration_request::Listener| Endpoint {
            listener: listener.name.as_str().into(),
            host: listener.host.as_str().into(),
            port: listener.port,
            security_protocol: listener.security_protocol,
        };
    let range = |feature: &kafka_protocol::messages::controller_registration_request::Feature| FeatureRange {
        name: feature.name.as_str().into(),
        min: feature.min_supported_version,
        max: feature.max_supported_version,
    };
    let endpoints: Vec<Endpoint> = request.listeners.iter().map(endpoint).collect();
    let features: Vec<FeatureRange> = request.features.iter().map(range).collect();
    let (id, incarnation_id) = (request.controller_id, request.incarnation_id);
    let decided = context
        .broker
        .metadata
        .decide(move |context| {
            brokers::register_controller(context, id, incarnation_id, &endpoints, &features)
        })
        .await;
    let (code, message) = code_and_message(&decided.and_then(|reply| reply));
    Ok(ControllerRegistrationResponse::default().with_error_code(code).with_error_message(message))
}
