//! Registration of this node as a controller: the active controller registers itself, the others send it a request
//! (`ControllerRegistrationManager`).

use std::sync::Arc;

use kafka_protocol::messages::ControllerRegistrationRequest;
use kafka_protocol::messages::controller_registration_request::{Feature, Listener};
use kafka_protocol::protocol::StrBytes;

use super::retirement;
use klamm_base::clock::Clock;
use klamm_client::ControllerChannel;
use klamm_metadata::{MetadataHandle, MetadataImage};

/// First `metadata.version` in which controllers register: 3.7-IV0.
const MIN_METADATA_VERSION: i16 = 15;
/// Timeout of one registration, and the pause before the next attempt.
const TIMEOUT_MS: i64 = 10_000;
const RETRY_MS: i64 = 500;

/// Registers this controller with the active one whenever the metadata lacks it.
pub(crate) async fn keep_registered(
    metadata: Arc<MetadataHandle>,
    channel: Arc<ControllerChannel>,
    clock: Clock,
) {
    loop {
        metadata.wait_until(&clock, i64::MAX, |image| lacks_registration(&metadata, image)).await;

        // Two processes with one id would overwrite each other's registration forever.
        let is_broker = metadata.broker_config().roles().broker;
        if metadata.quorum().is_replaced()
            || (is_broker && retirement::other_owner(&metadata, &metadata.image()).is_some())
        {
            clock.sleep_for(RETRY_MS).await;
            continue;
        }

        match channel.call(registration(&metadata), 0..=0, TIMEOUT_MS).await {
            Ok(response) if response.error_code == 0 => {}
            Ok(response) => {
                let code = response.error_code;
                let message = response.error_message;
                tracing::warn!(code, ?message, "cannot register controller");
            }
            Err(error) => tracing::warn!(%error, "cannot register controller"),
        }

        // The registration arrives through the metadata log.
        clock.sleep_for(RETRY_MS).await;
    }
}

/// True if controllers register in this `metadata.version`, and this process has not.
fn lacks_registration(metadata: &MetadataHandle, image: &MetadataImage) -> bool {
    let registered = image.controllers.get(&metadata.node_id());
    image.metadata_version() >= Some(MIN_METADATA_VERSION)
        && registered.is_none_or(|registered| registered.incarnation_id != metadata.incarnation_id())
}

fn registration(metadata: &MetadataHandle) -> ControllerRegistrationRequest {
    let text = |text: &str| StrBytes::from_string(text.to_owned());
    let listeners = metadata.controller_endpoints().iter().map(|endpoint| {
        Listener::default()
            .with_name(text(&endpoint.listener))
            .with_host(text(&endpoint.host))
            .with_port(endpoint.port)
            .with_security_protocol(endpoint.security_protocol)
    });
    let features = metadata.supported_features().iter().map(|range| {
        Feature::default()
            .with_name(text(&range.name))
            .with_min_supported_version(range.min)
            .with_max_supported_version(range.max)
    });

    ControllerRegistrationRequest::default()
        .with_controller_id(metadata.node_id())
        .with_incarnation_id(metadata.incarnation_id())
        .with_listeners(listeners.collect())
        .with_features(features.collect())
}
