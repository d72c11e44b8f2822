//! Outputs of the request log: the logger `kafka.request.logger`, and the recent requests for the console.

use std::sync::atomic::{AtomicI64, Ordering};

use parking_lot::Mutex;
use tracing::Level;

use super::BrokerHandles;
use crate::logging::REQUEST_LOGGER;
use klamm_activity::explain::Explanation;
use klamm_activity::refusals::Viewer;
use klamm_activity::requests::{
    self, FOLLOW_MS, LoggedRequest, RecentRequests, RequestEntry, RequestFilter, RequestReport,
};
use klamm_base::clock::Clock;
use klamm_base::types::NodeId;

const NOT_FOLLOWED: i64 = i64::MIN;

/// Recent requests of clients, and whether somebody follows them.
pub(crate) struct RequestLog {
    /// End of the recording on the monotonic clock, or [`NOT_FOLLOWED`].
    followed_until_ms: AtomicI64,
    /// Start of the recording on the wall clock.
    since_ms: AtomicI64,
    recent: Mutex<RecentRequests>,
}

impl RequestLog {
    pub(crate) fn new() -> Self {
        Self {
            followed_until_ms: AtomicI64::new(NOT_FOLLOWED),
            since_ms: AtomicI64::new(0),
            recent: Mutex::default(),
        }
    }

    /// True if the requests of clients are recorded. While they are not, this takes two relaxed loads and no clock.
    #[inline]
    pub(crate) fn is_on(&self, clock: &Clock) -> bool {
        self.is_followed(clock) || tracing::enabled!(target: REQUEST_LOGGER, Level::DEBUG)
    }

    /// True if the requests of nodes, and of their console, registry and lab, are logged too.
    pub(crate) fn has_cluster_requests() -> bool {
        tracing::enabled!(target: REQUEST_LOGGER, Level::TRACE)
    }

    #[inline]
    fn is_followed(&self, clock: &Clock) -> bool {
        let until_ms = self.followed_until_ms.load(Ordering::Relaxed);
        if until_ms == NOT_FOLLOWED {
            return false;
        }
        if clock.monotonic_ms().get() < until_ms {
            return true;
        }

        // Fails if a query has just extended the recording.
        let _ = self.followed_until_ms.compare_exchange(
            until_ms,
            NOT_FOLLOWED,
            Ordering::Relaxed,
            Ordering::Relaxed,
        );
        false
    }

    /// Returns the recent requests, and starts or extends the recording.
    pub(crate) fn report_and_keep_recording(
        &self,
        clock: &Clock,
        filter: &RequestFilter,
        viewer: &Viewer<'_>,
    ) -> RequestReport {
        if !self.is_followed(clock) {
            self.since_ms.store(clock.now_ms(), Ordering::Relaxed);
        }
        self.followed_until_ms.store(clock.monotonic_ms().get() + FOLLOW_MS, Ordering::Relaxed);

        let entries = self.recent.lock().entries();
        requests::visible_to(entries, filter, viewer, self.since_ms.load(Ordering::Relaxed))
    }
}

/// Writes the line of a request. The subscriber quotes and escapes each `&str`, so a client cannot forge a field.
macro_rules! write_line {
    ($level:expr, $node:expr, $request:expr) => {{
        let request: &LoggedRequest = $request;
        let is_request = !request.api.is_empty();
        tracing::event!(
            target: REQUEST_LOGGER,
            $level,
            client = request.client_id.as_str(),
            user = present(&request.principal),
            api = present(&request.api),
            version = is_request.then_some(request.version),
            about = present(&request.about),
            detail = present(&request.detail),
            error = present(&errors(request)),
            took_ms = is_request.then_some(request.took_us as f64 / 1_000.0),
            cause = present(&request.cause),
            idle = request.is_idle.then_some(true),
            request_bytes = is_request.then_some(request.request_bytes),
            response_bytes = is_request.then_some(request.response_bytes),
            correlation_id = is_request.then_some(request.correlation_id),
            host = %request.host,
            port = request.port,
            node = $node,
            "{}",
            if is_request { "request" } else { "connection failed" }
        );
    }};
}

/// `None` for an empty text, so that its field is left out of the line.
fn present(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

fn errors(request: &LoggedRequest) -> String {
    request.errors.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
}

impl BrokerHandles {
    /// Logs the request of a client, and keeps it for the console.
    pub(crate) fn log_request(&self, entry: RequestEntry) {
        write_line!(Level::DEBUG, self.node_id, &entry.request);
        self.activity.requests.recent.lock().add(entry);
    }

    /// Logs a connection that failed outside of a request.
    pub(crate) fn log_failed_connection(&self, mut request: LoggedRequest, explanation: &Explanation) {
        if self.activity.requests.is_on(&self.clock) {
            request.close(explanation, false);
            self.log_request(RequestEntry { request, private_topics: Vec::new() });
        }
    }
}

/// Logs the request of a node, or of its console, registry or lab.
pub(crate) fn log_cluster_request(node: NodeId, request: &LoggedRequest) {
    write_line!(Level::TRACE, node, request);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_recording_ends_unless_it_is_followed() {
        let clock = Clock::virtual_at(1_000);
        let log = RequestLog::new();
        let viewer = Viewer { principal: "", host: None, sees_all_users: true, sees_topic: &|_| true };
        let follow = || log.report_and_keep_recording(&clock, &RequestFilter::default(), &viewer).since_ms;
        assert!(!log.is_followed(&clock));

        assert_eq!(follow(), 1_000);
        clock.advance(FOLLOW_MS - 1);
        assert_eq!(follow(), 1_000);
        clock.advance(FOLLOW_MS - 1);
        assert!(log.is_followed(&clock));

        clock.advance(1);
        assert!(!log.is_followed(&clock));
        assert_eq!(log.followed_until_ms.load(Ordering::Relaxed), NOT_FOLLOWED);
        assert_eq!(follow(), clock.now_ms());
    }
}
