//! The replication factor of the topics that nodes create for themselves.

use crate::Metadata;

impl Metadata {
    /// Brokers that an internal topic is sized for. It keeps its replicas for good, so fenced, stopping and cordoned brokers count,
    /// and in a cluster that is configured to be durable, those that have not registered yet.
    #[doc(hidden)]
    pub fn expected_brokers(&self) -> usize {
        let config = self.broker_config();
        let is_durable = config.min_insync_replicas > 1 && !self.quorum().is_only_voter();
        let configured = usize::try_from(config.default_replication_factor).ok().filter(|_| is_durable);
        self.image().brokers.len().max(configured.unwrap_or(0))
    }

    #[doc(hidden)]
    pub fn warn_of_few_replicas(&self, topic: &str, replicas: i16) {
        if (1..self.broker_config().default_replication_factor.min(3)).contains(&replicas.into()) {
            let advice = "once all nodes have joined, run klamm rebalance --replication-factor 3";
            klamm_base::warn!(
                topic,
                replicas,
                advice,
                "internal topic has fewer replicas than default.replication.factor"
            );
        }
    }
}
