//! Sums up which lines were written, so that a user can resume after a loss. Deterministic.

use std::collections::VecDeque;

use klamm_base::error::ErrorCode;
use klamm_client::failure::Failure;
use klamm_client::producer::Delivery;

/// Outcome of the lines that were sent. The tag of each record is its line number.
#[derive(Debug, Default)]
pub(super) struct LineOutcomes {
    last_line: u64,
    has_written: bool,
    /// All lines up to this one are written or skipped.
    done_up_to: u64,
    /// The same for each later line, as partitions respond in any order.
    is_done: VecDeque<bool>,
    /// The producer's buffer bounds their number, as the first loss ends the input.
    lost_lines: Vec<u64>,
    /// True if the broker may have stored lost lines, as after a timeout.
    is_uncertain: bool,
    /// Codes of the causes so far; `None` stands for all errors without one.
    cause_codes: Vec<Option<ErrorCode>>,
    /// Cause of a loss that could not be printed, and so must show in the exit code.
    pub(super) unreported_loss: Option<Failure>,
}

/// Cause of a loss.
#[derive(Debug)]
pub(super) struct LossCause {
    /// The line or the batch that has failed.
    pub place: String,
    pub failure: Failure,
}

impl LineOutcomes {
    /// Returns the cause of a loss, unless an earlier one had the same error code.
    pub(super) fn record(&mut self, delivery: Delivery) -> Option<LossCause> {
        let Delivery { records, result, is_rejected, invalid_index, .. } = delivery;
        self.last_line = self.last_line.max(records.last()?.tag);

        let Err(failure) = result else {
            self.has_written = true;
            for record in &records {
                self.mark_done(record.tag);
            }
            return None;
        };
        self.lost_lines.extend(records.iter().map(|record| record.tag));
        self.is_uncertain |= !is_rejected;

        if self.cause_codes.contains(&failure.code()) {
            return None;
        }
        self.cause_codes.push(failure.code());

        let place = match (invalid_index.and_then(|index| records.get(index)), records.as_slice()) {
            (Some(record), _) | (None, [record]) => format!("Line {}", record.tag),
            (None, _) => format!("Batch from line {}", records.first()?.tag),
        };
        Some(LossCause { place, failure })
    }

    /// Records that a line is written, or needs no record.
    pub(super) fn mark_done(&mut self, line: u64) {
        debug_assert!(line > self.done_up_to, "a line has two outcomes");
        let Ok(index) = usize::try_from(line - self.done_up_to - 1) else { return };
        if index >= self.is_done.len() {
            self.is_done.resize(index + 1, false);
        }
        self.is_done[index] = true;

        while self.is_done.pop_front_if(|is_done| *is_done).is_some() {
            self.done_up_to += 1;
        }
    }

    pub(super) fn has_loss(&self) -> bool {
        !self.lost_lines.is_empty()
    }

    /// Tells where to resume; `None` if no line is known to be written.
    pub(super) fn progress(&self) -> Option<String> {
        (self.done_up_to > 0).then(|| format!("The lines up to line {} were written.", self.done_up_to))
    }

    /// Describes the losses, if there are any. Every line that was sent must have its outcome.
    pub(super) fn loss_summary(&self) -> Option<String> {
        let ranges = ranges_of(self.lost_lines.clone());
        let first_line = ranges.first()?.0;
        let last_line = ranges.last()?.1;

        let subject = if first_line == last_line {
            format!("Line {first_line} was")
        } else if ranges.len() == 1 {
            format!("Lines {first_line} to {last_line} were")
        } else {
            format!("{} of the lines {first_line} to {last_line} were", self.lost_lines.len())
        };
        let outcome = if self.is_uncertain {
            "not acknowledged. Before you send a line again, check whether it was written."
        } else {
            "not written."
        };
        let mut paragraphs = vec![format!("{subject} {outcome}")];

        if ranges.len() > 1 {
            let texts: Vec<_> = ranges.iter().map(range_text).collect();
            paragraphs.push(format!("Their numbers: {}", texts.join(",")));
        }

        let are_others_earlier = ranges.len() == 1 && last_line == self.last_line;
        paragraphs.push(match (self.has_written, are_others_earlier) {
            (false, _) => "No later line was sent.".to_owned(),
            (true, true) => "The earlier lines were written, and no later one was sent.".to_owned(),
            (true, false) => format!(
                "The other lines up to line {} were written, and no later one was sent. With --sync, no line is sent \
                 after one has failed.",
                self.last_line
            ),
        });
        Some(paragraphs.join("\n"))
    }
}

/// Returns the first and the last number of each run of consecutive lines, in order.
fn ranges_of(mut lines: Vec<u64>) -> Vec<(u64, u64)> {
    lines.sort_unstable();
    lines.chunk_by(|line, next| line + 1 == *next).map(|run| (run[0], run[run.len() - 1])).collect()
}

fn range_text(&(first, last): &(u64, u64)) -> String {
    if first == last { first.to_string() } else { format!("{first}-{last}") }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use klamm_client::producer::SentRecord;

    use super::*;

    /// The lines of a batch, and "written", "rejected" (for its last line) or "expired".
    type Batch<'a> = (&'a [u64], &'a str);

    fn delivery((lines, outcome): Batch<'_>) -> Delivery {
        let record = |line: &u64| SentRecord { key: None, value: None, tag: *line, at: Instant::now() };
        let code = if outcome == "rejected" { ErrorCode::InvalidRecord } else { ErrorCode::RequestTimedOut };
        let failure = Failure::Refused { code, message: outcome.to_owned() };
        Delivery {
            partition: 0,
            records: lines.iter().map(record).collect(),
            result: if outcome == "written" { Ok(0) } else { Err(failure) },
            is_rejected: outcome == "rejected",
            invalid_index: (outcome == "rejected").then_some(lines.len() - 1),
        }
    }

    /// Returns the summary, which must not depend on the order of the deliveries.
    fn summary(batches: &[Batch<'_>]) -> Option<String> {
        let mut forwards = LineOutcomes::default();
        let mut backwards = LineOutcomes::default();
        for (batch, opposite) in batches.iter().zip(batches.iter().rev()) {
            forwards.record(delivery(*batch));
            backwards.record(delivery(*opposite));
        }

        assert_eq!(forwards.loss_summary(), backwards.loss_summary());
        forwards.loss_summary()
    }

    #[test]
    fn each_kind_of_cause_is_reported_once_with_its_line() {
        let mut outcomes = LineOutcomes::default();
        let batches: [Batch<'_>; 4] =
            [(&[1], "written"), (&[2, 3], "rejected"), (&[4], "rejected"), (&[5, 6], "expired")];

        let causes: Vec<_> = batches
            .into_iter()
            .filter_map(|batch| outcomes.record(delivery(batch)))
            .map(|LossCause { place, failure }| format!("{place}: {failure}"))
            .collect();

        assert_eq!(causes, ["Line 3: rejected", "Batch from line 5: expired"]);
    }

    #[test]
    fn written_lines_are_no_loss() {
        assert_eq!(summary(&[(&[1, 2], "written")]), None);
    }

    #[test]
    fn a_loss_at_the_end_is_one_range() {
        assert_eq!(
            summary(&[(&[1], "rejected")]).as_deref(),
            Some("Line 1 was not written.\nNo later line was sent.")
        );
        assert_eq!(
            summary(&[(&[1], "written"), (&[2, 3], "rejected"), (&[4], "rejected")]).as_deref(),
            Some(
                "Lines 2 to 4 were not written.\nThe earlier lines were written, and no later one was sent."
            )
        );
    }

    #[test]
    fn losses_between_written_lines_are_listed() {
        assert_eq!(
            summary(&[(&[1, 4], "written"), (&[2, 5], "expired"), (&[3], "rejected")]).as_deref(),
            Some(
                "3 of the lines 2 to 5 were not acknowledged. Before you send a line again, check whether it was \
                 written.\nTheir numbers: 2-3,5\nThe other lines up to line 5 were written, and no later one was sent. \
                 With --sync, no line is sent after one has failed."
            )
        );
    }

    #[test]
    fn progress_ends_before_the_first_line_without_an_outcome() {
        let mut outcomes = LineOutcomes::default();
        outcomes.record(delivery((&[2, 5], "written")));
        assert_eq!(outcomes.progress(), None);

        outcomes.record(delivery((&[1], "written")));
        // A blank line.
        outcomes.mark_done(3);
        assert_eq!(outcomes.progress().as_deref(), Some("The lines up to line 3 were written."));

        outcomes.record(delivery((&[4], "written")));
        assert_eq!(outcomes.progress().as_deref(), Some("The lines up to line 5 were written."));
    }
}
