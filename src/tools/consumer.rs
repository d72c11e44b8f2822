//! Consumer of the tools: reads partitions that it is given, or that it gets as a member of a group.
//!
//! [`fetcher`] reads ahead from the leaders, [`member`] is the part in the group: it joins, sends heartbeats and commits
//! offsets, also while the tool waits for whoever reads its output.

mod assignor;
mod fetcher;
mod member;

use std::sync::Arc;
use std::sync::atomic::{AtomicI32, AtomicI64, Ordering};
use std::time::Duration;

use regex::Regex;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

use super::client_config::{Properties, flag, number};
use super::cluster::Cluster;
use super::failure::{Failure, check};
use super::offsets::{EARLIEST, LATEST, list_offsets};
use crate::config::key::ConfigError;
use crate::log::batch::RecordView;
use crate::types::{Offset, TimestampMs, TopicPartition};
use fetcher::Fetched;
use member::Member;

/// Responses that are read ahead.
const RESPONSES_AHEAD: usize = 2;

/// Settings of a consumer, with the names and defaults of Kafka's.
#[derive(Clone, Debug)]
pub(super) struct ConsumerConfig {
    reads_committed: bool,
    partition_bytes_max: i32,
    fetch_bytes_max: i32,
    fetch_bytes_min: i32,
    fetch_wait_max_ms: i32,
    /// Timestamp for ListOffsets where there is no committed offset; `None` makes it an error.
    reset: Option<TimestampMs>,
    commits: bool,
    commit_interval: Duration,
    session_timeout_ms: i32,
    poll_interval_max_ms: i32,
    heartbeat_interval: Duration,
    instance_id: Option<String>,
    /// True for `group.protocol=consumer` (KIP-848).
    uses_consumer_protocol: bool,
}

impl ConsumerConfig {
    pub(super) fn new(properties: &Properties) -> Result<Self, Failure> {
        let ms = |name, default| {
            Ok::<_, Failure>(Duration::from_millis(number(properties, name)?.unwrap_or(default)))
        };
        let int = |name, default| Ok::<_, Failure>(number(properties, name)?.unwrap_or(default));
        let isolation = properties.get("isolation.level").map_or("read_uncommitted", String::as_str);
        let reset = match properties.get("auto.offset.reset").map_or("latest", |reset| reset.trim()) {
            "earliest" => Some(EARLIEST),
            "latest" => Some(LATEST),
            "none" => None,
            other => {
                return Err(ConfigError(format!(
                    "auto.offset.reset={other}: write earliest, latest or none"
                ))
                .into());
            }
        };
        if !matches!(isolation, "read_uncommitted" | "read_committed") {
            let text = format!("isolation.level={isolation}: write read_committed or read_uncommitted");
            return Err(ConfigError(text).into());
        }
        Ok(Self {
            reads_committed: isolation == "read_committed",
            partition_bytes_max: int("max.partition.fetch.bytes", 1 << 20)?,
            fetch_bytes_max: int("fetch.max.bytes", 50 << 20)?,
            fetch_bytes_min: int("fetch.min.bytes", 1)?,
            fetch_wait_max_ms: int("fetch.max.wait.ms", 500)?,
            reset,
            commits: flag(properties, "enable.auto.commit", true),
            commit_interval: ms("auto.commit.interval.ms", 5_000)?,
            session_timeout_ms: int("session.timeout.ms", 45_000)?,
            poll_interval_max_ms: int("max.poll.interval.ms", 300_000)?,
            heartbeat_interval: ms("heartbeat.interval.ms", 3_000)?,
            instance_id: properties.get("group.instance.id").cloned(),
            uses_consumer_protocol: match properties
                .get("group.protocol")
                .map(|name| name.to_ascii_lowercase())
            {
                None => false,
                Some(name) if name == "classic" => false,
                Some(name) if name == "consumer" => true,
                Some(name) => {
                    return Err(
                        ConfigError(format!("group.protocol={name}: write classic or consumer")).into()
                    );
                }
            },
        })
    }
}

/// Progress of a consumer in a partition.
#[derive(Debug)]
pub(super) struct Position {
    pub(super) partition: TopicPartition,
    /// The offset of the next record for the tool, which is the one to commit.
    consumed: AtomicI64,
    /// Leader epoch of the last consumed batch, or -1.
    epoch: AtomicI32,
    /// The offset of the next record to fetch.
    fetched: AtomicI64,
}

impl Position {
    fn new(partition: TopicPartition, offset: Offset) -> Arc<Self> {
        Arc::new(Self {
            partition,
            consumed: AtomicI64::new(offset),
            epoch: AtomicI32::new(-1),
            fetched: AtomicI64::new(offset),
        })
    }
}

/// A record with its partition.
#[derive(Clone, Debug)]
pub(super) struct Consumed {
    pub(super) position: Arc<Position>,
    pub(super) record: RecordView,
    pub(super) is_append_time: bool,
    /// Number of deliveries by a share group.
    pub(super) deliveries: Option<i16>,
}

/// The topics that a member of a group reads.
#[derive(Clone, Debug)]
pub(super) enum Subscription {
    Topics(Vec<String>),
    Pattern(Regex),
}

impl Subscription {
    fn matches(&self, topic: &str) -> bool {
        match self {
            Self::Topics(topics) => topics.iter().any(|name| name == topic),
            Self::Pattern(pattern) => pattern.is_match(topic),
        }
    }
}

/// Change of a consumer's assignment.
#[derive(Debug)]
enum Event {
    Assigned(Vec<Arc<Position>>),
    /// The partitions go to others as soon as the consumer has stopped.
    Revoked(oneshot::Sender<()>),
    Failed(Failure),
}

pub(super) struct Consumer {
    cluster: Arc<Cluster>,
    config: ConsumerConfig,
    membership: Option<Membership>,
    /// Progress in the assigned partitions.
    positions: Vec<Arc<Position>>,
    /// Reads ahead; ends with the assignment.
    fetcher: Option<JoinHandle<()>>,
    fetched: mpsc::Receiver<Result<Fetched, Failure>>,
    /// Records that were read ahead, of one response.
    current: Fetched,
    assigned_at: Option<Instant>,
}

/// The connection to the member of a group.
struct Membership {
    events: mpsc::Receiver<Event>,
    /// Asks the member to commit, to leave the group and to report that.
    leave: oneshot::Sender<oneshot::Sender<()>>,
}

impl Membership {
    async fn next_event(membership: Option<&mut Self>) -> Event {
        let Some(membership) = membership else { return std::future::pending().await };
        let ended = || Event::Failed(Failure::Failed("the member of the group has ended".to_owned()));
        membership.events.recv().await.unwrap_or_else(ended)
    }
}

impl Consumer {
    /// Reads partitions from these offsets on, or from those of these timestamps.
    pub(super) async fn assign(
        cluster: &Arc<Cluster>,
        config: ConsumerConfig,
        partitions: Vec<(TopicPartition, StartAt)>,
    ) -> Result<Self, Failure> {
        let times = partitions.iter().filter_map(|(partition, start)| match start {
            StartAt::Time(time) => Some((partition.clone(), *time)),
            StartAt::Offset(_) => None,
        });
        let found = list_offsets(cluster, times).await?;
        let mut positions = Vec::new();
        for (partition, start) in partitions {
            let offset = match start {
                StartAt::Offset(offset) => offset,
                StartAt::Time(_) => found[&partition].clone()?.offset,
            };
            positions.push(Position::new(partition, offset));
        }
        let mut consumer = Self::new(cluster, config, None);
        consumer.start_fetcher(positions);
        Ok(consumer)
    }

    /// Joins a group and reads the partitions that it assigns.
    pub(super) fn subscribe(
        cluster: &Arc<Cluster>,
        config: ConsumerConfig,
        group: &str,
        subscription: Subscription,
    ) -> Self {
        let (events, receiver) = mpsc::channel(1);
        let (leave, left) = oneshot::channel();
        let member = Member::new(cluster, &config, group, subscription, events);
        tokio::spawn(member.run(left));
        Self::new(cluster, config, Some(Membership { events: receiver, leave }))
    }

    fn new(cluster: &Arc<Cluster>, config: ConsumerConfig, membership: Option<Membership>) -> Self {
        Self {
            cluster: Arc::clone(cluster),
            config,
            membership,
            positions: Vec::new(),
            fetcher: None,
            fetched: mpsc::channel(1).1,
            current: Fetched::default(),
            assigned_at: None,
        }
    }

    /// The time from a moment until the consumer got its partitions.
    pub(super) fn joined_after(&self, start: Instant) -> Duration {
        self.assigned_at.map_or(Duration::ZERO, |assigned_at| assigned_at.duration_since(start))
    }

    /// Returns the next record, or `None` where there is none until the deadline. Records count as consumed when they are
    /// returned.
    pub(super) async fn next(&mut self, deadline: Option<Instant>) -> Result<Option<Consumed>, Failure> {
        loop {
            if let Some(consumed) = self.current.next()? {
                return Ok(Some(consumed));
            }
            let is_fetching = self.fetcher.is_some();
            tokio::select! {
                event = Membership::next_event(self.membership.as_mut()) => match event {
                    Event::Assigned(positions) => self.start_fetcher(positions),
                    Event::Revoked(stopped) => {
                        self.stop_fetcher();
                        // The member goes on without the answer where it has given up.
                        let _ = stopped.send(());
                    }
                    Event::Failed(failure) => return Err(failure),
                },
                Some(fetched) = self.fetched.recv(), if is_fetching => self.current = fetched?,
                () = wait_until(deadline) => return Ok(None),
            }
        }
    }

    /// True if nothing before this offset of a partition is left.
    pub(super) fn has_consumed(&self, partition: &TopicPartition, end: Offset) -> bool {
        let position = self.positions.iter().find(|position| position.partition == *partition);
        position.is_some_and(|position| position.consumed.load(Ordering::Relaxed) >= end)
    }

    fn start_fetcher(&mut self, positions: Vec<Arc<Position>>) {
        self.stop_fetcher();
        self.assigned_at = Some(Instant::now());
        let (send, fetched) = mpsc::channel(RESPONSES_AHEAD);
        self.fetched = fetched;
        self.positions.clone_from(&positions);
        if !positions.is_empty() {
            let fetcher = fetcher::run(Arc::clone(&self.cluster), self.config.clone(), positions, send);
            self.fetcher = Some(tokio::spawn(fetcher));
        }
    }

    fn stop_fetcher(&mut self) {
        if let Some(fetcher) = self.fetcher.take() {
            fetcher.abort();
        }
        self.current = Fetched::default();
    }

    /// Commits what was consumed and leaves the group.
    pub(super) async fn close(mut self) {
        self.stop_fetcher();
        let Some(membership) = self.membership.take() else { return };
        let (done, wait) = oneshot::channel();
        if membership.leave.send(done).is_ok() {
            // A member that has ended has left.
            let _ = wait.await;
        }
    }
}

/// Start position in a partition.
#[derive(Clone, Copy, Debug)]
pub(super) enum StartAt {
    Offset(Offset),
    /// Timestamp for ListOffsets.
    Time(TimestampMs),
}

async fn wait_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Fails for an error in a topic's metadata that waiting does not cure, such as a denial or an invalid name.
fn check_topic(name: &str, error_code: i16) -> Result<(), Failure> {
    match check(error_code, None) {
        Err(failure) if !failure.is_retriable() => Err(Failure::Failed(format!("topic {name}: {failure}"))),
        _ => Ok(()),
    }
}

/// Returns the offset at which a partition is read again after the old one is gone.
async fn reset(
    cluster: &Cluster,
    config: &ConsumerConfig,
    partition: &TopicPartition,
) -> Result<Offset, Failure> {
    let Some(time) = config.reset else {
        let text = format!("{partition} has no committed offset, and auto.offset.reset is none");
        return Err(Failure::Failed(text));
    };
    let mut found = list_offsets(cluster, [(partition.clone(), time)]).await?;
    let found = found.remove(partition);
    Ok(found.ok_or_else(|| Failure::Failed(format!("{partition} has no offsets")))??.offset)
}
