//! The way of one batch into its log: checks, schema validation, the transaction coordinator, the append.

use std::collections::HashMap;
use std::sync::Arc;

use bytes::Bytes;

use super::{ACKS_ALL, Place, count_append, record_count};
use crate::api::context::Context;
use crate::api::schemas::{self, validation};
use crate::api::transactional::{Supports, verify};
use crate::faults::OWN_CLIENT_ID;
use crate::node::resolve::{self, CurrentLeader};
use klamm_base::clock::DATED_CLIENT_ID;
use klamm_base::error::{ApiError, ErrorCode, name};
use klamm_base::types::{TopicPartition, is_internal_topic};
use klamm_config::schemas::SchemaValidation;
use klamm_coordinator::transaction::core::Producer;
use klamm_log::{
    Acks, AppendError, Ops, Origin, Partition, PendingAppend, Source, TransactionalBatch, Verification,
};
use klamm_metadata::TopicImage;
use klamm_protocol::batch::BatchView;
use klamm_protocol::compression::Compression;
use klamm_security::acl::{CLUSTER, Operation, ResourceType};
use klamm_storage::Admitted;

/// Client id of admin clients. Only these may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// First version that allows zstd.
const ZSTD_FROM: i16 = 7;

/// Requests below this size can stay in memory as a whole.
const LARGE_REQUEST_BYTES: usize = 64 << 10;

/// First versions with TRANSACTION_ABORTABLE, and with implicitly added partitions (KIP-890).
const ABORTABLE_FROM: i16 = 11;
const EPOCH_BUMP_FROM: i16 = 12;

/// How far a batch has come.
pub(super) enum Outcome {
    Rejected(Rejection),
    AwaitsSchema(Batch, Arc<SchemaValidation>),
    AwaitsTransaction(Batch, Producer, Verification),
    Queued(PendingAppend),
}

impl Outcome {
    pub fn is_waiting(&self) -> bool {
        matches!(self, Self::AwaitsSchema(..) | Self::AwaitsTransaction(..))
    }
}

pub(super) struct Batch {
    partition: Arc<Partition>,
    records: Bytes,
}

impl Batch {
    fn key(&self) -> TopicPartition {
        TopicPartition { topic: Arc::clone(self.partition.topic()), partition: self.partition.index() }
    }
}

pub(super) struct Rejection {
    pub error: AppendError,
    pub leader: Option<CurrentLeader>,
}

impl From<AppendError> for Rejection {
    fn from(error: AppendError) -> Self {
        Self { error, leader: None }
    }
}

impl From<ApiError> for Rejection {
    fn from(ApiError { code, message }: ApiError) -> Self {
        AppendError { message, ..bare(code) }.into()
    }
}

impl From<ErrorCode> for Rejection {
    fn from(code: ErrorCode) -> Self {
        bare(code).into()
    }
}

fn bare(code: ErrorCode) -> AppendError {
    AppendError { code, message: None, record_errors: Vec::new(), log_start_offset: -1 }
}

/// The sender of a request, and its terms.
pub(super) struct Writer<'a> {
    pub context: &'a Context,
    pub version: i16,
    source: Source,
    /// True if the sender declares that its timestamps are on the lab's clock already, as a seed does.
    is_dated: bool,
    supports: Supports,
}

impl<'a> Writer<'a> {
    pub fn new(context: &'a Context, acks: i16, version: i16) -> Self {
        let acks = if acks == ACKS_ALL { Acks::InSync } else { Acks::Leader };
        let is_in_process = context.connection.is_in_process() && !context.connection.is_impersonating();
        let is_own_node = is_in_process
            || (context.client_id() == klamm_remote::CLIENT_ID
                && context.may_silently(Operation::ClusterAction, ResourceType::Cluster, CLUSTER));
        let is_dated = [OWN_CLIENT_ID, DATED_CLIENT_ID].contains(&context.client_id());
        let supports = Supports::of(version, ABORTABLE_FROM, EPOCH_BUMP_FROM);
        Self {
            context,
            version,
            source: Source { origin: Origin::Client, acks, is_own_node },
            is_dated,
            supports,
        }
    }

    /// Checks a batch, and queues it unless it has to wait. `follows_schema` says that an earlier batch of the request awaits its
    /// schema, and must not be overtaken.
    pub fn admit(
        &self,
        topic: &Arc<TopicImage>,
        index: i32,
        records: Option<Bytes>,
        follows_schema: bool,
    ) -> Result<Outcome, Rejection> {
        let Context { broker, request_bytes, .. } = self.context;
        // The partition is looked up before the records are checked, as in Kafka.
        topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
        let records = records.filter(|records| !records.is_empty()).ok_or_else(|| {
            AppendError::with(ErrorCode::InvalidRecord, "a produce request must contain a record batch")
        })?;
        if self.version < ZSTD_FROM
            && BatchView::header(&records).and_then(|header| header.compression()) == Some(Compression::Zstd)
        {
            return Err(ErrorCode::UnsupportedCompressionType.into());
        }
        if is_internal_topic(&topic.name) && self.context.client_id() != ADMIN_CLIENT_ID {
            return Err(ErrorCode::InvalidTopicException.into());
        }
        let partition = resolve::partition(broker, topic, index)
            .map_err(|code| Rejection { error: bare(code), leader: resolve::current_leader(topic, index) })?;
        let records = compact(records, *request_bytes);
        let records = if self.is_dated { records } else { partition.dated(records) };
        let batch = Batch { partition, records };
        if broker.schemas.owns(&topic.name) {
            schemas::topic::check_keys(&batch.records).map_err(|error| self.invalid(&batch, error))?;
        }
        match batch.partition.schema_validation() {
            Some(rules)
                if follows_schema || !validation::passes_now(broker, &topic.name, &rules, &batch.records) =>
            {
                Ok(Outcome::AwaitsSchema(batch, rules))
            }
            _ => self.append_or_await_verification(batch),
        }
    }

    fn append_or_await_verification(&self, batch: Batch) -> Result<Outcome, Rejection> {
        if let Some((producer, base_sequence)) =
            producer_of(&batch.records).filter(|(producer, _)| producer.id >= 0)
        {
            let begun = TransactionalBatch {
                producer_id: producer.id,
                producer_epoch: producer.epoch,
                base_sequence,
                supports_epoch_bump: self.supports.epoch_bump(),
            };
            if let Some(verification) =
                batch.partition.start_verification(begun).map_err(|error| self.failed(&batch, error))?
            {
                return Ok(Outcome::AwaitsTransaction(batch, producer, verification));
            }
        }
        self.append(batch, None).map(Outcome::Queued)
    }

    /// Waits for the schemas, then once for the coordinator, and queues those batches in their order.
    pub(crate) async fn queue_all(
        &self,
        outcomes: Vec<(Place, Outcome)>,
        transactional_id: Option<&Arc<str>>,
    ) -> Vec<(Place, Result<PendingAppend, Rejection>)> {
        let (mut done, mut waiting) = (Vec::with_capacity(outcomes.len()), Vec::new());
        let mut catch_up = validation::CatchUp::default();
        for (position, (place, mut outcome)) in outcomes.into_iter().enumerate() {
            loop {
                match outcome {
                    Outcome::AwaitsSchema(batch, rules) => {
                        let checked = Box::pin(validation::check(
                            &self.context.broker,
                            batch.partition.topic(),
                            &rules,
                            &batch.records,
                            &mut catch_up,
                        ))
                        .await;
                        outcome = match checked {
                            Ok(()) => {
                                let _admitted = self.admitted(batch.records.len()).await;
                                self.append_or_await_verification(batch).unwrap_or_else(Outcome::Rejected)
                            }
                            Err(error) => Outcome::Rejected(self.invalid(&batch, error)),
                        };
                    }
                    Outcome::AwaitsTransaction(batch, producer, verification) => {
                        break waiting.push((position, place, batch, producer, verification));
                    }
                    Outcome::Rejected(rejection) => break done.push((place, Err(rejection))),
                    Outcome::Queued(pending) => break done.push((place, Ok(pending))),
                }
            }
        }
        let Some((_, _, _, producer, _)) = waiting.first() else { return done };
        let unverified: Vec<_> = waiting
            .iter()
            .filter(|(.., verification)| verification.asks_coordinator())
            .map(|(_, _, batch, ..)| batch.key())
            .collect();
        let (broker, mut refused) = (&self.context.broker, HashMap::new());
        if let Some(id) = transactional_id.filter(|_| !unverified.is_empty()) {
            refused.extend(verify(broker, Arc::clone(id), *producer, unverified, self.supports).await);
        }
        let accepted = waiting.iter().filter(|(_, _, batch, ..)| !refused.contains_key(&batch.key()));
        let bytes = accepted.map(|(_, _, batch, ..)| batch.records.len()).sum();
        let _admitted = if bytes > 0 { Some(self.admitted(bytes).await) } else { None };
        let (mut all, mut done) = (Vec::new(), done.into_iter());
        for (position, place, batch, _, verification) in waiting {
            let queued = match refused.get(&batch.key()) {
                Some(code) => Err(self.failed(&batch, retriable(*code, self.supports))),
                None => self.append(batch, Some(&verification)),
            };
            all.extend(done.by_ref().take(position - all.len()));
            all.push((place, queued));
        }
        all.extend(done);
        all
    }

    /// Waits for room in the writer's queue. The room that the request got at its start has gone to others since.
    async fn admitted(&self, bytes: usize) -> Admitted {
        Box::pin(self.context.broker.logs.store().admit_records(klamm_storage::Source::Producer, bytes)).await
    }

    fn append(
        &self,
        Batch { partition, records }: Batch,
        verification: Option<&Verification>,
    ) -> Result<PendingAppend, Rejection> {
        let counts = (records.len(), record_count(&records));
        let queued = partition.append_from(records, self.source, Ops::new(), verification);
        count_append(&self.context.broker, partition.topic(), queued.is_ok().then_some(counts));
        Ok(queued?)
    }

    fn invalid(&self, batch: &Batch, error: AppendError) -> Rejection {
        batch.partition.note_rejected(&batch.records);
        self.failed(batch, error)
    }

    fn failed(&self, batch: &Batch, error: AppendError) -> Rejection {
        count_append(&self.context.broker, batch.partition.topic(), None);
        error.into()
    }
}

/// Returns the producer of a transactional batch and its first sequence number; `None` for any other batch.
pub(super) fn producer_of(records: &Bytes) -> Option<(Producer, i32)> {
    let header = BatchView::header(records).filter(BatchView::is_transactional)?;
    Some((Producer { id: header.producer_id(), epoch: header.producer_epoch() }, header.base_sequence()))
}

/// Copies small batches of a large request, as a stored slice keeps the whole request in memory.
fn compact(records: Bytes, request_bytes: usize) -> Bytes {
    if request_bytes > LARGE_REQUEST_BYTES && records.len() < request_bytes / 4 {
        Bytes::copy_from_slice(&records)
    } else {
        records
    }
}

/// Replaces coordinator codes that producers do not expect by one that makes them retry (`handleProduceAppend`).
fn retriable(code: ErrorCode, supports: Supports) -> AppendError {
    let again = matches!(
        code,
        ErrorCode::NetworkException
            | ErrorCode::CoordinatorLoadInProgress
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::NotCoordinator
    ) || (code == ErrorCode::ConcurrentTransactions && !supports.epoch_bump());
    if again {
        let message = format!(
            "Unable to verify the partition has been added to the transaction. Underlying error: {}",
            name(code)
        );
        AppendError::with(ErrorCode::NotEnoughReplicas, message)
    } else if code == ErrorCode::InvalidTxnState {
        AppendError::with(code, "Partition was not added to the transaction")
    } else {
        bare(code)
    }
}
