//! Share fetch: reads several partitions, acquires their records, and waits if there are too few (Kafka's
//! `DelayedShareFetch`).
//!
//! Only one fetch at a time reads a share partition, so that no record is delivered to two members. Other fetches are
//! woken when it ends. A fetch that found too few records is woken when records are appended, released or timed out.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::future::OptionFuture;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::in_flight::{AcquireMode, AcquireRequest, Acquired, AcquiredRange, FetchedBatch};
use super::leader::{FetchLock, FetchLockResult, ShareGroupSettings, SharePartitionLeader};
use super::manager::SharePartitionManager;
use super::sessions::{ShareMember, TopicIdPartition};
use klamm_base::clock::MonotonicMs;
use klamm_base::error::{ApiError, ErrorCode};
use klamm_base::metrics::ShareGroupCounts;
use klamm_base::types::Offset;
use klamm_log::{
    BatchLease, LargeBatches, LargeRead, LeasedRead, LogRead, Partition, PartitionWatch, ReadBudget,
    ReadIsolation, ReadUpTo,
};
use klamm_protocol::batch::{BatchView, CONTROL_ABORT, control_key};

/// Partition to fetch from.
pub struct ShareTarget {
    pub id: TopicIdPartition,
    /// Log of the partition if this broker leads it.
    pub log: Result<Arc<Partition>, ErrorCode>,
}

/// Share fetch request of a member.
pub struct ShareFetch {
    pub member: ShareMember,
    pub mode: AcquireMode,
    /// Approximate number of records that are acquired and acknowledged as one batch.
    pub batch_size: i32,
    /// Maximum number of records.
    pub records_max: i32,
    /// Maximum number of bytes.
    pub bytes_max: usize,
    /// Size up to which the first batch may exceed that. A larger one needs a lease from `large_batches`.
    pub free_bytes: usize,
    pub large_batches: Arc<LargeBatches>,
    /// Minimum number of bytes, unless the wait time is over.
    pub bytes_min: usize,
    /// Maximum wait time in milliseconds.
    pub wait_ms_max: i64,
    /// Ends the wait early.
    pub interrupt: Option<CancellationToken>,
    /// Partitions in the order in which they are read.
    pub targets: Vec<ShareTarget>,
}

/// Result of a share fetch for one partition.
#[derive(Debug)]
pub struct ShareFetched {
    pub id: TopicIdPartition,
    pub error: Option<ApiError>,
    /// Record batches that contain the acquired records.
    pub records: Vec<Bytes>,
    /// Acquired records.
    pub acquired: Vec<AcquiredRange>,
    /// Memory of the records, if they are one large batch.
    pub lease: Option<Arc<BatchLease>>,
}

impl ShareFetched {
    fn error(id: TopicIdPartition, error: ApiError) -> Self {
        Self { id, error: Some(error), records: Vec::new(), acquired: Vec::new(), lease: None }
    }
}

/// Partition that the fetch can read now.
struct Readable<'a> {
    leader: &'a Arc<SharePartitionLeader>,
    _lock: FetchLock<'a>,
    offset: Offset,
    read: Option<Result<LogRead, ApiError>>,
    lease: Option<Arc<BatchLease>>,
}

impl Readable<'_> {
    /// Returns true if the read stopped before the last readable record.
    fn has_more(&self, settings: &ShareGroupSettings) -> bool {
        let Some(Ok(read)) = &self.read else { return false };
        let end = match settings.isolation {
            ReadIsolation::ReadUncommitted => read.offsets.high_watermark,
            ReadIsolation::ReadCommitted => read.offsets.last_stable,
        };
        let last_batch = read.batches.last().and_then(|piece| BatchView::all(piece).last()?.ok());
        last_batch.map_or(self.offset, |batch| batch.last_offset() + 1) < end
    }
}

/// Parameters of one attempt.
struct AttemptParameters<'a> {
    /// Wakes the fetch.
    notify: &'a Arc<Notify>,
    counts: &'a ShareGroupCounts,
    /// Start of the wait for a readable partition.
    since_ms: &'a mut MonotonicMs,
    is_last: bool,
}

/// Result of one attempt.
enum ShareFetchAttempt {
    Done(Vec<ShareFetched>),
    /// There are too few records.
    Wait,
}

impl SharePartitionManager {
    /// Fetches records. Leaves out partitions without records and errors.
    pub async fn fetch(&self, fetch: ShareFetch) -> Vec<ShareFetched> {
        let settings = self.settings(&fetch.member.group_id);
        let mut failed = Vec::new();
        let mut leaders = Vec::new();
        for target in &fetch.targets {
            match &target.log {
                Ok(log) => leaders.push(self.leader_for(&fetch.member.group_id, log)),
                Err(code) => failed.push(ShareFetched::error(target.id, (*code).into())),
            }
        }
        if leaders.is_empty() || fetch.records_max <= 0 || fetch.bytes_max == 0 {
            return failed;
        }
        let mut fetched = self.fetch_or_wait(&fetch, leaders, &settings, &mut failed).await;
        fetched.append(&mut failed);
        fetched
    }

    async fn fetch_or_wait(
        &self,
        fetch: &ShareFetch,
        mut leaders: Vec<Arc<SharePartitionLeader>>,
        settings: &ShareGroupSettings,
        failed: &mut Vec<ShareFetched>,
    ) -> Vec<ShareFetched> {
        let clock = &self.shared.clock;
        let notify = Arc::new(Notify::new());
        let watch = Arc::new(PartitionWatch::default());

        let deadline = clock.monotonic_ms() + fetch.wait_ms_max.max(0);
        let mut deadline = std::pin::pin!(clock.sleep_until(deadline));
        let mut is_last = fetch.wait_ms_max <= 0;
        let mut is_watching = false;

        let counts = self.shared.metrics.group(&fetch.member.group_id);
        let mut since_ms = clock.monotonic_ms();

        loop {
            for leader in leaders.iter_mut().filter(|leader| leader.is_outdated()) {
                *leader = self.leader_for(&fetch.member.group_id, &Arc::clone(&leader.log));
                leader.watch(&notify);
            }

            let parameters =
                AttemptParameters { notify: &notify, counts: &counts, since_ms: &mut since_ms, is_last };
            if let ShareFetchAttempt::Done(fetched) =
                self.attempt(fetch, &mut leaders, settings, failed, parameters).await
            {
                return fetched;
            }
            if is_last || leaders.is_empty() {
                return Vec::new();
            }

            if !is_watching {
                is_watching = true;
                for (number, leader) in (0..).zip(&leaders) {
                    leader.watch(&notify);
                    leader.log.watch(&watch, number);
                }
                // Tries again, because changes since the last attempt were not notified.
                continue;
            }

            tokio::select! {
                () = notify.notified() => {}
                () = watch.changed(1) => drop(watch.take()),
                () = &mut deadline => {
                    is_last = true;
                    self.shared.metrics.expired();
                }
                () = self.shared.stopping.cancelled() => is_last = true,
                Some(()) = OptionFuture::from(fetch.interrupt.as_ref().map(CancellationToken::cancelled)) => {
                    is_last = true;
                }
            }
        }
    }

    /// Reads available partitions. Acquires the records if there are enough, or if this is the last attempt.
    async fn attempt(
        &self,
        fetch: &ShareFetch,
        leaders: &mut Vec<Arc<SharePartitionLeader>>,
        settings: &ShareGroupSettings,
        failed: &mut Vec<ShareFetched>,
        AttemptParameters { notify, counts, since_ms, is_last }: AttemptParameters<'_>,
    ) -> ShareFetchAttempt {
        let mut readable = Vec::with_capacity(leaders.len());
        let mut closed = Vec::new();
        for leader in &*leaders {
            match leader.try_lock_fetch(notify, &settings.limits) {
                FetchLockResult::Locked(lock, offset) => {
                    readable.push(Readable { leader, _lock: lock, offset, read: None, lease: None })
                }
                FetchLockResult::NotNow => {}
                FetchLockResult::Closed(error) => closed.push((Arc::clone(leader), error)),
            }
        }

        if is_last || !readable.is_empty() {
            let now_ms = self.shared.clock.monotonic_ms();
            counts.acquired(now_ms - std::mem::replace(since_ms, now_ms));
        }

        let bytes = self.read(&mut readable, fetch, settings).await;
        let has_error = readable.iter().any(|readable| matches!(readable.read, Some(Err(_))));
        // Waiting adds nothing to a partition that has more than its share of the response.
        let is_truncated = || readable.iter().any(|readable| readable.has_more(settings));
        let has_bytes = !readable.is_empty() && (bytes >= fetch.bytes_min || (bytes > 0 && is_truncated()));
        let is_enough = is_last || has_error || has_bytes;

        let fetched = if is_enough {
            counts.fetched(readable.len(), fetch.targets.len());
            deliver(fetch, &readable, settings)
        } else {
            Vec::new()
        };
        drop(readable);

        for (leader, error) in closed {
            self.forget(&leader, error.code);
            failed.push(ShareFetched::error((leader.key.topic_id, leader.key.partition), error));
            leaders.retain(|other| !Arc::ptr_eq(other, &leader));
        }
        if is_enough { ShareFetchAttempt::Done(fetched) } else { ShareFetchAttempt::Wait }
    }

    /// Reads the partitions, with about the same number of bytes for each.
    async fn read(
        &self,
        readable: &mut [Readable<'_>],
        fetch: &ShareFetch,
        settings: &ShareGroupSettings,
    ) -> usize {
        let share = fetch.bytes_max / readable.len().max(1);
        let mut first_share = fetch.bytes_max - share * readable.len().saturating_sub(1);
        let upto = settings.read_up_to();
        let mut bytes = 0;
        let mut may_lease = true;
        for partition in readable {
            let bytes_max = std::mem::replace(&mut first_share, share);
            let budget =
                ReadBudget::with_first_batch(bytes_max, if bytes == 0 { fetch.free_bytes } else { 0 });
            let read = self.read_log(&partition.leader.log, partition.offset, budget, upto).await;
            bytes += read.as_ref().map_or(0, LogRead::len);
            partition.read = Some(read);
            if bytes > 0 || !may_lease || !partition.has_more(settings) {
                continue;
            }

            let budget = ReadBudget::with_first_batch(bytes_max, usize::MAX);
            let large_read = LargeRead {
                offset: partition.offset,
                budget,
                upto,
                free_bytes: fetch.free_bytes,
                leased_bytes: 0,
            };
            match fetch.large_batches.read(&partition.leader.log, large_read).await {
                Ok(Some(LeasedRead { read, lease })) => {
                    bytes += read.len();
                    partition.read = Some(Ok(read));
                    partition.lease = lease;
                }
                Ok(None) => may_lease = false,
                Err(error) => partition.read = Some(Err(error)),
            }
        }
        bytes
    }

    async fn read_log(
        &self,
        log: &Arc<Partition>,
        offset: Offset,
        budget: ReadBudget,
        upto: ReadUpTo,
    ) -> Result<LogRead, ApiError> {
        if let Some(read) = log.read_memory_within(offset, budget, upto)? {
            return Ok(read);
        }

        // The semaphore is never closed.
        let _lock = self.store_reads.acquire().await.ok();
        let log = Arc::clone(log);
        let blocking = tokio::task::spawn_blocking(move || log.read_within(offset, budget, upto));
        blocking.await.unwrap_or_else(|_| Err(ErrorCode::KafkaStorageError.into()))
    }
}

/// Acquires the records that were read.
fn deliver(
    fetch: &ShareFetch,
    readable: &[Readable<'_>],
    settings: &ShareGroupSettings,
) -> Vec<ShareFetched> {
    let mut records_left = i64::from(fetch.records_max);
    let mut fetched = Vec::with_capacity(readable.len());
    for partition in readable {
        let id = (partition.leader.key.topic_id, partition.leader.key.partition);
        let read = match &partition.read {
            Some(Ok(read)) => read,
            // Retention deleted the records. The next fetch starts at the new log start offset.
            Some(Err(error)) if error.code == ErrorCode::OffsetOutOfRange => {
                partition.leader.log_start_moved();
                fetched.push(ShareFetched {
                    id,
                    error: None,
                    records: Vec::new(),
                    acquired: Vec::new(),
                    lease: None,
                });
                continue;
            }
            Some(Err(error)) => {
                fetched.push(ShareFetched::error(id, error.clone()));
                continue;
            }
            None => continue,
        };

        let batches = fetched_batches(&read.batches);
        let views: Vec<FetchedBatch> = batches.iter().map(|(batch, _)| *batch).collect();
        let request = AcquireRequest {
            member: &fetch.member.member_id,
            mode: fetch.mode,
            batch_size: fetch.batch_size,
            records_max: i32::try_from(records_left.max(0)).unwrap_or(i32::MAX),
            fetch_offset: partition.offset,
        };
        let acquired = if records_left > 0 {
            let aborted =
                read.aborted.as_deref().filter(|_| settings.isolation == ReadIsolation::ReadCommitted);
            partition.leader.acquire(&request, &views, aborted, &settings.limits)
        } else {
            Acquired::default()
        };
        records_left -= acquired.records;

        let records = slice(&batches, &acquired);
        let lease = partition.lease.clone().filter(|_| !records.is_empty());
        fetched.push(ShareFetched { id, error: None, records, acquired: acquired.ranges, lease });
    }
    fetched
}

/// Splits the data into batches, until the first invalid one.
fn fetched_batches(pieces: &[Bytes]) -> Vec<(FetchedBatch, Bytes)> {
    let mut batches = Vec::new();
    for piece in pieces {
        for batch in BatchView::all(piece).map_while(Result::ok) {
            let is_control = batch.is_control();
            let view = FetchedBatch {
                base_offset: batch.base_offset(),
                last_offset: batch.last_offset(),
                producer_id: batch.producer_id(),
                is_transactional: batch.is_transactional(),
                is_abort_marker: is_control && is_abort_marker(&batch),
                is_control,
            };
            batches.push((view, batch.into_bytes()));
        }
    }
    batches
}

fn is_abort_marker(batch: &BatchView) -> bool {
    let record = batch.records().ok().and_then(|mut records| records.next()?.ok());
    record.is_some_and(|record| record.key.as_deref() == Some(&control_key(CONTROL_ABORT)[..]))
}

/// Returns the batches that contain the acquired records.
fn slice(batches: &[(FetchedBatch, Bytes)], acquired: &Acquired) -> Vec<Bytes> {
    let (Some(first), Some(last)) = (acquired.ranges.first(), acquired.ranges.last()) else {
        return Vec::new();
    };
    let within = |batch: &FetchedBatch| batch.last_offset >= first.first && batch.base_offset <= last.last;
    batches.iter().filter(|(batch, _)| within(batch)).map(|(_, bytes)| bytes.clone()).collect()
}
