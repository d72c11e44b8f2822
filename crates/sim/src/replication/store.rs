//! Log, epochs and high watermark of a replica.

use super::producers::Record;
use crate::disk::Durable;
use crate::log::Log;
use klamm_base::error::ErrorCode;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_log::ReplicaFetch;
use klamm_replication::follower::FollowerLog;

/// Durable state of one partition.
#[derive(Clone, Debug, Default)]
pub(super) struct Store {
    pub(super) log: Log<Record>,
    /// Start offset of each epoch. The last one may have no records.
    epochs: Vec<(LeaderEpoch, Offset)>,
    pub(super) high_watermark: Offset,
}

#[derive(Clone, Debug)]
pub(super) enum Write {
    /// Start of a leader epoch.
    Begin(LeaderEpoch),
    /// Records with their epochs, and the high watermark at that time.
    Append(Vec<(LeaderEpoch, Record)>, Offset),
    Truncate(Offset),
    /// Log start offset that a retention policy or the leader has moved.
    DeleteBefore(LogStart),
    /// Empty log that starts at this offset.
    ResetTo(LogStart),
}

/// Log start offset with the digest of the committed records before it.
#[derive(Clone, Copy, Debug)]
pub(super) struct LogStart {
    pub(super) offset: Offset,
    pub(super) chain: u64,
}

impl Durable for Store {
    type Write = Write;

    fn apply(&mut self, write: &Write) {
        match write {
            Write::Begin(epoch) => self.assign(*epoch),
            Write::Append(records, high_watermark) => {
                for (epoch, value) in records {
                    self.assign(*epoch);
                    self.log.append(*epoch, *value);
                }
                self.high_watermark = self.high_watermark.max(*high_watermark);
            }
            Write::Truncate(end) => {
                self.log.truncate(*end);
                self.epochs.retain(|(_, start)| start < end);
                self.high_watermark = self.high_watermark.min(*end);
            }
            Write::DeleteBefore(LogStart { offset, .. }) => {
                self.log.delete_before(*offset);
                // The store writes both offsets in one record.
                self.high_watermark = self.high_watermark.max(*offset);
                let below = self.epochs.partition_point(|(_, start)| start <= offset);
                self.epochs.drain(..below.saturating_sub(1));
                if let Some((_, start)) = self.epochs.first_mut().filter(|(_, start)| start < offset) {
                    *start = *offset;
                }
            }
            Write::ResetTo(LogStart { offset, chain }) => {
                self.log.begin_at(*offset, 0, *chain);
                self.epochs.clear();
                self.high_watermark = *offset;
            }
        }
    }
}

impl Store {
    fn assign(&mut self, epoch: LeaderEpoch) {
        if self.latest().is_some_and(|latest| latest >= epoch) {
            return;
        }
        let start = self.log.end();
        self.epochs.retain(|(_, other)| *other < start);
        self.epochs.push((epoch, start));
    }

    fn latest(&self) -> Option<LeaderEpoch> {
        self.epochs.last().map(|(epoch, _)| *epoch)
    }

    fn end_offset_for_epoch(&self, epoch: LeaderEpoch) -> (LeaderEpoch, Offset) {
        if self.latest() == Some(epoch) {
            return (epoch, self.log.end());
        }
        let higher = self.epochs.partition_point(|(other, _)| *other <= epoch);
        let Some((_, end)) = self.epochs.get(higher) else { return (-1, -1) };
        let floor =
            higher.checked_sub(1).and_then(|at| self.epochs.get(at)).map_or(epoch, |(epoch, _)| *epoch);
        (floor, *end)
    }

    /// Compares the position of a follower with the log; returns the point of divergence, if there is one.
    pub(super) fn compare(&self, fetch: &ReplicaFetch) -> Result<Option<(LeaderEpoch, Offset)>, ErrorCode> {
        let end = self.log.end();
        if fetch.offset < self.log.start() {
            return Err(ErrorCode::OffsetOutOfRange);
        }
        if fetch.last_fetched_epoch >= 0 {
            match self.end_offset_for_epoch(fetch.last_fetched_epoch) {
                (-1, _) | (_, -1) => return Err(ErrorCode::OffsetOutOfRange),
                (epoch, end) if epoch < fetch.last_fetched_epoch || end < fetch.offset => {
                    return Ok(Some((epoch, end)));
                }
                _ => {}
            }
        }
        if fetch.offset > end { Err(ErrorCode::OffsetOutOfRange) } else { Ok(None) }
    }
}

impl FollowerLog for Store {
    fn log_start(&self) -> Offset {
        self.log.start()
    }

    fn log_end(&self) -> Offset {
        self.log.end()
    }

    fn high_watermark(&self) -> Offset {
        self.high_watermark
    }

    fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.latest()
    }

    fn epoch_end(&self, epoch: LeaderEpoch) -> Option<(LeaderEpoch, Offset)> {
        Some(self.end_offset_for_epoch(epoch)).filter(|(epoch, end)| *epoch >= 0 && *end >= 0)
    }
}
