//! Samples a node's throughput and the lag of its groups for the console's charts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout};
use tokio_util::task::TaskTracker;

use crate::node::end_offsets::end_offsets;
use crate::node::lag::{self, Committed, LEADER_TIMEOUT_MS, committed, records_behind};
use crate::node::{BrokerHandles, share_offsets};
use klamm_activity::history::{self, Lags};
use klamm_activity::traffic::per_second;
use klamm_activity::{SAMPLE_INTERVAL_MS, Sample};
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::types::{Offset, TimestampMs, TopicPartition};
use klamm_coordinator::group::any_group::GroupFilter;

/// Time for measuring the lag, which ends before the next sample.
const LAG_TIMEOUT: Duration = Duration::from_secs(3);
/// Pause between two measurements of the lag for each committed offset, and for each request to a coordinator. Both are
/// more than a hundred times the processing time.
const OFFSET_PAUSE_MS: usize = 1;
const REQUEST_PAUSE_MS: usize = 10;
/// Interval of the search for stuck groups on a node that nobody scrapes.
const STUCK_INTERVAL_MS: i64 = 20_000;

/// Samples until the node stops.
pub fn start(broker: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    tasks.spawn(broker.stopping.clone().run_until_cancelled_owned(run(Arc::clone(broker))));
}

async fn run(broker: Arc<BrokerHandles>) {
    let clock = &broker.clock;
    let mut sampler = Sampler::new(&broker);
    loop {
        // The margin keeps an early wakeup from sampling the same time twice.
        let now_ms = clock.now_ms();
        let at_ms = ((now_ms + 100) / SAMPLE_INTERVAL_MS + 1) * SAMPLE_INTERVAL_MS;
        clock.sleep_for(at_ms - now_ms).await;
        sampler.sample(&broker, at_ms).await;
        lag::look_for_stuck(&broker, STUCK_INTERVAL_MS).await;
    }
}

/// State carried from one sample to the next. Its times are on the monotonic clock.
pub struct Sampler {
    totals: [u64; 3],
    sampled_ms: MonotonicMs,
    lag: Option<i64>,
    lag_due_ms: MonotonicMs,
}

impl Sampler {
    pub fn new(broker: &BrokerHandles) -> Self {
        let now_ms = broker.clock.monotonic_ms();
        Self { totals: broker.activity.throughput(), sampled_ms: now_ms, lag: None, lag_due_ms: now_ms }
    }

    /// Adds the rates since the last sample to the node's history, and the lag if it is due.
    pub async fn sample(&mut self, broker: &BrokerHandles, at_ms: TimestampMs) {
        let (totals, now_ms) = (broker.activity.throughput(), broker.clock.monotonic_ms());
        let [records_in_per_second, bytes_in_per_second, bytes_out_per_second] =
            std::array::from_fn(|at| per_second(totals[at] - self.totals[at], now_ms - self.sampled_ms));
        (self.totals, self.sampled_ms) = (totals, now_ms);
        if now_ms >= self.lag_due_ms {
            let mut pause_ms = 0;
            let lags = timeout(LAG_TIMEOUT, lags(broker, &mut pause_ms)).await.ok().flatten();
            self.lag_due_ms = now_ms + super::count(pause_ms);
            self.lag = lags.as_ref().and_then(history::total);
            if let Some(lags) = lags {
                broker.activity.history.lock().add_lags(at_ms, lags);
            }
        }
        let sample =
            Sample { at_ms, records_in_per_second, bytes_in_per_second, bytes_out_per_second, lag: self.lag };
        broker.activity.history.lock().add_sample(sample);
    }
}

/// Position of a group in a partition; `None` if it could not be read.
type Position = (Arc<str>, TopicPartition, Option<Offset>);

/// Lags of the groups that this node coordinates; `None` if a coordinator does not respond. Adds the cost to `pause_ms`.
async fn lags(broker: &BrokerHandles, pause_ms: &mut usize) -> Option<Lags> {
    let listed = broker.groups.list(GroupFilter::default()).await.ok()?;
    *pause_ms += listed.len() * REQUEST_PAUSE_MS;
    let (shared, others): (Vec<_>, Vec<_>) =
        listed.into_iter().partition(|group| group.group_type == "share");
    let image = broker.metadata.image();
    let mut positions = Vec::<Position>::new();
    let fetched = committed(&broker.groups, Arc::clone(&image), &others, Instant::now() + LAG_TIMEOUT).await;
    if fetched.len() < others.len() {
        return None;
    }
    for Committed { group_id, topics, .. } in fetched {
        for topic in topics {
            let known = image.topics.get(&topic.topic);
            let exists = |partition| known.is_some_and(|known| known.partition(partition).is_some());
            for one in topic.partitions.iter().filter(|one| one.offset >= 0 && exists(one.partition)) {
                let of = TopicPartition { topic: Arc::clone(&topic.topic), partition: one.partition };
                positions.push((Arc::clone(&group_id), of, Some(one.offset)));
            }
        }
    }
    *pause_ms += positions.len() * OFFSET_PAUSE_MS;
    for group in shared {
        positions.extend(share_positions(broker, &group.group_id, pause_ms).await?);
    }
    let read: BTreeSet<_> = positions.iter().map(|(_, of, _)| of.clone()).collect();
    let ends = end_offsets(broker, read.into_iter().collect(), LEADER_TIMEOUT_MS).await;
    let mut lags = Lags::new();
    for (group_id, of, position) in positions {
        let end = ends.get(&of).and_then(|end| end.ok());
        let behind = end.zip(position).map(|(end, position)| records_behind(end, position));
        let sum = lags.entry(group_id).or_default().entry(of.topic).or_insert(Some(0));
        *sum = sum.zip(behind).map(|(sum, behind)| sum.saturating_add(behind));
    }
    Some(lags)
}

async fn share_positions(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    pause_ms: &mut usize,
) -> Option<Vec<Position>> {
    let initialized = share_offsets::initialized(broker, group_id).await.ok()?;
    let mut all = Vec::new();
    for (id, indexes) in initialized {
        all.extend(indexes.into_iter().map(|index| (id, index)));
    }
    *pause_ms += all.len() * REQUEST_PAUSE_MS;
    let summaries = share_offsets::summaries(broker, group_id, all.clone()).await;
    let image = broker.metadata.image();
    let position = |(id, partition)| {
        let of = TopicPartition { topic: Arc::clone(&image.topics.by_id(id)?.name), partition };
        let position = match summaries.get(&(id, partition)) {
            Some(summary) => Some(share_offsets::position(summary)?),
            None => None,
        };
        Some((Arc::clone(group_id), of, position))
    };
    Some(all.into_iter().filter_map(position).collect())
}
