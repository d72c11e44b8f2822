//! Sums up which lines were written, so that a user can resume after a loss. Deterministic.

use klamm_client::failure::Failure;
use klamm_client::producer::Delivery;

/// Outcome of the lines that were sent. The tag of each record is its line number.
#[derive(Debug, Default)]
pub(super) struct LineOutcomes {
    last_line: u64,
    has_written: bool,
    lost: Option<LostLines>,
}

/// The lines of all batches that were not acknowledged.
#[derive(Debug)]
struct LostLines {
    first_line: u64,
    last_line: u64,
    count: u64,
    /// False if the broker may have stored some of them, as after a timeout.
    are_rejected: bool,
    /// Error of the batch with the first line. Later errors may only be its consequence.
    cause: Failure,
    /// The line for which the broker has rejected that batch, if it has named one.
    invalid_line: Option<u64>,
}

impl LineOutcomes {
    pub(super) fn record(&mut self, delivery: Delivery) {
        let Delivery { records, result, is_rejected, invalid_index, .. } = delivery;
        let (Some(first), Some(last)) = (records.first(), records.last()) else { return };
        self.last_line = self.last_line.max(last.tag);

        let Err(cause) = result else {
            self.has_written = true;
            return;
        };
        let batch = LostLines {
            first_line: first.tag,
            last_line: last.tag,
            count: records.len() as u64,
            are_rejected: is_rejected,
            cause,
            invalid_line: invalid_index.and_then(|index| records.get(index)).map(|record| record.tag),
        };
        self.lost = Some(match self.lost.take() {
            Some(lost) => lost.merge(batch),
            None => batch,
        });
    }

    /// Returns the cause of the first loss and a summary, which is final once every line has an outcome.
    pub(super) fn loss(&self) -> Option<(&Failure, String)> {
        let lost = self.lost.as_ref()?;
        let mut summary = lost.describe();

        let are_others_earlier = lost.is_contiguous() && lost.last_line == self.last_line;
        let others = match (self.has_written, are_others_earlier) {
            (false, _) => "No later line was sent.".to_owned(),
            (true, true) => "The earlier lines were written, and no later one was sent.".to_owned(),
            (true, false) => format!(
                "The other lines up to line {} were written, and no later one was sent. With --sync, no line is sent \
                 after one has failed.",
                self.last_line
            ),
        };
        summary.push('\n');
        summary.push_str(&others);
        Some((&lost.cause, summary))
    }
}

impl LostLines {
    fn merge(self, other: Self) -> Self {
        let last_line = self.last_line.max(other.last_line);
        let count = self.count + other.count;
        let are_rejected = self.are_rejected && other.are_rejected;

        let earlier = if self.first_line < other.first_line { self } else { other };
        Self { last_line, count, are_rejected, ..earlier }
    }

    fn is_contiguous(&self) -> bool {
        self.count == self.last_line - self.first_line + 1
    }

    fn describe(&self) -> String {
        let Self { first_line, last_line, count, .. } = self;
        let subject = if *count == 1 {
            format!("Line {first_line} was")
        } else if self.is_contiguous() {
            format!("Lines {first_line} to {last_line} were")
        } else {
            format!("{count} of the lines {first_line} to {last_line} were")
        };

        let outcome = if self.are_rejected {
            "not written."
        } else {
            "not acknowledged. Before you send a line again, check whether it was written."
        };
        match self.invalid_line {
            Some(line) if *count > 1 => {
                format!("The broker rejected line {line}, and with it the whole batch. {subject} {outcome}")
            }
            _ => format!("{subject} {outcome}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use klamm_client::producer::SentRecord;

    use super::*;

    /// The lines of a batch, and "written", "rejected" or "expired".
    type Batch<'a> = (&'a [u64], &'a str);

    fn delivery((lines, outcome): Batch<'_>) -> Delivery {
        let record = |line: &u64| SentRecord { key: None, value: None, tag: *line, at: Instant::now() };
        Delivery {
            partition: 0,
            records: lines.iter().map(record).collect(),
            result: if outcome == "written" { Ok(0) } else { Err(Failure::Failed(outcome.to_owned())) },
            is_rejected: outcome == "rejected",
            invalid_index: (outcome == "rejected").then_some(lines.len() - 1),
        }
    }

    /// Returns the error, which must not depend on the order of the deliveries.
    fn error(batches: &[Batch<'_>]) -> Option<String> {
        let error_in = |order: &mut dyn Iterator<Item = &Batch<'_>>| {
            let mut outcomes = LineOutcomes::default();
            order.for_each(|batch| outcomes.record(delivery(*batch)));
            outcomes.loss().map(|(cause, summary)| format!("{cause}\n{summary}"))
        };

        let error = error_in(&mut batches.iter());
        assert_eq!(error, error_in(&mut batches.iter().rev()));
        error
    }

    #[test]
    fn written_lines_are_no_loss() {
        assert_eq!(error(&[(&[1, 2], "written")]), None);
    }

    #[test]
    fn a_loss_at_the_end_is_named_exactly() {
        assert_eq!(
            error(&[(&[1], "rejected")]).as_deref(),
            Some("rejected\nLine 1 was not written.\nNo later line was sent.")
        );
        assert_eq!(
            error(&[(&[1], "written"), (&[2, 3], "rejected"), (&[4], "rejected")]).as_deref(),
            Some(
                "rejected\nThe broker rejected line 3, and with it the whole batch. Lines 2 to 4 were not written.\n\
                 The earlier lines were written, and no later one was sent."
            )
        );
    }

    #[test]
    fn losses_between_written_lines_are_counted() {
        assert_eq!(
            error(&[(&[1, 4], "written"), (&[2, 5], "expired"), (&[3], "rejected")]).as_deref(),
            Some(
                "expired\n3 of the lines 2 to 5 were not acknowledged. Before you send a line again, check whether it \
                 was written.\nThe other lines up to line 5 were written, and no later one was sent. With --sync, no \
                 line is sent after one has failed."
            )
        );
    }
}
