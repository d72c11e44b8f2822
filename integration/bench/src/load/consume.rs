//! Consumers that read all partitions and discard the records.

use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use super::produce::{self, Produce};
use super::{Broker, Limit, Shown, approximate, ended, join, measure};
use crate::batch::front;
use crate::topic::Topic;
use crate::wire::{FetchShape, Fetcher, Stream};

/// Time limit for consumers at the tail.
const PATIENCE_SECONDS: f64 = 90.0;

/// Totals of a consumer.
#[derive(Clone, Copy, Debug, Default)]
struct Read {
    records: u64,
    batch_bytes: u64,
    requests: u64,
}

impl Read {
    fn add(&mut self, other: Self) {
        self.records += other.records;
        self.batch_bytes += other.batch_bytes;
        self.requests += other.requests;
    }
}

/// Reads until the consumer has this many records or the limit is reached. `pause` gets the count before each request.
fn read(
    stream: &mut Stream,
    fetcher: &mut Fetcher,
    goal: &AtomicU64,
    limit: &Limit,
    pause: impl Fn(u64),
) -> io::Result<Read> {
    let mut sum = Read::default();
    while sum.records < goal.load(Ordering::Acquire) && !limit.is_over() {
        pause(sum.records);
        let request = fetcher.request(i32::try_from(sum.requests % 0xffff).unwrap_or(0))?;
        stream.send(request)?;
        let (_, answer) = stream.receive()?;
        sum.requests += 1;
        fetcher.answer(answer, |_, batch| {
            sum.batch_bytes += batch.len() as u64;
            sum.records += front(batch).map_or(0, |seen| u64::from(seen.records.cast_unsigned()));
        })?;
    }
    Ok(sum)
}

/// Reads a topic from start to end with several consumers, each of which reads everything.
///
/// # Errors
/// If the broker refuses a request, does not respond, or exits, or if the time limit is reached.
pub fn drain(
    broker: &Broker,
    topic: &Topic,
    value_bytes: usize,
    consumers: usize,
    limit: impl FnOnce() -> Limit,
) -> io::Result<Shown> {
    let ends = topic.wait(&broker.bootstrap)?;
    let starts = vec![0; ends.len()];
    let records: i64 = ends.iter().sum();
    let goal = AtomicU64::new(u64::try_from(records).unwrap_or(0));
    let shown = measure(broker, || {
        let limit = limit();
        let start = Instant::now();
        let reads = thread::scope(|scope| {
            let read_all = || {
                let mut stream = Stream::open(&broker.bootstrap)?;
                read(
                    &mut stream,
                    &mut Fetcher::new(topic, FetchShape::default(), starts.clone()),
                    &goal,
                    &limit,
                    |_| (),
                )
            };
            join((0..consumers).map(|_| scope.spawn(read_all)).collect())
        })?;
        Ok(shown(&reads, value_bytes, start))
    })?;
    if shown.records < goal.into_inner() * consumers as u64 {
        return Err(io::Error::other(format!("only {} records were read in time", shown.records)));
    }
    Ok(shown)
}

/// Consumers at the tail of a topic that is written meanwhile. Bytes are those of the consumers. The broker's CPU time
/// includes the producers.
///
/// # Errors
/// If the broker refuses a request, does not respond, or exits, or if a consumer misses acknowledged records.
pub fn tail(
    broker: &Broker,
    topic: &Topic,
    produce: &Produce,
    consumers: usize,
    limit: impl FnOnce() -> Limit,
) -> io::Result<Shown> {
    let ends = topic.wait(&broker.bootstrap)?;
    let producers = produce.prepare(&broker.bootstrap, topic)?;
    measure(broker, || {
        let limit = limit();
        // Consumers stop once they have read everything, which is after the producers. The limit only ends stuck ones.
        let patience = Limit::new(PATIENCE_SECONDS, u64::MAX);
        let goal = AtomicU64::new(u64::MAX);
        let start = Instant::now();
        thread::scope(|scope| {
            let consume = || {
                let mut stream = Stream::open(&broker.bootstrap)?;
                read(
                    &mut stream,
                    &mut Fetcher::new(topic, FetchShape::default(), ends.clone()),
                    &goal,
                    &patience,
                    |_| (),
                )
            };
            let consumers: Vec<_> = (0..consumers).map(|_| scope.spawn(consume)).collect();
            let produced = produce::run(producers, &limit);
            if produced.is_err() {
                patience.stop();
            }
            goal.store(produced.as_ref().map_or(0, |tally| tally.records), Ordering::Release);
            let reads = join(consumers);
            let produced = produced?;
            let reads = reads?;
            if reads.iter().any(|read| read.records < produced.records) {
                return Err(io::Error::other("a consumer has not read in time what was acknowledged"));
            }
            let mut shown = shown(&reads, produce.value_bytes, start);
            shown.ack = produced.ack.percentiles();
            Ok(shown)
        })
    })
}

/// Producers at a fixed rate, and a consumer that reads the new topic at that rate, `lag` later. Bytes are those of the
/// producers.
///
/// # Errors
/// If the broker refuses a request, does not respond, or exits, or if the consumer misses acknowledged records.
pub fn lagging(
    broker: &Broker,
    topic: &Topic,
    produce: &Produce,
    lag: Duration,
    limit: &Limit,
) -> io::Result<Shown> {
    let rate_mb_s = produce.rate_mb_s.ok_or_else(|| io::Error::other("a lagging consumer needs a rate"))?;
    let seconds_per_record = approximate(produce.value_bytes as u64) / (rate_mb_s * 1e6);
    let mut fetcher = Fetcher::new(topic, FetchShape::default(), topic.wait(&broker.bootstrap)?);
    let mut stream = Stream::open(&broker.bootstrap)?;
    let producers = produce.prepare(&broker.bootstrap, topic)?;
    measure(broker, || {
        let (goal, start) = (AtomicU64::new(u64::MAX), Instant::now());
        let pause = |records| {
            let due = start + lag + Duration::from_secs_f64(approximate(records) * seconds_per_record);
            thread::sleep(due.saturating_duration_since(Instant::now()));
        };
        thread::scope(|scope| {
            let consumer = scope
                .spawn(|| read(&mut stream, &mut fetcher, &goal, limit, pause).inspect_err(|_| limit.stop()));
            let produced = produce::run(producers, limit).map(|tally| tally.shown(start.elapsed()));
            goal.store(produced.as_ref().map_or(0, |shown| shown.records), Ordering::Release);
            let (read, produced) = (ended(consumer.join())?.records, produced?);
            if read != produced.records {
                return Err(io::Error::other(format!("{read} of {} records were read", produced.records)));
            }
            Ok(produced)
        })
    })
}

fn shown(reads: &[Read], value_bytes: usize, start: Instant) -> Shown {
    let mut sum = Read::default();
    reads.iter().for_each(|read| sum.add(*read));
    Shown {
        seconds: start.elapsed().as_secs_f64(),
        value_bytes: sum.records * value_bytes as u64,
        batch_bytes: sum.batch_bytes,
        records: sum.records,
        requests: sum.requests,
        ..Shown::default()
    }
}
