//! Chooses the segments from which a lost partition is restored.

use std::ops::Range;

use super::segment::{Epochs, Segment};
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_metadata::recover::LEADER_EPOCHS_SKIPPED;

/// Returns the segment with which the restored log ends: the last one of the latest leader. After an unclean election
/// another one may end later, with records that the log no longer had.
pub fn newest(segments: &[Segment]) -> Option<&Segment> {
    segments.iter().max_by_key(|segment| (segment.last_epoch(), segment.end))
}

/// True if a restore or recovery lies between the last record of a segment and a later epoch.
pub fn predates_restore(segment: &Segment, later: LeaderEpoch) -> bool {
    segment.last_epoch().is_some_and(|epoch| later.saturating_sub(epoch) >= LEADER_EPOCHS_SKIPPED)
}

/// True if the log that ends with `newest` and has these epochs was given up for one with earlier epochs, as when a
/// backup is restored again: a segment with other records was copied later. `current` is the epoch in the snapshot.
pub fn is_abandoned(
    segments: &[Segment],
    newest: &Segment,
    epochs: &Epochs,
    log_start: Offset,
    current: LeaderEpoch,
) -> bool {
    let Some(epoch) = newest.last_epoch() else { return false };
    // Within one cluster the epochs decide, as the clocks of its brokers may differ.
    let is_of_other_cluster = |one: &Segment| epoch > current || predates_restore(one, epoch);
    let mut later = segments.iter().filter(|one| one.began_ms > newest.began_ms && one.end > log_start);
    later.any(|one| {
        one.last_epoch() < Some(epoch) && !one.matches(epochs, newest.end) && is_of_other_cluster(one)
    })
}

/// Returns overlapping segments with their last common offset, at which they must have the same batch. Equal epochs do
/// not prove that: a node that is started from an older copy of its directory reuses its epoch.
pub fn overlaps(segments: &[Segment]) -> Vec<(&Segment, &Segment, Offset)> {
    let mut sorted: Vec<&Segment> = segments.iter().collect();
    sorted.sort_by_key(|one| (one.start, one.end));
    let (mut furthest, mut pairs) = (None::<&Segment>, Vec::new());
    for one in sorted {
        let before = furthest.filter(|before| one.start < before.end);
        pairs.extend(before.map(|before| (before, one, before.end.min(one.end) - 1)));
        furthest = furthest.filter(|before| before.end > one.end).or(Some(one));
    }
    pairs
}

/// Offsets of a restored log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Extent {
    pub offsets: Range<Offset>,
    /// Offsets among those that no segment has. They stay part of the log, so that the segments before are not deleted.
    pub gaps: Vec<Range<Offset>>,
}

/// Returns the log that ends with `newest` and has these epochs. Records below `log_start` were deleted.
pub fn extent(segments: &[Segment], newest: &Segment, epochs: &Epochs, log_start: Offset) -> Extent {
    // The epochs begin at the log start of the time of the copy.
    let log_start = log_start.max(epochs.first().map_or(0, |(_, offset)| *offset));
    let is_own = |segment: &&Segment| segment.end > log_start && segment.matches(epochs, newest.end);
    let mut own: Vec<Range<Offset>> = segments.iter().filter(is_own).map(|one| one.start..one.end).collect();
    own.sort_unstable_by_key(|range| range.start);
    let start = own.first().map_or(log_start, |first| first.start.max(log_start));
    let mut extent = Extent { offsets: start..start, gaps: Vec::new() };
    for range in own {
        extent.gaps.extend(Some(extent.offsets.end..range.start).filter(|gap| !gap.is_empty()));
        extent.offsets.end = extent.offsets.end.max(range.end);
    }
    extent
}
