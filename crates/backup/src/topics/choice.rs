//! Chooses the backup of deleted topics. The newest one may lack them, or have their successors of the same name.

use std::collections::{BTreeMap, BTreeSet};

use super::Order;
use crate::error::{BackupError, Result, failed};
use crate::manifest::{IDENTITIES_MAX, Manifest};
use crate::pace::Pace;
use crate::restore::{self, OpenedBackup};
use klamm_config::topic::is_restoring;
use klamm_metadata::ConfigResource;

/// The names of the wanted topics, each with the id of the cluster's topic of that name.
pub(super) type Wanted<'a> = BTreeMap<&'a str, Option<String>>;

/// The ids of the wanted topics that a backup has and the cluster no longer has.
type DeletedTopics<'a> = BTreeMap<&'a str, String>;

struct Candidate<'a> {
    id: String,
    is_incomplete: bool,
    /// `None` for a backup of an earlier release, which has to be opened.
    deleted: Option<DeletedTopics<'a>>,
    /// The manifest's identities, if they include all topics.
    identities: Option<BTreeSet<String>>,
}

/// Opens a backup, unless its manifest shows that it lacks a topic.
pub(super) fn open_with_topics(order: &Order<'_>, id: Option<&str>, pace: Pace<'_>) -> Result<OpenedBackup> {
    let manifest = order.repository.choose(id)?;
    if let Some(saved) = &manifest.topics
        && let Some(names) = order.names.iter().find(|names| !saved.contains_key(&names.saved))
    {
        return Err(lacks_topic(&manifest, &names.saved));
    }
    open(order, id, pace)
}

pub(super) fn lacks_topic(manifest: &Manifest, name: &str) -> BackupError {
    BackupError::Failed(format!(
        "the backup of {} has no topic {name:?}. Give the exact name, or another backup with --id",
        manifest.created
    ))
}

fn open(order: &Order<'_>, id: Option<&str>, pace: Pace<'_>) -> Result<OpenedBackup> {
    let bucket = order.bucket.map(|bucket| &**bucket);
    restore::open_temporarily(order.repository, id, bucket, order.instance_credentials, pace)
}

/// Opens the last backup before the deletion, or the newest one if none of the topics was deleted.
pub(super) fn open_last_with(
    order: &Order<'_>,
    wanted: &Wanted<'_>,
    warnings: &mut Vec<String>,
    pace: Pace<'_>,
) -> Result<OpenedBackup> {
    let default = order.repository.choose(None)?;
    restore::refuse_fork(order.repository, &default)?;
    let candidates = list(order, wanted, warnings, pace)?;

    let mut examined = BTreeSet::new();
    for candidate in &candidates {
        let is_useless = match (&candidate.deleted, &candidate.identities) {
            (Some(deleted), _) => deleted.is_empty(),
            (None, Some(identities)) => !examined.insert(identities),
            (None, None) => false,
        };
        if is_useless {
            continue;
        }

        let backup = open(order, Some(&candidate.id), pace)?;
        let mut deleted = deleted_topics(&backup.manifest, wanted).unwrap_or_default();
        deleted.retain(|name, _| {
            let settings = backup.image.config(&ConfigResource::topic(*name));
            settings.is_none_or(|settings| !is_restoring(settings))
        });
        let Some(found) = deleted.keys().next() else { continue };
        if let Some(other) = wanted.keys().find(|name| !deleted.contains_key(**name)) {
            return failed(format!(
                "{} is the last backup of the deleted topic {found}, but has no deleted topic {other:?}. Check that name, \
                 restore the topics one by one, or choose one backup for all with --id",
                candidate.id
            ));
        }

        warnings.extend(alternatives(&candidates, &candidate.id, &deleted));
        return Ok(backup);
    }

    // A backup of format 1 has no id.
    open_with_topics(order, default.id().filter(|_| !candidates.is_empty()).as_deref(), pace)
}

/// Lists the backups in the order of preference: the complete ones first, and the newest first.
fn list<'a>(
    order: &Order<'_>,
    wanted: &Wanted<'a>,
    warnings: &mut Vec<String>,
    pace: Pace<'_>,
) -> Result<Vec<Candidate<'a>>> {
    let mut candidates = Vec::new();
    for id in order.repository.ids()?.into_iter().rev() {
        pace.check()?;
        let manifest = match order.repository.manifest(&id) {
            Err(BackupError::Failed(_)) => {
                warnings
                    .push(format!("backup {id} was not considered, because its manifest cannot be read."));
                continue;
            }
            manifest => manifest?,
        };

        let deleted = deleted_topics(&manifest, wanted);
        let has_all_topics = (1..IDENTITIES_MAX).contains(&manifest.identities.len());
        let identities = (deleted.is_none() && has_all_topics).then_some(manifest.identities);
        candidates.push(Candidate { id, is_incomplete: manifest.is_incomplete, deleted, identities });
    }
    candidates.sort_by_key(|candidate| candidate.is_incomplete);
    Ok(candidates)
}

fn deleted_topics<'a>(manifest: &Manifest, wanted: &Wanted<'a>) -> Option<DeletedTopics<'a>> {
    let saved = manifest.topics.as_ref()?;
    let mut deleted = DeletedTopics::new();
    for (name, live_id) in wanted {
        if let Some(id) = saved.get(*name).filter(|id| Some(*id) != live_id.as_ref()) {
            deleted.insert(*name, id.clone());
        }
    }
    Some(deleted)
}

/// Names the other backups that the user may have meant.
fn alternatives(candidates: &[Candidate<'_>], chosen_id: &str, chosen: &DeletedTopics<'_>) -> Vec<String> {
    let mut named = BTreeSet::new();
    let mut warnings = Vec::new();
    for Candidate { id, deleted, is_incomplete, .. } in candidates {
        for (name, topic_id) in deleted.iter().flatten() {
            let what = if chosen.get(name) != Some(topic_id) {
                "has another deleted topic named"
            } else if *is_incomplete && id.as_str() > chosen_id {
                "is incomplete, but may have newer records of"
            } else {
                continue;
            };
            if named.insert(topic_id) {
                warnings.push(format!("backup {id} {what} {name}. To restore that, give --id {id}."));
            }
        }
    }
    warnings
}
