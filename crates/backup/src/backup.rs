//! `klamm backup`: adds the checkpoints of a cluster to a repository.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use indicatif::HumanBytes;

use crate::capture::{Capture, Held, Scope, capture};
use crate::coverage::{self, Census};
use crate::error::{BackupError, Result, failed};
use crate::manifest::{FORMAT, Manifest, Node};
use crate::outcome::SKEW;
use crate::pace::Pace;
use crate::repository::Repository;
use crate::series::{Contents, Run};
use crate::upload::{self, Work};
use crate::wire::{Ask, Request};
use crate::{parallel, room, source};

/// Topics by which a cluster is recognized. Those of the coordinators come first, as they stay.
const IDENTITIES_MAX: usize = 100;

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Terms {
    pub is_dry_run: bool,
    pub allows_incomplete: bool,
    /// Number of backups to keep; `None` for all.
    pub keep: Option<usize>,
}

/// Backs up a cluster, and describes the result.
pub(crate) fn run(
    repository: &Repository,
    scope: &Scope,
    terms: Terms,
    ask: Ask<'_>,
    pace: Pace<'_>,
) -> Result<String> {
    let before = Contents::read(repository)?;
    let (created, began) = (jiff::Timestamp::now(), Instant::now());
    let Capture { held, is_consistent } = capture(scope, &before.nodes, ask)?;
    let Some(first) = held.first() else { return failed("the cluster has no live broker".to_owned()) };
    let (cluster_id, first_node) = (first.listing.cluster_id.clone(), first.node);
    let censuses: Option<Vec<Census>> = held.iter().map(|one| one.listing.census.clone()).collect();
    let identities = censuses.as_deref().map(identities).unwrap_or_default();
    before.check_cluster(repository, &identities)?;
    let mut gaps = censuses.as_deref().map(|all| check_gaps(all, terms)).transpose()?;
    let work: Vec<_> = held.iter().map(|one| Work::of(one, &before)).collect();
    let mut text = describe(&held, &work);
    if let Some(directory) = &repository.directory {
        room::check(directory, &[], work.iter().fold(0, |sum, one| one.uploaded_bytes.saturating_add(sum)))?;
    }
    if !is_consistent {
        // A string takes any text.
        let _ =
            writeln!(text, "{SKEW} A broker is an earlier release, could not be reached, or was too slow.");
    }
    if terms.is_dry_run {
        return Ok(format!("{text}{}Dry run: nothing was changed.", gaps.unwrap_or_default()));
    }
    drop(before);
    let run = Run::begin(repository, created.as_second())?;
    let is_verified = gaps.is_none() || work.iter().all(|one| one.verified_bytes > 0);
    let nodes = copy(held, &run, scope, pace).inspect_err(|_| drop(run.save_progress()))?;
    let created = format!("{created:.0}");
    let mut manifest = Manifest {
        format: FORMAT,
        cluster_id,
        created,
        is_incomplete: false,
        is_consistent,
        identities,
        nodes,
    };
    if gaps.is_none() {
        // Earlier releases neither describe nor verify their checkpoints.
        let all = source::verify_and_mark_corrupt(repository, &manifest, pace)?;
        manifest.identities = self::identities(&all);
        run.contents.check_cluster(repository, &manifest.identities)?;
        gaps = Some(check_gaps(&all, terms)?);
    }
    text += gaps.as_deref().unwrap_or_default();
    manifest.is_incomplete = gaps.is_some_and(|gaps| !gaps.is_empty()) || scope.committed.is_none();
    pace.check().inspect_err(|_| drop(run.save_progress()))?;
    run.publish(&manifest)?;
    let age_ms = began.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
    if !manifest.is_incomplete
        && let Err(error) = ask(first_node, Request::Complete { age_ms })
    {
        let _ = writeln!(text, "Warning: the cluster's metrics and console do not show this backup: {error}");
    }
    conclude(&run, &manifest, text, is_verified, terms)
}

/// Prunes, and adds the last lines.
fn conclude(
    run: &Run<'_>,
    manifest: &Manifest,
    text: String,
    is_verified: bool,
    terms: Terms,
) -> Result<String> {
    let state = match (manifest.is_incomplete, is_verified) {
        (false, true) => "complete and verified",
        (false, false) => "complete",
        (true, true) => "verified, but INCOMPLETE",
        (true, false) => "INCOMPLETE",
    };
    let (id, last) = (&run.id, format!("The backup in {} is {state}.", run.repository.shown));
    match run.prune(terms.keep) {
        Ok(0) => Ok(format!("{text}Its id is {id}.\n{last}")),
        Ok(count) => Ok(format!("{text}Its id is {id}. {count} older backup(s) were deleted.\n{last}")),
        // Credentials that cannot delete protect the backups.
        Err(error) if terms.keep.is_none() => {
            Ok(format!("{text}Warning: unused files were not deleted: {error}\nIts id is {id}.\n{last}"))
        }
        Err(error) => {
            failed(format!("{text}Its id is {id}.\n{last}\nBut older ones were not deleted: {error}"))
        }
    }
}

fn identities(censuses: &[Census]) -> BTreeSet<String> {
    let topics = censuses.iter().flat_map(|census| &census.topics);
    let topics: BTreeSet<_> = topics.map(|(id, (name, _))| (!name.starts_with('_'), id)).collect();
    let topics = topics.into_iter().take(IDENTITIES_MAX).map(|(_, id)| id);
    censuses.iter().map(|census| &census.directory_id).chain(topics).cloned().collect()
}

/// Names the partitions that a restore would not bring back completely, if the terms allow any.
fn check_gaps(censuses: &[Census], terms: Terms) -> Result<String> {
    let all: Vec<_> = censuses.iter().collect();
    let gaps = coverage::newest(&all).map(|newest| newest.gaps(&all)).unwrap_or_default();
    if gaps.is_empty() || terms.allows_incomplete {
        return Ok(gaps);
    }
    Err(BackupError::Failed(format!(
        "{gaps}No backup was made. Run it again when their brokers are running and copied, replicas are in sync and none \
         is moving, or accept the loss with --allow-incomplete."
    )))
}

fn describe(held: &[Held<'_>], work: &[Work]) -> String {
    let line = |(Held { node, listing, .. }, work): (&Held<'_>, &Work)| {
        let (files, bytes, new) =
            (listing.files.len(), HumanBytes(listing.bytes()), HumanBytes(work.uploaded_bytes));
        format!(
            "Node {node} of cluster {}: {files} files, {bytes}, of which {new} are new.\n",
            listing.cluster_id
        )
    };
    held.iter().zip(work).map(line).collect()
}

/// Copies all nodes at once, so that no checkpoint becomes idle.
fn copy(held: Vec<Held<'_>>, run: &Run<'_>, scope: &Scope, pace: Pace<'_>) -> Result<Vec<Node>> {
    let has_failed = AtomicBool::new(false);
    let is_interrupted = || has_failed.load(Ordering::Relaxed) || (pace.is_interrupted)();
    let work = held.iter().map(|one| Work::of(one, &run.contents));
    let bytes =
        work.fold(0, |sum, one| one.uploaded_bytes.saturating_add(one.verified_bytes).saturating_add(sum));
    let (stage, threads) =
        (Pace { is_interrupted: &is_interrupted, ..pace }.stage("copied or verified", bytes), held.len());
    parallel::map(held, threads, |held| {
        let files =
            upload::copy(&held, run, &stage).inspect_err(|_| has_failed.store(true, Ordering::Relaxed))?;
        Ok(Node {
            id: held.node,
            metadata_offset: held.listing.metadata_offset,
            is_outdated: scope.committed.is_none(),
            has_registry: held.listing.has_registry,
            topic_defaults: held.listing.topic_defaults.clone(),
            files,
        })
    })
}
