//! Checks that a leader continues the metadata log of this node.
//!
//! Raft assumes that a majority keeps its log. Voters that start on empty disks with a derived or configured cluster id
//! found another cluster with the same id, whose epochs and offsets can match those of the first. So before a node
//! follows a leader, it fetches its own last committed batch from it. Apache Kafka has no such check.

use std::sync::Arc;

use parking_lot::Mutex;

use super::core::catch_up::{ANONYMOUS, FORGOTTEN_EPOCHS};
use super::core::message::{
    FetchRequest, RaftBatch, RaftFetchProgress, RaftRequest, RaftRequestError, RaftResponse,
};
use super::disk::batches_of;
use super::wire::RaftRequestSender;
use klamm_base::types::{LeaderEpoch, Offset};
use klamm_client::Peer;
use klamm_log::{Partition, ReadUpTo};

/// Epochs that a recovery skips. It keeps the cluster id, which configurations contain, so this tells the two clusters apart.
pub(crate) const RECOVERY_EPOCHS: LeaderEpoch = 10_000_000;

/// True if a recovery lies between two epochs. A node with epoch 0 belongs to no cluster yet.
pub(crate) fn are_forked(epoch: LeaderEpoch, other_epoch: LeaderEpoch) -> bool {
    epoch > 0 && other_epoch > 0 && (epoch - other_epoch).abs() > RECOVERY_EPOCHS / 2
}

/// Returns the first epoch of a restored cluster. It is forked from `last`, the lost cluster's, and from a new cluster's, and
/// most likely from that of another restore.
pub(crate) fn first_epoch(last: LeaderEpoch, random: u16) -> LeaderEpoch {
    const CHOICES: LeaderEpoch = 100;
    let recoveries = 1 + (last / RECOVERY_EPOCHS + LeaderEpoch::from(random) % (CHOICES - 1)) % CHOICES;
    recoveries * RECOVERY_EPOCHS + 1
}

/// State of the check that the leader has this node's committed records.
#[derive(Default)]
pub(crate) struct LineageCheck {
    /// Epoch whose leader has passed the check, and has served every fetch since.
    checked: Mutex<Option<LeaderEpoch>>,
    conflict: Mutex<Option<String>>,
}

impl LineageCheck {
    /// Why this node refuses the last leader that it has reached, with the fix.
    pub fn conflict(&self) -> Option<String> {
        self.conflict.lock().clone()
    }

    /// Sends a fetch. A leader that lacks the records below `committed` counts as unreachable.
    pub async fn fetch(
        &self,
        sender: &RaftRequestSender,
        peer: &Peer,
        request: FetchRequest,
        log: Arc<Partition>,
        committed: Offset,
    ) -> Result<RaftResponse, RaftRequestError> {
        let epoch = request.epoch;
        let is_checked = self.checked.lock().take() == Some(epoch);

        if !is_checked && let Some(own_batch) = batch_before(log, committed).await {
            let probe = FetchRequest {
                replica: ANONYMOUS,
                offset: own_batch.base_offset,
                last_epoch: own_batch.epoch,
                bytes_max: 1,
                wait_max_ms: 0,
                ..request
            };
            let response = sender.send(peer, RaftRequest::Fetch(probe)).await?;
            let Some(leader_progress) = fetch_progress(&response) else { return Ok(response) };
            if contradicts(leader_progress, &own_batch, epoch) {
                self.refuse(peer, own_batch.last_offset);
                return Err(RaftRequestError::Disconnected);
            }
        }

        let response = sender.send(peer, RaftRequest::Fetch(request)).await?;
        if fetch_progress(&response).is_some() {
            *self.checked.lock() = Some(epoch);
            *self.conflict.lock() = None;
        }
        Ok(response)
    }

    /// Records the conflict with a leader, and logs it unless there was one before.
    fn refuse(&self, peer: &Peer, offset: Offset) {
        let conflict = format!(
            "the controller at {} lacks this node's committed metadata (offset {offset}): a majority of the voters has \
             started on empty disks or old copies. Restart them with their data. If that is lost, stop all nodes and run \
             `klamm recover` on this one",
            peer.address()
        );
        if self.conflict.lock().replace(conflict.clone()).is_none() {
            tracing::error!(reason = conflict, "refusing to follow the quorum's leader");
        }
    }
}

/// Returns the result of a fetch that has succeeded.
fn fetch_progress(response: &RaftResponse) -> Option<&RaftFetchProgress> {
    let RaftResponse::Fetch(header, fetched) = response else { return None };
    header.error.is_none().then_some(&fetched.progress)
}

/// Reads the batch that ends at an offset; `None` if the log does not have it.
async fn batch_before(log: Arc<Partition>, end: Offset) -> Option<RaftBatch> {
    let read =
        tokio::task::spawn_blocking(move || log.read(end - 1, 1, true, ReadUpTo::LogEnd)).await.ok()?.ok()?;
    read.batches.iter().flat_map(batches_of).find(|batch| batch.last_offset == end - 1)
}

/// True if the response of the leader of `epoch` proves that it lacks a committed batch.
fn contradicts(leader_progress: &RaftFetchProgress, own_batch: &RaftBatch, epoch: LeaderEpoch) -> bool {
    if are_forked(own_batch.epoch, epoch) {
        return true;
    }
    // An only voter that has lost writes admits it by skipping epochs, counted from the last one that it remembers.
    if epoch - own_batch.epoch >= FORGOTTEN_EPOCHS / 2 {
        return false;
    }

    match leader_progress {
        RaftFetchProgress::Records(batches) => {
            batches.first().is_none_or(|batch| batch.bytes != own_batch.bytes)
        }
        RaftFetchProgress::Diverging { .. } => true,
        RaftFetchProgress::Snapshot(_) | RaftFetchProgress::Read { .. } => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::SnapshotId;

    #[test]
    fn a_restored_cluster_is_forked_from_the_lost_one_and_from_a_new_one() {
        for last in (0..=110).map(|recoveries| recoveries * RECOVERY_EPOCHS + 5_000) {
            let firsts = (0..200).map(|random| first_epoch(last, random));
            assert!(
                firsts.into_iter().all(|first| are_forked(first, last) && are_forked(first, 1)),
                "{last}"
            );
        }
    }

    #[test]
    fn a_leader_needs_the_same_bytes_unless_it_admits_a_loss_or_has_only_a_snapshot() {
        let batch = |bytes: &'static str| RaftBatch {
            base_offset: 7,
            last_offset: 8,
            epoch: 2,
            control: Vec::new(),
            bytes: bytes.into(),
        };
        for (theirs, epoch, expected) in [
            (RaftFetchProgress::Records(vec![batch("own"), batch("next")]), 3, false),
            (RaftFetchProgress::Records(vec![batch("other")]), 2, true),
            (RaftFetchProgress::Records(Vec::new()), 2, true),
            (RaftFetchProgress::Diverging { epoch: 1, end_offset: 30 }, 3, true),
            (RaftFetchProgress::Diverging { epoch: 2, end_offset: 5 }, 1_003, false),
            (RaftFetchProgress::Snapshot(SnapshotId { end_offset: 90, epoch: 3 }), 3, false),
        ] {
            assert_eq!(contradicts(&theirs, &batch("own"), epoch), expected, "{theirs:?} in epoch {epoch}");
        }
    }
}
