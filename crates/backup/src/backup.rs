//! `klamm backup`: adds the checkpoints of a cluster to a repository.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Instant;

use indicatif::HumanBytes;

use crate::capture::{BackupScope, CapturedCheckpoints, HeldCheckpoint, capture};
use crate::coverage::Census;
use crate::error::{BackupError, Result, failed};
use crate::lineage::SeriesWriter;
use crate::manifest::{BackupManifest, FILES, FORMAT, NodeManifest};
use crate::offloaded::{TierAccess, TierReader};
use crate::outcome::SKEW;
use crate::pace::Pace;
use crate::read_back::{self, CheckTimes};
use crate::repository::Repository;
use crate::series::{self, BackupRun, RepositoryContents};
use crate::upload::{self, UploadWork};
use crate::verdict::{BackupAssessment, BackupState};
use crate::wire::{Ask, BackupRequest};
use crate::{disk_space, overlap, parallel, source};
use klamm_metadata::recover::ShortList;

/// A run downloads no segments, so it cannot call them verified.
const TIER_UNCHECKED: &str = "It keeps deleted ones for klamm.log.preserve.ms, and --verify checks them";

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct BackupOptions<'a> {
    pub is_dry_run: bool,
    pub allows_incomplete: bool,
    /// Number of backups to keep; `None` for all.
    pub keep: Option<usize>,
    /// See [`crate::lineage::admit`].
    pub takeover: Option<&'a str>,
    pub instance_credentials: bool,
}

/// Backs up a cluster, and describes the result.
pub(crate) fn run(
    repository: &Repository,
    scope: &BackupScope,
    terms: BackupOptions<'_>,
    ask: Ask<'_>,
    pace: Pace<'_>,
) -> Result<String> {
    let preference = series::preference(repository)?;
    let created = jiff::Timestamp::now();
    let began = Instant::now();
    let CapturedCheckpoints { held, is_consistent } = capture(scope, &preference, ask)?;
    let Some(first) = held.first() else {
        return failed("the cluster has no live broker".to_owned());
    };
    let first_node = first.node;
    let listing = &first.listing;

    let mut manifest = BackupManifest {
        format: FORMAT,
        cluster_id: listing.cluster_id.clone(),
        created: format!("{created:.0}"),
        is_incomplete: scope.committed.is_none(),
        is_consistent,
        writer: SeriesWriter { lineage: listing.lineage.clone(), ..SeriesWriter::default() },
        ..BackupManifest::default()
    };
    let censuses: Vec<Census> = held.iter().map(|checkpoint| checkpoint.listing.census.clone()).collect();
    manifest.describe(&censuses);
    if !manifest.offloaded.is_empty() {
        manifest.remote = held.iter().find_map(|checkpoint| checkpoint.listing.remote.clone());
    }

    let nodes: BTreeSet<_> = held.iter().map(|checkpoint| checkpoint.node).collect();
    let mut text = upload::with_renewals(&held, || {
        plan(repository, &RepositoryContents::read(repository, nodes.clone())?, &held, &manifest, terms)
    })?;
    if terms.is_dry_run {
        return Ok(format!("{text}{}Dry run: nothing was changed.", manifest.gaps));
    }

    let run = upload::with_renewals(&held, || BackupRun::begin(repository, created.as_second(), nodes))?;
    overlap::with_heartbeats(repository, || {
        let access = TierAccess { url: None, instance_credentials: terms.instance_credentials };
        let mut tier = TierReader::open(access, &manifest, &repository.runtime)?;
        let filled = upload::with_renewals(&held, || fill(&mut manifest, &held, &run, scope, terms, pace));
        let sizes = match filled {
            Ok(sizes) => sizes,
            Err(error) => {
                drop(run.save_progress());
                return Err(error);
            }
        };

        // Checkpoints keep the nodes from freeing disk space, and pruning may take long.
        drop(held);
        run.publish(&manifest)?;
        text += &read_back::record(repository, &run.findings.lock().checked, created.as_millisecond());

        // The listing reads an object for every segment, so only a run that prunes pays for it.
        let listed = if terms.keep.is_some() { Some(tier.missing(&manifest)?) } else { None };
        // A listing without gaps does not replace a verification.
        let missing = match listed {
            Some(Ok(gaps)) if gaps.iter().any(|ranges| !ranges.is_empty()) => Ok(gaps),
            Some(Err(cause)) => Err(cause),
            Some(Ok(_)) | None => Err(TIER_UNCHECKED.to_owned()),
        };
        let verdict = BackupAssessment::of(&manifest, &sizes, &missing);

        let age_ms = began.elapsed().as_millis().try_into().unwrap_or(u64::MAX);
        if verdict.state == BackupState::Complete
            && let Err(error) = ask(first_node, BackupRequest::Complete { age_ms })
        {
            text += &format!("Warning: the cluster's metrics and console do not show this backup: {error}\n");
        }

        let alert = || ask(first_node, BackupRequest::Damage).map(drop);
        let text = conclude(&run, &manifest, text, &verdict, terms, &mut tier, &alert)?;
        if verdict.state == BackupState::Complete || manifest.is_incomplete || terms.allows_incomplete {
            return Ok(text);
        }
        failed(format!("{text}\nIt was stored with all other records. --allow-incomplete accepts the loss."))
    })
}

/// Makes the checks that need no upload, and describes the work.
fn plan(
    repository: &Repository,
    contents: &RepositoryContents,
    held: &[HeldCheckpoint<'_>],
    manifest: &BackupManifest,
    terms: BackupOptions<'_>,
) -> Result<String> {
    contents.admit(repository, manifest, terms.takeover)?;
    check_gaps(manifest, terms)?;

    let mut text = String::new();
    let mut total_new_bytes = 0_u64;
    for checkpoint in held {
        let HeldCheckpoint { node, listing, .. } = checkpoint;
        let new_bytes = UploadWork::of(checkpoint, contents).uploaded_bytes;
        total_new_bytes = total_new_bytes.saturating_add(new_bytes);

        let files = listing.files.len();
        let bytes = HumanBytes(listing.bytes());
        let new = HumanBytes(new_bytes);
        text += &format!(
            "Node {node} of cluster {}: {files} files, {bytes}, of which {new} are new.\n",
            listing.cluster_id
        );
        if listing.is_copied {
            text += &format!(
                "Warning: node {node} cannot make hard links, so it copies its store for every backup, and in a cluster \
                 writes pause meanwhile. Put its whole data directory on one file system that has hard links.\n"
            );
        }
    }

    if let Some(directory) = &repository.directory {
        disk_space::check(directory, &[], total_new_bytes)?;
    }
    if !manifest.is_consistent {
        text += &format!("{SKEW} A broker could not be reached, or was too slow.\n");
    }
    Ok(text)
}

/// Uploads and verifies the files, and completes the manifest. Returns the sizes of the repository's objects.
fn fill(
    manifest: &mut BackupManifest,
    held: &[HeldCheckpoint<'_>],
    run: &BackupRun<'_>,
    scope: &BackupScope,
    terms: BackupOptions<'_>,
    pace: Pace<'_>,
) -> Result<BTreeMap<String, u64>> {
    let repository = run.repository;
    manifest.nodes = copy(held, run, scope, pace)?;

    let mut reads_back = false;
    for (held, node) in held.iter().zip(&manifest.nodes) {
        let suspect: Vec<_> = node.files.iter().filter(|file| !file.is_checked).collect();
        if suspect.is_empty() {
            continue;
        }

        if let Err(error) = upload::verify(held, &pace.stage("verified", node.bytes())) {
            pace.check()?;
            repository.mark_corrupt(&suspect)?;
            if !terms.allows_incomplete {
                return Err(error);
            }
        }

        // A repair leaves the damaged record in its blob file. Without space in TMPDIR, the node's check must suffice.
        let has_scratch_space =
            manifest.nodes.iter().all(|node| source::scratch(repository, [node].into_iter()).is_ok());
        reads_back |= has_scratch_space || suspect.iter().any(|file| file.origin.is_none());
    }
    if reads_back {
        source::verify_and_mark_corrupt(repository, manifest, pace)?;
    }

    manifest.writer = run.contents.admit(repository, manifest, terms.takeover)?;
    let sizes = repository.list(FILES)?;

    // A loss in tiered storage must not keep newer records out of the backups, and may yet be repaired.
    let files_state = BackupState::of_files(manifest, &sizes);
    if files_state == BackupState::Damaged && !terms.allows_incomplete {
        repository.check_files(manifest)?;
        return failed(format!(
            "{}The copy fails verification, so no backup was made. Check the disks of the nodes and run it again, or accept \
             the loss with --allow-incomplete.",
            manifest.gaps
        ));
    }

    check_gaps(manifest, terms)?;
    manifest.is_incomplete |= files_state != BackupState::Complete;

    pace.check()?;
    Ok(sizes)
}

/// Prunes, and adds the last lines. `alert` tells the cluster of damage.
fn conclude(
    run: &BackupRun<'_>,
    manifest: &BackupManifest,
    mut text: String,
    verdict: &BackupAssessment,
    terms: BackupOptions<'_>,
    tier: &mut TierReader<'_>,
    alert: &dyn Fn() -> Result<()>,
) -> Result<String> {
    let pruned = run.prune(terms.keep, &manifest.writer, |manifest| tier.missing(manifest));

    text += &verdict.lacks;
    text += &describe_claim(run, &manifest.writer, terms);
    let damage = describe_damage(run);
    text += &damage;
    if !damage.is_empty()
        && let Err(error) = alert()
    {
        text += &format!("Warning: the cluster's alerts do not show this damage: {error}\n");
    }

    if verdict.state != BackupState::Damaged {
        let oldest = CheckTimes::read(run.repository).oldest(manifest);
        text += &format!("Each of the backup's files was last checked at {oldest} or later.\n");
    }

    let id = &run.id;
    let last = format!("The backup in {} is {}.", run.repository.display_name, verdict.summary());
    match pruned {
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

/// Returns the lines about a takeover and a fork.
fn describe_claim(run: &BackupRun<'_>, writer: &SeriesWriter, terms: BackupOptions<'_>) -> String {
    let mut text = match terms.takeover {
        Some(id) if run.contents.is_taken_over_by(writer) => {
            format!("This cluster has taken over from the one that made backup {id}, whose runs now fail.\n")
        }
        Some(id) => format!(
            "The cluster that made backup {id} was shut out before, so --take-over changed nothing.\n"
        ),
        None => String::new(),
    };
    if let Some(rival) = &writer.rival {
        text += &format!(
            "Warning: a restored copy of this cluster has backups here too, so a restore needs --id. If this is the real \
             cluster, run this command with --take-over {rival}. Otherwise stop its backups.\n"
        );
    }
    text
}

/// Returns the lines about the damage in the repository, or none.
fn describe_damage(run: &BackupRun<'_>) -> String {
    let findings = run.findings.lock();
    let mut text = String::new();
    if !findings.replaced.is_empty() {
        text += &format!(
            "Warning: these files were damaged or unreadable, and have been uploaded again: {}. Check the storage of {}.\n",
            ShortList(&findings.replaced),
            run.repository.display_name
        );
    }
    if !findings.damaged_backups.is_empty() {
        text += &format!(
            "Warning: these backups are DAMAGED: {}. To give one up, delete its manifest.\n",
            ShortList(&findings.damaged_backups)
        );
    }
    text
}

/// Refuses partitions that a restore would not bring back completely, unless the options allow them.
fn check_gaps(BackupManifest { gaps, .. }: &BackupManifest, terms: BackupOptions<'_>) -> Result<()> {
    if gaps.is_empty() || terms.allows_incomplete {
        return Ok(());
    }
    Err(BackupError::Failed(format!(
        "{gaps}No backup was made. Run it again when their brokers are running and copied, replicas are in sync and none \
         is moving, or accept the loss with --allow-incomplete."
    )))
}

/// Copies all nodes at once.
fn copy(
    held: &[HeldCheckpoint<'_>],
    run: &BackupRun<'_>,
    scope: &BackupScope,
    pace: Pace<'_>,
) -> Result<Vec<NodeManifest>> {
    let has_failed = AtomicBool::new(false);
    let is_interrupted = || has_failed.load(Ordering::Relaxed) || (pace.is_interrupted)();

    let reusable = held.iter().flat_map(|checkpoint| upload::reusable(checkpoint, &run.contents)).collect();
    let due = CheckTimes::read(run.repository).due(reusable, run.contents.newest_ms());
    let mut bytes = due.iter().fold(0_u64, |sum, file| sum.saturating_add(file.bytes));
    let due: HashSet<_> = due.iter().map(|file| file.object.as_str()).collect();

    for work in held.iter().map(|checkpoint| UploadWork::of(checkpoint, &run.contents)) {
        bytes = bytes.saturating_add(work.uploaded_bytes).saturating_add(work.verified_bytes);
    }
    let stage = Pace { is_interrupted: &is_interrupted, ..pace }.stage("copied or verified", bytes);

    parallel::map(held.iter().collect(), held.len(), |held| {
        let copied = upload::copy(held, run, &due, &stage);
        if copied.is_err() {
            has_failed.store(true, Ordering::Relaxed);
        }
        let files = copied?;

        Ok(NodeManifest {
            id: held.node,
            metadata_offset: held.listing.metadata_offset,
            is_outdated: scope.committed.is_none(),
            has_registry: held.listing.has_registry,
            topic_defaults: held.listing.topic_defaults.clone(),
            files,
        })
    })
}
