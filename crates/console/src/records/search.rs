//! Runs a search over the partitions of a topic.

use std::collections::VecDeque;
use std::ops::Range;
use std::time::{Duration, Instant};

use super::field::{Codec, Detail, Row};
use super::filter::Filter;
use super::progress::{Progress, Ranges, Scanned, parse_ranges};
use super::reader::{FETCH_BYTES_MAX, Reader, unreadable};
use crate::error::{Error, Result};
use crate::query::topics::{Topic, offsets_at};
use crate::ui::format::some;
use crate::visit::Visit;
use klamm_base::types::{Offset, TimestampMs};
use klamm_security::acl::Operation;

/// Size of the first fetch in a partition, and of the smallest.
const FETCH_BYTES_MIN: i32 = 64 << 10;
/// Parameters of a search besides those of its [`Filter`].
const PARAMETERS: [&str; 4] = ["partition", "offset", "order", "ranges"];

/// What a request asks for.
#[derive(Clone, Debug)]
pub(crate) struct Wanted {
    pub(crate) filter: Filter,
    pub(crate) is_newest_first: bool,
    partition: Option<i32>,
    /// First offset in the order of the search.
    offset: Option<Offset>,
    /// What an earlier search has left.
    ranges: Option<Ranges>,
}

impl Wanted {
    /// `more` are the other parameters of the request.
    pub(crate) fn parse(visit: &Visit, topic: &Topic, more: &[&str]) -> Result<Self> {
        visit.require(Operation::Read, topic.resource())?;
        let form = &visit.form;
        form.only(&[&Filter::PARAMETERS[..], &PARAMETERS, more].concat())?;
        let invalid = || Error::invalid("ranges: expected PARTITION:START-END, separated by commas.");
        let ranges = form.get("ranges").map(|text| parse_ranges(text).ok_or_else(invalid)).transpose()?;
        let partition = form.number("partition")?;
        let mut named = partition.iter().chain(ranges.iter().flat_map(Ranges::keys));
        if let Some(unknown) =
            named.find(|id| usize::try_from(**id).map_or(true, |id| id >= topic.partitions.len()))
        {
            return Err(Error::invalid(format!("The topic has no partition {unknown}.")));
        }
        let offset: Option<Offset> = form.number("offset")?;
        if offset.is_some_and(Offset::is_negative) {
            return Err(Error::invalid("offset: expected 0 or more."));
        }
        Ok(Self {
            filter: Filter::parse(form, visit.now_ms())?,
            is_newest_first: form.choice("order", &["newest", "oldest"])? == "newest",
            partition,
            offset,
            ranges,
        })
    }

    /// True if new records can be among the results.
    pub(crate) fn has_open_end(&self) -> bool {
        self.is_newest_first
            && self.offset.is_none()
            && self.ranges.is_none()
            && self.filter.times.end == TimestampMs::MAX
    }

    /// The offsets to search, given the topic's, and those of the partitions that are unavailable.
    ///
    /// `until` does not narrow them: records with earlier timestamps may follow any offset.
    pub(crate) async fn ranges(&self, visit: &Visit, topic: &Topic) -> (Ranges, Ranges) {
        let since_ms = self.filter.times.start;
        let firsts = if since_ms > 0 {
            Some(offsets_at(visit, std::slice::from_ref(topic), since_ms, false).await)
        } else {
            None
        };
        let (mut ranges, mut unavailable) = (Ranges::new(), Ranges::new());
        for partition in &topic.partitions {
            let id = partition.partition;
            let given = self.ranges.as_ref().map_or(Some(0..Offset::MAX), |ranges| ranges.get(&id).cloned());
            let Some(mut range) = given.filter(|_| self.partition.is_none_or(|wanted| wanted == id)) else {
                continue;
            };
            let first = firsts.as_ref().map_or(Some(0), |firsts| firsts.get(&topic.key(id)).copied());
            let (Some(start), Some(end), Some(first)) = (partition.start_offset, partition.end_offset, first)
            else {
                unavailable.insert(id, range);
                continue;
            };
            match self.offset {
                Some(offset) if self.is_newest_first => range.end = range.end.min(offset.saturating_add(1)),
                Some(offset) => range.start = range.start.max(offset),
                None => {}
            }
            // -1 means that no record is as new.
            let start = range.start.max(start).max(if first < 0 { end } else { first }).min(end);
            ranges.insert(id, start..range.end.clamp(start, end));
        }
        (ranges, unavailable)
    }
}

/// Says which partitions a result lacks.
pub(crate) fn unavailable_text(partitions: impl IntoIterator<Item = i32>) -> String {
    format!("These partitions have no leader that responds, and were not read: {}.", some(partitions, 10))
}

/// Reads and filters the records of a topic.
pub(crate) struct Scanner {
    reader: Reader,
    codec: Codec,
    filter: Filter,
    /// Records whose contents could not be searched, although they seem to have a schema.
    pub(crate) undecoded: u64,
}

/// Result of one fetch.
pub(crate) struct Step {
    pub(crate) next: Offset,
    bytes: usize,
    times: Option<(TimestampMs, TimestampMs)>,
}

impl Scanner {
    pub(crate) fn new(visit: &Visit, topic: &Topic, filter: Filter) -> Self {
        let codec = Codec::new(&topic.name, visit.registry());
        Self { reader: Reader::new(&visit.cluster, topic), codec, filter, undecoded: 0 }
    }

    /// Fetches once from the start of the range, and passes on the matching records within it.
    pub(crate) async fn step(
        &mut self,
        (partition, range): (i32, Range<Offset>),
        (bytes, detail): (i32, Detail),
        found: &mut (dyn FnMut(Row) + Send),
    ) -> Result<Step> {
        let chunk = self.reader.read(partition, range.start, bytes).await.map_err(|failure| {
            let error = Error::from(failure);
            Error { message: format!("Cannot read partition {partition}: {}", error.message), ..error }
        })?;
        let mut step = Step { next: chunk.next, bytes: 0, times: None };
        for (batch, outcome) in
            chunk.batches.into_iter().take_while(|(batch, _)| batch.base_offset() < range.end)
        {
            step.bytes += batch.len();
            for record in batch.records().map_err(|error| unreadable(&error))? {
                let record = record.map_err(|error| unreadable(&error))?;
                if !range.contains(&record.offset) {
                    continue;
                }
                step.times = merged(step.times, Some((record.timestamp, record.timestamp)));
                let read = self.codec.read(record).await;
                if self.filter.reads_contents() {
                    if let Some(failure) = read.registry_failure() {
                        return Err(failure.clone().into());
                    }
                    self.undecoded += u64::from(matches!(read.value, Some(Err(_))));
                }
                if self.filter.accepts(&read) {
                    found(read.into_row(partition, outcome, detail));
                }
            }
        }
        Ok(step)
    }

    /// Reads windows until the search is complete or the time is over, and at least one. Returns true if it is complete.
    pub(crate) async fn advance(&mut self, progress: &mut Progress, time: Duration) -> Result<bool> {
        let (began, limit, is_newest_first) = (Instant::now(), progress.limit, progress.is_newest_first);
        while let Some((partition, window, estimate)) = progress.next() {
            let (mut scanned, mut rows, mut from) = (Scanned::default(), VecDeque::new(), window.start);
            let mut bytes =
                i32::try_from(estimate).unwrap_or(i32::MAX).clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX);
            let mut keep = |row| {
                rows.push_back(row);
                if rows.len() > limit + 1 {
                    _ = if is_newest_first { rows.pop_front() } else { rows.pop_back() };
                }
            };
            while from < window.end {
                let step = self.step((partition, from..window.end), (bytes, Detail::LIST), &mut keep).await?;
                (from, bytes) = (step.next, bytes.saturating_mul(4).min(FETCH_BYTES_MAX));
                (scanned.bytes, scanned.times) =
                    (scanned.bytes + step.bytes, merged(scanned.times, step.times));
            }
            progress.add(partition, &window, Scanned { rows: rows.into(), ..scanned });
            if began.elapsed() >= time {
                break;
            }
        }
        Ok(progress.next().is_none())
    }
}

type Times = Option<(TimestampMs, TimestampMs)>;

fn merged(one: Times, other: Times) -> Times {
    one.zip(other).map(|(one, other)| (one.0.min(other.0), one.1.max(other.1))).or(one).or(other)
}
