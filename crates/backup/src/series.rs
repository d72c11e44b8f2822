//! Adds a backup to a repository, and deletes old ones.
//!
//! The run that wrote [`WRITER`] last owns the repository, so a killed one blocks nothing. A run writes it before it looks
//! for files to reuse, and reads it after it has deleted manifests and before it deletes their files. So no run deletes a
//! file that another one relies on. That needs read-after-write consistency, which S3, Azure and Google document.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::capture::NodePreference;
use crate::error::{BackupError, Result, at, failed};
use crate::lineage::{self, SeriesWriter, Takeover};
use crate::manifest::{self, BackupManifest, CORRUPT, FILES, FORMAT, ManifestFile};
use crate::offloaded::MissingOffsets;
use crate::repository::{MANIFESTS, NEWEST, Repository, UNFINISHED, manifest_name};
use crate::verdict::BackupState;
use crate::{layout, parallel, target};
use klamm_base::process::private;
use klamm_base::types::{NodeId, TimestampMs};

/// Object with the name of the latest run.
const WRITER: &str = "writer";
/// Least time between two writes of the progress. A kill loses the uploads since the last.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Files in the repository by their origin and path.
#[derive(Default)]
struct FileIndex(HashMap<(String, String), ManifestFile>);

impl FileIndex {
    /// The first entry of a file stays.
    fn add(&mut self, entry: ManifestFile) {
        if let Some(origin) = entry.origin.clone() {
            self.0.entry((origin, entry.path.clone())).or_insert(entry);
        }
    }

    fn get(&self, origin: Option<&String>, path: &str, bytes: u64) -> Option<&ManifestFile> {
        self.0.get(&(origin?.clone(), path.to_owned())).filter(|entry| entry.bytes == bytes)
    }
}

/// What a repository has before a run.
#[derive(Default)]
pub(crate) struct RepositoryContents {
    /// Of the newest backup: its identities, its id and its cluster.
    identities: BTreeSet<String>,
    newest: Option<(String, SeriesWriter)>,
    /// Ids of the data directories that it has copied.
    directories: BTreeSet<String>,
    published: FileIndex,
    /// Files of interrupted runs.
    uploaded: FileIndex,
    /// Published files whose copies are missing, have another size, or are marked as corrupt.
    damaged: FileIndex,
}

impl RepositoryContents {
    /// Refuses a location with other data. Changes nothing. Finds the files of the `nodes` in their newest
    /// backups: a file that only an older one has is no longer on the node.
    pub fn read(repository: &Repository, mut nodes: BTreeSet<NodeId>) -> Result<Self> {
        let ids = repository.ids()?;
        if ids.is_empty() && repository.only_manifest()?.is_some_and(|manifest| manifest.format < FORMAT) {
            return failed(format!(
                "{} holds a complete backup of an earlier release, which cannot be extended: choose another location",
                repository.display_name
            ));
        }
        leftovers(repository)?;

        let mut contents = Self::default();
        let sizes = repository.list(FILES)?;
        let exists = |entry: &ManifestFile| manifest::is_object(&entry.object) && entry.seems_intact(&sizes);
        for id in ids.iter().rev() {
            let manifest = match kept_manifest(repository, id) {
                Err(BackupError::Failed(_)) if contents.newest.is_some() => continue,
                other => other?,
            };
            if contents.newest.is_none() {
                contents.directories = manifest.directories();
                let BackupManifest { identities, mut writer, .. } = manifest;
                writer.rival.take_if(|rival| !ids.contains(rival));
                contents.identities = identities;
                contents.newest = Some((id.clone(), writer));
            }

            let files =
                manifest.nodes.into_iter().filter(|node| nodes.remove(&node.id)).flat_map(|node| node.files);
            for file in files {
                let index = if exists(&file) { &mut contents.published } else { &mut contents.damaged };
                index.add(file);
            }
            if nodes.is_empty() {
                break;
            }
        }

        // An earlier release left it empty.
        let progress = repository
            .get(UNFINISHED)?
            .and_then(|text| serde_json::from_slice::<Vec<ManifestFile>>(&text).ok());
        for entry in progress.into_iter().flatten().rev().filter(exists) {
            contents.uploaded.add(entry);
        }
        Ok(contents)
    }

    /// Refuses another cluster. Its backups would pass for the newest, and pruning would delete the real ones.
    pub fn admit(
        &self,
        repository: &Repository,
        new: &BackupManifest,
        takeover: Option<&str>,
    ) -> Result<SeriesWriter> {
        if self.identities.is_empty()
            || new.identities.is_empty()
            || !self.identities.is_disjoint(&new.identities)
        {
            let mut newest = self.newest.clone();
            // The command of an earlier release records no lineage. A restore gives its directory a new id.
            if let Some((_, writer)) =
                newest.as_mut().filter(|_| !self.directories.is_disjoint(&new.identities))
            {
                writer.lineage.clone_from(&new.writer.lineage);
            }
            let newest = newest.as_ref().map(|(id, writer)| (id.as_str(), writer));
            let takeover = takeover.map(|id| self.takeover(repository, id)).transpose()?;
            return lineage::admit(&new.writer.lineage, newest, takeover.as_ref())
                .or_else(|refusal| failed(format!("{}: {refusal}", repository.display_name)));
        }
        failed(format!(
            "{} has the backups of another cluster: this one shares no topic and no disk with it. If this cluster has \
             lost its data, restore it with klamm restore. Otherwise choose another location",
            repository.display_name
        ))
    }

    /// Looks up the writers that decide a takeover.
    fn takeover<'a>(&self, repository: &Repository, id: &'a str) -> Result<Takeover<'a>> {
        if manifest::second_of(id).map(manifest::id_at).as_deref() != Some(id) {
            return failed(format!("--take-over: {id:?} is no backup id: klamm backup --list prints them"));
        }

        let mut needed_ids = vec![id];
        if let Some((newest, writer)) = &self.newest {
            needed_ids.push(newest);
            needed_ids.extend(writer.rival.as_deref());
        }
        let mut writers = BTreeMap::new();
        for id in needed_ids {
            match repository.manifest(id) {
                Ok(manifest) => drop(writers.insert(id.to_owned(), manifest.writer.lineage)),
                // It has been pruned, or is damaged.
                Err(BackupError::Failed(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Takeover { id, writers })
    }

    /// True if the admission of this writer was a takeover.
    pub fn is_taken_over_by(&self, writer: &SeriesWriter) -> bool {
        writer.settled.as_ref() != self.newest.as_ref().and_then(|(_, last)| last.settled.as_ref())
    }

    /// Time of the newest backup; 0 without one.
    pub fn newest_ms(&self) -> TimestampMs {
        self.newest.as_ref().and_then(|(id, _)| manifest::second_of(id)).unwrap_or(0) * 1_000
    }

    /// Returns the copy of a file that is known to be damaged.
    pub fn damaged_copy_of(&self, origin: Option<&String>, path: &str, bytes: u64) -> Option<&ManifestFile> {
        self.damaged.get(origin, path, bytes)
    }

    /// Returns the copy of a file, if the repository has one.
    pub fn copy_of(&self, origin: Option<&String>, path: &str, bytes: u64) -> Option<&ManifestFile> {
        let copies = [&self.uploaded, &self.published].map(|index| index.get(origin, path, bytes));
        copies.into_iter().flatten().max_by_key(|copy| copy.is_checked)
    }
}

/// Returns what earlier runs say about the nodes to copy.
pub(crate) fn preference(repository: &Repository) -> Result<NodePreference> {
    let id = repository.ids()?.pop();
    let newest = id.as_ref().map(|id| kept_manifest(repository, id)).transpose()?.unwrap_or_default();
    // A file that has passed its check once was damaged in the repository, and not on its node.
    let unchecked: HashSet<_> =
        newest.files().filter(|file| !file.is_checked).map(|file| &*file.object).collect();
    let may_have_failed = !unchecked.is_empty() || repository.get(UNFINISHED)?.is_some();
    let objects = may_have_failed.then(|| repository.list(FILES)).transpose()?.unwrap_or_default();
    let failed = objects.keys().filter_map(|marker| {
        let object = marker.strip_suffix(CORRUPT)?;
        let (run, node) = BackupRun::source_of(object)?;
        (Some(run) > id.as_deref() || unchecked.contains(object)).then_some(node)
    });
    Ok(NodePreference { copied: newest.nodes.iter().map(|node| node.id).collect(), failed: failed.collect() })
}

/// Reads a manifest without which a run cannot tell whose backups these are, or which files are in use.
fn kept_manifest(repository: &Repository, id: &str) -> Result<BackupManifest> {
    match repository.manifest(id) {
        Err(BackupError::Failed(problem)) => {
            failed(format!("{problem}. To give up this backup, delete that manifest"))
        }
        other => other,
    }
}

/// Returns what an interrupted run of an earlier release has left in a directory, and refuses one with other files.
fn leftovers(repository: &Repository) -> Result<Vec<std::path::PathBuf>> {
    match &repository.directory {
        Some(directory) if ![WRITER, MANIFESTS].iter().any(|name| directory.join(name).exists()) => {
            target::leftovers(directory, UNFINISHED, |name| manifest::node_of(name).is_some())
        }
        Some(_) | None => Ok(Vec::new()),
    }
}

/// What a run has learned about its repository.
#[derive(Default)]
pub(crate) struct Findings {
    /// Objects that it has uploaded or read back.
    pub checked: Vec<String>,
    /// Damaged objects whose content it has uploaded again.
    pub replaced: Vec<String>,
    /// Ids of the damaged backups that stay, the newest first.
    pub damaged_backups: Vec<String>,
}

/// A run that owns a repository.
pub(crate) struct BackupRun<'a> {
    pub repository: &'a Repository,
    pub contents: RepositoryContents,
    /// Id of its backup.
    pub id: String,
    /// The id with a random suffix.
    name: String,
    /// Files that the next run can reuse, and when they were saved.
    progress: Mutex<(Vec<ManifestFile>, Instant)>,
    pub findings: Mutex<Findings>,
}

impl<'a> BackupRun<'a> {
    /// Takes the repository over from any other run. `second` is the time of the checkpoints.
    pub fn begin(repository: &'a Repository, second: i64, nodes: BTreeSet<NodeId>) -> Result<Self> {
        leftovers(repository)?.iter().try_for_each(|path| layout::remove(path).map_err(at(path)))?;
        if let Some(directory) = &repository.directory {
            // The object store's files have the usual mode.
            for path in [directory.clone(), directory.join(MANIFESTS), directory.join(FILES)] {
                private::create_directory(&path).map_err(at(&path))?;
            }
            target::sync(directory)?;
        }
        // Ids must ascend even if the clock does not.
        let writer = repository.get(WRITER)?.map(|text| String::from_utf8_lossy(&text).into_owned());
        let used =
            writer.into_iter().chain(repository.ids()?.pop()).filter_map(|name| manifest::second_of(&name));
        let id = manifest::id_at(used.map(|used| used + 1).fold(second, i64::max));
        let name = format!("{id}-{:08x}", rand::random::<u32>());
        repository.put(WRITER, name.clone().into())?;
        let contents = RepositoryContents::read(repository, nodes)?;
        let mut findings = Findings::default();
        // This run will replace the intact copy.
        if let Some(newest) = repository.ids()?.pop().filter(|newest| repository.has_invalid_manifest(newest))
        {
            repository.put(&manifest_name(&newest), json(&repository.manifest(&newest)?)?)?;
            findings.replaced.push(manifest_name(&newest));
        }
        let progress = Mutex::new((contents.uploaded.0.values().cloned().collect(), Instant::now()));
        let run = Self { repository, contents, id, name, progress, findings: Mutex::new(findings) };
        run.save_progress()?;
        Ok(run)
    }

    /// Returns an unused name for the copy of a node's file.
    pub fn object_name(&self, node: NodeId, path: &str) -> String {
        format!("{FILES}/{}-{node}-{}", self.name, path.rsplit('/').next().unwrap_or(path))
    }

    /// Returns the backup id and the node in an [`Self::object_name`].
    fn source_of(object: &str) -> Option<(&str, NodeId)> {
        let mut parts = object.rsplit('/').next()?.split('-');
        Some((parts.next()?, parts.nth(1)?.parse().ok()?))
    }

    fn check_owner(&self) -> Result<()> {
        if self.repository.get(WRITER)?.is_some_and(|name| name == self.name) {
            return Ok(());
        }
        failed(format!(
            "a later klamm backup has taken over {}, and continues this one",
            self.repository.display_name
        ))
    }

    /// Notes an uploaded or checked file, and returns it.
    pub fn add(&self, entry: ManifestFile) -> Result<ManifestFile> {
        self.findings.lock().checked.push(entry.object.clone());
        let mut progress = self.progress.lock();
        progress.0.push(entry.clone());
        // A longer list is saved less often, so that the cost stays linear.
        let interval = PROGRESS_INTERVAL.max(Duration::from_millis(progress.0.len() as u64));
        if progress.1.elapsed() < interval {
            return Ok(entry);
        }
        progress.1 = Instant::now();
        drop(progress);
        self.save_progress().map(|()| entry)
    }

    pub fn save_progress(&self) -> Result<()> {
        self.check_owner()?;
        let text = json(&self.progress.lock().0)?;
        self.repository.put(UNFINISHED, text)
    }

    /// Writes the manifest, with which the backup exists.
    pub fn publish(&self, manifest: &BackupManifest) -> Result<()> {
        let name = manifest_name(&self.id);
        let text = json(manifest)?;
        self.repository.check_files(manifest)?;
        self.check_owner()?;

        self.repository.put(&name, text.clone())?;
        if let Err(error) = self.check_owner() {
            // The later run may not have seen the manifest when it deleted files.
            self.repository.delete(&name)?;
            return Err(error);
        }
        self.repository.put(NEWEST, text)
    }

    /// Deletes all but the newest `keep` backups and the newest complete one, and then all files without a backup. Damaged
    /// backups displace only each other, and those of a rival stay. One that lacks tiered segments counts like any other,
    /// as retention deletes those of every backup in the end.
    /// Returns the number of deleted backups, and notes the damaged ones that stay.
    pub fn prune(
        &self,
        keep: Option<usize>,
        writer: &SeriesWriter,
        mut missing: impl FnMut(&BackupManifest) -> Result<MissingOffsets>,
    ) -> Result<usize> {
        let repository = self.repository;
        let files = repository.runtime.block_on(repository.bucket()?.list_written(FILES))?;
        let sizes = repository.list(FILES)?;

        // Of the whole series (`None`) and of each spared cluster, the newest complete backup stays. So does the newest with
        // complete files, as a loss in tiered storage leaves its other records intact.
        let spared = writer.spared();
        let mut needs_complete: Vec<_> = spared.into_iter().map(Some).chain([None]).collect();
        let mut needs_files = needs_complete.clone();

        let mut used = HashSet::<String>::new();
        let mut expired = Vec::new();
        let mut intact = 0;
        let mut damaged = 0;
        for id in repository.ids()?.into_iter().rev() {
            if keep.is_some_and(|keep| intact >= keep) && needs_complete.is_empty() && writer.rival.is_none()
            {
                expired.push(id);
                continue;
            }

            let manifest = kept_manifest(repository, &id);
            if matches!(manifest, Err(BackupError::Failed(_))) {
                self.findings.lock().damaged_backups.push(id.clone());
            }
            let manifest = manifest?;

            let lineage = &manifest.writer.lineage;
            let is_rivals = writer.rival.is_some() && !writer.lineage.includes(&id, lineage);
            let mut is_kept = true;
            if let Some(keep) = keep
                && !is_rivals
            {
                let state = BackupState::of(&manifest, &sizes, &missing(&manifest)?);
                let files_state = BackupState::of_files(&manifest, &sizes);
                is_kept = if files_state == BackupState::Damaged {
                    damaged += 1;
                    intact < keep && damaged <= keep
                } else {
                    intact += 1;
                    intact <= keep
                };

                for (state, needs) in [(state, &mut needs_complete), (files_state, &mut needs_files)] {
                    if state == BackupState::Complete {
                        let satisfied = needs
                            .extract_if(.., |need| need.is_none_or(|spared| spared == lineage.0))
                            .count();
                        is_kept |= satisfied > 0;
                    }
                }
            }

            if is_kept {
                if BackupState::of(&manifest, &sizes, &Ok(Vec::new())) == BackupState::Damaged {
                    self.findings.lock().damaged_backups.push(id);
                }
                used.extend(manifest.nodes.into_iter().flat_map(|node| node.files).map(|file| file.object));
            } else {
                expired.push(id);
            }
        }

        self.check_owner()?;
        for id in expired.iter().rev() {
            repository.delete(&manifest_name(id))?;
        }
        repository.delete(UNFINISHED)?;

        self.check_owner()?;
        let is_used = |name: &str| used.contains(name.strip_suffix(CORRUPT).unwrap_or(name));
        let unused = files.into_keys().filter(|name| manifest::is_object(name) && !is_used(name));
        parallel::map(unused.collect(), parallel::TRANSFERS, |name| repository.delete(&name))?;
        Ok(expired.len())
    }
}

fn json(value: &impl serde::Serialize) -> Result<Bytes> {
    serde_json::to_vec_pretty(value).map(Bytes::from).map_err(|error| BackupError::Failed(error.to_string()))
}
