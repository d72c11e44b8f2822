//! Admission of connections, and the memory that their requests may hold.

use std::collections::{BTreeMap, HashMap};
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use crate::api::ClientConnection;
use crate::quota::SampleWindows;
use crate::quota::connections::{AddressRates, ConnectionRateLimits, ConnectionRates};
use klamm_base::clock::{Clock, MonotonicMs};
use klamm_config::BrokerConfig;

/// Interval in which a waiting connection checks whether limits have changed.
const LIMITS_INTERVAL: Duration = Duration::from_secs(1);
/// Interval of the log message about waiting connections.
const LOG_INTERVAL_MS: i64 = 60_000;

/// Limits on connections to one listener from one address, from the current configuration.
#[derive(Clone, Copy, Debug)]
pub struct ConnectionLimits {
    /// `max.connections`: above it, new connections wait to be accepted.
    connections_max: usize,
    /// `max.connections` of this listener.
    listener_connections_max: usize,
    /// `max.connections.per.ip` or its override: above it, new connections from the address are closed.
    connections_per_ip_max: usize,
    /// `max.connection.creation.rate` of the broker and of this listener.
    creation_rate: u32,
    listener_creation_rate: u32,
}

impl ConnectionLimits {
    /// Reads the limits for connections to `listener` from `address`.
    pub fn of(config: &BrokerConfig, listener: &str, address: IpAddr) -> Self {
        let count = |limit: i32| usize::try_from(limit).unwrap_or(0);
        let rate = |limit: i32| u32::try_from(limit).unwrap_or(0);

        let mut per_ip_max = config.max_connections_per_ip;
        if !config.max_connections_per_ip_overrides.is_empty() {
            // The last override wins. Those by host name are ignored: it would have to be resolved for every connection.
            let mut overrides = config.connection_limits_by_address().into_iter().rev();
            if let Some((_, limit)) = overrides.find(|(name, _)| name.parse() == Ok(address.to_canonical())) {
                per_ip_max = limit;
            }
        }

        let listener_limits = config.listener_limits(listener);
        Self {
            connections_max: count(config.max_connections),
            listener_connections_max: count(listener_limits.connections_max),
            connections_per_ip_max: count(per_ip_max),
            creation_rate: rate(config.max_connection_creation_rate),
            listener_creation_rate: rate(listener_limits.creation_rate),
        }
    }
}

/// Counts the connections of a broker, or of a controller, over all its listeners (`ConnectionQuotas`).
#[derive(Debug)]
pub struct ConnectionQuota {
    /// Inter-broker listener, if there are other listeners. When the limit is reached it still takes connections,
    /// and one of another listener is closed.
    protected: Option<String>,
    /// Number of connections that there are descriptors for, whatever `max.connections` says.
    connections_max: usize,
    clock: Clock,
    open: Mutex<OpenConnections>,
    rates: Mutex<ConnectionRates>,
    closed: Notify,
}

#[derive(Debug, Default)]
struct OpenConnections {
    by_address: HashMap<IpAddr, usize>,
    by_listener: HashMap<String, usize>,
    /// Connections in use, in the order in which they were admitted.
    served: BTreeMap<u64, ServedConnection>,
    total: usize,
    next_id: u64,
    /// Time of the last log message about waiting connections, on the monotonic clock.
    logged_ms: Option<MonotonicMs>,
}

#[derive(Debug)]
struct ServedConnection {
    connection: Arc<ClientConnection>,
    /// Cancelling it closes the connection.
    closing: CancellationToken,
}

/// Decision about a new connection.
#[derive(Debug)]
pub enum ConnectionAdmission {
    /// Serve it. It counts until this is dropped.
    Admitted(AdmittedConnection),
    /// Close it: its address has the maximum number of connections.
    TooMany,
    /// Close it after this many milliseconds: its address exceeds the connection creation rate.
    TooFast(i32),
}

impl ConnectionQuota {
    /// Creates an empty quota. `protected` is the inter-broker listener, if there are other listeners;
    /// `connections_max` is the number of connections that the process has descriptors for.
    pub fn new(
        protected: Option<String>,
        connections_max: usize,
        windows: SampleWindows,
        clock: Clock,
    ) -> Arc<Self> {
        Arc::new(Self {
            protected,
            connections_max,
            clock,
            open: Mutex::default(),
            rates: Mutex::new(ConnectionRates::new(windows)),
            closed: Notify::new(),
        })
    }

    /// Admits a connection as soon as the limits on the number and rate of connections allow it. `limits` is called
    /// for each attempt, as the configuration may change.
    pub async fn admit(
        self: &Arc<Self>,
        listener: &str,
        address: IpAddr,
        address_rates: &AddressRates,
        limits: impl Fn() -> ConnectionLimits,
    ) -> ConnectionAdmission {
        let address = address.to_canonical();
        let is_protected = self.protected.as_deref() == Some(listener);

        let now_ms = self.clock.monotonic_ms();
        let ConnectionLimits { creation_rate, listener_creation_rate, .. } = limits();
        let broker_rate = if is_protected { None } else { Some(creation_rate) };
        let rates = ConnectionRateLimits { broker: broker_rate, listener: listener_creation_rate };
        let throttle_ms = self.rates.lock().record_connection(listener, rates, now_ms);
        if throttle_ms > 0 {
            self.clock.sleep_until(now_ms + i64::from(throttle_ms)).await;
        }

        let limits = self.wait_for_capacity(listener, is_protected, limits).await;

        let now_ms = self.clock.monotonic_ms();
        let throttle_ms = self.rates.lock().record_address(address, address_rates, (listener, rates), now_ms);
        if throttle_ms > 0 {
            return ConnectionAdmission::TooFast(throttle_ms);
        }

        let mut open = self.open.lock();
        let from_address = open.by_address.get(&address).copied().unwrap_or(0);
        if from_address >= limits.connections_per_ip_max {
            return ConnectionAdmission::TooMany;
        }

        open.by_address.insert(address, from_address + 1);
        *open.by_listener.entry(listener.to_owned()).or_default() += 1;
        open.total += 1;
        let id = open.next_id;
        open.next_id += 1;

        let admitted =
            AdmittedConnection { quota: Arc::clone(self), address, listener: listener.to_owned(), id };
        ConnectionAdmission::Admitted(admitted)
    }

    /// Waits until the limits allow one more connection, and returns them.
    async fn wait_for_capacity(
        &self,
        listener: &str,
        is_protected: bool,
        limits: impl Fn() -> ConnectionLimits,
    ) -> ConnectionLimits {
        loop {
            let mut closed = pin!(self.closed.notified());
            // Registered before the check, so that no close is missed.
            closed.as_mut().enable();
            let limits = limits();
            if self.has_capacity(listener, is_protected, &limits) {
                return limits;
            }

            // The timeout covers limits that were raised.
            let _ = tokio::time::timeout(LIMITS_INTERVAL, closed).await;
        }
    }

    /// True if the limits allow one more connection. If not, it logs a warning from time to time.
    fn has_capacity(&self, listener: &str, is_protected: bool, limits: &ConnectionLimits) -> bool {
        let mut open = self.open.lock();
        let on_listener = open.by_listener.get(listener).copied().unwrap_or(0);
        let connections_max = limits.connections_max.min(self.connections_max);
        let broker_has_capacity = is_protected || open.total < connections_max;
        if on_listener < limits.listener_connections_max && broker_has_capacity {
            return true;
        }

        let now_ms = self.clock.monotonic_ms();
        if open.logged_ms.is_none_or(|logged_ms| now_ms >= logged_ms + LOG_INTERVAL_MS) {
            open.logged_ms = Some(now_ms);
            let limit = if open.total < connections_max {
                "max.connections of the listener"
            } else if connections_max < self.connections_max {
                "max.connections"
            } else {
                "open files: raise ulimit -n or LimitNOFILE"
            };
            tracing::warn!(
                listener,
                connections = open.total,
                limit,
                "connection limit reached, new connections wait"
            );
        }
        false
    }

    /// Closes connections while there are more than `connections_max`: the longest idle ones, and none of the
    /// inter-broker listener.
    pub fn close_excess(&self, connections_max: usize) {
        let open = self.open.lock();
        let excess = open.total.saturating_sub(connections_max.min(self.connections_max));
        if excess == 0 {
            return;
        }

        let mut already_closing = 0;
        let mut candidates = Vec::new();
        for served in open.served.values() {
            if served.closing.is_cancelled() {
                already_closing += 1;
            } else if self.protected.as_ref() != Some(&served.connection.listener.name) {
                candidates.push(served);
            }
        }

        candidates.sort_by_key(|served| served.connection.active_ms());
        for served in candidates.into_iter().take(excess.saturating_sub(already_closing)) {
            tracing::info!(peer = %served.connection.peer, "connection closed, limit lowered");
            served.closing.cancel();
        }
    }
}

/// Counted connection. Dropping it frees its place for another one.
#[derive(Debug)]
pub struct AdmittedConnection {
    quota: Arc<ConnectionQuota>,
    address: IpAddr,
    listener: String,
    id: u64,
}

impl AdmittedConnection {
    /// Marks the connection as served. `closing` closes it.
    pub(crate) fn mark_served(&self, connection: Arc<ClientConnection>, closing: CancellationToken) {
        self.quota.open.lock().served.insert(self.id, ServedConnection { connection, closing });
    }
}

impl Drop for AdmittedConnection {
    fn drop(&mut self) {
        let mut open = self.quota.open.lock();
        open.total -= 1;
        open.served.remove(&self.id);
        if let Some(count) = open.by_listener.get_mut(&self.listener) {
            *count -= 1;
        }
        if let Some(count) = open.by_address.get_mut(&self.address) {
            *count -= 1;
            if *count == 0 {
                open.by_address.remove(&self.address);
            }
        }
        debug_assert_eq!(
            open.by_listener.values().sum::<usize>(),
            open.total,
            "the listeners' counts miss the total"
        );
        drop(open);

        self.quota.closed.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "a test")]

    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll<F: Future>(future: std::pin::Pin<&mut F>) -> Poll<F::Output> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    fn quota(protected: Option<&str>, clock: &Clock) -> Arc<ConnectionQuota> {
        with_descriptors(usize::MAX, protected, clock)
    }

    fn with_descriptors(count: usize, protected: Option<&str>, clock: &Clock) -> Arc<ConnectionQuota> {
        let windows = SampleWindows { count: 11, length_ms: 1_000 };
        ConnectionQuota::new(protected.map(str::to_owned), count, windows, clock.clone())
    }

    fn limits(connections_max: usize, connections_per_ip_max: usize) -> ConnectionLimits {
        ConnectionLimits {
            connections_max,
            listener_connections_max: usize::MAX,
            connections_per_ip_max,
            creation_rate: u32::MAX,
            listener_creation_rate: u32::MAX,
        }
    }

    async fn admit(
        quota: &Arc<ConnectionQuota>,
        (listener, address): (&str, &str),
        limits: ConnectionLimits,
    ) -> Option<AdmittedConnection> {
        let address = address.parse().unwrap();
        match quota.admit(listener, address, &AddressRates::default(), || limits).await {
            ConnectionAdmission::Admitted(admitted) => Some(admitted),
            ConnectionAdmission::TooMany | ConnectionAdmission::TooFast(_) => None,
        }
    }

    #[tokio::test]
    async fn refuses_only_the_address_over_its_limit() {
        let quota = quota(None, &Clock::virtual_at(0));
        let (one, two) = (("L", "10.0.0.1"), ("L", "10.0.0.2"));
        let first = admit(&quota, one, limits(10, 2)).await.unwrap();
        let _second = admit(&quota, one, limits(10, 2)).await.unwrap();
        assert!(admit(&quota, one, limits(10, 2)).await.is_none());
        assert!(admit(&quota, two, limits(10, 2)).await.is_some());
        drop(first);
        assert!(admit(&quota, one, limits(10, 2)).await.is_some());
    }

    #[test]
    fn overrides_and_listener_limits_take_precedence() {
        let keys = [
            ("max.connections", "5"),
            ("max.connections.per.ip", "0"),
            ("max.connections.per.ip.overrides", "10.0.0.1:1,[::1]:2,host:3"),
            ("listener.name.inside.max.connections", "7"),
            ("listener.name.inside.max.connection.creation.rate", "9"),
        ];
        let keys = keys.into_iter().map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let config = BrokerConfig::from_static(keys).unwrap();
        for (address, limit) in [("10.0.0.1", 1), ("10.0.0.2", 0), ("::1", 2), ("::ffff:10.0.0.1", 1)] {
            let limits = ConnectionLimits::of(&config, "OUTSIDE", address.parse().unwrap());
            assert_eq!(limits.connections_per_ip_max, limit, "{address}");
            assert_eq!((limits.connections_max, limits.listener_connections_max), (5, 5));
        }
        let inside = ConnectionLimits::of(&config, "INSIDE", "::1".parse().unwrap());
        assert_eq!((inside.connections_max, inside.listener_connections_max), (5, 7));
        assert_eq!(inside.listener_creation_rate, 9);
    }

    #[tokio::test]
    async fn above_the_limit_a_connection_waits_for_another_to_close() {
        let clock = Clock::virtual_at(0);
        let here = ("L", "10.0.0.1");
        // The limit is that of the configuration or of the descriptors.
        for (quota, limits) in
            [(quota(None, &clock), limits(1, 10)), (with_descriptors(1, None, &clock), limits(9, 10))]
        {
            let first = admit(&quota, here, limits).await.unwrap();
            let mut second = pin!(admit(&quota, here, limits));
            assert!(poll(second.as_mut()).is_pending());
            drop(first);
            assert!(poll(second.as_mut()).is_ready());
        }
    }

    #[tokio::test]
    async fn the_inter_broker_listener_closes_the_longest_idle_client() {
        let quota = quota(Some("BETWEEN"), &Clock::virtual_at(0));
        let of_listener = |name: &str, active_ms| {
            let listener = crate::api::AdvertisedListener {
                name: name.to_owned(),
                kind: klamm_config::listener::ListenerKind::Broker,
                advertised: None,
                container_network: Arc::default(),
                security: Arc::new(crate::node::security::listener::ListenerSecurity::open()),
            };
            let here = "127.0.0.1:1".parse().unwrap();
            let connection = ClientConnection::new(Arc::new(listener), here, here);
            connection.touch(MonotonicMs::new(active_ms));
            Arc::new(connection)
        };
        let mut open = Vec::new();
        for (name, active_ms) in [("BETWEEN", 1), ("OUTSIDE", 9), ("OUTSIDE", 5), ("BETWEEN", 2)] {
            let admitted = admit(&quota, (name, "10.0.0.1"), limits(3, 10)).await.unwrap();
            let closing = CancellationToken::new();
            admitted.mark_served(of_listener(name, active_ms), closing.clone());
            open.push((admitted, closing));
        }
        let cancelled = |open: &[(AdmittedConnection, CancellationToken)]| {
            open.iter().map(|(_, closing)| closing.is_cancelled()).collect::<Vec<_>>()
        };
        quota.close_excess(4);
        assert_eq!(cancelled(&open), [false; 4]);
        quota.close_excess(3);
        quota.close_excess(3);
        assert_eq!(cancelled(&open), [false, false, true, false]);
        let mut other = pin!(admit(&quota, ("OUTSIDE", "10.0.0.1"), limits(3, 10)));
        assert!(poll(other.as_mut()).is_pending());
    }

    #[tokio::test]
    async fn connections_over_the_rate_limit_wait_or_are_closed() {
        let clock = Clock::virtual_at(0);
        let quota = quota(None, &clock);
        let slow = ConnectionLimits { creation_rate: 1, ..limits(100, 100) };
        let mut open = Vec::new();
        for _ in 0..10 {
            open.push(admit(&quota, ("L", "10.0.0.1"), slow).await.unwrap());
        }
        let mut waits = pin!(admit(&quota, ("L", "10.0.0.1"), slow));
        assert!(poll(waits.as_mut()).is_pending());
        clock.advance(1_000);
        assert!(waits.await.is_some());
        let allowed = AddressRates { default: Some(1), ..AddressRates::default() };
        let address = "10.0.0.2".parse().unwrap();
        let mut throttled = 0;
        for _ in 0..12 {
            let admission = quota.admit("L", address, &allowed, || limits(100, 100)).await;
            throttled += usize::from(matches!(admission, ConnectionAdmission::TooFast(1_000)));
        }
        assert_eq!(throttled, 2);
    }
}
