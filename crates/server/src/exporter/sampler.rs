//! Samples a node's throughput and the lag of its groups for the console's charts.

use std::sync::Arc;

use tokio_util::task::TaskTracker;

use crate::node::BrokerHandles;
use crate::node::lag::{self, Effort};
use klamm_activity::history::{self, Lags};
use klamm_activity::positions::ROWS_AGE_MAX_MS;
use klamm_activity::traffic::per_second;
use klamm_activity::{SAMPLE_INTERVAL_MS, Sample};
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{CONSUMER_OFFSETS_TOPIC, TimestampMs};

/// Pause between two updates of the positions for each group and row, and for each request to a share coordinator. Both
/// are more than a hundred times the processing time.
const ROW_PAUSE_MS: usize = 1;
const REQUEST_PAUSE_MS: usize = 10;
const PAUSE_MAX_MS: i64 = ROWS_AGE_MAX_MS / 2;

/// Samples until the node stops.
pub fn start(broker: &Arc<BrokerHandles>, tasks: &TaskTracker) {
    tasks.spawn(broker.stopping.clone().run_until_cancelled_owned(run(Arc::clone(broker))));
}

async fn run(broker: Arc<BrokerHandles>) {
    let clock = &broker.clock;
    let mut sampler = ActivitySampler::new(&broker);
    loop {
        // The margin keeps an early wakeup from sampling the same time twice.
        let now_ms = clock.now_ms();
        let at_ms = ((now_ms + 100) / SAMPLE_INTERVAL_MS + 1) * SAMPLE_INTERVAL_MS;
        clock.sleep_for(at_ms - now_ms).await;
        sampler.sample(&broker, at_ms).await;
    }
}

/// State carried from one sample to the next. Its times are on the monotonic clock.
pub struct ActivitySampler {
    /// Records in, bytes in and bytes out at the last sample.
    totals: [u64; 3],
    sampled_ms: MonotonicMs,
    lag: Option<i64>,
    lag_due_ms: MonotonicMs,
}

impl ActivitySampler {
    pub fn new(broker: &BrokerHandles) -> Self {
        let now_ms = broker.clock.monotonic_ms();
        Self { totals: broker.activity.throughput(), sampled_ms: now_ms, lag: None, lag_due_ms: now_ms }
    }

    /// Adds the rates since the last sample to the node's history, and the lag if it is due.
    pub async fn sample(&mut self, broker: &BrokerHandles, at_ms: TimestampMs) {
        let totals = broker.activity.throughput();
        let now_ms = broker.clock.monotonic_ms();
        let [records_in_per_second, bytes_in_per_second, bytes_out_per_second] =
            std::array::from_fn(|index| {
                per_second(totals[index] - self.totals[index], now_ms - self.sampled_ms)
            });
        self.totals = totals;
        self.sampled_ms = now_ms;

        if now_ms >= self.lag_due_ms {
            self.sample_lag(broker, at_ms, now_ms).await;
        }

        // No broker reports the groups of a partition without a leader.
        let image = broker.metadata.image();
        let lacks_groups =
            image.topics.get(CONSUMER_OFFSETS_TOPIC).is_some_and(|topic| topic.has_offline_partition());
        let lag = if lacks_groups { None } else { self.lag };
        let brokers = image.brokers.values().filter(|node| !node.fenced).count();

        let sample =
            Sample { at_ms, records_in_per_second, bytes_in_per_second, bytes_out_per_second, lag, brokers };
        broker.activity.history.lock().add_sample(sample);
    }

    /// Adds the lag of each group to the history. The more work that was, the later the next one is due.
    async fn sample_lag(&mut self, broker: &BrokerHandles, at_ms: TimestampMs, now_ms: MonotonicMs) {
        let survey = lag::survey(broker, Effort::Sample).await;
        let mut lags = Lags::new();
        let mut row_count = survey.listed.len();
        for group in survey.groups(broker) {
            let group_lags = lags.entry(group.group.into()).or_default();
            for topic in &group.topics {
                row_count += topic.partitions.len();
                group_lags.insert(topic.topic.as_str().into(), topic.lag());
            }
        }

        let pause_ms = row_count * ROW_PAUSE_MS + survey.share_partitions * REQUEST_PAUSE_MS;
        self.lag_due_ms = now_ms + super::count(pause_ms).min(PAUSE_MAX_MS);
        self.lag = if survey.has_all_offsets() { history::total(&lags) } else { None };

        let mut history = broker.activity.history.lock();
        lags.extend(history.unknown_lags_of(|group_id| survey.could_not_read(broker, group_id)));
        history.add_lags(at_ms, lags);
    }
}
