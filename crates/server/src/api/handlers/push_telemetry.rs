//! PushTelemetry (72): receives metrics of a client in OTLP format (KIP-714).

use super::get_telemetry_subscriptions::{identity, subscribe};
use crate::api::context::{Disconnect, RequestContext};
use crate::telemetry::TelemetryPush;
use klamm_base::error::wire_code;
use klamm_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};

pub(in crate::api) async fn handle(
    context: &RequestContext,
    request: PushTelemetryRequest,
    _version: i16,
) -> Result<PushTelemetryResponse, Disconnect> {
    let broker = &context.broker;
    subscribe(&broker.telemetry, &broker.metadata.image());
    let push = TelemetryPush {
        instance_id: request.client_instance_id,
        subscription_id: request.subscription_id,
        is_terminating: request.terminating,
        compression: request.compression_type,
        metrics: request.metrics,
    };
    let pushed = broker.telemetry.push(&push, &identity(context), broker.clock.monotonic_ms());
    Ok(PushTelemetryResponse::default().with_error_code(wire_code(&pushed)))
}
