//! Kafka's own clients, run by `kafka-producer-perf-test` and `kafka-consumer-perf-test`.

use std::ffi::OsStr;
use std::io::{self, Read as _};
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use super::{Broker, Shown, measure};
use crate::server::finished;
use crate::stats::Percentiles;
use crate::topic::Topic;

/// Time limit for a run.
const PATIENCE: Duration = Duration::from_secs(120);
/// Size of a value.
const VALUE_BYTES: u64 = 1_024;

/// Path and login of the tools.
#[derive(Clone, Copy, Debug)]
pub struct Tools<'a> {
    /// Path of `integration/peer/tool`.
    pub tool: &'a Path,
    /// Configuration of the clients, for a secured listener.
    pub command_config: Option<&'a Path>,
}

impl Tools<'_> {
    /// Produces this many records of 1,024 bytes with the defaults of Kafka's producer.
    ///
    /// # Errors
    /// If the tool fails or takes too long.
    pub fn produce(self, broker: &Broker, topic: &Topic, records: u64) -> io::Result<Shown> {
        let records_text = records.to_string();
        let arguments = [
            "kafka-producer-perf-test",
            "--bootstrap-server",
            &broker.bootstrap,
            "--topic",
            &topic.name,
            "--num-records",
            &records_text,
            "--record-size",
            "1024",
            "--throughput",
            "-1",
        ];
        measure(broker, || {
            let output = self.run(&arguments)?;
            let (records_per_s, ack) = of_producer(&output)
                .ok_or_else(|| io::Error::other(format!("unexpected output of the tool: {output}")))?;
            Ok(Shown { ack: Some(ack), ..shown(records, records_per_s) })
        })
    }

    /// Consumes this many records of 1,024 bytes with the defaults of Kafka's consumer. The rate excludes the time to join the
    /// group.
    ///
    /// # Errors
    /// If the tool fails or takes too long.
    pub fn consume(self, broker: &Broker, topic: &Topic, records: u64) -> io::Result<Shown> {
        let records_text = records.to_string();
        let arguments = [
            "kafka-consumer-perf-test",
            "--bootstrap-server",
            &broker.bootstrap,
            "--topic",
            &topic.name,
            "--num-records",
            &records_text,
        ];
        measure(broker, || {
            let output = self.run(&arguments)?;
            let records_per_s = of_consumer(&output, records)
                .ok_or_else(|| io::Error::other(format!("unexpected output of the tool: {output}")))?;
            Ok(shown(records, records_per_s))
        })
    }

    fn run(self, arguments: &[&str]) -> io::Result<String> {
        let login =
            self.command_config.iter().flat_map(|file| [OsStr::new("--command-config"), file.as_os_str()]);
        let mut child = Command::new(self.tool)
            .args(arguments)
            .args(login)
            // The optimizing compiler of a long-running client, not the fast one of the tools.
            .env("PEER_JVM", "-XX:+UseG1GC")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()?;
        let mut pipe = child.stdout.take().ok_or_else(|| io::Error::other("no output"))?;
        let reader = thread::spawn(move || {
            let mut output = String::new();
            pipe.read_to_string(&mut output).map(|_| output)
        });
        finished(&mut child, PATIENCE)?;
        super::ended(reader.join())
    }
}

#[expect(clippy::cast_precision_loss, reason = "counts of records are far below 2⁵³")]
fn shown(records: u64, records_per_s: f64) -> Shown {
    Shown {
        seconds: records as f64 / records_per_s,
        value_bytes: records * VALUE_BYTES,
        batch_bytes: records * VALUE_BYTES,
        records,
        ..Shown::default()
    }
}

/// Parses the last line: `N records sent, R records/sec (M MB/sec), … ms max latency, A ms 50th, B ms 95th, C ms 99th, D ms
/// 99.9th.`
fn of_producer(output: &str) -> Option<(f64, Percentiles)> {
    let line = output.lines().rfind(|line| line.contains("ms 99.9th"))?;
    let before =
        |unit: &str| -> Option<f64> { line.split(unit).next()?.rsplit([' ', ',']).next()?.parse().ok() };
    let percentiles = Percentiles {
        p50: before(" ms 50th")?,
        p99: before(" ms 99th")?,
        p999: before(" ms 99.9th")?,
        max: before(" ms max latency")?,
    };
    Some((before(" records/sec")?, percentiles))
}

/// Parses the line below the header, whose last column is the fetch rate in records per second. `None` if fewer than
/// `records` were consumed.
fn of_consumer(output: &str, records: u64) -> Option<f64> {
    let line = output.lines().rfind(|line| line.matches(", ").count() == 9 && line.starts_with("20"))?;
    line.split(", ").nth(4)?.parse().ok().filter(|consumed: &u64| *consumed >= records)?;
    line.rsplit(", ").next()?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_output_of_the_tools_is_parsed() {
        let producer = "100 records sent, 20.0 records/sec (0.02 MB/sec), 2.0 ms avg latency, 9.0 ms max latency.\n\
            300000 records sent, 98765.432100 records/sec (96.45 MB/sec), 12.30 ms avg latency, 345.00 ms max latency, \
            3 ms 50th, 40 ms 95th, 120 ms 99th, 300 ms 99.9th.\n";
        let expected = Percentiles { p50: 3.0, p99: 120.0, p999: 300.0, max: 345.0 };
        assert_eq!(of_producer(producer), Some((98_765.432_1, expected)));
        let consumer = "start.time, end.time, data.consumed.in.MB, MB.sec, data.consumed.in.nMsg, nMsg.sec, \
            rebalance.time.ms, fetch.time.ms, fetch.MB.sec, fetch.nMsg.sec\n\
            2026-11-22 09:00:00:123, 2026-11-22 09:00:05:456, 292.9688, 54.9, 300000, 56253.5, 3400, 1933, 151.5, 155199.2\n";
        assert_eq!(of_consumer(consumer, 300_000), Some(155_199.2));
        assert_eq!(of_consumer(consumer, 300_001), None);
        assert_eq!(of_consumer("WARNING: Exiting before consuming\n", 1), None);
    }
}
