//! One scrape: collects the state of all parts of the broker as metrics.
//!
//! A scrape takes about a second at most, even if writes stall or other nodes hang: that is the timeout of
//! coordinators, other brokers and reads, and what they do not report is left out. Everything else is read from memory.
//! A scrape can take longer if the disk hangs so badly that even writes to the page cache block.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use tokio::task::{JoinError, spawn_blocking};

use super::coordinators::{TransactionCounts, put_coordinators};
use super::groups::{self, GroupMetricsInput};
use super::process::{WorkerIdleTime, put_process};
use super::topics::{is_preferred, put_logs, put_topics};
use super::{MetricsExporter, count};
use crate::node::{BrokerHandles, problems};
use crate::quota::clients::QuotaUsage;
use crate::quota::{NodeQuotas, QuotaKind};
use klamm_activity::problems::ProblemKind;
use klamm_base::clock::ClockStanding;
use klamm_base::clock::MonotonicMs;
use klamm_base::metrics::{MetricsSnapshot, table};
use klamm_base::platform;
use klamm_base::types::NodeId;
use klamm_log::{LogManager, RemovalReason};
use klamm_metadata::{MetadataHandle, MetadataImage, MetadataStatus};
use klamm_quorum::RoleName;
use klamm_replication::manager::FollowerStatistics;
use klamm_storage::StoreUsage;

/// Results of the requests that a scrape makes.
struct ScrapeInputs {
    idle: WorkerIdleTime,
    groups: GroupMetricsInput,
    transactions: Option<TransactionCounts>,
}

/// Returns all metrics of this broker in Prometheus' text format.
///
/// # Errors
/// If the rendering task panicked.
pub async fn scrape(exporter: Arc<MetricsExporter>) -> Result<String, JoinError> {
    let idle = exporter.idleness.since_last();
    let broker = &exporter.broker;
    let (groups, transactions) = tokio::join!(groups::ask(broker), TransactionCounts::ask(broker));
    let collected = ScrapeInputs { idle, groups, transactions };
    // Rendering ten thousand partitions would block a worker thread.
    spawn_blocking(move || render_metrics(&exporter, &collected)).await
}

fn render_metrics(exporter: &MetricsExporter, collected: &ScrapeInputs) -> String {
    let broker = &exporter.broker;
    let samples = MetricsSnapshot::new();
    let image = broker.metadata.image();
    let now_ms = broker.clock.monotonic_ms();
    broker.metrics.run_upkeep();

    put_process(&samples, collected.idle);
    put_broker(&samples, exporter);
    put_cluster(&samples, &image, broker.node_id);
    put_quorum(&samples, &broker.metadata);
    put_metadata(&samples, &broker.metadata.status());
    put_problems(&samples, broker);

    // Dashboards count the brokers by these series, which Kafka's controllers lack.
    if broker.metadata.broker_config().roles().broker {
        samples.put(&table::BROKER_STATE, &[], exporter.progress.broker_state(broker));
        put_topics(&samples, &image, &broker.logs, broker.metadata.node_id());
        put_followers(&samples, &broker.replicas.followers());
        put_logs(&samples, &broker.logs.all());
    }

    put_cleaner(&samples, &broker.logs);
    put_removals(&samples, &broker.logs);
    let store = broker.logs.store();
    put_store(&samples, &store.usage(), store.has_lost_synced_writes());
    if let Ok(volume) = platform::volume(store.directory()) {
        samples.put_f64(&table::DISK_FREE_BYTES, &[], volume.free_bytes as f64);
        samples.put_f64(&table::DISK_SIZE_BYTES, &[], volume.total_bytes as f64);
    }

    put_quotas(&samples, &broker.quotas, now_ms);
    put_coordinators(broker, &samples, now_ms);
    collected.groups.put_on(&samples, broker);
    if let Some(transactions) = &collected.transactions {
        transactions.put_on(&samples);
    }
    let client_metrics = broker.telemetry.render(&samples, now_ms);
    broker.certificates.put_metrics(&samples);
    broker.shares.put_metrics(&samples);
    broker.share_state.put_metrics(&samples);

    if let Some(registry) = broker.schemas.started() {
        registry.put_metrics(&samples);
    }
    if let Some(at_ms) = image.last_backup_ms() {
        samples.put(&table::BACKUP_TIME, &[], at_ms / 1_000);
    } else if let Some(at_ms) = image.first_backup_attempt_ms() {
        samples.put(&table::BACKUP_ATTEMPT_TIME, &[], at_ms / 1_000);
    }
    if let Some(remote) = broker.remote.get() {
        remote.put_metrics(&samples);
    } else if let Ok(count @ 1..) = i64::try_from(problems::tiered_partitions(broker)) {
        samples.put(&table::REMOTE_FAILING, &[], count);
    }

    broker.metrics.render(&samples) + &client_metrics
}

fn put_problems(samples: &MetricsSnapshot, broker: &BrokerHandles) {
    let findings =
        [problems::of_node(broker, &|_, _| true), problems::of_cluster(broker, &|_, _| true)].concat();
    for kind in ProblemKind::ALL {
        let number = findings.iter().filter(|finding| finding.kind == *kind).count();
        samples.put(&table::PROBLEMS, &kind.labels(), count(number));
    }

    if let ClockStanding::Agreed { ahead_ms } | ClockStanding::Apart { ahead_ms } =
        broker.logs.clock().standing()
    {
        samples.put(&table::CLOCK_OFFSET, &[], ahead_ms / 1_000);
    }
}

fn put_broker(samples: &MetricsSnapshot, exporter: &MetricsExporter) {
    let broker = &exporter.broker;
    let is_offline = !broker.logs.store().health().borrow().is_sound();
    samples.put(&table::OFFLINE_LOG_DIRECTORY_COUNT, &[], is_offline.into());

    for (metric, number) in [
        (&table::LEADER_ELECTIONS, exporter.elections.total()),
        (&table::UNCLEAN_LEADER_ELECTIONS_TOTAL, exporter.elections.unclean_total()),
    ] {
        samples.put(metric, &[], i64::try_from(number).unwrap_or(i64::MAX));
    }

    if let Some(access) = &broker.access {
        samples.put(&table::AUTHORIZATION_DENIED, &[], access.denied());
        samples.put(&table::AUTHORIZER_DRY_RUN, &[], access.is_dry_run().into());
    }

    let (sessions, partitions, evicted) = broker.fetch_sessions.counts();
    for (metric, number) in [
        (&table::FETCH_SESSIONS, sessions),
        (&table::FETCH_SESSION_PARTITIONS, partitions),
        (&table::FETCH_SESSION_EVICTIONS_TOTAL, evicted),
    ] {
        samples.put(metric, &[], count(number));
    }
}

/// Reports the use of client quotas, under the names that the usual rules of the JMX exporter produce.
fn put_quotas(samples: &MetricsSnapshot, quotas: &NodeQuotas, now_ms: MonotonicMs) {
    for usage in quotas.clients.usages(now_ms) {
        put_quota_usage(samples, &usage);
    }

    if let Some(percents) = quotas.clients.exempt_percents(now_ms) {
        samples.put_f64(&table::QUOTA_EXEMPT_REQUEST_TIME, &[QuotaKind::Request.name()], percents);
    }
}

fn put_quota_usage(samples: &MetricsSnapshot, usage: &QuotaUsage) {
    let labels = [usage.kind.name(), &usage.user, &usage.client_id];
    let rate_metric = match usage.kind {
        QuotaKind::Produce | QuotaKind::Fetch => &table::QUOTA_BYTE_RATE,
        QuotaKind::Request => &table::QUOTA_REQUEST_TIME,
        QuotaKind::ControllerMutation => &table::QUOTA_MUTATION_RATE,
    };
    samples.put_f64(rate_metric, &labels, usage.rate);

    // These repeat the values with the kind in the name instead of a label.
    let metrics_of_kind = match usage.kind {
        QuotaKind::Produce => Some((&table::PRODUCE_BYTE_RATE, &table::PRODUCE_THROTTLE_TIME)),
        QuotaKind::Fetch => Some((&table::FETCH_BYTE_RATE, &table::FETCH_THROTTLE_TIME)),
        QuotaKind::Request => Some((&table::REQUEST_REQUEST_TIME, &table::REQUEST_THROTTLE_TIME)),
        QuotaKind::ControllerMutation => None,
    };
    if let Some((rate_metric, throttle_metric)) = metrics_of_kind {
        samples.put_f64(rate_metric, &labels[1..], usage.rate);
        if let Some(throttle_ms) = usage.throttle_ms {
            samples.put_f64(throttle_metric, &labels[1..], throttle_ms);
        }
    }

    if let Some(tokens) = usage.tokens {
        samples.put_f64(&table::QUOTA_TOKENS, &labels, tokens);
    }
    if let Some(throttle_ms) = usage.throttle_ms {
        samples.put_f64(&table::QUOTA_THROTTLE_TIME, &labels, throttle_ms);
    }
}

fn put_cluster(samples: &MetricsSnapshot, image: &MetadataImage, node_id: NodeId) {
    let unfenced = || image.brokers.values().filter(|broker| !broker.fenced);
    let active = unfenced().count();
    let partitions =
        || image.topics.iter().flat_map(|topic| topic.partitions().map(|(_, partition)| partition));
    let without_leader = partitions().filter(|partition| partition.serving_leader() < 0).count();
    let not_preferred = partitions().filter(|partition| !is_preferred(partition)).count();
    for (metric, value) in [
        (&table::GLOBAL_TOPIC_COUNT, image.topics.len()),
        (&table::GLOBAL_PARTITION_COUNT, image.topics.partition_count()),
        (&table::OFFLINE_PARTITIONS_COUNT, without_leader),
        (&table::PREFERRED_REPLICA_IMBALANCE_COUNT, not_preferred),
        (&table::ACTIVE_BROKER_COUNT, active),
        (&table::FENCED_BROKER_COUNT, image.brokers.len() - active),
        (&table::BROKERS, active),
    ] {
        samples.put(metric, &[], count(value));
    }

    // Each broker reports only itself, so that the cluster has one series for each, as with kafka_exporter.
    if let Some(broker) = unfenced().find(|broker| broker.id == node_id) {
        let address = broker
            .endpoints
            .first()
            .map(|endpoint| format!("{}:{}", endpoint.host, endpoint.port))
            .unwrap_or_default();
        samples.put(&table::BROKER_INFO, &[&broker.id.to_string(), &address], 1);
    }
}

fn put_quorum(samples: &MetricsSnapshot, metadata: &MetadataHandle) {
    // A quorum that is stopping does not respond.
    let Some(quorum) = metadata.quorum().status() else { return };
    let is_leader = quorum.role == RoleName::Leader;

    samples.put(&table::RAFT_CURRENT_STATE, &[quorum.role.as_str()], 1);
    // Without a majority no new epoch begins, so the quorum's state keeps a leader that is dead.
    let leader = if metadata.quorum().leaderless().is_some() { None } else { quorum.leader };
    samples.put(&table::RAFT_CURRENT_LEADER, &[], leader.unwrap_or(-1).into());
    samples.put(&table::RAFT_CURRENT_EPOCH, &[], quorum.epoch.into());
    // A leader has voted for itself.
    let voted = if is_leader { quorum.leader } else { quorum.voted };
    samples.put(&table::RAFT_CURRENT_VOTE, &[], voted.unwrap_or(-1).into());
    samples.put(&table::RAFT_HIGH_WATERMARK, &[], quorum.high_watermark.unwrap_or(-1));
    samples.put(&table::RAFT_LOG_END_OFFSET, &[], quorum.log_end);
    samples.put(&table::RAFT_NUMBER_OF_VOTERS, &[], i64::try_from(quorum.voters).unwrap_or(i64::MAX));

    let rates = metadata.quorum().rates();
    samples.put_f64(&table::RAFT_APPEND_RECORDS_RATE, &[], rates.appended_per_second);
    samples.put_f64(&table::RAFT_FETCH_RECORDS_RATE, &[], rates.fetched_per_second);
    let latencies = [
        (&table::RAFT_COMMIT_LATENCY_AVG, &table::RAFT_COMMIT_LATENCY_MAX, rates.commit),
        (&table::RAFT_ELECTION_LATENCY_AVG, &table::RAFT_ELECTION_LATENCY_MAX, rates.election),
    ];
    for (average, max, latency) in latencies {
        let Some(latency) = latency else { continue };
        samples.put_f64(average, &[], latency.average_ms);
        samples.put_f64(max, &[], latency.max_ms);
    }

    samples.put(&table::RAFT_LOG_END_EPOCH, &[], quorum.log_end_epoch.into());
    if let Some(observers) = quorum.observers {
        samples.put(&table::RAFT_NUMBER_OF_OBSERVERS, &[], count(observers));
        samples.put(&table::RAFT_UNCOMMITTED_VOTER_CHANGE, &[], quorum.is_voter_change_uncommitted.into());
    }

    let traffic = metadata.quorum().traffic();
    for (metric, total) in [
        (&table::RAFT_CHANNEL_INCOMING_BYTES, &traffic.bytes_in),
        (&table::RAFT_CHANNEL_OUTGOING_BYTES, &traffic.bytes_out),
        (&table::RAFT_CHANNEL_REQUESTS, &traffic.requests),
        (&table::RAFT_CHANNEL_RESPONSES, &traffic.responses),
    ] {
        samples.put(metric, &[], i64::try_from(total.load(Ordering::Relaxed)).unwrap_or(i64::MAX));
    }
}

/// Reports the position of this node in the metadata log, and its state as a controller.
fn put_metadata(samples: &MetricsSnapshot, status: &MetadataStatus) {
    for (metric, value) in [
        (&table::ACTIVE_CONTROLLER_COUNT, status.is_active.into()),
        (&table::NEW_ACTIVE_CONTROLLERS_COUNT, status.activations),
        (&table::METADATA_ERROR_COUNT, status.load_errors + status.apply_errors),
        (&table::LAST_APPLIED_RECORD_OFFSET, status.applied),
        (&table::LAST_APPLIED_RECORD_TIMESTAMP, status.applied_timestamp_ms),
        (&table::LAST_APPLIED_RECORD_LAG_MS, status.lag_ms),
        (&table::EVENT_QUEUE_TIME_MS, status.queue_ms),
        (&table::BROKER_LAST_APPLIED_RECORD_OFFSET, status.applied),
        (&table::BROKER_LAST_APPLIED_RECORD_LAG_MS, status.lag_ms),
        (&table::BROKER_METADATA_LOAD_ERRORS, status.load_errors),
        (&table::BROKER_METADATA_APPLY_ERRORS, status.apply_errors),
    ] {
        samples.put(metric, &[], value);
    }
    if let Some((age_ms, bytes)) = status.snapshot {
        samples.put(&table::SNAPSHOT_AGE_MS, &[], age_ms);
        samples.put(&table::SNAPSHOT_BYTES, &[], bytes);
    }
}

fn put_followers(samples: &MetricsSnapshot, followers: &FollowerStatistics) {
    for (topic, partition, lag) in &followers.lags {
        samples.put(&table::FETCHER_LAG, &[topic, &partition.to_string()], lag.unwrap_or(-1));
    }
    let max_lag = followers.lags.iter().filter_map(|(_, _, lag)| *lag).max().unwrap_or(0);
    samples.put(&table::FETCHER_MAX_LAG, &[], max_lag);
    let failed = i64::try_from(followers.failed).unwrap_or(i64::MAX);
    samples.put(&table::FETCHER_FAILED_PARTITIONS, &[], failed);
}

fn put_removals(samples: &MetricsSnapshot, logs: &LogManager) {
    let mut counts = logs.removals().counts();
    counts.entry(("local", RemovalReason::Retention)).or_default();
    for ((tier, reason), number) in counts {
        samples.put(&table::LOG_REMOVALS_TOTAL, &[tier, reason.name()], number);
    }

    samples.put(&table::LOG_STRAY_PARTITIONS, &[], count(logs.strays().len()));
    samples.put(&table::LOG_COMMITTED_TRUNCATIONS, &[], count(logs.committed_truncations()));
}

fn put_cleaner(samples: &MetricsSnapshot, logs: &LogManager) {
    let cleaner = logs.cleaner_metrics();
    for (metric, value) in [
        (&table::CLEANER_MAX_DIRTY_PERCENT, cleaner.max_dirty_percent),
        (&table::CLEANER_TIME_SINCE_LAST_RUN_MS, cleaner.since_last_run_ms),
        (&table::CLEANER_MAX_BUFFER_UTILIZATION_PERCENT, cleaner.max_buffer_utilization_percent),
        (&table::CLEANER_RECOPY_PERCENT, cleaner.recopy_percent),
        (&table::CLEANER_MAX_CLEAN_TIME_SECS, cleaner.max_clean_time_secs),
        (&table::CLEANER_MAX_COMPACTION_DELAY_SECS, cleaner.max_compaction_delay_secs),
        (&table::CLEANER_DEAD_THREAD_COUNT, 0),
    ] {
        samples.put(metric, &[], value);
    }

    let directory = logs.store().directory().display().to_string();
    samples.put(&table::CLEANER_UNCLEANABLE_PARTITIONS, &[&directory], cleaner.uncleanable_partitions);
    samples.put(&table::CLEANER_UNCLEANABLE_BYTES, &[&directory], cleaner.uncleanable_bytes);
}

/// Reports the disk use and the write stalls of the store.
fn put_store(samples: &MetricsSnapshot, usage: &StoreUsage, has_lost_synced_writes: bool) {
    for (metric, bytes) in [
        (&table::STORE_LIVE_BYTES, usage.live_bytes),
        (&table::STORE_GARBAGE_BYTES, usage.garbage_bytes),
        (&table::STORE_UNFLUSHED_BYTES, usage.unflushed_bytes),
        (&table::STORE_REWRITTEN_BYTES_TOTAL, usage.rewritten_bytes),
    ] {
        samples.put(metric, &[], i64::try_from(bytes).unwrap_or(i64::MAX));
    }
    samples.put_f64(&table::STORE_WRITE_STALL_SECONDS_TOTAL, &[], usage.write_stall.as_secs_f64());
    samples.put(&table::STORE_WRITE_STALLED, &[], usage.is_write_stalled.into());
    samples.put(&table::STORE_LOST_SYNCED_WRITES, &[], has_lost_synced_writes.into());
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn the_usage_of_the_store_is_reported() {
        let usage = StoreUsage {
            live_bytes: 5_000_000_000,
            garbage_bytes: 20,
            unflushed_bytes: 30,
            rewritten_bytes: 40,
            write_stall: Duration::from_millis(1_500),
            is_write_stalled: true,
        };
        let samples = MetricsSnapshot::new();
        put_store(&samples, &usage, false);
        let text = samples.render();
        let values: Vec<_> = text.lines().filter_map(|line| line.strip_prefix("kafka_log_store_")).collect();
        assert_eq!(
            values,
            [
                "garbage_bytes 20",
                "live_bytes 5000000000",
                "lost_synced_writes 0",
                "rewritten_bytes_total 40",
                "unflushed_bytes 30",
                "write_stall_seconds_total 1.5",
                "write_stalled 1",
            ]
        );
    }
}
