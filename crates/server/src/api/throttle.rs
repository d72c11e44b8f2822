//! Throttling: counts a request for the quotas of its client, and determines the throttle time (Kafka's
//! `RequestHandlerHelper`, KIP-219).
//!
//! The response is sent at once and contains the throttle time. The connection reads nothing more until that time
//! is over. If several quotas are exceeded, the longest time counts. The position of the throttle time follows from
//! the API and version, so it is written into the encoded response, and handlers need not know about it. Only Fetch
//! checks its quota itself, as a client over its quota gets no records.

use std::sync::Arc;

use super::api_entry::ApiEntry;
use super::connection::ClientConnection;
use super::context::RequestContext;
use super::metered::{QuotaDelay, RequestCost};
use super::response::EncodedResponse;
use crate::node::BrokerHandles;
use crate::quota::{QuotaClient, QuotaKind};
use klamm_activity::Throttle;
use klamm_metadata::command::PartitionQuota;

const PRODUCE: i16 = 0;
const ENVELOPE: i16 = 58;
const SHARE_FETCH: i16 = 78;

/// APIs of other nodes, which are never throttled (`sendResponseExemptThrottle`).
const EXEMPT: &[i16] = &[27, 52, 53, 54, 56, 59];

/// Counts the bytes for a consumer. Returns true if the client is throttled, and so gets no records.
pub(super) fn is_fetch_throttled(context: &RequestContext, response_bytes: usize) -> bool {
    let Some(metered) = &context.metered else { return false };
    let quotas = &context.broker.quotas.clients;
    let now_ms = context.broker.clock.monotonic_ms();
    let client = metered.client(&context.connection);
    let bytes = float(response_bytes);

    let request_ms = quotas.record(QuotaKind::Request, client, metered.processing_percent(), now_ms);
    let mut delay = QuotaDelay { kind: QuotaKind::Request, throttle_ms: request_ms };
    delay.raise_to(QuotaKind::Fetch, quotas.record(QuotaKind::Fetch, client, bytes, now_ms));
    metered.results.lock().decided = Some(delay);

    // Records that are not sent do not count.
    let is_throttled = delay.throttle_ms > 0;
    if is_throttled {
        quotas.undo_record(QuotaKind::Fetch, client, bytes, now_ms);
    }
    is_throttled
}

/// Maximum number of bytes that a consumer can get without being throttled in any case; `None` for no limit. With a
/// larger response it could never make progress.
pub(super) fn fetch_bytes_max(context: &RequestContext) -> Option<usize> {
    let metered = context.metered.as_ref()?;
    let client = metered.client(&context.connection);
    let bytes_max = context.broker.quotas.clients.max_unthrottled(QuotaKind::Fetch, client)?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "no less than 0, and i32 is enough"
    )]
    Some(bytes_max.clamp(0.0, f64::from(i32::MAX)) as usize)
}

/// Quota for partitions that a request creates or deletes. A strict quota rejects changes that exceed it.
pub(super) fn partition_quota(context: &RequestContext, strict: bool) -> PartitionQuota {
    let clock = context.broker.clock.clone();
    let client = QuotaClient { user: context.connection.user(), client_id: context.client_id() };
    let quota = context.broker.quotas.clients.mutations(client, strict, clock.monotonic_ms());
    let Some(quota) = quota.map(Arc::new) else { return PartitionQuota::NONE };

    if let Some(metered) = &context.metered {
        metered.results.lock().mutations = Some(Arc::clone(&quota));
    }
    PartitionQuota::new(move |partitions| quota.record(partitions, clock.monotonic_ms()))
}

/// Counts a finished request. Writes the throttle time into its response, and returns the longest delay.
pub(super) fn throttle(
    broker: &BrokerHandles,
    connection: &ClientConnection,
    metered: &RequestCost,
    (api, version): (&ApiEntry, i16),
    response: Option<&mut EncodedResponse>,
) -> QuotaDelay {
    if api.key == ENVELOPE {
        return QuotaDelay::NONE;
    }

    let quotas = &broker.quotas.clients;
    let now_ms = broker.clock.monotonic_ms();
    let client = metered.client(connection);
    let results = std::mem::take(&mut *metered.results.lock());

    let mut delay = results.decided.unwrap_or(QuotaDelay::NONE);
    if results.exempt || EXEMPT.contains(&api.key) || (response.is_none() && results.decided.is_none()) {
        quotas.record_exempt(metered.processing_percent(), now_ms);
    } else if results.decided.is_none() {
        delay.throttle_ms = quotas.record(QuotaKind::Request, client, metered.processing_percent(), now_ms);
    }

    if api.key == PRODUCE {
        let throttle_ms = quotas.record(QuotaKind::Produce, client, float(metered.request_bytes), now_ms);
        delay.raise_to(QuotaKind::Produce, throttle_ms);
    }
    // The records are already acquired by the member, so it gets them and is throttled afterwards.
    if api.key == SHARE_FETCH
        && let Some(response) = &response
    {
        let throttle_ms = quotas.record(QuotaKind::Fetch, client, float(response.bytes()), now_ms);
        delay.raise_to(QuotaKind::Fetch, throttle_ms);
    }
    if let Some(mutations) = &results.mutations {
        delay.raise_to(QuotaKind::ControllerMutation, mutations.throttle_ms(now_ms));
    }

    if let Some(response) = response {
        // Throttle time from the controller, if the response is from there.
        delay.raise_to(QuotaKind::Request, response.throttle_ms(api.key, version).unwrap_or(0));
        if delay.throttle_ms > 0 {
            response.set_throttle_ms(api.key, version, delay.throttle_ms);
        }
    }
    delay
}

/// Counts a finished request on a connection of this broker, and returns the throttle time in milliseconds.
pub(crate) fn throttle_client(
    broker: &BrokerHandles,
    connection: &ClientConnection,
    metered: &RequestCost,
    api: (&ApiEntry, i16),
    response: Option<&mut EncodedResponse>,
) -> i32 {
    let QuotaDelay { kind, throttle_ms } = throttle(broker, connection, metered, api, response);
    if throttle_ms > 0 {
        let now_ms = broker.clock.monotonic_ms();
        broker.quotas.clients.record_throttle(kind, metered.client(connection), throttle_ms, now_ms);
        let throttle =
            Throttle { at_ms: broker.clock.now_ms(), time_ms: throttle_ms, quota: kind.key().to_owned() };
        *connection.observed.throttle.lock() = Some(throttle);
    }
    throttle_ms
}

#[expect(clippy::cast_precision_loss, reason = "sizes of requests and responses")]
fn float(bytes: usize) -> f64 {
    bytes as f64
}
