//! The loops of `producer-perf-test` and `consumer-perf-test`.

mod payloads;
mod stats;

use std::collections::VecDeque;
use std::io::{self, Write as _};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use rand::SeedableRng as _;
use rand::rngs::SmallRng;
use tokio::sync::mpsc::UnboundedReceiver;
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;

use klamm_client::consumer::{ConsumedRecord, Consumer};
use klamm_client::failure::Failure;
use klamm_client::producer::{Delivery, Producer, ProducerRecord};
use klamm_command::Output;
pub use payloads::{KeyGenerator, Payloads};
use stats::Stats;

/// Limits of the records that are handed to the producer at once.
const BURST_BYTES: usize = 256 << 10;
const BURST_RECORDS: usize = 1_000;

/// Records to write, and their rate.
#[derive(Debug)]
pub struct Load {
    pub records: u64,
    /// Number of the first records, which the steady-state summary excludes.
    pub warmup_records: u64,
    /// Records per second; negative for no limit.
    pub throughput: f64,
    pub keys: KeyGenerator,
    pub payloads: Payloads,
    pub seed: u64,
    pub reporting_interval: Duration,
}

impl Load {
    /// Writes the records until `stopping` is cancelled, and prints their throughput and latency.
    pub fn run<'a>(
        &'a self,
        mut producer: Producer,
        mut deliveries: UnboundedReceiver<Delivery>,
        stopping: &'a CancellationToken,
        output: Output<'a>,
    ) -> BoxFuture<'a, Result<(), Failure>> {
        Box::pin(async move {
            let mut report = LoadReport {
                all: Stats::new(self.reporting_interval, false),
                steady: None,
                unreported_loss: None,
            };
            let mut random = SmallRng::seed_from_u64(self.seed);
            let mut burst = VecDeque::new();
            let start = Instant::now();

            let mut number = 0;
            let mut sent = Ok(());
            while number < self.records && sent.is_ok() && !stopping.is_cancelled() {
                if number == self.warmup_records && number > 0 {
                    report.steady = Some(Stats::new(self.reporting_interval, true));
                    report.all.is_silent = true;
                }
                number = self.generate(number, start, &mut random, &mut burst);

                let send = async {
                    producer.send_all(&mut burst).await?;
                    stopping.run_until_cancelled(throttle(start, number, self.throughput)).await;
                    Ok(())
                };
                sent = report.count_during(send, &mut deliveries, output).await?;
            }

            report.count_during(producer.flush(), &mut deliveries, output).await?;
            report.all.print_total(output)?;
            if let Some(steady) = report.steady {
                steady.print_total(output)?;
            }
            sent.and(report.unreported_loss.map_or(Ok(()), Err))
        })
    }

    /// Generates the record with this number, and further ones that are due. Returns the number of the next one.
    fn generate(
        &self,
        mut number: u64,
        start: Instant,
        random: &mut SmallRng,
        burst: &mut VecDeque<ProducerRecord>,
    ) -> u64 {
        let end = if number < self.warmup_records { self.warmup_records } else { self.records };
        let now = Instant::now();
        let mut bytes = 0;
        loop {
            let value = self.payloads.get(number, random);
            bytes += value.len();
            burst.push_back(ProducerRecord {
                key: self.keys.get(number, random),
                value: Some(value),
                ..ProducerRecord::default()
            });
            number += 1;

            let is_full = bytes >= BURST_BYTES || burst.len() >= BURST_RECORDS;
            if number == end || is_full || due_at(start, number, self.throughput).is_some_and(|due| due > now)
            {
                return number;
            }
        }
    }
}

/// Statistics of all records, and of those after the warm-up.
struct LoadReport {
    all: Stats,
    steady: Option<Stats>,
    /// Cause of a loss that could not be printed, and so must show in the exit code.
    unreported_loss: Option<Failure>,
}

impl LoadReport {
    /// Counts deliveries as they arrive, so that a wait for `work` is not part of their latency.
    async fn count_during<T>(
        &mut self,
        work: impl Future<Output = T>,
        deliveries: &mut UnboundedReceiver<Delivery>,
        output: Output<'_>,
    ) -> io::Result<T> {
        tokio::pin!(work);
        let outcome = loop {
            tokio::select! {
                biased;
                outcome = &mut work => break outcome,
                Some(delivery) = deliveries.recv() => self.count(delivery, output)?,
            }
        };

        while let Ok(delivery) = deliveries.try_recv() {
            self.count(delivery, output)?;
        }
        Ok(outcome)
    }

    fn count(&mut self, Delivery { records, result, .. }: Delivery, output: Output<'_>) -> io::Result<()> {
        if let Err(failure) = result {
            if writeln!(io::stderr(), "{} records were lost: {failure}", records.len()).is_err() {
                self.unreported_loss = Some(failure);
            }
            return Ok(());
        }

        let now = Instant::now();
        for sent in &records {
            self.all.record(now - sent.at, length(sent.value.as_ref()));
        }
        self.all.print_window(output)?;

        let Some(steady) = &mut self.steady else { return Ok(()) };
        // Records of the warm-up may still be in flight.
        let steady_since = steady.start();
        for sent in records.iter().filter(|sent| sent.at >= steady_since) {
            steady.record(now - sent.at, length(sent.value.as_ref()));
        }
        steady.print_window(output)
    }
}

/// The time at which so many records are due, at a rate per second; `None` for a negative rate, which is unlimited.
fn due_at(start: Instant, records: u64, throughput: f64) -> Option<Instant> {
    #[expect(clippy::cast_precision_loss, reason = "far from 2^52 records")]
    let elapsed = Duration::try_from_secs_f64(records as f64 / throughput).ok()?;
    start.checked_add(elapsed)
}

/// Waits until so many records are due, at a rate per second; a negative rate is unlimited.
pub async fn throttle(start: Instant, records: u64, throughput: f64) {
    // A timer takes up to a millisecond even for a time in the past.
    if let Some(due) = due_at(start, records, throughput).filter(|due| *due > Instant::now()) {
        sleep_until(due.into()).await;
    }
}

/// Number of records, and the size of their keys and values.
#[derive(Clone, Copy, Debug)]
pub struct RecordTally {
    pub records: u64,
    pub bytes: u64,
}

/// Counts a record and those after it that need no waiting, up to `limit` in all.
pub fn count_buffered(
    first: &ConsumedRecord,
    consumer: &mut Consumer,
    limit: u64,
) -> Result<RecordTally, Failure> {
    let size = |consumed: &ConsumedRecord| {
        length(consumed.record.key.as_ref()) + length(consumed.record.value.as_ref())
    };

    let mut tally = RecordTally { records: 1, bytes: size(first) };
    while tally.records < limit
        && let Some(consumed) = consumer.buffered()?
    {
        tally.records += 1;
        tally.bytes += size(&consumed);
    }
    Ok(tally)
}

fn length(bytes: Option<&Bytes>) -> u64 {
    bytes.map_or(0, |bytes| bytes.len() as u64)
}

#[cfg(test)]
mod tests {
    use klamm_client::producer::SentRecord;
    use tokio::sync::mpsc;
    use tokio::time::timeout;

    use super::*;

    /// Cancels its token when something is printed.
    struct WatchedOutput(CancellationToken);

    impl io::Write for WatchedOutput {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0.cancel();
            Ok(bytes.len())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_delivery_is_counted_during_the_pause_before_the_next_record() {
        let mut report =
            LoadReport { all: Stats::new(Duration::ZERO, false), steady: None, unreported_loss: None };
        let printed = CancellationToken::new();
        let mut output = WatchedOutput(printed.clone());
        let (sender, mut deliveries) = mpsc::unbounded_channel();
        let records = vec![SentRecord { key: None, value: None, tag: 0, at: Instant::now() }];
        sender
            .send(Delivery { partition: 0, records, result: Ok(0), is_rejected: false, invalid_index: None })
            .expect("the receiver exists");

        let pause = timeout(Duration::from_secs(1), printed.cancelled());
        let outcome = report.count_during(pause, &mut deliveries, &mut output).await;

        assert!(matches!(outcome, Ok(Ok(()))), "{outcome:?}");
    }

    fn burst_ends(load: &Load, start: Instant) -> Vec<u64> {
        let mut random = SmallRng::seed_from_u64(0);
        let mut ends = Vec::new();
        let mut number = 0;
        while number < load.records {
            number = load.generate(number, start, &mut random, &mut VecDeque::new());
            ends.push(number);
        }
        ends
    }

    #[test]
    fn a_burst_ends_at_its_limits_at_the_warm_up_and_before_records_that_are_not_due() {
        let small = || Load {
            records: 1_500,
            warmup_records: 0,
            throughput: -1.0,
            keys: KeyGenerator::None,
            payloads: Payloads::Numbers,
            seed: 0,
            reporting_interval: Duration::from_secs(5),
        };
        let now = Instant::now();

        assert_eq!(burst_ends(&small(), now), [1_000, 1_500]);
        assert_eq!(burst_ends(&Load { warmup_records: 7, ..small() }, now), [7, 1_007, 1_500]);
        assert_eq!(
            burst_ends(&Load { records: 5, payloads: Payloads::Random(100_000), ..small() }, now),
            [3, 5]
        );
        assert_eq!(burst_ends(&Load { records: 3, throughput: 1e-6, ..small() }, now), [1, 2, 3]);
    }
}
