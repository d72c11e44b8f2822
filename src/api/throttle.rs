//! Throttling: counts a request for the quotas of its client, and determines the throttle time (Kafka's
//! `RequestHandlerHelper`, KIP-219).
//!
//! The response is sent at once and contains the throttle time. The connection reads nothing more until that time
//! is over. If several quotas are exceeded, the longest time counts. The position of the throttle time follows from
//! the API and version, so it is written into the encoded response, and handlers need not know about it. Only Fetch
//! checks its quota itself, as a client over its quota gets no records.

use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Buf as _;
use parking_lot::Mutex;

use super::ApiEntry;
use super::context::{BrokerHandles, Connection, Context};
use super::handlers::envelope;
use super::request::{Encoded, Request};
use crate::quota::{Client, MutationQuota, QuotaKind};
use klamm_metadata::command::PartitionQuota;
use klamm_protocol::header::response_header_size;

const PRODUCE: i16 = 0;
const FETCH: i16 = 1;
const SHARE_FETCH: i16 = 78;
const API_VERSIONS: i16 = 18;

/// APIs of other nodes, which are never throttled (`sendResponseExemptThrottle`).
const EXEMPT: &[i16] = &[27, 52, 53, 54, 56, 59];

/// Data of a request for quotas. It exists only while there are quotas.
#[derive(Debug)]
pub(crate) struct Metered {
    client_id: String,
    /// Size of the request.
    request_bytes: usize,
    /// True if the client has a quota.
    is_limited: bool,
    work: Mutex<Work>,
    results: Mutex<HandlerResults>,
}

/// Processing time of a request: the total so far, and the start of the current step.
#[derive(Debug)]
struct Work {
    before: Duration,
    since: Option<Instant>,
}

/// Results that the handler determined itself.
#[derive(Debug, Default)]
struct HandlerResults {
    /// The request is exempt from throttling.
    exempt: bool,
    /// The quota was checked by the handler: its kind, and the throttle time in milliseconds.
    decided: Option<(QuotaKind, i32)>,
    mutations: Option<Arc<MutationQuota>>,
}

impl Metered {
    /// Creates the data for a request, if there are quotas.
    pub(crate) fn start(
        broker: &BrokerHandles,
        connection: &Connection,
        request: &Request,
    ) -> Option<Arc<Self>> {
        let quotas = &broker.quotas.clients;
        if !quotas.is_active() {
            return None;
        }
        let client_id = request.header.client_id.clone().unwrap_or_default();
        let client = Client { user: connection.user(), client_id: &client_id };
        let is_limited = QuotaKind::ALL.into_iter().any(|kind| quotas.is_limited(kind, client));
        let work = Mutex::new(Work { before: Duration::ZERO, since: None });
        let request_bytes = request.frame_bytes;
        Some(Arc::new(Self { client_id, request_bytes, is_limited, work, results: Mutex::default() }))
    }

    /// True if the client has a quota, so that its requests are processed one at a time.
    pub(crate) fn is_limited(&self) -> bool {
        self.is_limited
    }

    /// Marks the start of a processing step.
    pub(crate) fn resume(&self, now: Instant) {
        self.work.lock().since = Some(now);
    }

    /// Marks the end of a processing step.
    pub(crate) fn pause(&self, now: Instant) {
        let mut work = self.work.lock();
        if let Some(since) = work.since.take() {
            work.before += now.saturating_duration_since(since);
        }
    }

    /// Adds processing time of another thread.
    pub(super) fn worked(&self, time: Duration) {
        self.work.lock().before += time;
    }

    /// Exempts the request from throttling.
    pub(super) fn exempt(&self) {
        self.results.lock().exempt = true;
    }

    fn client<'a>(&'a self, connection: &'a Connection) -> Client<'a> {
        Client { user: connection.user(), client_id: &self.client_id }
    }

    /// Processing time in percent of one second.
    fn percents(&self) -> f64 {
        let work = self.work.lock();
        let time = work.before + work.since.map_or(Duration::ZERO, |since| since.elapsed());
        time.as_secs_f64() * 100.0
    }
}

/// Counts the bytes for a consumer. Returns true if the client is throttled, and so gets no records.
pub(super) fn is_fetch_throttled(context: &Context, response_bytes: usize) -> bool {
    let Some(metered) = &context.metered else { return false };
    let (quotas, now_ms) = (&context.broker.quotas.clients, context.broker.clock.steady_ms());
    let client = metered.client(&context.connection);
    let request_ms = quotas.record(QuotaKind::Request, client, metered.percents(), now_ms);
    let bytes = float(response_bytes);
    let fetch_ms = quotas.record(QuotaKind::Fetch, client, bytes, now_ms);
    let longest =
        if fetch_ms > request_ms { (QuotaKind::Fetch, fetch_ms) } else { (QuotaKind::Request, request_ms) };
    metered.results.lock().decided = Some(longest);
    if longest.1 > 0 {
        quotas.undo_record(QuotaKind::Fetch, client, bytes, now_ms);
    }
    longest.1 > 0
}

/// Maximum number of bytes that a consumer can get without being throttled in any case; `None` for no limit. With a
/// larger response it could never make progress.
pub(super) fn fetch_bytes_max(context: &Context) -> Option<usize> {
    let metered = context.metered.as_ref()?;
    let client = metered.client(&context.connection);
    let most = context.broker.quotas.clients.max_unthrottled(QuotaKind::Fetch, client)?;
    #[expect(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "no less than 0, and i32 is enough"
    )]
    Some(most.clamp(0.0, f64::from(i32::MAX)) as usize)
}

/// Quota for partitions that a request creates or deletes. A strict quota rejects changes that exceed it.
pub(super) fn partition_quota(context: &Context, strict: bool) -> PartitionQuota {
    let clock = context.broker.clock.clone();
    let client = Client { user: context.connection.user(), client_id: context.client_id() };
    let quota = context.broker.quotas.clients.mutations(client, strict, clock.steady_ms());
    let Some(quota) = quota.map(Arc::new) else { return PartitionQuota::NONE };
    if let Some(metered) = &context.metered {
        metered.results.lock().mutations = Some(Arc::clone(&quota));
    }
    PartitionQuota::new(move |partitions| quota.record(partitions, clock.steady_ms()))
}

/// Counts an answered request. Writes the throttle time into its response, and returns the exceeded quota with the
/// time in milliseconds; 0 for none.
pub(super) fn throttle(
    broker: &BrokerHandles,
    connection: &Connection,
    metered: &Metered,
    (api, version): (&ApiEntry, i16),
    response: Option<&mut Encoded>,
) -> (QuotaKind, i32) {
    if api.key == envelope::KEY {
        return (QuotaKind::Request, 0);
    }
    let (quotas, now_ms) = (&broker.quotas.clients, broker.clock.steady_ms());
    let client = metered.client(connection);
    let results = std::mem::take(&mut *metered.results.lock());
    let mut longest = results.decided.unwrap_or((QuotaKind::Request, 0));
    if results.exempt || EXEMPT.contains(&api.key) || (response.is_none() && results.decided.is_none()) {
        quotas.record_exempt(metered.percents(), now_ms);
    } else if results.decided.is_none() {
        longest.1 = quotas.record(QuotaKind::Request, client, metered.percents(), now_ms);
    }
    let mut other = |kind, throttle_ms| {
        if throttle_ms > longest.1 {
            longest = (kind, throttle_ms);
        }
    };
    if api.key == PRODUCE {
        other(
            QuotaKind::Produce,
            quotas.record(QuotaKind::Produce, client, float(metered.request_bytes), now_ms),
        );
    }
    // The records are already acquired by the member, so it gets them and is throttled afterwards.
    if api.key == SHARE_FETCH
        && let Some(response) = &response
    {
        other(QuotaKind::Fetch, quotas.record(QuotaKind::Fetch, client, float(response.bytes()), now_ms));
    }
    if let Some(mutations) = &results.mutations {
        other(QuotaKind::ControllerMutation, mutations.throttle_ms(now_ms));
    }
    if let Some(response) = response {
        // Throttle time from the controller, if it has answered the request.
        other(QuotaKind::Request, response.throttle_ms(api.key, version).unwrap_or(0));
        if longest.1 > 0 {
            response.set_throttle_ms(api.key, version, longest.1);
        }
    }
    longest
}

/// Counts an answered request on a connection of this broker, and returns the throttle time in milliseconds.
pub(crate) fn throttle_client(
    broker: &BrokerHandles,
    connection: &Connection,
    metered: &Metered,
    api: (&ApiEntry, i16),
    response: Option<&mut Encoded>,
) -> i32 {
    let (kind, throttle_ms) = throttle(broker, connection, metered, api, response);
    if throttle_ms > 0 {
        let now_ms = broker.clock.steady_ms();
        broker.quotas.clients.record_throttle(kind, metered.client(connection), throttle_ms, now_ms);
    }
    throttle_ms
}

/// Position of the throttle time in a response after its length; `None` if there is none. The position in a Produce
/// response depends on its content, so its handler provides it.
pub(super) fn throttle_at(key: i16, version: i16, frame: &[u8]) -> Option<usize> {
    let since = match key {
        FETCH | 10 | 12..=16 | API_VERSIONS | 20 => 1,
        2 | 11 | 19 | 23 => 2,
        3 | 8 | 9 => 3,
        // In delegation token APIs it is the last field, followed by tags since version 2.
        38..=41 => return frame.len().checked_sub(4 + usize::from(version >= 2)),
        21 | 22 | 24..=26 | 28..=35 | 37 | 42..=51 | 56..=57 | 59..=82 | 88..=94 => 0,
        _ => return None,
    };
    let body = response_header_size(key, version);
    let inside = match key {
        API_VERSIONS => after_api_versions(version, frame.get(body..)?)?,
        // After the error code.
        47 => 2,
        _ => 0,
    };
    (version >= since).then_some(body + inside)
}

/// Skips the error code and the list of APIs.
fn after_api_versions(version: i16, mut body: &[u8]) -> Option<usize> {
    if version >= 3 {
        let length = body.len();
        body = body.get(2..)?;
        let mut count = 0;
        for shift in [0, 7, 14] {
            let byte = body.first().copied()?;
            body.advance(1);
            count |= usize::from(byte & 0x7f) << shift;
            if byte & 0x80 == 0 {
                break;
            }
        }
        return Some(length - body.len() + count.saturating_sub(1) * 7);
    }
    let count = body.get(2..6)?.try_into().ok().map(i32::from_be_bytes)?;
    Some(6 + usize::try_from(count).ok()? * 6)
}

#[expect(clippy::cast_precision_loss, reason = "sizes of requests and responses")]
fn float(bytes: usize) -> f64 {
    bytes as f64
}

#[cfg(test)]
mod tests {
    use crate::api::{advertised, throttled_default};

    #[test]
    fn finds_the_throttle_time_in_all_responses() {
        for api in advertised() {
            for version in api.served_from..=api.max {
                let (has_field, text) = throttled_default(api.key, version, 123_456);
                let is_written = text.contains("throttle_time_ms: 123456");
                assert_eq!(is_written, has_field, "{} {version}: {text}", api.name);
                let has_text = text.contains("throttle_time_ms");
                assert!(version < api.max || has_field == has_text, "{} {version}: {text}", api.name);
            }
        }
    }
}
