//! Requests to transaction coordinators to add partitions, or to verify that they are part of a transaction
//! (`AddPartitionsToTxnManager`).

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use kafka_protocol::messages::TransactionalId;
use kafka_protocol::messages::add_partitions_to_txn_request::{
    AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction,
};
use kafka_protocol::messages::add_partitions_to_txn_response::AddPartitionsToTxnResult;
use kafka_protocol::protocol::StrBytes;
use tokio::sync::oneshot;

use crate::node::cluster::peers::BrokerPeers;
use klamm_base::clock::Clock;
use klamm_base::error::ErrorCode;
use klamm_base::types::{NodeId, TRANSACTION_STATE_TOPIC, TopicPartition};
use klamm_client::{ClientError, Outbox};
use klamm_config::BrokerConfig;
use klamm_coordinator::transaction::coordinator::TransactionCoordinator;
use klamm_coordinator::transaction::core::TransactionPartitions;
use klamm_metadata::{MetadataHandle, MetadataImage};
use klamm_protocol::messages::AddPartitionsToTxnRequest;

/// Versions between brokers.
const VERSIONS: std::ops::RangeInclusive<i16> = 4..=5;

/// Requested partitions with their errors.
pub(crate) type VerifiedPartitions = Vec<(TopicPartition, Option<ErrorCode>)>;

/// Request for the coordinator on another broker.
struct PendingVerification {
    request: TransactionPartitions,
    verify_only: bool,
    result_sender: oneshot::Sender<Result<VerifiedPartitions, ErrorCode>>,
}

/// Client of the transaction coordinators.
pub(crate) struct TransactionVerifier {
    metadata: Arc<MetadataHandle>,
    transactions: Arc<TransactionCoordinator>,
    clock: Clock,
    verifications: Arc<Outbox<PendingVerification, Arc<str>>>,
    /// Maximum time, and interval of retries, while the previous transaction is being completed.
    retry_max_ms: i64,
    retry_ms: i64,
}

impl TransactionVerifier {
    pub(crate) fn new(
        metadata: &Arc<MetadataHandle>,
        transactions: &Arc<TransactionCoordinator>,
        clock: Clock,
        config: &BrokerConfig,
        peers: BrokerPeers,
    ) -> Self {
        let peers = Arc::new(peers);
        let sender_metadata = Arc::clone(metadata);
        let timeout_ms = i64::from(config.request_timeout_ms);

        let key = |verification: &PendingVerification| Arc::clone(&verification.request.transactional_id);
        let verifications = Outbox::new(key, move |id, verifications| {
            let peers = Arc::clone(&peers);
            let metadata = Arc::clone(&sender_metadata);
            Box::pin(
                async move { send_verifications(&peers, &metadata, id, verifications, timeout_ms).await },
            )
        });

        Self {
            metadata: Arc::clone(metadata),
            transactions: Arc::clone(transactions),
            clock,
            verifications,
            retry_max_ms: config.add_partitions_to_txn_retry_backoff_max_ms.into(),
            retry_ms: config.add_partitions_to_txn_retry_backoff_ms.into(),
        }
    }

    /// Adds partitions to a transaction. With `verify_only` it only checks whether they are part of it.
    ///
    /// # Errors
    /// Errors that apply to all partitions.
    pub(crate) async fn verify(
        &self,
        request: TransactionPartitions,
        verify_only: bool,
    ) -> Result<VerifiedPartitions, ErrorCode> {
        let until_ms = self.clock.monotonic_ms() + self.retry_max_ms;
        loop {
            let coordinator = self.coordinator(&self.metadata.image(), &request.transactional_id)?;
            if coordinator == self.metadata.node_id() {
                return if verify_only {
                    self.transactions.verify_partitions(request).await
                } else {
                    self.transactions.add_partitions(request).await.map(|()| Vec::new())
                };
            }

            let verified = self.verify_remotely(coordinator, &request, verify_only).await?;

            // The previous transaction is still being completed.
            let is_too_early =
                verified.iter().any(|(_, error)| *error == Some(ErrorCode::ConcurrentTransactions));
            if verify_only || !is_too_early || self.clock.monotonic_ms() >= until_ms {
                return Ok(verified);
            }
            self.clock.sleep_for(self.retry_ms).await;
        }
    }

    /// Asks the coordinator on another broker, unless it is replaced before it responds.
    async fn verify_remotely(
        &self,
        coordinator: NodeId,
        request: &TransactionPartitions,
        verify_only: bool,
    ) -> Result<VerifiedPartitions, ErrorCode> {
        let (sender, receiver) = oneshot::channel();
        self.verifications.push(
            coordinator,
            PendingVerification { request: request.clone(), verify_only, result_sender: sender },
        );

        let is_replaced =
            |image: &MetadataImage| self.coordinator(image, &request.transactional_id) != Ok(coordinator);
        tokio::select! {
            biased;
            result = receiver => result.unwrap_or(Err(ErrorCode::NetworkException)),
            // A hung broker would hold up the request, and its memory, until the request timeout.
            () = self.metadata.wait_for_image(is_replaced) => Err(ErrorCode::CoordinatorNotAvailable),
        }
    }

    /// The unfenced broker that coordinates this transactional id.
    fn coordinator(&self, image: &MetadataImage, transactional_id: &str) -> Result<NodeId, ErrorCode> {
        let partition = self.transactions.partition_for(transactional_id);
        let topic = image.topics.get(TRANSACTION_STATE_TOPIC);
        let leader = topic.and_then(|topic| topic.partition(partition)).map(|partition| partition.leader);
        let is_alive = |id: &NodeId| image.brokers.get(id).is_some_and(|broker| !broker.fenced);
        leader.filter(is_alive).ok_or(ErrorCode::CoordinatorNotAvailable)
    }
}

/// Sends verifications to the coordinator on the broker `id` in one request, and reports the result of each.
async fn send_verifications(
    peers: &BrokerPeers,
    metadata: &MetadataHandle,
    id: NodeId,
    mut verifications: Vec<PendingVerification>,
    timeout_ms: i64,
) {
    // A request that nobody awaits could add its partitions to a later transaction.
    verifications.retain(|verification| !verification.result_sender.is_closed());
    if verifications.is_empty() {
        return;
    }

    let Some(peer) = peers.to(&metadata.image(), id) else {
        return complete_all(verifications, &Err(ErrorCode::CoordinatorNotAvailable));
    };

    let transactions = verifications.iter().map(request_entry).collect();
    let request = AddPartitionsToTxnRequest::default().with_transactions(transactions);
    let response = match peer.call(request, VERSIONS, timeout_ms).await {
        Ok(reply) => reply.response,
        // An older broker does not support the request: batches are then appended as before KIP-890.
        Err(ClientError::Unsupported { .. }) => return complete_all(verifications, &Ok(Vec::new())),
        Err(error) => {
            tracing::warn!(broker = id, %error, "cannot verify transaction");
            return complete_all(verifications, &Err(ErrorCode::NetworkException));
        }
    };

    match ErrorCode::try_from_code(response.error_code) {
        None => {}
        // Replaces errors that only concern this broker, which producers do not expect.
        Some(ErrorCode::ClusterAuthorizationFailed) => {
            return complete_all(verifications, &Err(ErrorCode::InvalidTxnState));
        }
        Some(code) => return complete_all(verifications, &Err(code)),
    }

    let mut results: HashMap<_, _> = response
        .results_by_transaction
        .into_iter()
        .map(|result| (Arc::<str>::from(result.transactional_id.as_str()), partition_results(result)))
        .collect();
    for verification in verifications {
        let result = results.remove(&verification.request.transactional_id);
        // The caller may have stopped waiting.
        let _ = verification.result_sender.send(result.ok_or(ErrorCode::UnknownServerError));
    }
}

fn complete_all(verifications: Vec<PendingVerification>, result: &Result<VerifiedPartitions, ErrorCode>) {
    for verification in verifications {
        // The caller may have stopped waiting.
        let _ = verification.result_sender.send(result.clone());
    }
}

fn request_entry(verification: &PendingVerification) -> AddPartitionsToTxnTransaction {
    let TransactionPartitions { transactional_id, producer, partitions, .. } = &verification.request;
    let mut topics = BTreeMap::<&Arc<str>, Vec<i32>>::new();
    for partition in partitions {
        topics.entry(&partition.topic).or_default().push(partition.partition);
    }

    let topics = topics.into_iter().map(|(topic, partitions)| {
        AddPartitionsToTxnTopic::default()
            .with_name(StrBytes::from_string(topic.to_string()).into())
            .with_partitions(partitions)
    });

    AddPartitionsToTxnTransaction::default()
        .with_transactional_id(TransactionalId(StrBytes::from_string(transactional_id.to_string())))
        .with_producer_id(producer.id.into())
        .with_producer_epoch(producer.epoch)
        .with_verify_only(verification.verify_only)
        .with_topics(topics.collect())
}

fn partition_results(result: AddPartitionsToTxnResult) -> VerifiedPartitions {
    let mut verified = Vec::new();
    for topic in result.topic_results {
        let name = Arc::<str>::from(topic.name.as_str());
        for partition in topic.results_by_partition {
            let error = ErrorCode::try_from_code(partition.partition_error_code);
            verified.push((
                TopicPartition { topic: Arc::clone(&name), partition: partition.partition_index },
                error,
            ));
        }
    }
    verified
}
