//! Computes how dirty a log is, and up to where it can be cleaned (Kafka's `LogCleanerManager` and
//! `LogToClean`).

use crate::settings::LogConfig;
use crate::state::Segment;
use klamm_base::types::{Offset, TimestampMs};

/// Properties of a log that matter for cleaning.
pub(super) struct CleanableLog<'a> {
    pub(super) log_start: Offset,
    pub(super) log_end: Offset,
    pub(super) last_stable: Offset,
    /// All segments in order. The last one is active.
    pub(super) segments: &'a [Segment],
    /// End of the last cleaning.
    pub(super) checkpoint: Option<Offset>,
    /// True if the disk is full. The rest of a segment then cannot become stable before its space is free.
    pub(super) is_disk_full: bool,
}

/// Expected result of cleaning a log.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct LogDirtiness {
    /// First offset whose key was not indexed yet.
    pub(super) first_dirty: Offset,
    /// End of the cleanable range: the start of a segment, or on a full disk the last stable offset.
    pub(super) first_uncleanable: Offset,
    pub(super) clean_bytes: u64,
    pub(super) cleanable_bytes: u64,
    /// Time since `max.compaction.lag.ms` required a cleaning, or 0.
    pub(super) delay_ms: i64,
}

impl LogDirtiness {
    pub(super) fn of(log: &CleanableLog<'_>, config: &LogConfig, now_ms: TimestampMs) -> Self {
        let first_dirty = match log.checkpoint {
            Some(offset) if (log.log_start..=log.log_end).contains(&offset) => offset,
            _ => log.log_start,
        };
        let active_base = log.segments.last().map_or(0, |segment| segment.base_offset);

        // Segments that were not cleaned yet, without the active one.
        let dirty = log.between(first_dirty, active_base);

        // The cleaning stops at a segment that is too new, at an open transaction, or at the active segment.
        let mut limit = active_base.min(log.last_stable);
        if let Some(segment) = first_too_new(dirty, config.min_compaction_lag_ms, now_ms) {
            limit = limit.min(segment.base_offset);
        }
        let limit = limit.max(first_dirty).min(active_base);
        let first_uncleanable = if log.is_disk_full { limit } else { log.floor(limit) };

        let cleanable = log.between(first_dirty.min(first_uncleanable), first_uncleanable);
        let clean_count = log.segments.partition_point(|segment| segment.base_offset < first_dirty);
        Self {
            first_dirty,
            first_uncleanable,
            clean_bytes: total_bytes(&log.segments[..clean_count]),
            cleanable_bytes: total_bytes(cleanable),
            delay_ms: compaction_delay_ms(dirty, config.max_compaction_lag_ms, now_ms),
        }
    }

    /// True if the active segment has to be closed without an append, for which a cleaning would otherwise wait: its records
    /// exceed `max.compaction.lag.ms`, or the disk is full and a cleaning is due with them.
    pub(super) fn needs_roll(log: &CleanableLog<'_>, config: &LogConfig, now_ms: TimestampMs) -> bool {
        let Some(active) = log.segments.last().filter(|active| active.size_bytes > 0) else { return false };
        // Records with old timestamps must not close a segment at every check.
        let since_ms = active.first_timestamp.max(active.created_ms);
        if now_ms.saturating_sub(since_ms) > config.max_compaction_lag_ms {
            return true;
        }
        if !log.is_disk_full {
            return false;
        }

        let segments = [log.segments, &[Segment::new(log.log_end, now_ms)]].concat();
        let rolled = Self::of(&CleanableLog { segments: &segments, ..*log }, config, now_ms);
        rolled.first_uncleanable > active.base_offset && rolled.is_due(config.min_cleanable_dirty_ratio)
    }

    /// Returns the dirty part of the bytes, from 0 to 1.
    #[expect(clippy::cast_precision_loss, reason = "a ratio")]
    pub(super) fn ratio(&self) -> f64 {
        match self.clean_bytes + self.cleanable_bytes {
            0 => 0.0,
            total => self.cleanable_bytes as f64 / total as f64,
        }
    }

    /// True if the topic's configuration requires a cleaning now.
    pub(super) fn is_due(&self, min_dirty_ratio: f64) -> bool {
        self.cleanable_bytes > 0 && (self.delay_ms > 0 || self.ratio() > min_dirty_ratio)
    }
}

/// Returns the first segment with a record that is younger than `min.compaction.lag.ms`.
fn first_too_new(segments: &[Segment], min_lag_ms: i64, now_ms: TimestampMs) -> Option<&Segment> {
    if min_lag_ms <= 0 {
        return None;
    }
    segments.iter().find(|segment| segment.largest_timestamp() > now_ms.saturating_sub(min_lag_ms))
}

/// Returns the time by which the oldest dirty segment exceeds `max.compaction.lag.ms`, or 0.
fn compaction_delay_ms(dirty: &[Segment], max_lag_ms: i64, now_ms: TimestampMs) -> i64 {
    let first_timestamps = dirty.iter().map(|segment| segment.first_timestamp);
    let Some(oldest_ms) = first_timestamps.filter(|timestamp| *timestamp > 0).min() else { return 0 };

    let due_until_ms = now_ms.saturating_sub(max_lag_ms.max(0));
    due_until_ms.saturating_sub(oldest_ms).max(0)
}

fn total_bytes(segments: &[Segment]) -> u64 {
    segments.iter().map(|segment| segment.size_bytes).sum()
}

impl CleanableLog<'_> {
    /// Returns the segments that hold offsets from `from` on and start below `to`.
    fn between(&self, from: Offset, to: Offset) -> &[Segment] {
        if from >= to {
            return &[];
        }
        let first = self.segments.partition_point(|segment| segment.base_offset <= from).saturating_sub(1);
        let end = self.segments.partition_point(|segment| segment.base_offset < to);
        self.segments.get(first..end).unwrap_or_default()
    }

    /// Returns the start of the segment that holds an offset.
    fn floor(&self, offset: Offset) -> Offset {
        let after = self.segments.partition_point(|segment| segment.base_offset <= offset);
        self.segments.get(after.saturating_sub(1)).map_or(0, |segment| segment.base_offset)
    }
}

/// Returns how many of the next segments become one: as many as fit into one by their sizes
/// (`Cleaner.groupSegmentsBySize`). Each segment comes with its end offset.
pub(super) fn group_length(segments: &[(Segment, Offset)], segment_bytes: u64) -> usize {
    let Some(((first, _), rest)) = segments.split_first() else { return 0 };

    let mut bytes = first.size_bytes;
    let mut length = 1;
    for (segment, end) in rest {
        // Kafka's offset index holds offsets relative to the segment, in 32 bits.
        let offsets_fit = segment.size_bytes == 0 || end - 1 - first.base_offset <= i64::from(i32::MAX);
        bytes = bytes.saturating_add(segment.size_bytes);
        if bytes > segment_bytes || !offsets_fit {
            break;
        }
        length += 1;
    }
    length
}

#[cfg(test)]
mod tests;
