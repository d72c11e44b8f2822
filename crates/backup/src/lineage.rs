//! Decides which of several copies of a cluster may continue a series of backups.
//!
//! A restored cluster may, unless another has made a backup after the one that it came from. Its original may too, as the
//! restore may have been a trial. The series has then forked, and only an operator knows which side is real. Until one
//! takes the series over, the other's backups stay, and a restore has to name its backup.
//!
//! A takeover states a result: this cluster succeeds the writer of a backup. It can precede the fork. Once it is decided, its
//! backup id has no further effect, so a job that keeps the option, or is copied with it, displaces nobody else.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use klamm_base::types::TimestampMs;
use klamm_config::dynamic::LINEAGE;
use klamm_metadata::{ConfigResource, MetadataImage};

/// The restores from which a cluster descends, the first one first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage(pub Vec<RestoreEvent>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "struct Restore")]
pub(crate) struct RestoreEvent {
    pub id: u32,
    /// Id of the backup, or the one that a backup at the time of the source would have.
    pub from: String,
    pub at_ms: TimestampMs,
}

impl Lineage {
    pub fn of(image: &MetadataImage) -> Self {
        let text = image.config(&ConfigResource::cluster()).and_then(|values| values.get(LINEAGE));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// True if a backup that the cluster `writer` has made is part of this cluster's past.
    pub fn includes(&self, id: &str, writer: &Self) -> bool {
        let later = self.0.strip_prefix(&writer.0[..]);
        later.is_some_and(|later| later.first().is_none_or(|restore| id <= restore.from.as_str()))
    }

    /// Returns the ancestor that has made this backup, if a restore came from it.
    fn source_of(&self, id: &str) -> Option<Self> {
        let depth = self.0.iter().position(|restore| restore.from == id)?;
        Some(Self(self.0[..depth].to_vec()))
    }
}

impl std::fmt::Display for Lineage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.last() {
            Some(RestoreEvent { id, .. }) => write!(f, "copy {id:08x}"),
            None => f.write_str("the original"),
        }
    }
}

/// The cluster that has made a backup, and its claim to the series.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(expecting = "struct Writer")]
pub(crate) struct SeriesWriter {
    pub lineage: Lineage,
    /// Newest backup of the other side of an undecided fork.
    pub rival: Option<String>,
    /// Number of its first ancestors that a takeover has shut out.
    pub displaced: usize,
    /// Newest backup before the last takeover, which has decided about the writers of all backups up to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub settled: Option<String>,
}

impl SeriesWriter {
    /// Returns the ancestors whose newest complete backups this cluster must not prune: those that it has not taken over from.
    /// No time ends that, as a wrong clock would then delete the backups of a cluster that still runs.
    pub fn spared(&self) -> Vec<&[RestoreEvent]> {
        let restores = &self.lineage.0;
        (self.displaced..restores.len()).map(|at| &restores[..at]).collect()
    }
}

/// The claim of `--take-over`.
pub(crate) struct Takeover<'a> {
    /// The backup whose writer this cluster succeeds.
    pub id: &'a str,
    /// The writers of that backup, of the newest one and of its rival, by their ids, unless they have been pruned.
    pub writers: BTreeMap<String, Lineage>,
}

impl Takeover<'_> {
    /// Returns the new [`SeriesWriter::displaced`], or `None` if the claim has been decided before. `last` has made the
    /// newest backup.
    fn decide(
        &self,
        own: &Lineage,
        last: &SeriesWriter,
        rival: Option<&str>,
    ) -> Result<Option<usize>, String> {
        let id = self.id;
        let writer = self.writers.get(id).cloned().or_else(|| own.source_of(id));
        let is_settled = last.settled.as_deref().is_some_and(|settled| id <= settled);

        if let Some(rival) = rival {
            let is_rivals = writer.is_some() && writer.as_ref() == self.writers.get(rival);
            if id == rival || (is_rivals && !is_settled) {
                return Ok(Some(own.0.len()));
            }
        }

        let ancestor = writer.as_ref().filter(|writer| *writer != own && own.0.starts_with(&writer.0));
        let depth = ancestor.map(|ancestor| ancestor.0.len());
        if depth.map_or(is_settled, |depth| depth < last.displaced) {
            return Ok(None);
        }
        if let Some(rival) = rival {
            return Err(format!("--take-over: the other cluster's newest backup is {rival}, not {id:?}"));
        }
        if let Some(depth) = depth {
            return Ok(Some(depth + 1));
        }

        match writer {
            None => {
                Err(format!("--take-over: there is no backup {id:?}: klamm backup --list prints the ids"))
            }
            Some(writer) if writer == *own => {
                Err(format!("--take-over: this cluster has made backup {id} itself. Remove the option"))
            }
            // Its writer has lost a fork.
            Some(_) => Ok(None),
        }
    }
}

/// Admits a cluster to a series with this newest backup.
pub(crate) fn admit(
    lineage: &Lineage,
    newest: Option<(&str, &SeriesWriter)>,
    takeover: Option<&Takeover<'_>>,
) -> Result<SeriesWriter, String> {
    let last = newest.map(|(_, writer)| writer.clone()).unwrap_or_default();
    let newest = newest.map(|(id, _)| id);
    let foreign = newest.filter(|id| !lineage.includes(id, &last.lineage));
    let rival = foreign.or(last.rival.as_deref());

    if let Some(takeover) = takeover
        && let Some(displaced) = takeover.decide(lineage, &last, rival)?
    {
        let settled = Some(newest.unwrap_or(takeover.id).to_owned());
        return Ok(SeriesWriter { lineage: lineage.clone(), rival: None, displaced, settled });
    }

    if let Some(id) = foreign
        && (lineage.0.len() < last.displaced || !last.lineage.0.starts_with(&lineage.0))
    {
        return Err(format!(
            "another cluster ({}) has made backup {id} since it diverged from this one ({lineage}). No backup was made. If this \
             is a trial or an outdated cluster, give it a location of its own. If it replaces the other one, run this \
             command with --take-over {id}",
            last.lineage
        ));
    }
    Ok(SeriesWriter { lineage: lineage.clone(), rival: rival.map(str::to_owned), ..last })
}

/// A backup that records its writer.
pub(crate) struct RecordedBackup {
    pub id: String,
    pub identities: BTreeSet<String>,
    pub writer: SeriesWriter,
}

/// Finds the writer of a backup that records none. A restore gives its directory a new id, so all backups of a directory
/// have one lineage. `others` has the oldest first.
pub(crate) fn writer_of(
    id: &str,
    directories: &BTreeSet<String>,
    others: &[RecordedBackup],
) -> Option<SeriesWriter> {
    let lineage = &others.iter().find(|other| !other.identities.is_disjoint(directories))?.writer.lineage;
    let before =
        others.iter().rfind(|other| other.id.as_str() < id).map(|other| (other.id.as_str(), &other.writer));
    // A run that should have been refused has forked the series.
    let forked = |_| SeriesWriter {
        lineage: lineage.clone(),
        rival: before.map(|(id, _)| id.to_owned()),
        ..SeriesWriter::default()
    };
    Some(admit(lineage, before, None).unwrap_or_else(forked))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs backups after the original's backup 0, from which `a` and `b` were restored. A run is the letter of its cluster,
    /// and the id for `--take-over`, if any. Admitted runs make the backups 1, 2 and so on, of which `kept` stay.
    /// Returns `+` for an admitted run, `?` for one in an undecided fork, and `-` for a refused one.
    fn series(runs: &str, kept: usize) -> String {
        let mut backups = vec![("0".to_owned(), SeriesWriter::default())];
        let mut results = String::new();
        for run in runs.split(' ') {
            let (name, id) = run.split_at(1);
            let restore = RestoreEvent { id: name.as_bytes()[0].into(), from: "0".to_owned(), at_ms: 0 };
            let lineage = Lineage(Vec::from_iter((name != "o").then_some(restore)));

            let existing = backups.iter().rev().take(kept);
            let writers = existing.map(|(id, writer)| (id.clone(), writer.lineage.clone())).collect();
            let takeover = (!id.is_empty()).then_some(Takeover { id, writers });
            let newest = backups.last().map(|(id, writer)| (id.as_str(), writer));

            let Ok(writer) = admit(&lineage, newest, takeover.as_ref()) else {
                results.push('-');
                continue;
            };
            results.push(if writer.rival.is_some() { '?' } else { '+' });
            backups.push((backups.len().to_string(), writer));
        }
        results
    }

    /// Checks that the results do not depend on pruning.
    #[track_caller]
    fn check(runs: &str, expected: &str) {
        assert_eq!([series(runs, 1), series(runs, 10)], [expected; 2], "{runs}");
    }

    #[test]
    fn a_second_restore_keeps_a_takeover_and_spares_the_other_ancestors() {
        let restore = |id: u32| RestoreEvent { id, from: id.to_string(), at_ms: id.into() };
        let second = |displaced| {
            let first =
                SeriesWriter { lineage: Lineage(vec![restore(0)]), displaced, ..SeriesWriter::default() };
            admit(&Lineage(vec![restore(0), restore(1)]), Some(("1", &first)), None).expect("a descendant")
        };
        assert!(admit(&Lineage::default(), Some(("2", &second(1))), None).is_err());
        assert_eq!(second(1).spared(), [[restore(0)]]);
        assert_eq!(second(0).spared().len(), 2);
    }

    #[test]
    fn a_copy_continues_the_series_only_if_nobody_has_written_since_or_it_takes_over() {
        check("a a b", "++-");
        check("o a o", "+-+");
        check("o a1 a o", "+++-");
        check("a o a o o1 o a", "+?-?++-");
        check("a o a2 a o", "+?++-");
    }

    #[test]
    fn a_takeover_works_before_and_after_the_original_returns() {
        check("a0 o a", "+-+");
        check("a a0 o a", "++-+");
        check("o o a0 o a", "+++-+");
        check("a o a0 o a", "+?+-+");
    }

    #[test]
    fn a_job_may_keep_its_takeover() {
        check("a0 a0 o a0", "++-+");
        check("o a1 a1 a1 o", "++++-");
        check("a o1 o1 o1 a", "++++-");
    }

    #[test]
    fn a_decided_takeover_displaces_nobody_again() {
        // The job is copied to another restored cluster.
        check("a0 b0 a", "+-+");
        // The decision is reversed, and the loser's job keeps running.
        check("a0 o1 a0 o", "++-+");
        check("a o1 a2 o1 a", "+++-+");
    }

    #[test]
    fn a_takeover_needs_a_backup_of_the_cluster_that_it_displaces() {
        check("a9 o0", "--");
        check("a a1", "+-");
        check("b a0", "+-");
    }
}
