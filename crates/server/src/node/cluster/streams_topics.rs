//! Creation of internal topics of streams groups (`AutoTopicCreationManager`).
//!
//! Heartbeats do not wait for them: later ones find the topics, or report why they could not be created. Failed
//! creations are retried after two heartbeat intervals.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use tracing::{info, warn};

use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::types::TimestampMs;
use klamm_coordinator::group::streams::configured::InternalTopic;

/// Maximum number of stored failures (`topicErrorCacheCapacity`).
const FAILURES_MAX: usize = 1_000;

/// Internal topics that are being created, and recent failures.
#[derive(Default)]
pub(crate) struct StreamsTopics {
    state: Mutex<StreamsTopicsState>,
}

#[derive(Default)]
struct StreamsTopicsState {
    in_flight: BTreeSet<Arc<str>>,
    failed: BTreeMap<Arc<str>, TopicCreationFailure>,
}

/// Reason of a failure, and the time until which it is kept.
struct TopicCreationFailure {
    reason: String,
    until_ms: TimestampMs,
}

impl StreamsTopicsState {
    fn recent_failure(&self, name: &str, now_ms: TimestampMs) -> Option<&TopicCreationFailure> {
        self.failed.get(name).filter(|failure| now_ms < failure.until_ms)
    }

    fn remember(&mut self, name: Arc<str>, reason: String, now_ms: TimestampMs, lifetime_ms: i64) {
        self.failed
            .insert(name, TopicCreationFailure { reason, until_ms: now_ms.saturating_add(lifetime_ms) });
        self.failed.retain(|_, failure| now_ms < failure.until_ms);

        while self.failed.len() > FAILURES_MAX {
            let oldest = self.failed.iter().min_by_key(|(_, failure)| failure.until_ms);
            let Some(name) = oldest.map(|(name, _)| name.clone()) else { return };
            self.failed.remove(&name);
        }
    }
}

impl StreamsTopics {
    /// Marks the missing topics as being created, except those that already are or that failed recently. Returns the
    /// topics to create, and the reasons of the failures.
    pub(crate) fn begin(
        &self,
        topics: Vec<InternalTopic>,
        now_ms: TimestampMs,
    ) -> (Vec<InternalTopic>, BTreeMap<Arc<str>, String>) {
        let mut state = self.state.lock();

        let mut due = Vec::new();
        let mut failed = BTreeMap::new();
        for topic in topics {
            if let Some(failure) = state.recent_failure(&topic.name, now_ms) {
                failed.insert(topic.name, failure.reason.clone());
                continue;
            }

            let is_new = state.in_flight.insert(topic.name.clone());
            if is_new {
                due.push(topic);
            }
        }
        (due, failed)
    }

    /// Records the results of creations. Failures are remembered for `lifetime_ms`.
    pub(super) fn finish(
        &self,
        topics: Vec<InternalTopic>,
        results: Vec<Result<(), ApiError>>,
        now_ms: TimestampMs,
        lifetime_ms: i64,
    ) {
        let mut state = self.state.lock();
        for (topic, result) in topics.into_iter().zip(results) {
            state.in_flight.remove(&topic.name);
            match result {
                // Another member created it at the same time.
                Err(error) if error.code == ErrorCode::TopicAlreadyExists => {}
                Ok(()) => info!(topic = %topic.name, partitions = topic.partitions, "created internal topic"),
                Err(error) => {
                    warn!(topic = %topic.name, %error, "cannot create internal topic");
                    state.remember(topic.name, error.to_string(), now_ms, lifetime_ms);
                }
            }
        }
    }
}
