//! Producers with several requests in flight, at full speed or at a given rate.

use std::borrow::Borrow;
use std::collections::VecDeque;
use std::io;
use std::thread;
use std::time::{Duration, Instant};

use super::{Broker, Limit, Shown, approximate, join, measure};
use crate::batch::{Compression, Values};
use crate::stats::Latencies;
use crate::topic::{Leader, Topic};
use crate::wire::{Idempotence, ProduceFrame, Stream, check_produced, now_ms};

/// Maximum request size: `max.request.size` of Kafka's producer.
const REQUEST_BYTES_MAX: usize = 1 << 20;
/// Size of the different frames of a connection, so that the same bytes are not repeated immediately.
const POOL_BYTES: usize = 8 << 20;
/// Size of a record without its value.
const RECORD_OVERHEAD: usize = 9;

/// Configuration of the producers.
#[derive(Clone, Copy, Debug)]
pub struct Produce {
    /// Number of producers. Each has its own connection to every leader, and writes to all partitions.
    pub connections: usize,
    /// Size of a value.
    pub value_bytes: usize,
    /// Size of a batch before compression.
    pub batch_bytes: usize,
    /// −1 means `all`.
    pub acks: i16,
    /// Uses a producer id and sequence numbers.
    pub idempotent: bool,
    /// Compression of the batches, which is done before the load starts.
    pub compression: Compression,
    /// `max.in.flight.requests.per.connection`.
    pub in_flight: usize,
    /// Rate of all producers together, in megabytes (10⁶) of values per second; `None` for full speed.
    pub rate_mb_s: Option<f64>,
}

impl Produce {
    /// The usual producer: batches of 64 KB, `acks=all`, idempotent.
    pub const USUAL: Self = Self {
        connections: 2,
        value_bytes: 1_024,
        batch_bytes: 65_536,
        acks: -1,
        idempotent: true,
        compression: Compression::None,
        in_flight: 5,
        rate_mb_s: None,
    };
}

/// A producer's connection and frames.
#[derive(Debug)]
pub struct Producer {
    stream: Stream,
    frames: Vec<ProduceFrame>,
    idempotence: Option<Idempotence>,
    value_bytes: u64,
    in_flight: usize,
    /// Seconds per byte of values; `None` for full speed.
    pace: Option<f64>,
}

/// Totals of acknowledged requests.
#[derive(Debug, Default)]
pub struct Tally {
    /// Bytes of values.
    pub value_bytes: u64,
    /// Bytes of batches.
    pub batch_bytes: u64,
    /// Records.
    pub records: u64,
    /// Requests.
    pub requests: u64,
    /// Time from request to response. At a given rate, it counts from the time at which the request was due.
    pub ack: Latencies,
}

impl Tally {
    /// Adds the totals of another producer.
    pub fn add(&mut self, other: Self) {
        self.value_bytes += other.value_bytes;
        self.batch_bytes += other.batch_bytes;
        self.records += other.records;
        self.requests += other.requests;
        self.ack.append(other.ack);
    }
}

impl Produce {
    /// Connects the producers and encodes their frames before the measurement.
    ///
    /// # Errors
    /// If the broker does not respond.
    pub fn prepare(&self, bootstrap: &str, topic: &Topic) -> io::Result<Vec<Producer>> {
        let leaders = topic.leaders(bootstrap)?;
        let all = (0..self.connections).flat_map(|_| &leaders);
        all.enumerate().map(|(number, leader)| self.producer(leader, topic, number)).collect()
    }

    fn producer(&self, leader: &Leader, topic: &Topic, number: usize) -> io::Result<Producer> {
        let bootstrap = &leader.address;
        let records = (self.batch_bytes / (self.value_bytes + RECORD_OVERHEAD)).max(1);
        let mut values = Values::new(number as u64, self.value_bytes);
        let mut frames = Vec::new();
        let mut bytes = 0;
        // Complete turns only, so that all partitions get the same share.
        while frames.is_empty() || bytes < POOL_BYTES / 2 {
            let mut batches = Vec::new();
            let mut request_bytes = 0;
            for &partition in &leader.partitions {
                let batch = values.batch(records, self.compression, now_ms())?;
                if request_bytes + batch.len() > REQUEST_BYTES_MAX && !batches.is_empty() {
                    frames.push(ProduceFrame::new(topic.id, self.acks, &std::mem::take(&mut batches))?);
                    request_bytes = 0;
                }
                request_bytes += batch.len();
                bytes += batch.len();
                batches.push((partition, batch));
            }
            frames.push(ProduceFrame::new(topic.id, self.acks, &batches)?);
        }
        let idempotence =
            if self.idempotent { Some(Idempotence::new(bootstrap, topic.partitions)?) } else { None };
        let share = approximate(leader.partitions.len() as u64) / f64::from(topic.partitions);
        Ok(Producer {
            stream: Stream::open(bootstrap)?,
            frames,
            idempotence,
            value_bytes: self.value_bytes as u64,
            in_flight: self.in_flight,
            pace: self.rate_mb_s.map(|rate| approximate(self.connections as u64) / (rate * share * 1e6)),
        })
    }

    /// Produces until the limit and measures the broker.
    ///
    /// # Errors
    /// If the broker refuses a batch, does not respond, or exits, or if the topic lacks acknowledged records.
    pub fn run<L: Borrow<Limit>>(
        &self,
        broker: &Broker,
        topic: &Topic,
        limit: impl FnOnce() -> L,
    ) -> io::Result<Shown> {
        let producers = self.prepare(&broker.bootstrap, topic)?;
        let before = topic.written(&broker.bootstrap)?;
        let shown = measure(broker, || {
            let start = Instant::now();
            let tally = run(producers, limit().borrow())?;
            Ok(tally.shown(start.elapsed()))
        })?;
        topic.verify(&broker.bootstrap, before + shown.records)?;
        Ok(shown)
    }
}

impl Tally {
    /// Converts the totals to the result of a load.
    #[must_use]
    pub fn shown(self, elapsed: Duration) -> Shown {
        Shown {
            seconds: elapsed.as_secs_f64(),
            value_bytes: self.value_bytes,
            batch_bytes: self.batch_bytes,
            records: self.records,
            requests: self.requests,
            ack: self.ack.percentiles(),
            ..Shown::default()
        }
    }
}

/// Runs the producers until the limit and until all requests are acknowledged.
///
/// # Errors
/// If the broker refuses a batch or does not respond.
pub fn run(producers: Vec<Producer>, limit: &Limit) -> io::Result<Tally> {
    let tallies = thread::scope(|scope| {
        join(producers.into_iter().map(|mut producer| scope.spawn(move || producer.run(limit))).collect())
    })?;
    let mut sum = Tally::default();
    tallies.into_iter().for_each(|tally| sum.add(tally));
    Ok(sum)
}

impl Producer {
    fn run(&mut self, limit: &Limit) -> io::Result<Tally> {
        let mut tally = Tally::default();
        let mut waiting: VecDeque<Instant> = VecDeque::with_capacity(self.in_flight);
        let count = self.frames.len();
        let mut turn = 0;
        let mut correlation_id = 0_i32;
        let mut due = Instant::now();
        let mut open = true;
        while open || !waiting.is_empty() {
            while open && waiting.len() < self.in_flight {
                // A response that stayed unread during the pause would count as late.
                if self.pace.is_some() && !waiting.is_empty() && due > Instant::now() {
                    break;
                }
                let frame = &mut self.frames[turn % count];
                turn += 1;
                let value_bytes = frame.records() * self.value_bytes;
                if !limit.take(value_bytes) {
                    open = false;
                    break;
                }
                let mut since = Instant::now();
                if let Some(pace) = self.pace {
                    since = due;
                    thread::sleep(due.saturating_duration_since(Instant::now()));
                    due += Duration::from_secs_f64(pace * approximate(value_bytes));
                }
                tally.value_bytes += value_bytes;
                tally.batch_bytes += frame.batch_bytes();
                tally.records += frame.records();
                waiting.push_back(since);
                self.stream.send(frame.next(correlation_id, self.idempotence.as_mut()))?;
                correlation_id = correlation_id.wrapping_add(1);
            }
            let Some(sent) = waiting.pop_front() else { continue };
            let (_, answer) = self.stream.receive()?;
            check_produced(answer)?;
            tally.ack.push(sent.elapsed());
            tally.requests += 1;
        }
        Ok(tally)
    }
}
