//! Carries out moves as reassignments (KIP-455). The controller drops a replica only once the new ones are in sync.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use tokio::time::sleep;

use crate::plan::schedule::take_next;
use crate::plan::{BalancedPartition, Move, named};
use crate::progress::MoveProgress;
use crate::report::say;
use crate::survey::{self, about, is_too_new};
use crate::throttle::Throttle;
use klamm_base::clock::Backoff;
use klamm_base::error::ErrorCode;
use klamm_base::types::TopicPartition;
use klamm_client::admin::nodes::retry_through_failover;
use klamm_client::admin::reassignments::{alter, ongoing};
use klamm_client::cluster::Cluster;
use klamm_client::failure::Failure;

/// Pauses between two looks at the moves: short while they finish quickly.
const PAUSE_MIN: Duration = Duration::from_millis(25);
const PAUSE_MAX: Duration = Duration::from_secs(1);
/// Time for a broker's metadata to show what the controller has done.
pub const METADATA_DELAY: Duration = Duration::from_secs(10);
/// Time that the moves wait for a broker that is down, as during its restart.
const OUTAGE_MAX: Duration = Duration::from_secs(60);

pub struct Mover<'a> {
    cluster: &'a Cluster,
    throttle: Throttle<'a>,
    limit: usize,
    running: Vec<Move>,
    /// Since when a move that the controller no longer lists has been missing from the metadata.
    unconfirmed: BTreeMap<TopicPartition, Instant>,
}

impl<'a> Mover<'a> {
    pub fn new(cluster: &'a Cluster, throttle: Throttle<'a>, limit: u16) -> Self {
        Self { cluster, throttle, limit: limit.into(), running: Vec::new(), unconfirmed: BTreeMap::new() }
    }

    /// Waits for reassignments that are in progress, under this run's throttle. A plan that included them would take
    /// their old and new replicas together for the replication factor.
    pub async fn await_ongoing(&mut self, moves: Vec<Move>) -> Result<(), Failure> {
        say(&format!("Waiting for {} reassignment(s) in progress.", moves.len()));
        let progress = MoveProgress::new(&moves);
        self.running = moves;
        self.drive(Vec::new(), progress).await.map(drop)
    }

    /// Returns false if some partitions were left out, because they had changed since the plan.
    pub async fn carry_out(&mut self, moves: Vec<Move>) -> Result<bool, Failure> {
        let progress = MoveProgress::new(&moves);
        let driven = self.drive(moves, progress).await;
        if driven.is_err() && self.running.is_empty() {
            // The first error is the one to report, and the next run tries again.
            let _ = self.throttle.remove().await;
        }
        driven
    }

    pub async fn remove_throttle(&mut self) -> Result<(), Failure> {
        self.throttle.remove().await
    }

    async fn drive(&mut self, mut pending: Vec<Move>, mut progress: MoveProgress) -> Result<bool, Failure> {
        let are_ours = !pending.is_empty();
        let mut is_whole = true;
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        let mut unblocked = Instant::now();

        while !pending.is_empty() || !self.running.is_empty() {
            let before = self.running.len();
            let partitions = self.fetch_partitions(&self.running).await?;
            let moving =
                retry_through_failover(self.cluster, || ongoing(self.cluster)).await?.into_keys().collect();
            let undone = self.reap(&moving, &partitions, &mut progress);
            if are_ours && !undone.is_empty() {
                return Err(Failure::Failed(format!(
                    "Somebody else has cancelled or changed the move of {}. Run the command again to plan anew.",
                    named(&undone)
                )));
            }

            match self.blockage(&partitions) {
                Some(why) if unblocked.elapsed() >= OUTAGE_MAX => return Err(Failure::Failed(why)),
                Some(_) => {}
                None => unblocked = Instant::now(),
            }

            let next = take_next(&mut pending, &self.running, self.limit);
            let has_advanced = self.running.len() < before || !next.is_empty();
            is_whole &= self.start(next, &moving).await?;
            progress.update(self.cluster, &self.running, self.throttle.has_rate()).await;

            if has_advanced {
                backoff.reset();
            }
            sleep(backoff.next_pause()).await;
        }

        progress.end();
        Ok(is_whole)
    }

    /// The partitions of these moves. It also refreshes the list of running brokers.
    async fn fetch_partitions(
        &self,
        moves: &[Move],
    ) -> Result<BTreeMap<TopicPartition, BalancedPartition>, Failure> {
        let topics: BTreeSet<_> = moves.iter().map(|step| step.id.topic.to_string()).collect();
        let read = || survey::partitions(self.cluster, Some(topics.iter().cloned().collect()));
        let partitions = retry_through_failover(self.cluster, read).await?;
        Ok(partitions.into_iter().map(|partition| (partition.id.clone(), partition)).collect())
    }

    /// Drops the moves that have ended, and returns those that did not reach their target.
    fn reap(
        &mut self,
        moving: &BTreeSet<TopicPartition>,
        partitions: &BTreeMap<TopicPartition, BalancedPartition>,
        progress: &mut MoveProgress,
    ) -> Vec<TopicPartition> {
        let mut undone = Vec::new();
        self.running.retain(|step| {
            if moving.contains(&step.id) {
                return true;
            }
            // A deleted topic needs no move.
            if partitions.get(&step.id).is_some_and(|partition| partition.replicas != step.to) {
                if self.unconfirmed.entry(step.id.clone()).or_insert_with(Instant::now).elapsed()
                    < METADATA_DELAY
                {
                    return true;
                }
                undone.push(step.id.clone());
            }
            self.unconfirmed.remove(&step.id);
            progress.finished(step);
            false
        });
        undone
    }

    /// The reason why a running move cannot finish.
    fn blockage(&self, partitions: &BTreeMap<TopicPartition, BalancedPartition>) -> Option<String> {
        let live = self.cluster.node_ids();
        self.running.iter().find_map(|step| {
            let shrinks = step.to.len() < step.from.len();
            let mut needed = step.to.iter().filter(|id| shrinks || !step.from.contains(id));
            let cause = match needed.find(|id| !live.contains(id)) {
                Some(id) => format!("broker {id} is down"),
                None if partitions.get(&step.id)?.leader.is_none() => "its leader is down".to_owned(),
                None => return None,
            };
            Some(format!(
                "The move of {} cannot finish: {cause}. Start that broker, or run klamm rebalance --cancel; then run \
                 this command again.",
                step.id
            ))
        })
    }

    /// Starts those moves whose partitions are still as planned. Returns true if all are.
    async fn start(
        &mut self,
        mut moves: Vec<Move>,
        moving: &BTreeSet<TopicPartition>,
    ) -> Result<bool, Failure> {
        let planned = moves.len();
        if planned > 0 {
            let partitions = self.fetch_partitions(&moves).await?;
            let live = self.cluster.node_ids();
            moves.retain(|step| {
                let is_unchanged = |partition: &BalancedPartition| {
                    partition.replicas == step.from && partition.leader.is_some()
                };
                !moving.contains(&step.id)
                    && partitions.get(&step.id).is_some_and(is_unchanged)
                    && step.added().all(|id| live.contains(&id))
            });
        }

        self.throttle.cover(&[self.running.as_slice(), &moves].concat()).await?;
        let is_whole = moves.len() == planned;

        let (same, resized): (Vec<_>, Vec<_>) =
            moves.into_iter().partition(|step| step.from.len() == step.to.len());
        for (moves, resizes) in [(same, false), (resized, true)] {
            if moves.is_empty() {
                continue;
            }
            let refused =
                retry_through_failover(self.cluster, || reassign(self.cluster, &moves, resizes)).await?;
            self.running
                .extend(moves.into_iter().filter(|step| refused.iter().all(|(id, _)| *id != step.id)));
            first_refusal("move", refused, ErrorCode::UnknownTopicOrPartition)?;
        }
        Ok(is_whole)
    }
}

/// Unless `resizes`, the controller refuses another replication factor, which stale metadata could cause (KIP-860).
async fn reassign(
    cluster: &Cluster,
    moves: &[Move],
    resizes: bool,
) -> Result<Vec<(TopicPartition, Failure)>, Failure> {
    let assignments = || moves.iter().map(|step| (&step.id, Some(step.to.as_slice())));
    match alter(cluster, assignments(), resizes).await {
        Err(failure) if is_too_new(&failure) => alter(cluster, assignments(), true).await,
        altered => altered,
    }
}

/// Returns the partitions to their replicas before these moves, and waits until the metadata shows that.
pub async fn cancel(cluster: &Cluster, moves: &[Move]) -> Result<(), Failure> {
    let refused =
        retry_through_failover(cluster, || alter(cluster, moves.iter().map(|step| (&step.id, None)), true))
            .await?;
    let cancelled: BTreeMap<_, _> = moves
        .iter()
        .filter(|step| refused.iter().all(|(id, _)| *id != step.id))
        .map(|step| (&step.id, step.from.len()))
        .collect();
    first_refusal("cancel the move of", refused, ErrorCode::NoReassignmentInProgress)?;
    await_metadata(cluster, |found| {
        cancelled.get(&found.id).is_none_or(|count| found.replicas.len() == *count)
    })
    .await
}

/// Gives the metadata some time to show a change that the controller has confirmed.
pub async fn await_metadata(
    cluster: &Cluster,
    is_current: impl Fn(&BalancedPartition) -> bool,
) -> Result<(), Failure> {
    let began = Instant::now();
    while began.elapsed() < METADATA_DELAY
        && !retry_through_failover(cluster, || survey::partitions(cluster, None))
            .await?
            .iter()
            .all(&is_current)
    {
        sleep(PAUSE_MIN.max(began.elapsed())).await;
    }
    Ok(())
}

fn first_refusal(
    verb: &str,
    refused: Vec<(TopicPartition, Failure)>,
    harmless: ErrorCode,
) -> Result<(), Failure> {
    let first = refused.into_iter().find(|(_, failure)| failure.code() != Some(harmless));
    first.map_or(Ok(()), |(id, failure)| Err(about(&format!("Cannot {verb} {id}"), failure)))
}
