//! State of idempotent and transactional producers: their last batches, to detect duplicates and gaps, and
//! their transactions, to refuse records that no coordinator knows of (Kafka's `ProducerStateManager`,
//! `ProducerAppendInfo`).
//!
//! Unlike in Kafka, a batch cannot overtake an earlier one that was refused during a leader change. It gets
//! `NOT_LEADER_OR_FOLLOWER`, so that the client resends both in order. The client may have given up on the earlier
//! batch, so the second attempt in a row that starts with the later one gets Kafka's response.

mod encoding;
pub(crate) mod rebuild;
mod recent;

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

use super::transactions::{AbortedTransaction, PartitionTransactions, TransactionMarker};
use super::types::{ActiveProducer, AppendError, AppendOrigin};
use super::verification::{GuardNumber, VerificationGuards};
use encoding::{decode, encode};
use klamm_base::error::ErrorCode;
use klamm_base::types::{Offset, PartitionId, ProducerEpoch, ProducerId, TimestampMs};
use klamm_protocol::batch::{BatchView, add_sequence};
use klamm_protocol::producer_snapshot::ProducerEntry;
use klamm_storage::{StoreKey, WriteBatch};
use recent::RecentBatches;

/// Number of batches that are remembered per producer. Clients have at most this many requests in flight.
const BATCHES: usize = 5;
/// Largest distance at which a sequence number counts as ahead of another. Well below the range in which they wrap.
const AHEAD_MAX: i64 = 1 << 29;

/// Appended batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RememberedBatch {
    last_sequence: i32,
    pub last_offset: Offset,
    offset_delta: i32,
    pub timestamp: TimestampMs,
}

impl RememberedBatch {
    fn of(batch: &BatchView, base_offset: Offset) -> Self {
        let offset_delta = batch.last_offset_delta();
        Self {
            last_sequence: batch.last_sequence(),
            last_offset: base_offset + i64::from(offset_delta),
            offset_delta,
            timestamp: batch.max_timestamp(),
        }
    }

    /// True if the batch has the same first and last sequence number.
    fn has_sequences_of(&self, batch: &BatchView) -> bool {
        self.last_sequence == batch.last_sequence() && self.first_sequence() == batch.base_sequence()
    }

    fn first_sequence(&self) -> i32 {
        match self.last_sequence.checked_sub(self.offset_delta) {
            Some(first @ 0..) => first,
            // The sequence numbers wrapped to 0 within the batch.
            _ => i32::MAX - (self.offset_delta - self.last_sequence) + 1,
        }
    }

    pub fn base_offset(&self) -> Offset {
        self.last_offset - i64::from(self.offset_delta)
    }
}

/// First offset and marker of a transaction that has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct FinishedTransaction {
    first_offset: Offset,
    marker_offset: Offset,
}

/// State of one producer in one partition (Kafka's `ProducerStateEntry`).
#[derive(Clone, Debug, PartialEq, Eq)]
struct ProducerStateEntry {
    epoch: ProducerEpoch,
    coordinator_epoch: i32,
    last_timestamp: TimestampMs,
    /// First offset of its open transaction.
    transaction_start: Option<Offset>,
    /// Offset of the first known batch or marker, or 0 if it was not stored.
    since: Offset,
    /// Last finished transaction. It includes earlier transactions whose markers were not below the high
    /// watermark yet.
    ended: Option<FinishedTransaction>,
    /// Its last batches in this epoch, oldest first.
    batches: VecDeque<RememberedBatch>,
    recent: RecentBatches,
}

impl ProducerStateEntry {
    fn new(epoch: ProducerEpoch, since: Offset) -> Self {
        Self {
            epoch,
            coordinator_epoch: -1,
            last_timestamp: -1,
            transaction_start: None,
            since,
            ended: None,
            batches: VecDeque::with_capacity(BATCHES),
            recent: RecentBatches::default(),
        }
    }

    /// Returns the next expected sequence number.
    fn next_sequence(&self) -> i32 {
        self.batches.back().map_or(0, |batch| add_sequence(batch.last_sequence, 1))
    }

    /// Remembers a batch, in place of the oldest one if there are enough.
    fn add(&mut self, batch: RememberedBatch) {
        if self.batches.len() == BATCHES {
            self.batches.pop_front();
        }
        self.batches.push_back(batch);
        debug_assert!(
            self.batches.len() <= BATCHES,
            "a producer has more batches than its stored form allows"
        );
    }

    /// Returns the duplicate of a retried batch in the producer's present epoch, if it is remembered.
    fn find_duplicate(&self, batch: &BatchView) -> Option<SequenceCheck> {
        // As in Kafka, the content of these is not compared: a client may encode a retry differently.
        if let Some(original) = self.batches.iter().find(|original| original.has_sequences_of(batch)) {
            return Some(SequenceCheck::Duplicate(*original));
        }
        if batch.base_sequence() == self.next_sequence() {
            return None;
        }

        let original = self.recent.find(batch)?;
        Some(SequenceCheck::Older(original.last_offset + 1))
    }

    fn forget_batches(&mut self) {
        self.batches.clear();
        self.recent = RecentBatches::default();
    }
}

/// True if a sequence number comes after `reference`. They wrap to 0 after the largest one.
fn is_ahead_of(sequence: i32, reference: i32) -> bool {
    let distance = i64::from(sequence.wrapping_sub(reference) & i32::MAX);
    (1..=AHEAD_MAX).contains(&distance)
}

/// Relation of a batch to the producer's earlier ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SequenceCheck {
    /// New batch, or one without a producer id.
    Append,
    /// Duplicate of this batch.
    Duplicate(RememberedBatch),
    /// Duplicate of a batch before the last five, which ends below this offset.
    Older(Offset),
}

/// First sequence numbers of the first and the last out-of-order batch in one attempt of a producer.
#[derive(Clone, Copy, Debug)]
struct OutOfOrderBatches {
    epoch: ProducerEpoch,
    first: i32,
    last: i32,
}

/// Producers of a partition, and their transactions.
#[derive(Clone, Debug, Default)]
pub struct ProducerStates {
    by_id: HashMap<ProducerId, ProducerStateEntry>,
    pub transactions: PartitionTransactions,
    pub verifications: VerificationGuards,
    /// Producers that were asked to resend missing batches first.
    out_of_order: HashMap<ProducerId, OutOfOrderBatches>,
}

impl ProducerStates {
    /// Checks a batch against the producer's state. A `guard` proves that the coordinator knows of its
    /// transaction.
    pub fn check(
        &mut self,
        batch: &BatchView,
        origin: AppendOrigin,
        guard: Option<GuardNumber>,
        partition: &str,
    ) -> Result<SequenceCheck, AppendError> {
        let id = batch.producer_id();
        if id < 0 || origin.is_trusted() {
            return Ok(SequenceCheck::Append);
        }
        let epoch = batch.producer_epoch();
        let first_sequence = batch.base_sequence();
        let is_client = origin == AppendOrigin::Client;

        if is_client
            && let Some(producer) = self.by_id.get(&id)
            && producer.epoch == epoch
            && let Some(duplicate) = producer.find_duplicate(batch)
        {
            return Ok(duplicate);
        }

        self.check_epoch(id, epoch, partition)?;
        if is_client {
            self.check_not_overtaking(id, epoch, first_sequence, partition)?;
        }

        let begins_transaction = batch.is_transactional() && !self.has_ongoing_transaction(id, epoch);
        if begins_transaction && !self.verifications.allows(id, guard) {
            // All producers retry after this code, as they do if the coordinator is unavailable.
            let message = "The transaction has to be verified again";
            return Err(AppendError::with(ErrorCode::NotEnoughReplicas, message));
        }
        if is_client {
            self.check_sequence(id, epoch, first_sequence, partition)?;
        }

        let in_transaction = self.by_id.get(&id).is_some_and(|producer| producer.transaction_start.is_some());
        if in_transaction && !batch.is_transactional() {
            let message = format!("Expected transactional write from producer {id} in partition {partition}");
            return Err(AppendError::with(ErrorCode::InvalidTxnState, message));
        }
        Ok(SequenceCheck::Append)
    }

    /// Refuses a batch that arrives before the batches that its producer sent earlier. The error makes the
    /// client resend all of them in order. A batch that starts two attempts in a row passes, because the
    /// producer has given up the missing batches, or their state was deleted here.
    ///
    /// Kafka accepts or rejects such a batch at once, which can lose or duplicate records. A client has
    /// several batches in flight. The first may fail for a temporary reason that is gone when the second
    /// arrives: this node is not the leader yet, does not know the topic yet, or has too few in-sync
    /// replicas. Or the leader changes while the first batches are still in flight to the old one.
    /// - An unknown producer may start with any sequence number. So the second batch would be stored without
    ///   the first, and librdkafka would take that as an acknowledgement of both.
    /// - For a known producer the batch is out of order. librdkafka then continues with a new epoch and
    ///   resends everything that is not acknowledged, in all partitions. Batches that were stored, but whose
    ///   responses were lost, are stored twice.
    fn check_not_overtaking(
        &mut self,
        id: ProducerId,
        epoch: ProducerEpoch,
        first: i32,
        partition: &str,
    ) -> Result<(), AppendError> {
        let producer = self.by_id.get(&id).filter(|producer| producer.epoch == epoch);
        let next = producer.map_or(0, ProducerStateEntry::next_sequence);
        if !is_ahead_of(first, next) {
            self.clear_out_of_order(id);
            return Ok(());
        }

        let attempt = match self.out_of_order.get(&id).copied().filter(|previous| previous.epoch == epoch) {
            // The second attempt in a row that starts with this batch.
            Some(previous) if previous.first == first => {
                self.out_of_order.remove(&id);
                return Ok(());
            }
            // A later batch of the same attempt.
            Some(previous) if is_ahead_of(first, previous.last) => {
                OutOfOrderBatches { last: first, ..previous }
            }
            // A new attempt. It starts later than the previous one if the producer gave up out-of-order batches too.
            Some(_) | None => OutOfOrderBatches { epoch, first, last: first },
        };
        self.out_of_order.insert(id, attempt);

        let message = format!(
            "Producer {id} sent sequence number {first} to partition {partition} before {next}: resend in order"
        );
        Err(AppendError::with(ErrorCode::NotLeaderOrFollower, message))
    }

    /// Forgets a producer's out-of-order batches, because it must resend a batch and everything after it.
    pub(crate) fn clear_out_of_order(&mut self, id: ProducerId) {
        if !self.out_of_order.is_empty() {
            self.out_of_order.remove(&id);
        }
    }

    /// Forgets all out-of-order batches, because any producer may have to resend.
    pub(crate) fn clear_all_out_of_order(&mut self) {
        self.out_of_order.clear();
    }

    /// Applies Kafka's rules to the first sequence number of a batch.
    fn check_sequence(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        first: i32,
        partition: &str,
    ) -> Result<(), AppendError> {
        let state = self.by_id.get(&id);
        let out_of_order = |message| Err(AppendError::with(ErrorCode::OutOfOrderSequenceNumber, message));

        if let Some(guard) = self.verifications.guard(id) {
            // A producer with transaction protocol v2 starts each transaction with a new epoch and sequence
            // number 0.
            let has_written = state.is_some_and(|producer| !producer.batches.is_empty());
            if guard.supports_epoch_bump && first != 0 && !has_written {
                return out_of_order(format!(
                    "Invalid sequence number for producer {id} in partition {partition}: {first} (incoming \
                     seq. number). Expected sequence 0 for transactions v2 idempotent producer with no \
                     existing state."
                ));
            }
            if first > guard.lowest_sequence {
                return out_of_order(format!(
                    "Out of order sequence number for producer {id} in partition {partition}: {first} \
                     (incoming seq. number), {} (earliest seen sequence)",
                    guard.lowest_sequence
                ));
            }
        }

        // An unknown producer may start anywhere, because its earlier state may have been deleted.
        let Some(producer) = state else { return Ok(()) };
        if producer.epoch != epoch {
            if first == 0 {
                return Ok(());
            }
            return out_of_order(format!(
                "Invalid sequence number for new epoch of producer {id} in partition {partition}: \
                 {epoch} (request epoch), {first} (seq. number), {} (current producer epoch)",
                producer.epoch
            ));
        }

        let last = producer.batches.back().map_or(-1, |batch| batch.last_sequence);
        let expected = if last == -1 { 0 } else { add_sequence(last, 1) };
        if first == expected {
            return Ok(());
        }
        out_of_order(format!(
            "Out of order sequence number for producer {id} in partition {partition}: {first} \
             (incoming seq. number), {last} (current end sequence number)"
        ))
    }

    /// Returns the next sequence number of a known producer.
    pub(crate) fn next_sequence(&self, id: ProducerId) -> Option<i32> {
        self.by_id.get(&id).map(ProducerStateEntry::next_sequence)
    }

    /// Refuses a fenced producer.
    pub fn check_epoch(
        &self,
        id: ProducerId,
        epoch: ProducerEpoch,
        partition: &str,
    ) -> Result<(), AppendError> {
        match self.by_id.get(&id) {
            Some(producer) if epoch < producer.epoch => {
                let message = format!(
                    "Epoch of producer {id} in {partition} is {epoch}, which is smaller than the last \
                     seen epoch {}",
                    producer.epoch
                );
                Err(AppendError::with(ErrorCode::InvalidProducerEpoch, message))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// True if the producer has an open transaction here. Under a newer epoch, the transaction may have ended
    /// without a marker here, so that epoch has none.
    pub(crate) fn has_ongoing_transaction(&self, id: ProducerId, epoch: ProducerEpoch) -> bool {
        let producer = self.by_id.get(&id);
        producer.is_some_and(|producer| producer.transaction_start.is_some() && producer.epoch == epoch)
    }

    /// Checks that a marker may end the producer's transaction.
    pub fn check_marker(&self, marker: &TransactionMarker, partition: &str) -> Result<(), AppendError> {
        let Some(producer) = self.by_id.get(&marker.producer_id) else { return Ok(()) };
        let in_transaction = producer.transaction_start.is_some();

        marker.check(producer.epoch, producer.coordinator_epoch, in_transaction).map_err(|code| {
            let TransactionMarker {
                producer_id: id,
                producer_epoch,
                coordinator_epoch,
                transaction_version,
                ..
            } = marker;
            let message = if code == ErrorCode::InvalidProducerEpoch {
                format!(
                    "Epoch of producer {id} in {partition} is {producer_epoch}, which is {} the last seen \
                     epoch {} (TV{transaction_version})",
                    if *transaction_version >= 2 { "<=" } else { "<" },
                    producer.epoch
                )
            } else {
                format!(
                    "Invalid coordinator epoch for producerId {id} in partition {partition}: \
                     {coordinator_epoch} (zombie), {} (current)",
                    producer.coordinator_epoch
                )
            };
            AppendError::with(code, message)
        })
    }

    /// Updates the state for an appended batch, in memory and in `ops`.
    pub fn update(
        &mut self,
        batch: &BatchView,
        base_offset: Offset,
        partition: PartitionId,
        ops: &mut WriteBatch,
    ) {
        if !batch.is_transactional() && !batch.is_control() {
            self.transactions.note_committed(base_offset + i64::from(batch.last_offset_delta()));
        }

        let producer_id = batch.producer_id();
        if producer_id < 0 {
            return;
        }

        let encoded_state = if batch.is_control() {
            let Some(marker) = TransactionMarker::of(batch) else { return };
            self.end_transaction(&marker, base_offset, batch.max_timestamp(), partition, ops)
        } else {
            self.add_batch(batch, base_offset)
        };
        ops.put(&StoreKey::Producer { partition, producer_id }, encoded_state);

        if batch.is_transactional() {
            self.verifications.appended(producer_id, batch.producer_epoch(), batch.is_control());
        }
    }

    /// Returns a producer's state in this epoch. A new producer is known from `offset` on, and a new epoch has no batches.
    fn get_or_create(
        by_id: &mut HashMap<ProducerId, ProducerStateEntry>,
        id: ProducerId,
        epoch: ProducerEpoch,
        offset: Offset,
    ) -> &mut ProducerStateEntry {
        let producer = by_id.entry(id).or_insert_with(|| ProducerStateEntry::new(epoch, offset));
        if producer.epoch != epoch {
            producer.epoch = epoch;
            producer.forget_batches();
        }
        producer
    }

    /// Records a data batch, and returns the producer's encoded state.
    fn add_batch(&mut self, batch: &BatchView, base_offset: Offset) -> Bytes {
        let id = batch.producer_id();
        let producer = Self::get_or_create(&mut self.by_id, id, batch.producer_epoch(), base_offset);
        producer.add(RememberedBatch::of(batch, base_offset));
        producer.recent.add(batch, base_offset);
        producer.last_timestamp = batch.max_timestamp();

        if batch.is_transactional() && producer.transaction_start.is_none() {
            producer.transaction_start = Some(base_offset);
            self.transactions.begin(base_offset, id);
        }
        encode(producer)
    }

    /// Records a marker at this offset, and returns the producer's encoded state.
    fn end_transaction(
        &mut self,
        marker: &TransactionMarker,
        offset: Offset,
        timestamp: TimestampMs,
        partition: PartitionId,
        ops: &mut WriteBatch,
    ) -> Bytes {
        let TransactionMarker { producer_id, producer_epoch, .. } = *marker;
        // A marker with a new epoch makes the producer forget its batches.
        let last_batch = self.by_id.get(&producer_id).and_then(|producer| producer.batches.back().copied());

        let producer = Self::get_or_create(&mut self.by_id, producer_id, producer_epoch, offset);
        producer.coordinator_epoch = marker.coordinator_epoch;
        producer.last_timestamp = timestamp;

        // A marker without earlier records does not matter to consumers.
        if let Some(first_offset) = producer.transaction_start.take() {
            let unreplicated =
                producer.ended.filter(|earlier| self.transactions.is_unreplicated(earlier.first_offset));
            producer.ended = Some(FinishedTransaction {
                first_offset: unreplicated.map_or(first_offset, |earlier| earlier.first_offset),
                marker_offset: offset,
            });

            let last_stable = self.transactions.end(first_offset, offset);
            if marker.is_commit {
                self.transactions.note_committed(last_batch.map_or(first_offset, |batch| batch.last_offset));
            } else {
                let aborted =
                    AbortedTransaction { producer_id, first_offset, last_offset: offset, last_stable };
                self.transactions.add_aborted(&aborted, partition, ops);
            }
        }
        encode(producer)
    }

    /// Loads a producer's stored state; `None` if the value is invalid.
    pub fn load(&mut self, id: ProducerId, value: &[u8]) -> Option<()> {
        let producer = decode(value)?;
        if let Some(first_offset) = producer.transaction_start {
            self.transactions.begin(first_offset, id);
        }
        if let Some(ended) = producer.ended {
            self.transactions.load_ended(ended.first_offset, ended.marker_offset);
        }
        self.by_id.insert(id, producer);
        Some(())
    }

    /// Replaces the state by that of a snapshot of Apache Kafka. It has only the last batch of each producer, so the
    /// earlier ones are kept where they lead up to it.
    pub(crate) fn adopt(
        &mut self,
        entries: &HashMap<ProducerId, ProducerEntry>,
        partition: PartitionId,
        ops: &mut WriteBatch,
    ) {
        for (producer_id, _) in self.by_id.extract_if(|id, _| !entries.contains_key(id)) {
            ops.delete(&StoreKey::Producer { partition, producer_id });
        }

        self.transactions.clear_ongoing();
        self.verifications.clear_guards();

        for entry in entries.values() {
            let ProducerEntry { producer_id, last_sequence, last_offset, offset_delta, timestamp, .. } =
                *entry;
            let producer = Self::get_or_create(&mut self.by_id, producer_id, entry.producer_epoch, 0);
            if producer.batches.back().is_none_or(|batch| batch.last_offset != last_offset) {
                producer.forget_batches();
                if last_offset >= 0 {
                    producer.add(RememberedBatch { last_sequence, last_offset, offset_delta, timestamp });
                }
            }

            producer.coordinator_epoch = entry.coordinator_epoch;
            producer.last_timestamp = timestamp;
            producer.transaction_start = entry.transaction_start;
            producer.since = 0;
            if let Some(first_offset) = entry.transaction_start {
                self.transactions.begin(first_offset, producer_id);
            }
            ops.put(&StoreKey::Producer { partition, producer_id }, encode(producer));
        }
    }

    /// Forgets a producer, unless it has an open transaction.
    pub(crate) fn remove_unless_in_transaction(
        &mut self,
        producer_id: ProducerId,
        partition: PartitionId,
        ops: &mut WriteBatch,
    ) {
        if self.by_id.get(&producer_id).is_some_and(|producer| producer.transaction_start.is_none()) {
            self.by_id.remove(&producer_id);
            ops.delete(&StoreKey::Producer { partition, producer_id });
        }
    }

    /// Removes producers that were inactive for this time, and returns their ids.
    pub fn expire(&mut self, now_ms: TimestampMs, expiration_ms: i64) -> Vec<ProducerId> {
        let expired: Vec<_> = self
            .by_id
            .iter()
            .filter(|(_, producer)| {
                producer.transaction_start.is_none()
                    && now_ms.saturating_sub(producer.last_timestamp) >= expiration_ms
            })
            .map(|(id, _)| *id)
            .collect();
        for id in &expired {
            self.by_id.remove(id);
        }

        self.verifications.expire(now_ms, expiration_ms);
        // A removed producer may be asked to resend once more.
        self.out_of_order.clear();
        expired
    }

    /// Returns the last offset and epoch of each producer, for compaction.
    pub(crate) fn last_records(&self) -> HashMap<ProducerId, ProducerLastWrite> {
        let last_record = |producer: &ProducerStateEntry| ProducerLastWrite {
            data_offset: producer.batches.back().map(|batch| batch.last_offset),
            epoch: producer.epoch,
        };
        self.by_id.iter().map(|(id, producer)| (*id, last_record(producer))).collect()
    }

    /// Returns the state as it is after a restart.
    #[cfg(any(test, feature = "test-util"))]
    pub fn stored(&self) -> Self {
        let mut stored = Self::default();
        for (id, producer) in &self.by_id {
            assert!(stored.load(*id, &encode(producer)).is_some(), "stored state is valid");
        }
        stored
    }

    /// Returns the state that follows from the log alone, for comparisons.
    #[cfg(test)]
    pub fn facts(&self) -> std::collections::BTreeMap<ProducerId, String> {
        let fact = |(id, producer): (&ProducerId, &ProducerStateEntry)| {
            let producer = ProducerStateEntry {
                coordinator_epoch: 0,
                since: 0,
                ended: None,
                recent: RecentBatches::default(),
                ..producer.clone()
            };
            (*id, format!("{producer:?}"))
        };
        self.by_id.iter().map(fact).collect()
    }

    pub fn count(&self) -> usize {
        self.by_id.len()
    }

    /// Returns all producers, ordered by id.
    pub fn describe(&self) -> Vec<ActiveProducer> {
        let mut all: Vec<_> = self
            .by_id
            .iter()
            .map(|(id, producer)| ActiveProducer {
                producer_id: *id,
                producer_epoch: producer.epoch,
                last_sequence: producer.batches.back().map_or(-1, |batch| batch.last_sequence),
                last_timestamp: producer.last_timestamp,
                coordinator_epoch: producer.coordinator_epoch,
                current_transaction_start_offset: producer.transaction_start.unwrap_or(-1),
            })
            .collect();
        all.sort_unstable_by_key(|producer| producer.producer_id);
        all
    }
}

/// Last write of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ProducerLastWrite {
    /// Last offset of its last batch; `None` if only a marker is known.
    pub(crate) data_offset: Option<Offset>,
    pub epoch: ProducerEpoch,
}
