//! Quotas of users and client ids, and their usage.

use std::sync::Arc;
use std::sync::atomic::{AtomicU8, Ordering};

use parking_lot::{Mutex, RwLock};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::bucket::TokenBucket;
use super::limits::{QuotaClient, QuotaGroup, QuotaKind, QuotaLimits};
use super::lru::LruMap;
use super::rate::{SampleWindows, SampledStat};
use super::throttle_time;
use klamm_base::clock::MonotonicMs;

/// Time after which an unused sensor is removed (`INACTIVE_SENSOR_EXPIRATION_TIME_SECONDS`).
const UNUSED_MS_MAX: i64 = 3_600_000;

/// Limit of sensors for each kind of quota. Clients choose their ids freely, in any number and length, so
/// there has to be a limit. The least recently used sensor is removed.
const SENSORS_MAX: usize = 10_000;

/// Quota that never limits (`Long.MAX_VALUE`).
#[expect(clippy::cast_precision_loss, reason = "any number this large will do")]
const UNLIMITED: f64 = i64::MAX as f64;

/// The user and client id that share a sensor. Empty means any.
#[derive(Debug, PartialEq, Eq, Hash)]
struct SensorKey {
    user: Box<str>,
    client_id: Box<str>,
}

type QuotaSensors = LruMap<SensorKey, Arc<QuotaSensor>>;

/// Client quotas of a node, and their usage.
#[derive(Debug)]
pub struct ClientQuotas {
    /// One bit for each kind that has a quota.
    enabled: AtomicU8,
    windows: SampleWindows,
    mutation_windows: SampleWindows,
    kinds: [QuotasOfKind; QuotaKind::ALL.len()],
    /// Thread time of exempt requests.
    exempt: Mutex<SampledStat>,
}

/// Quotas of one [`QuotaKind`], and their usage.
#[derive(Debug)]
struct QuotasOfKind {
    limits: RwLock<QuotaLimits>,
    sensors: Mutex<QuotaSensors>,
}

impl Default for QuotasOfKind {
    fn default() -> Self {
        Self { limits: RwLock::default(), sensors: Mutex::new(LruMap::new(SENSORS_MAX)) }
    }
}

/// Usage of one quota by the clients that share it.
#[derive(Debug)]
struct QuotaSensor {
    kind: QuotaKind,
    windows: SampleWindows,
    state: Mutex<QuotaSensorState>,
}

#[derive(Debug)]
struct QuotaSensorState {
    limit: f64,
    samples: SampledStat,
    bucket: TokenBucket,
    /// Throttle times.
    throttled: SampledStat,
}

/// Usage of a quota, for metrics.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct QuotaUsage {
    /// Limited resource.
    pub kind: QuotaKind,
    /// User in Kafka's format for metrics (`Sanitizer.sanitize`), or empty for any.
    pub user: String,
    /// Client id, or empty for any.
    pub client_id: String,
    /// Usage per second: bytes, percentage of a thread's time, or partitions.
    pub rate: f64,
    /// Remaining tokens, if the quota has a bucket.
    pub tokens: Option<f64>,
    /// Average throttle time in milliseconds; `None` if there was none.
    pub throttle_ms: Option<f64>,
}

impl QuotaSensor {
    /// Records usage. Returns the throttle time in milliseconds.
    fn record(&self, value: f64, now_ms: i64) -> i32 {
        let mut state = self.state.lock();
        let QuotaSensorState { limit, samples, bucket, .. } = &mut *state;
        match self.kind {
            QuotaKind::ControllerMutation => {
                samples.record(SampleWindows::DEFAULT, value, now_ms);
                bucket.take(value, *limit, self.windows, now_ms);
                throttle_time::of_bucket(bucket, *limit, self.windows, now_ms)
            }
            QuotaKind::Produce | QuotaKind::Fetch | QuotaKind::Request => {
                samples.record(self.windows, value, now_ms);
                let throttle_ms = throttle_time::of_rate(samples, *limit, self.windows, now_ms);
                if self.kind == QuotaKind::Request {
                    // More than one window is never useful, because the cost of a request is known only
                    // afterwards.
                    return throttle_ms.min(i32::try_from(self.windows.length_ms).unwrap_or(i32::MAX));
                }
                throttle_ms
            }
        }
    }

    /// Takes tokens unless the bucket is overdrawn. In that case returns the time in milliseconds until it is
    /// not.
    fn try_take(&self, tokens: f64, now_ms: i64) -> i32 {
        let mut state = self.state.lock();
        let QuotaSensorState { limit, samples, bucket, .. } = &mut *state;
        let throttle_ms = throttle_time::of_bucket(bucket, *limit, self.windows, now_ms);
        if throttle_ms == 0 {
            samples.record(SampleWindows::DEFAULT, tokens, now_ms);
            bucket.take(tokens, *limit, self.windows, now_ms);
        }
        throttle_ms
    }

    fn usage(&self, key: &SensorKey, now_ms: i64) -> QuotaUsage {
        let mut state = self.state.lock();
        let QuotaSensorState { limit, samples, bucket, throttled, .. } = &mut *state;
        let has_bucket = self.kind == QuotaKind::ControllerMutation;
        let windows = if has_bucket { SampleWindows::DEFAULT } else { self.windows };

        QuotaUsage {
            kind: self.kind,
            user: sanitized(&key.user),
            client_id: key.client_id.to_string(),
            rate: samples.rate(windows, now_ms),
            tokens: has_bucket.then(|| bucket.tokens(*limit, self.windows, now_ms)),
            throttle_ms: throttled.average(SampleWindows::DEFAULT, now_ms),
        }
    }
}

impl ClientQuotas {
    /// Starts without quotas. `windows` are those of `quota.window.*`, `mutation_windows` those of
    /// `controller.quota.window.*`.
    pub(crate) fn new(windows: SampleWindows, mutation_windows: SampleWindows) -> Self {
        Self {
            enabled: AtomicU8::new(0),
            windows,
            mutation_windows,
            kinds: Default::default(),
            exempt: Mutex::default(),
        }
    }

    /// True if there is any quota.
    pub fn is_active(&self) -> bool {
        self.enabled.load(Ordering::Relaxed) != 0
    }

    /// True if there is a quota of this kind for any client.
    pub(crate) fn is_enabled(&self, kind: QuotaKind) -> bool {
        self.enabled.load(Ordering::Relaxed) & (1 << kind.index()) != 0
    }

    /// Replaces the quotas of a kind. Earlier usage is kept and measured against the new ones.
    pub(crate) fn set_limits(&self, kind: QuotaKind, limits: QuotaLimits) {
        let quotas = &self.kinds[kind.index()];
        let mut current = quotas.limits.write();
        if *current == limits {
            return;
        }

        let bit = 1 << kind.index();
        if limits.is_empty() {
            self.enabled.fetch_and(!bit, Ordering::Relaxed);
        } else {
            self.enabled.fetch_or(bit, Ordering::Relaxed);
        }

        *current = limits;
        for (SensorKey { user, client_id }, sensor) in quotas.sensors.lock().iter() {
            sensor.state.lock().limit = current.limit(QuotaGroup { user, client_id }).unwrap_or(UNLIMITED);
        }
    }

    /// Records the usage of a client. Returns the throttle time in milliseconds.
    pub(crate) fn record(
        &self,
        kind: QuotaKind,
        client: QuotaClient<'_>,
        value: f64,
        now_ms: MonotonicMs,
    ) -> i32 {
        let now_ms = now_ms.get();
        if !self.is_enabled(kind) {
            return 0;
        }
        self.sensor(kind, client, now_ms).record(value, now_ms)
    }

    /// Reverts [`Self::record`] of the same moment.
    pub(crate) fn undo_record(
        &self,
        kind: QuotaKind,
        client: QuotaClient<'_>,
        value: f64,
        now_ms: MonotonicMs,
    ) {
        let now_ms = now_ms.get();
        if self.is_enabled(kind) {
            self.sensor(kind, client, now_ms).record(-value, now_ms);
        }
    }

    /// Records the time of an exempt request, in percent of a second.
    pub(crate) fn record_exempt(&self, percents: f64, now_ms: MonotonicMs) {
        if self.is_enabled(QuotaKind::Request) {
            self.exempt.lock().record(SampleWindows::DEFAULT, percents, now_ms.get());
        }
    }

    /// Records that a client is throttled by this kind of quota.
    pub(crate) fn record_throttle(
        &self,
        kind: QuotaKind,
        client: QuotaClient<'_>,
        throttle_ms: i32,
        now_ms: MonotonicMs,
    ) {
        let now_ms = now_ms.get();
        let sensor = self.sensor(kind, client, now_ms);
        sensor.state.lock().throttled.record(SampleWindows::DEFAULT, f64::from(throttle_ms), now_ms);
    }

    /// True if a quota of this kind limits the client.
    pub(crate) fn is_limited(&self, kind: QuotaKind, client: QuotaClient<'_>) -> bool {
        self.limit(kind, client).is_some()
    }

    /// Returns the largest usage at once that never throttles the client; `None` without a quota.
    #[expect(clippy::cast_precision_loss, reason = "windows are few and short")]
    pub(crate) fn max_unthrottled(&self, kind: QuotaKind, client: QuotaClient<'_>) -> Option<f64> {
        let limit = self.limit(kind, client)?;
        let SampleWindows { count, length_ms } = self.windows;
        Some(limit * (count - 1) as f64 * (length_ms / 1_000) as f64)
    }

    /// Returns the quota for metadata changes of a request; `None` without one. A strict quota refuses
    /// changes while its bucket is overdrawn. Otherwise all changes are accepted, and the client is throttled
    /// afterwards.
    pub(crate) fn mutations(
        &self,
        client: QuotaClient<'_>,
        strict: bool,
        now_ms: MonotonicMs,
    ) -> Option<MutationQuota> {
        let kind = QuotaKind::ControllerMutation;
        if !self.is_enabled(kind) {
            return None;
        }
        Some(MutationQuota {
            sensor: self.sensor(kind, client, now_ms.get()),
            strict,
            throttle: Mutex::new(None),
        })
    }

    /// Returns the usage of all quotas with recent activity.
    pub(crate) fn usages(&self, now_ms: MonotonicMs) -> Vec<QuotaUsage> {
        let now_ms = now_ms.get();
        let mut usages = Vec::new();
        for kind in &self.kinds {
            let mut sensors = kind.sensors.lock();
            sensors.remove_unused_since(now_ms - UNUSED_MS_MAX);
            usages.extend(sensors.iter().map(|(key, sensor)| sensor.usage(key, now_ms)));
        }
        usages
    }

    /// Returns the thread time of exempt requests in percent; `None` without a request quota.
    pub(crate) fn exempt_percents(&self, now_ms: MonotonicMs) -> Option<f64> {
        if !self.is_enabled(QuotaKind::Request) {
            return None;
        }
        Some(self.exempt.lock().rate(SampleWindows::DEFAULT, now_ms.get()))
    }

    fn limit(&self, kind: QuotaKind, client: QuotaClient<'_>) -> Option<f64> {
        if !self.is_enabled(kind) {
            return None;
        }
        let limits = self.kinds[kind.index()].limits.read();
        limits.limit(limits.group_of(client))
    }

    /// Returns the sensor that measures this client, which is created on first use.
    fn sensor(&self, kind: QuotaKind, client: QuotaClient<'_>, now_ms: i64) -> Arc<QuotaSensor> {
        let quotas = &self.kinds[kind.index()];
        let limits = quotas.limits.read();
        let share = limits.group_of(client);

        let mut sensors = quotas.sensors.lock();
        let key = SensorKey { user: share.user.into(), client_id: share.client_id.into() };
        if let Some(sensor) = sensors.touch(&key, now_ms) {
            return Arc::clone(sensor);
        }

        let windows =
            if kind == QuotaKind::ControllerMutation { self.mutation_windows } else { self.windows };
        let state = QuotaSensorState {
            limit: limits.limit(share).unwrap_or(UNLIMITED),
            samples: SampledStat::default(),
            bucket: TokenBucket::default(),
            throttled: SampledStat::default(),
        };
        let sensor = Arc::new(QuotaSensor { kind, windows, state: Mutex::new(state) });

        let text_bytes = key.user.len() + key.client_id.len();
        sensors.insert(key, Arc::clone(&sensor), 2 * text_bytes, now_ms);
        sensor
    }
}

/// URL-encodes all characters of a user that have a meaning in JMX names (`Sanitizer.sanitize`).
fn sanitized(user: &str) -> String {
    const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_');
    utf8_percent_encode(user, ESCAPED).to_string()
}

/// Quota for the metadata changes of one request (`ControllerMutationQuota`).
#[derive(Debug)]
pub(crate) struct MutationQuota {
    sensor: Arc<QuotaSensor>,
    strict: bool,
    throttle: Mutex<Option<MutationThrottle>>,
}

#[derive(Clone, Copy, Debug)]
struct MutationThrottle {
    throttle_ms: i32,
    /// Time at which it was determined.
    since_ms: i64,
}

impl MutationQuota {
    /// Records the creation or deletion of partitions. Returns false if the quota refuses it.
    pub(crate) fn record(&self, partitions: usize, now_ms: MonotonicMs) -> bool {
        let now_ms = now_ms.get();
        #[expect(clippy::cast_precision_loss, reason = "a request has few partitions")]
        let tokens = partitions as f64;
        let throttle_ms = if self.strict {
            self.sensor.try_take(tokens, now_ms)
        } else {
            self.sensor.record(tokens, now_ms)
        };

        if throttle_ms > 0 {
            *self.throttle.lock() = Some(MutationThrottle { throttle_ms, since_ms: now_ms });
        }
        throttle_ms == 0 || !self.strict
    }

    /// Returns the remaining throttle time in milliseconds.
    pub(crate) fn throttle_ms(&self, now_ms: MonotonicMs) -> i32 {
        let Some(MutationThrottle { throttle_ms, since_ms }) = *self.throttle.lock() else { return 0 };
        let elapsed_ms = now_ms.get() - since_ms;
        i32::try_from(i64::from(throttle_ms) - elapsed_ms).unwrap_or(0).max(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::quota::limits::{QuotaSubject, QuotaSubjectName};

    const START: MonotonicMs = MonotonicMs::new(0);
    const WINDOWS: SampleWindows = SampleWindows { count: 11, length_ms: 1_000 };
    const CLIENT: QuotaClient<'static> = QuotaClient { user: "ANONYMOUS", client_id: "c" };

    fn quotas(kind: QuotaKind, limit: f64) -> ClientQuotas {
        let quotas = ClientQuotas::new(WINDOWS, WINDOWS);
        quotas.set_limits(kind, limits(limit));
        quotas
    }

    fn limits(limit: f64) -> QuotaLimits {
        let mut limits = QuotaLimits::default();
        limits.insert(QuotaSubject { user: None, client_id: Some(QuotaSubjectName::Default) }, limit);
        limits
    }

    #[test]
    fn without_a_quota_nothing_is_measured() {
        let quotas = ClientQuotas::new(WINDOWS, WINDOWS);
        assert!(!quotas.is_active());
        assert_eq!(quotas.record(QuotaKind::Produce, CLIENT, 1e9, START), 0);
        assert!(quotas.usages(START).is_empty());
        assert!(quotas.mutations(CLIENT, true, START).is_none());
    }

    #[test]
    fn a_client_over_its_rate_is_throttled() {
        let quotas = quotas(QuotaKind::Produce, 1_000.0);
        // 20,000 bytes over 10 s are 2,000 per second. That is twice the rate, so the client waits another 10
        // s.
        assert_eq!(quotas.record(QuotaKind::Produce, CLIENT, 20_000.0, START), 10_000);
        assert_eq!(quotas.max_unthrottled(QuotaKind::Produce, CLIENT), Some(10_000.0));
        quotas.undo_record(QuotaKind::Produce, CLIENT, 20_000.0, START);
        assert_eq!(quotas.record(QuotaKind::Produce, CLIENT, 10_000.0, START), 0);
    }

    #[test]
    fn a_new_quota_applies_to_earlier_usage() {
        let quotas = quotas(QuotaKind::Fetch, 1_000.0);
        assert_eq!(quotas.record(QuotaKind::Fetch, CLIENT, 10_000.0, START), 0);
        quotas.set_limits(QuotaKind::Fetch, limits(500.0));
        assert_eq!(quotas.record(QuotaKind::Fetch, CLIENT, 0.0, START), 10_000);
        quotas.set_limits(QuotaKind::Fetch, QuotaLimits::default());
        assert!(!quotas.is_active());
    }

    #[test]
    fn the_request_quota_throttles_for_at_most_one_window() {
        let quotas = quotas(QuotaKind::Request, 1.0);
        assert_eq!(quotas.record(QuotaKind::Request, CLIENT, 1_000.0, START), 1_000);
    }

    #[test]
    fn only_a_strict_quota_refuses_mutations() {
        let quotas = quotas(QuotaKind::ControllerMutation, 2.0);
        let strict = quotas.mutations(CLIENT, true, START).expect("there is a quota");
        assert!(strict.record(30, START), "a burst can overdraw the bucket");
        assert!(!strict.record(1, START));
        assert_eq!(
            (
                strict.throttle_ms(START),
                strict.throttle_ms(MonotonicMs::new(1_000)),
                strict.throttle_ms(MonotonicMs::new(9_000))
            ),
            (4_000, 3_000, 0)
        );
        let permissive = quotas.mutations(CLIENT, false, START).expect("there is a quota");
        assert!(permissive.record(2, START));
        assert_eq!(permissive.throttle_ms(START), 5_000);
    }

    #[test]
    fn usage_is_not_reported_after_an_hour_of_inactivity() {
        let quotas = quotas(QuotaKind::Produce, 1_000.0);
        quotas.record(QuotaKind::Produce, CLIENT, 500.0, START);
        quotas.record_throttle(QuotaKind::Produce, CLIENT, 40, START);
        let uses = quotas.usages(START);
        assert_eq!((uses.len(), uses[0].rate, uses[0].throttle_ms), (1, 50.0, Some(40.0)));
        assert_eq!((uses[0].user.as_str(), uses[0].client_id.as_str()), ("", "c"));
        assert!(quotas.usages(MonotonicMs::new(UNUSED_MS_MAX)).is_empty());
    }

    /// Expected names from `Sanitizer.sanitize` of Kafka 4.3.1.
    #[test]
    fn user_names_in_metrics_match_kafka() {
        for (user, name) in [
            ("ANONYMOUS", "ANONYMOUS"),
            ("CN=a b,O=\u{e9}", "CN%3Da%20b%2CO%3D%C3%A9"),
            ("a.b-c_d*e~+", "a.b-c_d%2Ae%7E%2B"),
        ] {
            let mut limits = QuotaLimits::default();
            limits.insert(QuotaSubject { user: Some(QuotaSubjectName::Default), client_id: None }, 1.0);
            let quotas = ClientQuotas::new(WINDOWS, WINDOWS);
            quotas.set_limits(QuotaKind::Produce, limits);
            quotas.record(QuotaKind::Produce, QuotaClient { user, client_id: "c=d" }, 1.0, START);
            assert_eq!(quotas.usages(START)[0].user, name);
        }
    }

    #[test]
    fn the_least_recently_used_sensor_is_removed_at_the_limit() {
        let quotas = quotas(QuotaKind::Produce, 1_000.0);
        let use_once = |client_id: &str| {
            quotas.record(QuotaKind::Produce, QuotaClient { user: "u", client_id }, 20_000.0, START)
        };
        for number in 0..SENSORS_MAX {
            use_once(&number.to_string());
        }
        assert_eq!(use_once("0"), 30_000, "earlier usage counts");
        use_once("new");
        assert_eq!(use_once("0"), 50_000);
        assert_eq!(use_once("1"), 10_000, "its sensor was removed");
        assert_eq!(quotas.usages(START).len(), SENSORS_MAX);
    }
}
