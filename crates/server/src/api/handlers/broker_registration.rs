//! BrokerRegistration (62): registers a broker with the controller, which returns the broker's epoch (KIP-631).
//!
//! - Since version 1 it has a flag for a migration from ZooKeeper, which klamm rejects.
//! - Since version 2 it has directories (KIP-858), since version 3 the epoch before a clean shutdown (KIP-966),
//!   since version 4 features with a minimum level of 0.

use std::sync::Arc;

use crate::api::context::{Disconnect, RequestContext};
use klamm_base::error::{ApiError, ErrorCode, wire_code};
use klamm_metadata::command::BrokerRegistrationCommand;
use klamm_metadata::controller::brokers;
use klamm_metadata::image::AdvertisedEndpoint;
use klamm_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use klamm_records::features::FeatureRange;
use klamm_security::acl::Operation;

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: BrokerRegistrationRequest,
    _version: i16,
) -> Result<BrokerRegistrationResponse, Disconnect> {
    if let Err(code) = context.check_cluster(Operation::ClusterAction) {
        return Ok(BrokerRegistrationResponse::default().with_error_code(code.code()));
    }

    let result = if request.is_migrating_zk_broker {
        let text = "klamm does not support the migration from ZooKeeper";
        Err(ApiError::with(ErrorCode::BrokerIdNotRegistered, text))
    } else {
        let registration = registration(request);
        context
            .broker
            .metadata
            .decide(move |context| brokers::register(context, &registration))
            .await
            .flatten()
    };

    if let Err(error) = &result {
        tracing::info!(%error, "rejected broker registration");
    }
    Ok(BrokerRegistrationResponse::default()
        .with_error_code(wire_code(&result))
        .with_broker_epoch(result.unwrap_or(-1)))
}

fn registration(request: BrokerRegistrationRequest) -> BrokerRegistrationCommand {
    let endpoints = request.listeners.iter().map(|listener| AdvertisedEndpoint {
        listener: listener.name.as_str().into(),
        host: listener.host.as_str().into(),
        port: listener.port,
        security_protocol: listener.security_protocol,
    });
    let features = request.features.iter().map(|feature| FeatureRange {
        name: feature.name.as_str().into(),
        min: feature.min_supported_version,
        max: feature.max_supported_version,
    });

    BrokerRegistrationCommand {
        broker_id: request.broker_id.0,
        cluster_id: request.cluster_id.to_string(),
        incarnation_id: request.incarnation_id,
        endpoints: endpoints.collect(),
        features: features.collect(),
        rack: request.rack.as_deref().map(Arc::from),
        log_dirs: request.log_dirs,
        previous_broker_epoch: request.previous_broker_epoch,
        kept_everything: false,
    }
}
