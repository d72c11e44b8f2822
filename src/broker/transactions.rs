//! Wires the transaction coordinator: the senders of its markers, its source of producer ids, and its view of the
//! metadata.

use std::sync::Arc;

use futures_util::future::BoxFuture;

use super::groups::coordinator_topic;
use crate::api::markers::{AllPartitions, LocalPartitions};
use crate::api::peers::Peers;
use crate::api::producer_ids::ProducerIds;
use crate::api::verification::Verifier;
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, ProducerId, TRANSACTION_STATE_TOPIC};
use klamm_client::security::PeerSecurity;
use klamm_client::{ControllerChannel, PeerOptions};
use klamm_config::BrokerConfig;
use klamm_coordinator::CoordinatorOptions;
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::transaction::coordinator::{
    ProducerIdSource, TransactionContext, TransactionCoordinator,
};
use klamm_coordinator::transaction::settings::TransactionSettings;
use klamm_log::LogManager;
use klamm_metadata::image::Delta;
use klamm_metadata::{Image, ImageListener, Metadata};
use klamm_records::features::TRANSACTION_VERSION;

/// Time that a request waits for its records to be committed.
const WRITE_TIMEOUT_MS: i64 = 15_000;

/// Transaction coordinator with its dependencies.
pub(super) struct Transactions {
    pub(super) coordinator: Arc<TransactionCoordinator>,
    pub(super) markers: Arc<LocalPartitions>,
    pub(super) verifier: Verifier,
    pub(super) producer_ids: Arc<ProducerIds>,
}

impl Transactions {
    /// Creates a coordinator that follows the metadata.
    pub(super) fn new(
        clock: &Clock,
        logs: &Arc<LogManager>,
        metadata: &Arc<Metadata>,
        groups: &Arc<GroupCoordinator>,
        controller: &Arc<ControllerChannel>,
        config: &BrokerConfig,
        security: &Arc<PeerSecurity>,
    ) -> Self {
        let markers = Arc::new(LocalPartitions {
            metadata: Arc::clone(metadata),
            logs: Arc::clone(logs),
            groups: Arc::clone(groups),
        });
        let peers = |purpose: &str| {
            let client_id = format!("broker-{}-{purpose}", config.node_id);
            Peers::new(config, PeerOptions::new(&client_id, clock.clone()).with_security(security))
        };
        let timeout_ms = i64::from(config.request_timeout_ms);
        let all = AllPartitions::new(Arc::clone(&markers), peers("txn-marker-sender"), timeout_ms);
        let producer_ids = ProducerIds::new(metadata, controller);
        let source = Source(Arc::clone(&producer_ids));
        let options = CoordinatorOptions {
            partitions: config.transaction_state_log_num_partitions,
            write_timeout_ms: WRITE_TIMEOUT_MS,
        };
        let context = TransactionContext::new(settings(config), Arc::new(all), Arc::new(source));
        let coordinator = TransactionCoordinator::new(clock.clone(), Arc::clone(logs), options, context);
        let verifier =
            Verifier::new(metadata, &coordinator, clock.clone(), config, peers("add-partitions-to-txn"));
        let followed = Arc::new(TransactionMetadataListener {
            node_id: config.node_id,
            transactions: Arc::clone(&coordinator),
        });
        metadata.listen(Arc::clone(&followed) as Arc<dyn ImageListener>);
        followed.update_leaders(&metadata.image());
        Self { coordinator, markers, verifier, producer_ids }
    }
}

fn settings(config: &BrokerConfig) -> TransactionSettings {
    TransactionSettings {
        max_timeout_ms: config.transaction_max_timeout_ms,
        expiration_ms: config.transactional_id_expiration_ms.into(),
        timed_out_interval_ms: config.transaction_abort_timed_out_transaction_cleanup_interval_ms.into(),
        expired_interval_ms: config.transaction_remove_expired_transaction_cleanup_interval_ms.into(),
        retry_max_ms: config.add_partitions_to_txn_retry_backoff_max_ms.into(),
        retry_ms: config.add_partitions_to_txn_retry_backoff_ms.into(),
    }
}

/// Source of producer ids for the coordinator.
struct Source(Arc<ProducerIds>);

impl ProducerIdSource for Source {
    fn next(&self) -> BoxFuture<'static, Result<ProducerId, ErrorCode>> {
        let producer_ids = Arc::clone(&self.0);
        Box::pin(async move { producer_ids.next().await })
    }
}

/// Passes on changes of the state topic and of the `transaction.version` to the transaction coordinator.
struct TransactionMetadataListener {
    node_id: NodeId,
    transactions: Arc<TransactionCoordinator>,
}

impl TransactionMetadataListener {
    fn update_leaders(&self, image: &Image) {
        self.transactions.set_version(image.feature(TRANSACTION_VERSION));
        if let Some(state) = coordinator_topic(image, TRANSACTION_STATE_TOPIC, self.node_id) {
            self.transactions.lead(&state);
        }
    }
}

impl ImageListener for TransactionMetadataListener {
    fn on_image(&self, old: &Image, new: &Arc<Image>, delta: &Delta) {
        self.transactions.set_version(new.feature(TRANSACTION_VERSION));
        if delta.changed(new).any(|topic| &*topic.name == TRANSACTION_STATE_TOPIC) {
            self.update_leaders(new);
        }
        if delta.deleted(old, new).any(|topic| &*topic.name == TRANSACTION_STATE_TOPIC) {
            self.transactions.resign();
        }
    }
}
