//! Rate limit for log lines that a client can cause. One that retries without a pause gets one line, not thousands.

use std::collections::BTreeMap;
use std::net::IpAddr;

use parking_lot::Mutex;

use klamm_base::clock::MonotonicMs;

/// Time in which the failures of an address are logged once.
const INTERVAL_MS: i64 = 10_000;
/// Number of addresses that are remembered for each kind.
const ADDRESSES_MAX: usize = 1_000;

/// Kind of failure. Each has its own limit, so that a scanner's garbage does not hide a wrong password.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum ClientFailureKind {
    Credentials,
    Handshake,
    Unavailable,
    /// Connection that was closed for a request after the login.
    Request,
    ConnectionLimit,
    /// Topic that could not be created on first use.
    TopicCreation,
    /// Request in a version that Kafka 4 removed.
    Outdated,
}

/// Failures of one kind from one address.
#[derive(Debug)]
struct RecentFailures {
    /// Time of the last line.
    logged_ms: MonotonicMs,
    /// Number of failures since then.
    unlogged: u64,
}

/// Recent failures by kind and address.
#[derive(Debug, Default)]
pub(crate) struct FailureLog(Mutex<BTreeMap<ClientFailureKind, BTreeMap<IpAddr, RecentFailures>>>);

impl FailureLog {
    /// Number of failures that were not logged since the last line, if this one is to be logged.
    pub(crate) fn count(&self, kind: ClientFailureKind, address: IpAddr, now_ms: MonotonicMs) -> Option<u64> {
        let mut kinds = self.0.lock();
        let addresses = kinds.entry(kind).or_default();

        if let Some(recent) = addresses.get_mut(&address) {
            if now_ms < recent.logged_ms + INTERVAL_MS {
                recent.unlogged += 1;
                return None;
            }
            recent.logged_ms = now_ms;
            return Some(std::mem::take(&mut recent.unlogged));
        }

        if addresses.len() >= ADDRESSES_MAX {
            addresses.retain(|_, recent| now_ms < recent.logged_ms + INTERVAL_MS);
        }
        // With this many addresses at once, the counter of failures tells more than the log.
        if addresses.len() >= ADDRESSES_MAX {
            return None;
        }

        addresses.insert(address, RecentFailures { logged_ms: now_ms, unlogged: 0 });
        Some(0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_gets_a_line_of_each_kind_in_ten_seconds() {
        let log = FailureLog::default();
        let address = |number: u32| IpAddr::from(number.to_be_bytes());
        let count = |number, now_ms| {
            log.count(ClientFailureKind::Handshake, address(number), MonotonicMs::new(now_ms))
        };
        let counts = [0, 1, 9_999, 10_000, 20_000].map(|now_ms| count(1, now_ms));
        assert_eq!(counts, [Some(0), None, None, Some(2), Some(0)]);
        assert_eq!((2..5_000).filter_map(|number| count(number, 20_000)).count(), ADDRESSES_MAX - 1);
        assert_eq!(log.count(ClientFailureKind::Credentials, address(1), MonotonicMs::new(20_000)), Some(0));
        assert_eq!(count(5_000, 30_000), Some(0));
    }
}
