//! Makes the checkpoints of a cluster as one point in time, and chooses those to copy.
//!
//! All brokers stop acknowledging writes, then make their checkpoints, and then continue. Whatever a checkpoint has was
//! written before the end of the pause. So its causes, such as the output before an offset commit or the records of a
//! transaction before its commit, were acknowledged before the pause, and are in the checkpoints too.

use std::collections::BTreeSet;

use crate::coverage::{self, Census};
use crate::error::{Result, failed};
use crate::wire::{Ask, BackupRequest, Listing};
use crate::{layout, parallel};
use klamm_base::types::{NodeId, Offset};

/// Attempts to make all checkpoints within one pause.
const ATTEMPTS: usize = 3;

/// The nodes of a backup.
#[derive(Clone, Debug)]
pub(crate) struct BackupScope {
    /// All brokers that may acknowledge writes.
    pub live: Vec<NodeId>,
    /// Brokers that the user wants copied; empty for as few as suffice.
    pub named: Vec<NodeId>,
    /// Last committed offset of the metadata log; `None` if the quorum does not confirm that a node has it.
    pub committed: Option<Offset>,
}

/// Decides between nodes that could replace each other.
#[derive(Debug, Default)]
pub(crate) struct NodePreference {
    /// Nodes of the newest backup, whose files can be reused.
    pub copied: BTreeSet<NodeId>,
    /// Nodes whose files have failed verification. They may not report the damage themselves.
    pub failed: BTreeSet<NodeId>,
}

/// Checkpoint on a node, which is released when this is dropped.
pub(crate) struct HeldCheckpoint<'a> {
    pub node: NodeId,
    pub listing: Listing,
    pub ask: Ask<'a>,
}

impl Drop for HeldCheckpoint<'_> {
    fn drop(&mut self) {
        // Otherwise the node removes it when it is idle.
        drop((self.ask)(self.node, BackupRequest::End { checkpoint: self.listing.checkpoint }));
    }
}

/// Checkpoints to copy.
pub(crate) struct CapturedCheckpoints<'a> {
    pub held: Vec<HeldCheckpoint<'a>>,
    /// True if they are one point in time.
    pub is_consistent: bool,
}

/// Sends a request to all nodes at once. Returns `None` if one fails, and otherwise whether all respond with true.
fn tell_all(nodes: &[NodeId], request: BackupRequest, ask: Ask<'_>) -> Option<bool> {
    let responses =
        parallel::map(nodes.to_vec(), nodes.len(), |node| Ok(request.send::<bool>(node, ask).ok()));
    let responses: Option<Vec<_>> = responses.ok()?.into_iter().collect();
    Some(responses?.iter().all(|response| *response))
}

fn hold<'a>(nodes: &[NodeId], is_outdated: bool, ask: Ask<'a>) -> Result<Vec<HeldCheckpoint<'a>>> {
    parallel::map(nodes.to_vec(), nodes.len(), |node| {
        let mut held = HeldCheckpoint { node, listing: BackupRequest::Begin.send(node, ask)?, ask };
        held.listing.census.is_outdated = is_outdated;
        match held.listing.files.iter().find(|(path, _)| !layout::is_valid(path)) {
            Some((path, _)) => {
                failed(format!("node {node} lists the unknown file {path:?}: use its version of klamm"))
            }
            None => Ok(held),
        }
    })
}

/// Makes the checkpoints. Of nodes that could replace each other, undamaged and then already copied ones stay.
pub(crate) fn capture<'a>(
    scope: &BackupScope,
    preference: &NodePreference,
    ask: Ask<'a>,
) -> Result<CapturedCheckpoints<'a>> {
    let BackupScope { live, named, committed } = scope;
    let nodes = if named.is_empty() { live } else { named };
    let is_outdated = committed.is_none();

    // This also connects to all nodes, so that no login and no dead node prolongs the pause.
    let may_pause = tell_all(live, BackupRequest::Flush, ask).is_some() && live.len() > 1 && !is_outdated;
    let attempts = if may_pause { ATTEMPTS } else { 0 };
    for _ in 0..attempts {
        let pause = rand::random();
        let is_replicated = tell_all(live, BackupRequest::Pause { pause }, ask);
        let held = hold(nodes, is_outdated, ask);
        let has_lasted = tell_all(live, BackupRequest::Resume { pause }, ask) == Some(true);
        let mut held = held?;

        let Some(is_replicated) = is_replicated else { continue };
        if !has_lasted {
            continue;
        }
        if is_replicated && named.is_empty() {
            drop_redundant(&mut held, preference, committed.unwrap_or(Offset::MAX));
        }
        return Ok(CapturedCheckpoints { is_consistent: is_replicated || nodes.len() == live.len(), held });
    }

    Ok(CapturedCheckpoints { held: hold(nodes, is_outdated, ask)?, is_consistent: live.len() == 1 })
}

/// Releases the checkpoints without which the others still have every partition and the committed metadata.
fn drop_redundant(held: &mut Vec<HeldCheckpoint<'_>>, preference: &NodePreference, committed: Offset) {
    let all: Vec<&Census> = held.iter().map(|checkpoint| &checkpoint.listing.census).collect();
    let Some(newest) = coverage::newest(&all) else { return };
    let mut kept: BTreeSet<NodeId> = held.iter().map(|checkpoint| checkpoint.node).collect();

    // Damaged nodes are dropped first, and those whose files are already copied last.
    let mut candidates = Vec::from_iter(kept.clone());
    let damaged: Vec<_> = held
        .iter()
        .filter(|checkpoint| checkpoint.listing.census.has_damage)
        .map(|checkpoint| checkpoint.node)
        .chain(preference.failed.iter().copied())
        .collect();
    candidates.sort_by_key(|node| {
        (!damaged.contains(node), preference.copied.contains(node), std::cmp::Reverse(*node))
    });

    for candidate in candidates {
        let rest = || {
            held.iter().filter(|checkpoint| checkpoint.node != candidate && kept.contains(&checkpoint.node))
        };
        let copied: Vec<_> = rest().map(|checkpoint| &checkpoint.listing.census).collect();
        if rest().any(|checkpoint| checkpoint.listing.metadata_offset >= committed)
            && newest.gaps(&copied).is_empty()
        {
            kept.remove(&candidate);
        }
    }
    held.retain(|checkpoint| kept.contains(&checkpoint.node));
}
