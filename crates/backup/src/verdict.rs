//! Decides whether a backup is complete, for a run, `--list`, `--verify` and a restore.

use std::collections::BTreeMap;

use crate::manifest::Manifest;
use crate::offloaded::Missing;
use klamm_metadata::recover::ShortList;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum State {
    Complete,
    /// It lacks records, or tiered storage does.
    Incomplete,
    /// A file is missing, or has failed a verification.
    Damaged,
}

impl State {
    /// The state of a backup apart from tiered storage. `sizes` are those of the repository's objects.
    pub fn of(manifest: &Manifest, sizes: &BTreeMap<String, u64>) -> Self {
        match (manifest.files().all(|file| file.seems_intact(sizes)), manifest.is_incomplete) {
            (false, _) => Self::Damaged,
            (true, true) => Self::Incomplete,
            (true, false) => Self::Complete,
        }
    }

    pub fn name(self) -> &'static str {
        match self {
            Self::Complete => "complete",
            Self::Incomplete => "INCOMPLETE",
            Self::Damaged => "DAMAGED",
        }
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Verdict {
    pub state: State,
    /// True if the checksums of all records match, and tiered storage was seen to have the others.
    is_verified: bool,
    /// Lines that name the offsets which the backup lacks.
    pub lacks: String,
}

impl Verdict {
    pub fn of(manifest: &Manifest, sizes: &BTreeMap<String, u64>, missing: &Missing) -> Self {
        let (state, logs) = (State::of(manifest, sizes), manifest.offloaded.iter());
        let mut verdict = Self {
            state,
            is_verified: manifest.files().all(|file| file.is_checked),
            lacks: manifest.gaps.clone(),
        };
        let names: Vec<_> = match missing {
            Ok(missing) => logs
                .zip(missing)
                .filter(|(_, gaps)| !gaps.is_empty())
                .map(|(log, gaps)| log.name(gaps))
                .collect(),
            Err(_) => logs.map(|log| log.name(std::slice::from_ref(&log.offsets))).collect(),
        };
        if manifest.hides_offloaded {
            verdict.is_verified = false;
            verdict.lacks += "Records may be only in tiered storage, which --verify --remote checks. Upgrade the brokers: this \
                              release of them does not preserve deleted segments.\n";
        }
        let list = ShortList(&names);
        match missing {
            _ if names.is_empty() => {}
            Ok(_) => {
                verdict.state = if state == State::Complete { State::Incomplete } else { state };
                verdict.lacks +=
                    &format!("These records are neither in the backup nor in tiered storage: {list}.\n");
            }
            Err(reason) => {
                verdict.is_verified = false;
                verdict.lacks += &format!("These records are only in tiered storage: {list}. {reason}.\n");
            }
        }
        verdict
    }

    /// The end of a command's last line.
    pub fn summary(&self) -> &'static str {
        match (self.state, self.is_verified) {
            (State::Complete, true) => "complete and verified",
            (State::Incomplete, true) => "verified, but INCOMPLETE",
            (State::Damaged, _) => "DAMAGED and INCOMPLETE",
            (state, false) => state.name(),
        }
    }
}
