//! The replication factor of the topics that nodes create for themselves.

use crate::MetadataHandle;
use klamm_config::BrokerConfig;

/// Time that a node waits for the other brokers of a new cluster, which start at about the same time.
pub const BROKERS_TIMEOUT_MS: i64 = 30_000;

/// Brokers that a node still waits for, this long after it has found its quorum.
fn awaited_brokers(config: &BrokerConfig, waited_ms: i64) -> usize {
    let waits = config.min_insync_replicas > 1 && waited_ms < BROKERS_TIMEOUT_MS;
    if waits { usize::try_from(config.default_replication_factor).unwrap_or(0) } else { 0 }
}

impl MetadataHandle {
    /// Brokers that an internal topic is sized for. Fenced, stopping and cordoned brokers count,
    /// and in a new cluster that is configured to be durable, those that have not registered yet.
    pub fn expected_brokers(&self) -> usize {
        let awaited = if self.quorum().is_only_voter() {
            0
        } else {
            awaited_brokers(&self.broker_config(), self.loaded_for_ms())
        };
        self.image().brokers.len().max(awaited)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cluster_that_never_gets_enough_brokers_stops_waiting() {
        let mut config = BrokerConfig::default();
        (config.default_replication_factor, config.min_insync_replicas) = (3, 2);
        assert_eq!([0, 29_999, 30_000].map(|waited_ms| awaited_brokers(&config, waited_ms)), [3, 3, 0]);
    }
}
