//! Records `klamm.replication.auto` for the whole cluster. Its first node has no `--join`, and may be the controller.

use super::BrokerHandles;
use crate::node::cluster::own_requests;
use klamm_config::cluster::AUTO_REPLICATION;
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::ConfigResource;

/// Time for the request, which may have to outlast an election.
const TIMEOUT_MS: i64 = 15_000;

/// Stores the key if this node enables it, and the cluster has no value yet.
pub async fn record(broker: &BrokerHandles) {
    let config = broker.metadata.broker_config();
    if !config.klamm_replication_auto || config.layers.cluster.contains_key(AUTO_REPLICATION) {
        return;
    }

    let change = (AUTO_REPLICATION.to_owned(), ConfigOp::Set("true".to_owned()));
    match own_requests::alter_configs(broker, ConfigResource::cluster(), &[change], TIMEOUT_MS).await {
        Ok(()) => {
            let advice = "for existing and internal topics, run klamm rebalance --replication-factor 3 once three nodes run";
            tracing::info!(advice, "new topics get up to three replicas by default");
        }
        Err(error) => {
            let advice = "set default.replication.factor on every node";
            tracing::warn!(%error, advice, "cannot store {AUTO_REPLICATION}, so new topics may get one replica");
        }
    }
}
