//! Progress of the moves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use indicatif::HumanBytes;
use kafka_protocol::messages::describe_log_dirs_request::DescribableLogDirTopic;

use crate::plan::Move;
use crate::report::say;
use crate::survey::sizes;
use klamm_base::types::NodeId;
use klamm_client::admin::nodes;
use klamm_client::cluster::Cluster;
use klamm_command::{join, progress};

const MEASURE_EVERY: Duration = Duration::from_secs(1);
/// Time without progress after which the user is told.
const STALLED_AFTER: Duration = Duration::from_secs(60);
/// Bytes that a move counts for in the bar besides its data, so that empty partitions advance it too.
const MOVE_BYTES: u64 = 1 << 20;

pub struct MoveProgress {
    bar: progress::CommandProgress,
    moves: u64,
    bytes: u64,
    finished_moves: u64,
    finished_bytes: u64,
    /// Bytes that the running moves have copied.
    copied: u64,
    /// Bytes that their new replicas lacked at the last measurement.
    lag: u64,
    measured: Instant,
    advanced: Instant,
}

impl MoveProgress {
    pub fn new(moves: &[Move]) -> Self {
        let bytes = moves.iter().map(Move::copied_bytes).sum();
        let moves = moves.len() as u64;
        let bar = progress::CommandProgress::new(bytes + moves * MOVE_BYTES);
        let now = Instant::now();
        Self {
            bar,
            moves,
            bytes,
            finished_moves: 0,
            finished_bytes: 0,
            copied: 0,
            lag: u64::MAX,
            measured: now,
            advanced: now,
        }
    }

    pub fn finished(&mut self, step: &Move) {
        self.finished_moves += 1;
        self.finished_bytes += step.copied_bytes();
        self.copied = self.copied.saturating_sub(step.copied_bytes());
        self.advanced = Instant::now();
    }

    pub async fn update(&mut self, cluster: &Cluster, running: &[Move], is_throttled: bool) {
        if self.measured.elapsed() >= MEASURE_EVERY {
            let (copied, lag) = measure(cluster, running).await;
            self.measured = Instant::now();
            if lag < self.lag {
                self.advanced = self.measured;
            }
            self.copied = copied;
            self.lag = lag;
        }
        if self.advanced.elapsed() >= STALLED_AFTER {
            self.advanced = Instant::now();
            self.bar.say(&stalled(running, is_throttled));
        }
        self.bar.show(self.finished_bytes + self.copied + self.finished_moves * MOVE_BYTES, &self.text());
    }

    pub fn end(self) {
        let text = self.text();
        drop(self.bar);
        say(&text);
    }

    fn text(&self) -> String {
        let copied = HumanBytes(self.finished_bytes + self.copied);
        let bytes = HumanBytes(self.bytes);
        format!("{} of {} partition(s) done, {copied} of {bytes} copied", self.finished_moves, self.moves)
    }
}

fn stalled(running: &[Move], is_throttled: bool) -> String {
    let receivers: BTreeSet<_> = running.iter().flat_map(Move::added).collect();
    let throttle = " If producers write faster than the throttle allows, run the command again with a higher --throttle.";
    format!(
        "The new replicas have not gained on their leaders for a minute. Look for errors in the log of broker(s) {}.{}",
        join(receivers, ", "),
        if is_throttled { throttle } else { "" }
    )
}

/// The planned bytes that the new replicas have, and the bytes that they lack now.
async fn measure(cluster: &Cluster, running: &[Move]) -> (u64, u64) {
    let mut partitions_by_broker: BTreeMap<NodeId, BTreeMap<&str, BTreeSet<i32>>> = BTreeMap::new();
    for step in running {
        for id in step.from.iter().copied().chain(step.added()) {
            partitions_by_broker
                .entry(id)
                .or_default()
                .entry(&step.id.topic)
                .or_default()
                .insert(step.id.partition);
        }
    }

    let mut replica_bytes = BTreeMap::new();
    for (id, topics) in partitions_by_broker {
        let topics = topics.into_iter().map(|(topic, partitions)| {
            DescribableLogDirTopic::default()
                .with_topic(klamm_client::text(topic).into())
                .with_partitions(partitions.into_iter().collect())
        });
        // The mover reports a broker that is down.
        let directories = nodes::log_dirs(cluster, id, Some(topics.collect())).await.unwrap_or_default();
        replica_bytes.extend(sizes(&directories).map(|(partition, bytes)| ((partition, id), bytes)));
    }

    let mut copied = 0;
    let mut lag = 0;
    for step in running {
        let size = |id: NodeId| replica_bytes.get(&(step.id.clone(), id)).copied().unwrap_or(0);
        let largest = step.from.iter().copied().map(size).max().unwrap_or(0);
        for bytes in step.added().map(size) {
            copied += bytes.min(step.bytes);
            lag += largest.saturating_sub(bytes);
        }
    }
    (copied, lag)
}
