//! Samples a node's throughput and the lag of its groups for the console's charts.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, sleep};
use tokio_util::task::TaskTracker;

use crate::node::end_offsets::end_offsets;
use crate::node::lag::{self, Committed, LEADER_TIMEOUT_MS, Survey, records_behind};
use crate::node::{BrokerHandles, share_offsets};
use klamm_activity::history::{self, Lags};
use klamm_activity::traffic::per_second;
use klamm_activity::{SAMPLE_INTERVAL_MS, Sample};
use klamm_base::clock::{MonotonicClock as _, MonotonicMs};
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, Offset, TimestampMs, TopicPartition};
use klamm_metadata::Image;

/// Time for reading the committed offsets, and then again for the share groups. Both end before the next sample.
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of share groups that are read at once.
const CONCURRENT_SHARE_GROUPS: usize = 64;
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
            self.sample_lag(broker, at_ms, now_ms).await;
        }
        let image = broker.metadata.image();
        // No broker reports the groups of a partition without a leader.
        let offsets = image.topics.get(CONSUMER_OFFSETS_TOPIC);
        let lag = self.lag.filter(|_| !offsets.is_some_and(|topic| topic.has_offline_partition()));
        let brokers = image.brokers.values().filter(|one| !one.fenced).count();
        let sample =
            Sample { at_ms, records_in_per_second, bytes_in_per_second, bytes_out_per_second, lag, brokers };
        broker.activity.history.lock().add_sample(sample);
    }

    async fn sample_lag(&mut self, broker: &BrokerHandles, at_ms: TimestampMs, now_ms: MonotonicMs) {
        let image = broker.metadata.image();
        let survey = Survey::of(&broker.groups, &image, Instant::now() + READ_TIMEOUT).await;
        let mut positions = committed_positions(&survey, &image);
        let requests = AtomicUsize::new(survey.listed.len());
        let (shared, silent) = read_share_groups(broker, &survey, &requests).await;
        let pause_ms = requests.into_inner() * REQUEST_PAUSE_MS + positions.len() * OFFSET_PAUSE_MS;
        self.lag_due_ms = now_ms + super::count(pause_ms);
        positions.extend(shared);
        let mut lags = lags(broker, positions).await;
        self.lag = history::total(&lags).filter(|_| survey.has_all_offsets() && silent.is_empty());
        let mut history = broker.activity.history.lock();
        lags.extend(
            history.gaps(|group_id| silent.contains(group_id) || survey.misses(&broker.groups, group_id)),
        );
        history.add_lags(at_ms, lags);
    }
}

/// Position of a group in a partition; `None` if it could not be read.
type Position = (Arc<str>, TopicPartition, Option<Offset>);

fn committed_positions(survey: &Survey, image: &Image) -> Vec<Position> {
    let mut positions = Vec::new();
    for Committed { group_id, topics, .. } in &survey.committed {
        for topic in topics {
            let known = image.topics.get(&topic.topic);
            let exists = |partition| known.is_some_and(|known| known.partition(partition).is_some());
            for one in topic.partitions.iter().filter(|one| one.offset >= 0 && exists(one.partition)) {
                let of = TopicPartition { topic: Arc::clone(&topic.topic), partition: one.partition };
                positions.push((Arc::clone(group_id), of, Some(one.offset)));
            }
        }
    }
    positions
}

/// Returns the positions of the share groups, and the groups whose coordinators did not respond in time. Adds all
/// requests for partitions to `requests`, as those that time out cost the same.
async fn read_share_groups(
    broker: &BrokerHandles,
    survey: &Survey,
    requests: &AtomicUsize,
) -> (Vec<Position>, BTreeSet<Arc<str>>) {
    let shared = survey.listed.iter().filter(|group| group.group_type == "share");
    let mut silent: BTreeSet<_> = shared.map(|group| Arc::clone(&group.group_id)).collect();
    let asked = stream::iter(silent.clone())
        .map(|group_id| async move { Some((share_positions(broker, &group_id, requests).await?, group_id)) });
    let responses: Vec<_> =
        asked.buffer_unordered(CONCURRENT_SHARE_GROUPS).take_until(sleep(READ_TIMEOUT)).collect().await;
    let mut positions = Vec::new();
    for (of_group, group_id) in responses.into_iter().flatten() {
        silent.remove(&group_id);
        positions.extend(of_group);
    }
    (positions, silent)
}

async fn lags(broker: &BrokerHandles, positions: Vec<Position>) -> Lags {
    let read: BTreeSet<_> = positions.iter().map(|(_, of, _)| of.clone()).collect();
    let ends = end_offsets(broker, read.into_iter().collect(), LEADER_TIMEOUT_MS).await;
    let mut lags = Lags::new();
    for (group_id, of, position) in positions {
        let end = ends.get(&of).and_then(|end| end.ok());
        let behind = end.zip(position).map(|(end, position)| records_behind(end, position));
        let sum = lags.entry(group_id).or_default().entry(of.topic).or_insert(Some(0));
        *sum = sum.zip(behind).map(|(sum, behind)| sum.saturating_add(behind));
    }
    lags
}

async fn share_positions(
    broker: &BrokerHandles,
    group_id: &Arc<str>,
    requests: &AtomicUsize,
) -> Option<Vec<Position>> {
    let initialized = share_offsets::initialized(broker, group_id).await.ok()?;
    let mut all = Vec::new();
    for (id, indexes) in initialized {
        all.extend(indexes.into_iter().map(|index| (id, index)));
    }
    requests.fetch_add(all.len(), Ordering::Relaxed);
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
