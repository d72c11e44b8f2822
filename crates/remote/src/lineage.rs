//! Chooses the segments from which a lost partition is restored.

use std::ops::Range;

use super::segment::{Epochs, Segment};
use klamm_base::types::Offset;

/// Returns the segment with which the restored log ends: the last one of the latest leader. After an unclean election
/// another one may end later, with records that the log no longer had.
pub fn newest(segments: &[Segment]) -> Option<&Segment> {
    segments.iter().max_by_key(|segment| (segment.last_epoch(), segment.end))
}

/// Returns the offsets that can be read without a gap up to the end of `newest`, whose log has these epochs. Records
/// below `log_start` were deleted.
pub fn range(segments: &[Segment], newest: &Segment, epochs: &Epochs, log_start: Offset) -> Range<Offset> {
    let mut own: Vec<&Segment> =
        segments.iter().filter(|segment| segment.matches(epochs, newest.end)).collect();
    own.sort_unstable_by_key(|segment| std::cmp::Reverse(segment.end));
    let reached =
        own.into_iter().fold(
            newest.end,
            |start, segment| {
                if segment.end >= start { start.min(segment.start) } else { start }
            },
        );
    // The epochs begin at the log start of the time of the copy.
    let start = reached.max(log_start).max(epochs.first().map_or(0, |(_, offset)| *offset));
    start..newest.end.max(start)
}
