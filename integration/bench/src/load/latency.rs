//! Open-loop latency: records are due at fixed times, even if the broker falls behind. Latency counts from the time a record
//! is due until a consumer has it. The producer has `linger.ms=0`: it sends due records immediately, or once a request in
//! flight is answered. Each leader gets an equal share of the rate.

use std::collections::BTreeMap;
use std::io;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread::{self, Thread};
use std::time::{Duration, Instant};

use super::produce::{self, Produce, Tally};
use super::{Broker, Limit, Shown, ended, join, measure};
use crate::batch::{Compression, Values, first_value, front};
use crate::stats::Latencies;
use crate::topic::{Leader, Topic};
use crate::wire::{FetchShape, Fetcher, Idempotence, PATIENCE, ProduceFrame, Stream, check_produced, now_ms};

/// `max.in.flight.requests.per.connection` of Kafka's producer.
const IN_FLIGHT: usize = 5;
/// Maximum records per batch.
const BATCH_RECORDS_MAX: u64 = 2_048;
/// Warm-up time, which is not measured.
const LEAD_IN: Duration = Duration::from_secs(1);

/// Configuration of the load.
#[derive(Clone, Debug)]
pub struct Latency {
    /// Records per second.
    pub rate: u32,
    /// Size of a value.
    pub value_bytes: usize,
    /// Duration of the measurement, after [`LEAD_IN`].
    pub seconds: f64,
    /// Background load to another topic, in megabytes per second.
    pub background_mb_s: Option<f64>,
}

/// Times at which records are due.
#[derive(Clone, Copy, Debug)]
struct Schedule {
    start: Instant,
    rate: u32,
}

impl Schedule {
    fn due(&self, record: u64) -> Instant {
        self.start + Duration::from_nanos(record * 1_000_000_000 / u64::from(self.rate))
    }

    /// Number of records that are due.
    fn count(&self, now: Instant) -> u64 {
        let nanos = now.saturating_duration_since(self.start).as_nanos();
        u64::try_from(nanos * u128::from(self.rate) / 1_000_000_000).unwrap_or(u64::MAX) + 1
    }
}

impl Latency {
    /// Runs the load and measures the broker. `background` is the topic of the background load, if there is one.
    ///
    /// # Errors
    /// If the broker refuses a request, does not respond, or exits, or if a record does not arrive.
    pub fn run(&self, broker: &Broker, topic: &Topic, background: Option<&Topic>) -> io::Result<Shown> {
        let ends = topic.wait(&broker.bootstrap)?;
        let mut lanes = Vec::new();
        for leader in topic.leaders(&broker.bootstrap)? {
            let fetcher = Fetcher::new(topic, FetchShape::default(), ends.clone()).only(&leader.partitions);
            lanes.push((self.sender(&leader, topic)?, fetcher, Stream::open(&leader.address)?));
        }
        let others = match (background, self.background_mb_s) {
            (Some(topic), Some(rate)) => Produce { connections: 1, rate_mb_s: Some(rate), ..Produce::USUAL }
                .prepare(&broker.bootstrap, topic)?,
            _ => Vec::new(),
        };
        let whole = LEAD_IN + Duration::from_secs_f64(self.seconds);
        let limit = Limit::new(whole.as_secs_f64() + 2.0 * PATIENCE.as_secs_f64(), u64::MAX);
        measure(broker, || {
            thread::scope(|scope| {
                let others = (!others.is_empty()).then(|| scope.spawn(|| produce::run(others, &limit)));
                let shown = self.on_all_leaders(lanes, whole, &limit);
                limit.stop();
                if let Some(others) = others {
                    others
                        .join()
                        .unwrap_or_else(|_| Err(io::Error::other("the background load panicked")))?;
                }
                shown
            })
        })
    }

    fn on_all_leaders(&self, lanes: Vec<Lane>, whole: Duration, limit: &Limit) -> io::Result<Shown> {
        let count = u32::try_from(lanes.len()).map_err(io::Error::other)?;
        let start = Instant::now();
        let outcomes = thread::scope(|scope| {
            let threads = (0..).zip(lanes).map(|(at, lane)| {
                // The leaders take turns, as they do for one producer.
                let start = start + Duration::from_secs(1) * at / self.rate.max(1);
                let schedule = Schedule { start, rate: ((self.rate + at) / count).max(1) };
                scope.spawn(move || Self::foreground(lane, schedule, whole, limit))
            });
            join(threads.collect())
        })?;
        let mut sum = Outcome::default();
        for outcome in outcomes {
            sum.sent.add(outcome.sent);
            sum.end_to_end.append(outcome.end_to_end);
            sum.lag.append(outcome.lag);
        }
        Ok(Shown {
            value_bytes: sum.sent.records * self.value_bytes as u64,
            end_to_end: sum.end_to_end.percentiles(),
            lag: sum.lag.percentiles(),
            ..sum.sent.shown(whole)
        })
    }

    fn foreground(lane: Lane, schedule: Schedule, whole: Duration, limit: &Limit) -> io::Result<Outcome> {
        let (mut sender, mut fetcher, mut stream) = lane;
        let goal = AtomicU64::new(u64::MAX);
        let in_flight = AtomicUsize::new(0);
        let measured_from = u64::from(schedule.rate) * LEAD_IN.as_secs();
        let mut acks = sender.stream.second()?;
        thread::scope(|scope| {
            let (sent_at, sent) = channel();
            let consumer = scope.spawn(|| {
                let arrived = arrivals(&mut fetcher, &mut stream, schedule, measured_from, &goal, limit);
                // The producer stops if the consumer has failed.
                arrived.inspect_err(|_| limit.stop())
            });
            let (in_flight, sending) = (&in_flight, thread::current());
            let acknowledged = scope.spawn(move || {
                acknowledged(&mut acks, &sent, in_flight, &sending).inspect_err(|_| limit.stop())
            });
            let outcome = sender.run(schedule, whole, in_flight, sent_at, limit);
            if outcome.is_err() {
                limit.stop();
            }
            goal.store(outcome.as_ref().map_or(0, |outcome| outcome.sent.records), Ordering::Release);
            let acks = ended(acknowledged.join());
            let arrived = ended(consumer.join());
            let mut outcome = outcome?;
            (outcome.sent.ack, outcome.end_to_end) = (acks?, arrived?);
            Ok(outcome)
        })
    }

    /// Encodes batches of every size for every partition before the measurement.
    fn sender(&self, leader: &Leader, topic: &Topic) -> io::Result<SenderSide> {
        let bootstrap = &leader.address;
        let mut values = Values::new(1, self.value_bytes);
        let mut frames = BTreeMap::new();
        let mut records = 1;
        while records <= BATCH_RECORDS_MAX {
            let of_partition = |partition| {
                let count = usize::try_from(records).map_err(io::Error::other)?;
                let batch = values.batch(count, Compression::None, now_ms())?;
                ProduceFrame::new(topic.id, -1, &[(partition, batch)])
            };
            frames.insert(
                records,
                leader.partitions.iter().copied().map(of_partition).collect::<io::Result<_>>()?,
            );
            records += if records < 32 { 1 } else { records };
        }
        Ok(SenderSide {
            stream: Stream::open(bootstrap)?,
            frames,
            idempotence: Idempotence::new(bootstrap, topic.partitions)?,
        })
    }
}

/// Producer and consumer of one leader.
type Lane = (SenderSide, Fetcher, Stream);

struct SenderSide {
    stream: Stream,
    /// By number of records, then by partition.
    frames: BTreeMap<u64, Vec<ProduceFrame>>,
    idempotence: Idempotence,
}

#[derive(Default)]
struct Outcome {
    sent: Tally,
    end_to_end: Latencies,
    lag: Latencies,
}

impl SenderSide {
    fn run(
        &mut self,
        schedule: Schedule,
        whole: Duration,
        in_flight: &AtomicUsize,
        sent_at: Sender<Instant>,
        limit: &Limit,
    ) -> io::Result<Outcome> {
        let mut outcome = Outcome::default();
        let total = schedule.count(schedule.start + whole);
        let mut turn = 0;
        thread::sleep(schedule.start.saturating_duration_since(Instant::now()));
        while outcome.sent.records < total {
            if limit.is_over() {
                return Err(io::Error::other("the records could not be sent in time"));
            }
            let now = Instant::now();
            let waiting = schedule.count(now).min(total).saturating_sub(outcome.sent.records);
            if waiting == 0 {
                let due = schedule.due(outcome.sent.records);
                thread::sleep(due.saturating_duration_since(now));
                outcome.lag.push(due.elapsed());
                continue;
            }
            if in_flight.load(Ordering::Acquire) >= IN_FLIGHT {
                thread::park_timeout(Duration::from_millis(1));
                continue;
            }
            let Some((records, frames)) = self.frames.range_mut(..=waiting).next_back() else { continue };
            let partition = turn % frames.len();
            turn += 1;
            let frame = &mut frames[partition];
            frame.mark(&outcome.sent.records.to_be_bytes());
            in_flight.fetch_add(1, Ordering::AcqRel);
            if sent_at.send(Instant::now()).is_err() {
                return Err(io::Error::other("a batch was refused"));
            }
            let correlation_id = i32::try_from(outcome.sent.requests % 0xffff).unwrap_or(0);
            outcome.sent.requests += 1;
            outcome.sent.records += *records;
            outcome.sent.batch_bytes += frame.batch_bytes();
            self.stream.send(frame.next(correlation_id, Some(&mut self.idempotence)))?;
        }
        Ok(outcome)
    }
}

/// Receives the responses to the producer.
fn acknowledged(
    stream: &mut Stream,
    sent: &Receiver<Instant>,
    in_flight: &AtomicUsize,
    sender: &Thread,
) -> io::Result<Latencies> {
    let mut latencies = Latencies::default();
    for sent in sent {
        let (_, answer) = stream.receive()?;
        check_produced(answer)?;
        latencies.push(sent.elapsed());
        if in_flight.fetch_sub(1, Ordering::AcqRel) >= IN_FLIGHT {
            sender.unpark();
        }
    }
    Ok(latencies)
}

/// Consumes records and computes their latency. The first value of each batch has the number of its record.
fn arrivals(
    fetcher: &mut Fetcher,
    stream: &mut Stream,
    schedule: Schedule,
    measured_from: u64,
    goal: &AtomicU64,
    limit: &Limit,
) -> io::Result<Latencies> {
    let mut latencies = Latencies::default();
    let mut arrived = 0;
    while arrived < goal.load(Ordering::Acquire) {
        if limit.is_over() {
            return Err(io::Error::other("not every record has arrived"));
        }
        stream.send(fetcher.request(0)?)?;
        let (_, answer) = stream.receive()?;
        let now = Instant::now();
        fetcher.answer(answer, |_, batch| {
            let records = front(batch).map_or(0, |seen| u64::from(seen.records.cast_unsigned()));
            arrived += records;
            let mark = first_value(batch).and_then(|value| batch[value].first_chunk().copied());
            let first = mark.map_or(0, u64::from_be_bytes);
            for record in first.max(measured_from)..first + records {
                latencies.push(now.saturating_duration_since(schedule.due(record)));
            }
        })?;
    }
    Ok(latencies)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_are_due_at_the_given_rate() {
        let schedule = Schedule { start: Instant::now(), rate: 20_000 };
        assert_eq!(schedule.due(40_000) - schedule.start, Duration::from_secs(2));
        assert_eq!(schedule.count(schedule.start), 1);
        assert_eq!(schedule.count(schedule.due(7)), 8);
        assert_eq!(schedule.count(schedule.due(7) + Duration::from_micros(49)), 8);
    }
}
