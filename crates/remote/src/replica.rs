//! Carries out the plans of one replica.
//!
//! A replica deletes its local copy of a segment only when the upload is recorded in the metadata topic, the replica
//! has itself found the segment in its bucket, and the controllers' quorum is available.

use std::sync::Arc;

use tokio::task::spawn_blocking;

use super::RemoteError;
use super::bucket::FoundSegment;
use super::copy::{CopyAttempt, SegmentCopy};
use super::metrics::Counter;
use super::orphans::{Cutoff, delete_orphans};
use super::plan::{ReplicaSituation, RetentionLimits, TieringPlan, TieringPolicy, is_abandoned, plan};
use super::segment::{RemoteSegment, SegmentEvent, SegmentState};
use super::tier::{Tier, key_of};
use super::view::SegmentView;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition};
use klamm_log::{Partition, RemovalReason, TierState, WriteBatch};
use klamm_storage::Durability;

/// Segments that one step confirms or deletes, so that the other steps get their turn.
const STEP_SEGMENTS: usize = 64;

/// One round of a tiered replica: steps until nothing is left to do.
pub(crate) struct TieringRound<'a> {
    pub tier: &'a Tier,
    pub log: &'a Arc<Partition>,
    /// Time for retention at the start of the round.
    pub now_ms: TimestampMs,
    /// False during `log.initial.task.delay.ms`, and while the clock is not to be trusted. Only local retention applies then.
    pub expires: bool,
    /// `producer.id.expiration.ms`.
    pub producer_expiration_ms: i64,
}

/// Kinds of steps that need the bucket. One that fails waits for the next round, and the others continue.
#[derive(Default)]
struct Failures {
    release: Option<RemoteError>,
    delete: Option<RemoteError>,
    copy: Option<RemoteError>,
}

impl TieringRound<'_> {
    pub async fn run(&self, attempt: &mut CopyAttempt) -> Result<(), RemoteError> {
        let Self { tier, log, producer_expiration_ms, .. } = *self;
        let began_ms = tier.clock().monotonic_ms();
        if log.is_leader() {
            tier.orphans.track(log.topic(), key_of(log));
        }
        let mut view = tier.view(key_of(log)).await?;

        let mut failures = Failures::default();
        let mut is_view_current = false;
        let mut may_roll = true;
        while log.config().remote_storage_enable {
            let state = log.tier_state();
            let is_leader = log.is_leader();
            if !log.is_generation(state.generation) {
                break;
            }

            let mut plan = plan(&ReplicaSituation {
                log: &state,
                view: &view,
                policy: self.policy(),
                is_leader,
                is_stalled: is_leader && log.may_append_in_sync().is_err(),
                node: tier.node,
                now_ms: self.now_ms + (tier.clock().monotonic_ms() - began_ms),
                pending: attempt.pending.as_ref().map(|(segment, _)| segment.id),
            });
            plan.delete.retain(|segment| !tier.is_preserved(&view, segment, RemovalReason::Unreferenced));
            if plan.copied_end.is_some() {
                log.set_copied_end(plan.copied_end, state.generation);
            }
            tier.metrics.observe(log.topic(), key_of(log), is_leader.then_some((&plan, &view)));

            let skips_gap = plan.expire_before.is_some() && plan.copied_end < Some(state.local_start);
            let needs_current = is_leader && (plan.copy.is_some() || plan.missing.is_some() || skips_gap);
            if needs_current && !is_view_current {
                // A former leader may have copied more.
                view = tier.journal.current_view(key_of(log)).await?;
                is_view_current = true;
            } else if may_roll && let Some(start) = plan.roll {
                may_roll = false;
                log.roll_segment(start, state.generation);
            } else if let Some(before) = plan.expire_before {
                let log = Arc::clone(log);
                spawn_blocking(move || log.expire_before(before, state.generation)).await?;
            } else if plan.missing.is_some() && is_leader {
                view = self.adopt(&state, &plan, &view).await?;
            } else {
                let mut is_idle = true;
                if !plan.release.is_empty() && failures.release.is_none() {
                    is_idle = false;
                    match self.delete_local_copies(&state, &plan.release).await {
                        Ok(new_view) => view = new_view,
                        Err(error) => failures.release = Some(error),
                    }
                }

                if !plan.delete.is_empty() && failures.delete.is_none() {
                    is_idle = false;
                    match delete(tier, key_of(log), &plan.delete, RemovalReason::Unreferenced).await {
                        Ok(new_view) => view = new_view,
                        Err(error) => failures.delete = Some(error),
                    }
                }

                if let Some((local, start)) = plan.copy
                    && failures.copy.is_none()
                {
                    is_idle = false;
                    let copy = SegmentCopy { tier, log, state: &state, local, start, producer_expiration_ms };
                    let copied = Box::pin(copy.run(&view, attempt)).await;
                    // An election or DeleteRecords during the copy is no failure.
                    let is_outdated = !log.is_leader() || log.offsets().log_start > start;
                    match copied {
                        Ok(new_view) => view = new_view,
                        Err(_) if is_outdated => {}
                        Err(error) => failures.copy = Some(error),
                    }
                }

                if is_idle {
                    if is_leader && self.expires && plan.missing.is_none() && failures.delete.is_none() {
                        failures.delete = self.sweep_orphans(&view, state.offsets.log_start).await.err();
                    }
                    break;
                }
            }
        }

        // Also a broker with nothing to do reports a wrong location, which is then the cause of any other failure.
        tier.check_claim().await?;
        failures.copy.or(failures.release).or(failures.delete).map_or(Ok(()), Err)
    }

    fn policy(&self) -> TieringPolicy {
        let policy = TieringPolicy::from(&*self.log.config());
        if self.expires && !self.log.is_held() {
            policy
        } else {
            TieringPolicy { total: RetentionLimits::default(), ..policy }
        }
    }

    async fn sweep_orphans(&self, view: &SegmentView, log_start: Offset) -> Result<(), RemoteError> {
        let Self { tier, log, .. } = *self;
        let written_ms = self.policy().total.ms.map_or(i64::MIN, |ms| self.now_ms.saturating_sub(ms));
        let cutoff = Cutoff { log_start, written_ms };
        // A broker that has copied nothing must not choose the cluster's location.
        if tier.orphans.is_due(key_of(log), cutoff) && tier.has_location().await? {
            Box::pin(delete_orphans(
                tier,
                log.topic(),
                key_of(log),
                view,
                cutoff,
                RemovalReason::Unreferenced,
            ))
            .await?;
        }
        Ok(())
    }

    /// Deletes the local records of the first segments that this broker finds in its bucket.
    async fn delete_local_copies(
        &self,
        state: &TierState,
        segments: &[Arc<RemoteSegment>],
    ) -> Result<SegmentView, RemoteError> {
        let Self { tier, log, .. } = *self;
        // A restored copy keeps its records, as the owner may delete or have lost the segments. Unlike the claim, this check
        // neither writes nor remembers an outage.
        if let Some(owner) = tier.found_owner().await? {
            tier.check_owner(&owner)?;
        }

        let mut confirmed = Vec::new();
        let mut result = Ok(());
        for segment in segments.iter().take(STEP_SEGMENTS) {
            result = tier.bucket.confirm(segment).await;
            if result.is_err() {
                break;
            }
            confirmed.push(segment);
        }

        // The topic may have been disabled meanwhile, which deletes these segments.
        tier.journal.await_metadata().await?;
        let view = tier.journal.current_view(key_of(log)).await?;
        let is_copied = |segment: &&Arc<RemoteSegment>| {
            view.get(segment.id).is_some_and(|current| current.state == SegmentState::Copied)
        };
        let end = confirmed.into_iter().take_while(is_copied).last().map(|segment| segment.end);
        if let Some(before) = end
            && log.config().remote_storage_enable
        {
            let log = Arc::clone(log);
            let generation = state.generation;
            spawn_blocking(move || log.delete_local_before(before, generation)).await?;
        }
        result.map(|()| view)
    }

    /// Announces the segments in the bucket that the metadata topic lacks, after a restore or its loss.
    async fn adopt(
        &self,
        state: &TierState,
        plan: &TieringPlan,
        view: &SegmentView,
    ) -> Result<SegmentView, RemoteError> {
        let Self { tier, log, .. } = *self;
        let mut found =
            tier.bucket.find_segments(log.topic(), key_of(log), |id| view.get(id).is_some()).await?;

        let is_own = |segment: &RemoteSegment| segment.matches(&state.epochs, state.offsets.high_watermark);
        let mut expired: Vec<_> =
            found.extract_if(.., |listed| listed.segment.end <= state.offsets.log_start).collect();
        found.retain(|listed| is_own(&listed.segment));
        let announced =
            view.copied_after(0).filter(|segment| is_own(segment)).map(|segment| segment.start..segment.end);
        FoundSegment::drop_damaged_duplicates(&mut found, announced);
        found.append(&mut expired);

        if found.is_empty() {
            tier.check_before_advice().await?;
            let (start, end) = plan.missing.as_ref().map_or((0, 0), |missing| (missing.start, missing.end));
            return Err(RemoteError::new(format!(
                "the records from offset {start} to {} are neither on this broker nor in {}. Restore their objects, or \
                 give up all records before offset {end}, also those that are intact, with klamm delete-records",
                end - 1,
                tier.bucket.url()
            )));
        }

        tracing::info!(partition = log.name(), segments = found.len(), "found segments in tiered storage");
        let now_ms = tier.logs.clock().now_ms();
        let events = found.into_iter().flat_map(|FoundSegment { segment, .. }| {
            let copied = segment.change(SegmentState::Copied, tier.node, now_ms);
            [SegmentEvent::Added(segment), copied]
        });
        tier.journal.publish(key_of(log), events.collect()).await
    }
}

/// Marks segments of a partition as being deleted, and deletes the first ones that are not preserved.
async fn delete(
    tier: &Tier,
    partition: TopicIdPartition,
    segments: &[Arc<RemoteSegment>],
    reason: RemovalReason,
) -> Result<SegmentView, RemoteError> {
    tier.claim().await?;
    // After a power failure, the log must not start before these segments again.
    tier.logs.store().commit(WriteBatch::new(), Durability::Disk).await?;
    let view = mark_deleting(tier, partition, segments).await?;

    let mut deleted = Vec::new();
    let mut result = Ok(());
    for segment in
        segments.iter().filter(|segment| !tier.is_preserved(&view, segment, reason)).take(STEP_SEGMENTS)
    {
        let counters = [Counter::DeleteRequests, Counter::DeleteErrors];
        result = tier.metrics.attempt(&segment.topic, counters, tier.delete_segment(segment, reason).await);
        if result.is_err() {
            break;
        }
        deleted.push(segment.change(SegmentState::Deleted, tier.node, tier.logs.clock().now_ms()));
    }

    // In a wrong location, every deletion succeeds.
    tier.check_location().await?;
    let view = tier.journal.publish(partition, deleted).await?;
    result.map(|()| view)
}

async fn mark_deleting(
    tier: &Tier,
    partition: TopicIdPartition,
    segments: &[Arc<RemoteSegment>],
) -> Result<SegmentView, RemoteError> {
    let unmarked = segments.iter().filter(|segment| segment.state != SegmentState::Deleting);
    let events =
        unmarked.map(|segment| segment.change(SegmentState::Deleting, tier.node, tier.logs.clock().now_ms()));
    tier.journal.publish(partition, events.collect()).await
}

/// Returns the segments whose objects nobody writes any more.
pub(crate) fn abandoned(tier: &Tier, view: &SegmentView) -> Vec<Arc<RemoteSegment>> {
    let now_ms = tier.logs.clock().now_ms();
    view.all().filter(|segment| is_abandoned(segment, tier.node, now_ms)).cloned().collect()
}

/// Marks the segments of a topic that is no longer tiered as being deleted, and returns them. If it is tiered again,
/// replicas rely on the unmarked ones. So no request to the bucket may come between the check and the mark.
pub(crate) async fn retire(
    tier: &Tier,
    log: &Partition,
    view: &SegmentView,
) -> Result<Vec<Arc<RemoteSegment>>, RemoteError> {
    let segments = abandoned(tier, view);
    if segments.is_empty() {
        return Ok(segments);
    }
    tier.claim().await?;
    tier.logs.store().commit(WriteBatch::new(), Durability::Disk).await?;
    tier.journal.await_metadata().await?;
    if log.config().remote_storage_enable || !log.is_leader() {
        return Ok(Vec::new());
    }
    let view = mark_deleting(tier, key_of(log), &segments).await?;
    Ok(segments.iter().filter_map(|segment| view.get(segment.id).cloned()).collect())
}

/// Deletes the orphans and these segments of a topic that was deleted or is no longer tiered.
pub(crate) async fn purge(
    tier: &Tier,
    topic: &Arc<str>,
    partition: TopicIdPartition,
    mut segments: Vec<Arc<RemoteSegment>>,
    reason: RemovalReason,
) -> Result<(), RemoteError> {
    // First, as only the known segments make another process continue after a crash.
    Box::pin(delete_orphans(tier, topic, partition, &tier.view(partition).await?, Cutoff::ALL, reason))
        .await?;
    while !segments.is_empty() {
        let view = delete(tier, partition, &segments, reason).await?;
        segments = segments.iter().filter_map(|segment| view.get(segment.id).cloned()).collect();
        segments.retain(|segment| !tier.is_preserved(&view, segment, reason));
    }
    Ok(())
}
