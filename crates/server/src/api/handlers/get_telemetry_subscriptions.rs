//! GetTelemetrySubscriptions (71): tells a client which metrics it has to push, and how often (KIP-714).
//!
//! Apache Kafka advertises it only with a plugin that receives the metrics. klamm receives them itself.

use std::sync::Arc;

use kafka_protocol::protocol::StrBytes;

use crate::api::context::{Disconnect, RequestContext};
use crate::api::outcome::text;
use crate::telemetry::{COMPRESSIONS, ClientTelemetry, MetricsSubscription, TelemetryClientIdentity};
use klamm_base::types::random_kafka_id;
use klamm_config::ClientMetricsConfig;
use klamm_metadata::{MetadataImage, ResourceType};
use klamm_protocol::messages::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: GetTelemetrySubscriptionsRequest,
    _version: i16,
) -> Result<GetTelemetrySubscriptionsResponse, Disconnect> {
    let broker = &context.broker;
    subscribe(&broker.telemetry, &broker.metadata.image());

    let fresh_id = random_kafka_id(&mut rand::rng());
    let requested_id = request.client_instance_id;
    let now_ms = broker.clock.monotonic_ms();
    let response = GetTelemetrySubscriptionsResponse::default();
    Ok(match broker.telemetry.get_subscription(requested_id, fresh_id, &identity(context), now_ms) {
        Ok(subscription) => {
            let metrics: Vec<StrBytes> =
                subscription.metrics.iter().map(|metric| text(metric.clone())).collect();
            let compressions =
                COMPRESSIONS.iter().filter_map(|compression| i8::try_from(compression.id()).ok());
            response
                .with_client_instance_id(subscription.instance_id)
                .with_subscription_id(subscription.subscription_id)
                .with_accepted_compression_types(compressions.collect())
                .with_push_interval_ms(subscription.push_interval_ms)
                .with_telemetry_max_bytes(i32::try_from(broker.telemetry.max_bytes()).unwrap_or(i32::MAX))
                .with_delta_temporality(true)
                .with_requested_metrics(metrics)
        }
        Err(error) => response.with_error_code(error.code.code()),
    })
}

/// Applies the subscriptions in the metadata.
pub(in crate::api) fn subscribe(telemetry: &ClientTelemetry, image: &MetadataImage) {
    telemetry.subscribe(image.offset, || {
        image
            .configs()
            .filter(|(resource, _)| resource.kind == ResourceType::ClientMetrics)
            .filter_map(|(resource, values)| {
                let config = ClientMetricsConfig::resolve(values).ok()?;
                MetricsSubscription::new(&resource.name, &config)
            })
            .collect()
    });
}

/// Identity of the client.
pub(in crate::api) fn identity(context: &RequestContext) -> TelemetryClientIdentity {
    let connection = &context.connection;
    TelemetryClientIdentity {
        client_id: context.client_id.as_deref().map(str::to_owned),
        software: connection
            .software
            .get()
            .cloned()
            .unwrap_or_else(|| ("unknown".to_owned(), "unknown".to_owned())),
        peer: connection.peer,
        connection: Arc::downgrade(&connection.alive),
    }
}
