//! Workloads of gigabytes and minutes on one warmed-up node, whose retention runs every second.

use std::io;
use std::path::Path;
use std::sync::mpsc::{RecvTimeoutError, channel};
use std::thread;
use std::time::{Duration, Instant};

use super::figure::{Figure, Sample, sample};
use super::replicated::{complete, fill};
use super::run::{LOAD_SECONDS, Scale, limit};
use crate::load::consume::{drain, lagging};
use crate::load::produce::Produce;
use crate::load::{Broker, Limit, Shown, approximate, ended};
use crate::server::{Server, forget, sync, unnamed_file};
use crate::storage::watch::Watch;
use crate::topic::Topic;

/// Configuration of the brokers. With the defaults, retention would let the disk fill up for five minutes.
pub(super) const PROPERTIES: [&str; 3] = [
    "log.retention.check.interval.ms=1000",
    "log.initial.task.delay.ms=0",
    "log.segment.delete.delay.ms=1000",
];
const PARTITIONS: i32 = 12;
/// Megabytes that retention keeps of a topic.
const RETAINED_MB: u64 = 3_000;
/// Disk use at which a load fails. At full speed, Apache Kafka's deletions lag by more than 7 GB.
const DISK_BYTES_MAX: u64 = 20_000_000_000;
/// Megabytes that are written to measure the disk.
const DISK_PROBE_MB: u64 = 4_000;
/// Lowest speed of a load, in bytes per second, from which its time limit follows.
const SPEED_MIN: f64 = 20e6;
/// Pause between two looks at the disk use.
const POLL: Duration = Duration::from_millis(500);

/// Long load on one node.
#[derive(Clone, Copy, Debug)]
pub enum Sustained {
    /// Producers write at half the speed of the disk, and a consumer lags by a third of what retention keeps.
    Steady {
        /// Duration.
        seconds: f64,
    },
    /// Producers write at full speed.
    Flood {
        /// Megabytes of values.
        megabytes: u64,
    },
    /// A topic is read from disk, after much more was written to another.
    Old {
        /// Megabytes of values that are read.
        megabytes: u64,
        /// Megabytes of values that are newer.
        newer_megabytes: u64,
    },
}

/// Measures sequential writes with a final fsync, in megabytes per second.
pub(super) fn disk_speed(scratch: &Path, scale: Scale) -> io::Result<f64> {
    sync();
    let (bytes, start) = (scale.bytes(DISK_PROBE_MB), Instant::now());
    unnamed_file(scratch, bytes)?.sync_all()?;
    Ok(approximate(bytes) / 1e6 / start.elapsed().as_secs_f64())
}

/// Runs a workload once, on new topics with this name. `disk_mb_s` returns the speed of the disk.
pub(super) fn on_broker(
    (server, broker): (&Server, &Broker),
    load: Sustained,
    scale: Scale,
    name: &str,
    disk_mb_s: impl FnOnce() -> io::Result<f64>,
) -> io::Result<Sample> {
    let retained = scale.long_bytes(RETAINED_MB);
    match load {
        Sustained::Steady { seconds } => {
            let rate_mb_s = disk_mb_s()? / 2.0 * scale.size;
            // A shortened load still lasts for several checks of retention, which leave the consumer some seconds.
            let seconds = (seconds * scale.long).max(6.0);
            let retained = retained.max(whole(9.0 * rate_mb_s * 1e6));
            let lag = Duration::from_secs_f64(approximate(retained) / 3.0 / (rate_mb_s * 1e6));
            let produce = Produce { rate_mb_s: Some(rate_mb_s), ..Produce::USUAL };
            retaining((server, broker), name, (whole(rate_mb_s * 1e6 * seconds), retained), |topic, limit| {
                lagging(broker, topic, &produce, lag, limit)
            })
        }
        Sustained::Flood { megabytes } => {
            retaining((server, broker), name, (scale.long_bytes(megabytes), retained), |topic, limit| {
                Produce::USUAL.run(broker, topic, || limit)
            })
        }
        Sustained::Old { megabytes, newer_megabytes } => with_topic(broker, name, &[], |old| {
            fill(broker, old, Produce::USUAL, scale.long_bytes(megabytes))?;
            with_topic(broker, &format!("{name}-newer"), &[], |newer| {
                fill(broker, newer, Produce::USUAL, scale.long_bytes(newer_megabytes))?;
                forget(server.directory());
                Ok(sample(&drain(broker, old, Produce::USUAL.value_bytes, 1, || limit(u64::MAX))?))
            })
        }),
    }
}

#[expect(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a number of bytes")]
fn whole(bytes: f64) -> u64 {
    bytes as u64
}

fn with_topic(
    broker: &Broker,
    name: &str,
    configs: &[(&str, &str)],
    load: impl FnOnce(&Topic) -> io::Result<Sample>,
) -> io::Result<Sample> {
    let topic = Topic::create(&broker.bootstrap, name, PARTITIONS, configs)?;
    let sample = load(&topic);
    let deleted = topic.delete(&broker.bootstrap);
    sample.and_then(|sample| deleted.map(|()| sample))
}

/// Runs a load of `bytes` on a topic that retains `retained`, and stops it if the broker takes too much of the disk.
fn retaining(
    (server, broker): (&Server, &Broker),
    name: &str,
    (bytes, retained): (u64, u64),
    load: impl FnOnce(&Topic, &Limit) -> io::Result<Shown>,
) -> io::Result<Sample> {
    let of_partition = retained / u64::from(PARTITIONS.unsigned_abs());
    let (retention, segment) = (of_partition.to_string(), (of_partition / 2).max(1 << 20).to_string());
    with_topic(broker, name, &[("retention.bytes", &retention), ("segment.bytes", &segment)], |topic| {
        let watch = &Watch::new(server)?;
        let limit = &Limit::new(LOAD_SECONDS + approximate(bytes) / SPEED_MIN, bytes);
        let (running, done) = channel::<()>();
        let (shown, peak) = thread::scope(|scope| {
            let watcher = scope.spawn(move || {
                let mut peak = watch.disk_bytes();
                while done.recv_timeout(POLL) == Err(RecvTimeoutError::Timeout) {
                    peak = peak.max(watch.disk_bytes());
                    if peak > DISK_BYTES_MAX {
                        limit.stop();
                        return Err(io::Error::other(format!(
                            "the broker takes {peak} bytes of disk despite retention"
                        )));
                    }
                }
                Ok(peak)
            });
            let shown = load(topic, limit);
            drop(running);
            (shown, ended(watcher.join()))
        });
        let (peak, shown) = (peak?, shown?);
        complete(&shown, bytes)?;
        topic.verify(&broker.bootstrap, shown.records)?;
        topic.verify_retention(&broker.bootstrap)?;
        let mut sample = sample(&shown);
        sample.insert(Figure::PeakDisk, approximate(peak) / 1e9);
        Ok(sample)
    })
}
