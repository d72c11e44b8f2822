//! Shares of the limit of open files.
//!
//! A store that cannot open a file stops writing, so connections must never take the descriptors that it needs.
//! Each user of descriptors has its share of the limit, and the shares add up to the limit.

use crate::platform::OpenFilesLimit;

/// Upper bound of the store's share: more would not make it faster.
const STORE_MAX: u64 = 512;
/// Upper bound of the share of everything but the store and connections.
const REST_MAX: u64 = 1_024;
/// Limit assumed on systems without one, and what macOS allows where it reports no limit.
const UNLIMITED: u64 = 10_240;

/// File descriptors by use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Descriptors {
    /// Soft limit of the process.
    pub limit: u64,
    /// Table and blob files that the store keeps open.
    pub store: u32,
    /// Connections of clients, other brokers and controllers to this node.
    pub connections: u32,
    /// Connections to the HTTP server.
    pub admin: u32,
    /// Connections over the rate limit of their address, which are closed after a delay.
    pub throttled: u32,
}

impl Descriptors {
    /// Returns the shares of the current limit.
    pub fn now() -> Self {
        Self::of(OpenFilesLimit::get().current.unwrap_or(UNLIMITED))
    }

    /// Gives a quarter to the store and an eighth to everything else, up to their upper bounds, and the rest to
    /// connections. Half of the eighth is for the store's write-ahead logs, the files it is writing, and
    /// connections to other nodes.
    fn of(limit: u64) -> Self {
        let store = (limit / 4).min(STORE_MAX);
        let rest = (limit / 8).min(REST_MAX);
        let count = |share: u64| u32::try_from(share).unwrap_or(u32::MAX);
        Self {
            limit,
            store: count(store),
            connections: count(limit - store - rest),
            admin: count(rest / 8),
            throttled: count(rest * 3 / 8),
        }
    }
}

/// Raises the limit of open files as far as this process may, as the JVM does. Login shells and systemd begin with
/// 1024, which is for programs that use `select`.
pub fn raise_limit() {
    let OpenFilesLimit { current, maximum } = OpenFilesLimit::get();
    let raised = [maximum, Some(UNLIMITED)].into_iter().any(|limit| {
        let is_more = limit.is_none_or(|limit| current.is_some_and(|current| limit > current));
        is_more && OpenFilesLimit { current: limit, maximum }.set().is_ok()
    });
    tracing::debug!(?current, ?maximum, raised, "limit of open files");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shares_are_no_more_than_the_limit() {
        for (limit, store, connections) in
            [(256, 64, 160), (1_024, 256, 640), (20_000, 512, 18_464), (1 << 30, 512, (1 << 30) - 1_536)]
        {
            let shares = Descriptors::of(limit);
            assert_eq!((shares.store, shares.connections), (store, connections), "{limit}");
            let rest = u64::from(shares.admin + shares.throttled);
            let unshared = limit - u64::from(store) - u64::from(connections);
            assert!(rest <= unshared / 2 && shares.admin > 0, "{shares:?}");
        }
    }
}
