//! Decides which of several copies of a cluster may continue a series of backups.
//!
//! A restored cluster may, unless another has made a backup after the one that it came from. Its original may too, as the
//! restore may have been a trial. The series has then forked, and only an operator knows which side is real. Until one
//! takes the series over, the other's backups stay, and a restore has to name its backup.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use klamm_base::types::TimestampMs;
use klamm_config::dynamic::LINEAGE;
use klamm_metadata::{ConfigResource, Image};

/// Time after a restore for which the copy keeps the original's last backup. The original may be running, and not have
/// made its next one yet.
const PROBATION_MS: i64 = 7 * 24 * 3_600_000;

/// The restores from which a cluster descends, the first one first.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Lineage(pub Vec<Restore>);

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Restore {
    pub id: u32,
    /// Id of the backup, or the one that a backup at the time of the source would have.
    pub from: String,
    pub at_ms: TimestampMs,
}

impl Lineage {
    pub fn of(image: &Image) -> Self {
        let text = image.config(&ConfigResource::cluster()).and_then(|values| values.get(LINEAGE));
        text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }

    /// True if a backup that the cluster `writer` has made is part of this cluster's past.
    pub fn includes(&self, id: &str, writer: &Self) -> bool {
        let later = self.0.strip_prefix(&writer.0[..]);
        later.is_some_and(|later| later.first().is_none_or(|restore| id <= restore.from.as_str()))
    }
}

impl std::fmt::Display for Lineage {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self.0.last() {
            Some(Restore { id, .. }) => write!(f, "copy {id:08x}"),
            None => f.write_str("the original"),
        }
    }
}

/// The cluster that has made a backup, and its claim to the series.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Writer {
    pub lineage: Lineage,
    /// Newest backup of the other side of an undecided fork.
    pub rival: Option<String>,
    /// Number of its first ancestors that a takeover has shut out.
    pub displaced: usize,
}

impl Writer {
    /// Returns the ancestors whose newest complete backups this cluster must not prune yet.
    pub fn spared(&self, now_ms: TimestampMs) -> Vec<&[Restore]> {
        let restores = &self.lineage.0;
        let recent = (self.displaced..restores.len())
            .filter(|at| now_ms.saturating_sub(restores[*at].at_ms) < PROBATION_MS);
        recent.map(|at| &restores[..at]).collect()
    }
}

/// Admits a cluster to a series with this newest backup. `takeover` names a backup, so that a copied job cannot repeat it.
pub(crate) fn admit(
    lineage: &Lineage,
    newest: Option<(&str, &Writer)>,
    takeover: Option<&str>,
) -> Result<Writer, String> {
    let own = Writer { lineage: lineage.clone(), ..Writer::default() };
    let foreign = newest.filter(|(id, writer)| !lineage.includes(id, &writer.lineage));
    let rival = foreign.map(|(id, _)| id).or_else(|| newest?.1.rival.as_deref());
    let displaced = newest.map_or(0, |(_, last)| last.displaced);
    match (takeover, rival, foreign) {
        (Some(named), Some(rival), _) if named == rival => Ok(Writer { displaced: lineage.0.len(), ..own }),
        (Some(named), Some(rival), _) => {
            Err(format!("--take-over: the other cluster's newest backup is {rival}, not {named:?}"))
        }
        (Some(_), None, _) => {
            Err("--take-over: no other cluster competes for this location. Remove the option".to_owned())
        }
        (None, _, Some((id, last)))
            if lineage.0.len() < displaced || !last.lineage.0.starts_with(&lineage.0) =>
        {
            Err(format!(
                "another cluster ({}) has made backup {id} since it diverged from this one ({lineage}). No backup was made. If this \
             is a trial or an outdated cluster, give it a location of its own. If it replaces the other one, stop that \
             one's backups, and run this command once with --take-over {id}",
                last.lineage
            ))
        }
        (None, ..) => Ok(Writer { rival: rival.map(str::to_owned), displaced, ..own }),
    }
}

/// A backup that records its writer.
pub(crate) struct Recorded {
    pub id: String,
    pub identities: BTreeSet<String>,
    pub writer: Writer,
}

/// Finds the writer of a backup that records none. A restore gives its directory a new id, so all backups of a directory
/// have one lineage. `others` has the oldest first.
pub(crate) fn writer_of(id: &str, directories: &BTreeSet<String>, others: &[Recorded]) -> Option<Writer> {
    let lineage = &others.iter().find(|other| !other.identities.is_disjoint(directories))?.writer.lineage;
    let before =
        others.iter().rfind(|other| other.id.as_str() < id).map(|other| (other.id.as_str(), &other.writer));
    // A run that should have been refused has forked the series.
    let forked =
        |_| Writer { lineage: lineage.clone(), rival: before.map(|(id, _)| id.to_owned()), displaced: 0 };
    Some(admit(lineage, before, None).unwrap_or_else(forked))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs backups after the original's backup 0, from which `a` and `b` were restored. A capital letter takes over.
    /// Returns `+` for an admitted run, `?` for one in an undecided fork, and `-` for a refused one.
    fn series(runs: &str) -> String {
        let mut newest = ("0".to_owned(), Writer::default());
        let run = |(number, name): (usize, char)| {
            let restore = Restore { id: name.to_ascii_lowercase().into(), from: "0".to_owned(), at_ms: 0 };
            let lineage = Lineage(Vec::from_iter((!"oO".contains(name)).then_some(restore)));
            let rival = newest.1.rival.as_deref().filter(|_| newest.1.lineage == lineage);
            let takeover = name.is_uppercase().then_some(rival.unwrap_or(&newest.0));
            let Ok(writer) = admit(&lineage, Some((&newest.0, &newest.1)), takeover) else { return '-' };
            newest = ((number + 1).to_string(), writer);
            if newest.1.rival.is_some() { '?' } else { '+' }
        };
        runs.chars().enumerate().map(run).collect()
    }

    #[test]
    fn a_second_restore_keeps_a_takeover_and_spares_the_other_ancestors_for_a_week() {
        let restore = |id: u32| Restore { id, from: id.to_string(), at_ms: id.into() };
        let second = |displaced| {
            let first = Writer { lineage: Lineage(vec![restore(0)]), rival: None, displaced };
            admit(&Lineage(vec![restore(0), restore(1)]), Some(("1", &first)), None).expect("a descendant")
        };
        assert!(admit(&Lineage::default(), Some(("2", &second(1))), None).is_err());
        assert_eq!(second(1).spared(1), [[restore(0)]]);
        assert_eq!(
            [1, PROBATION_MS, PROBATION_MS + 1].map(|now_ms| second(0).spared(now_ms).len()),
            [2, 1, 0]
        );
    }

    #[test]
    fn a_copy_continues_the_series_only_if_nobody_has_written_since_or_it_takes_over() {
        for (runs, expected) in
            [("aab", "++-"), ("oao", "+-+"), ("oAaoA", "+++--"), ("aoaoOoa", "+?-?++-"), ("aoAao", "+?++-")]
        {
            assert_eq!(series(runs), expected, "{runs}");
        }
    }
}
