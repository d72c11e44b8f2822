//! What a starting node does about one user.
//!
//! Each step is one atomic write, and follows from the metadata. So nodes may start together, and any node with the same
//! options completes the edit of one that crashed.

use std::num::NonZeroU32;

use super::claims::{PENDING, fingerprint};
use super::history::{Edit, History, IMPORTED, OVERRIDDEN, Owner, Revision, Verifier};
use super::{HASHES, ITERATIONS, is_member};
use crate::Image;
use crate::command::{CredentialChange, NewCredential};
use klamm_base::types::NodeId;
use klamm_security::sasl::scram::{Credential, Hash};

/// Password of the options.
pub trait Password {
    /// `SaltedPassword` of RFC 5802. A start asks for the same few again and again.
    fn salted(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Vec<u8>;
}

/// Request to the controller.
#[derive(Clone)]
pub enum Step {
    /// Sets an internal key to a value.
    Record((String, String)),
    Alter(CredentialChange),
}

/// What a start has meant for a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Unchanged,
    Added,
    Replaced,
    Removed,
    /// The options have a password that a later change has replaced or removed.
    Outdated,
}

/// One user in one start of a node.
#[derive(Clone)]
pub struct Start<P> {
    node: NodeId,
    /// `None` if the options do not name the user.
    password: Option<P>,
    salt: [u8; 16],
    before: History,
    /// True if only nodes that have left the cluster named the user.
    is_orphan: bool,
    /// Other members whose options have had the user.
    peers: Vec<NodeId>,
}

impl<P: Password> Start<P> {
    /// Takes a random salt. Returns `None` if the node has no say: its options have no users, and did not have this one.
    pub fn new(
        image: &Image,
        before: History,
        (node, has_users): (NodeId, bool),
        password: Option<P>,
        salt: [u8; 16],
    ) -> Option<Self> {
        let is_orphan = !before.named_by().any(|node| is_member(image, node))
            && before.latest().is_none_or(|(_, edit)| edit.password.is_some());
        let has_say =
            has_users || before.positions.contains_key(&node) || before.named_by().any(|other| other == node);
        let peers = before.positions.keys().copied().chain(before.named_by());
        let peers = peers.filter(|other| *other != node && is_member(image, *other)).collect();
        has_say.then_some(Self { node, password, salt, before, is_orphan, peers })
    }

    pub fn user(&self) -> &str {
        &self.before.user
    }

    /// The next step, if any is left. The history has to show the previous one.
    pub fn next(&self, history: &History) -> Option<Step> {
        let entry = import(history).or_else(|| self.record_options(history));
        entry.map(Step::Record).or_else(|| self.apply_latest(history))
    }

    /// The result, after the last step.
    pub fn outcome(&self, after: &History) -> Outcome {
        let before = &self.before;
        let works = |history| HASHES.into_iter().any(|hash| self.is_stored(history, hash));
        match self.password {
            None if after.credentials.is_empty() && !before.credentials.is_empty() => Outcome::Removed,
            Some(_) if !works(after) => Outcome::Outdated,
            Some(_) if before.credentials.is_empty() => Outcome::Added,
            Some(_) if before.credentials != after.credentials && !self.agrees_with(before) => {
                Outcome::Replaced
            }
            None | Some(_) => Outcome::Unchanged,
        }
    }

    /// Records the options as a new edit, or as one that is known.
    fn record_options(&self, history: &History) -> Option<(String, String)> {
        let claims: Vec<&str> =
            history.open_claims().filter(|(node, _)| *node == self.node).map(|(_, value)| value).collect();
        let was_interrupted = claims.contains(&PENDING);
        let (position, latest) = (position(history, history, self.node), history.latest());
        let goes_back = self.goes_back(history);
        let known = history.edits.iter().rev().find(|(_, edit)| self.has(edit));
        if let Some((&revision, _)) = known.filter(|_| !goes_back) {
            let is_recorded = history.positions.get(&self.node) == Some(&revision);
            return (!is_recorded).then(|| history.position_entry(self.node, revision));
        }
        if self.is_revoked(history) {
            return None;
        }
        let next = latest.map_or(IMPORTED.0, |((number, _), _)| number + 1);
        let is_owned = history.owner() == Owner::Options || was_interrupted;
        let (number, owner) = if self.password.is_none() {
            if position.is_none() && claims.is_empty() && !goes_back {
                return None;
            }
            (next, if is_owned { Owner::Options } else { Owner::Api })
        } else if !history.credentials.is_empty() && self.agrees_with(history) {
            (next, if is_owned { Owner::Options } else { Owner::Shared })
        } else if position.is_none() && !claims.is_empty() && !was_interrupted {
            // The credentials have changed since an earlier release started this node. Nothing shows that its options have.
            (OVERRIDDEN, if is_owned { Owner::Options } else { Owner::Shared })
        } else {
            (next, Owner::Options)
        };
        // The verifiers of a user share a salt, so that a start does not slow down with each edit.
        let last = history.edits.values().rev().find_map(|edit| edit.password.as_ref());
        let (hash, salt) = last.map_or((Hash::Sha256, &self.salt[..]), |last| (last.hash, &last.salt[..]));
        let password = self.verifier(hash, salt, ITERATIONS);
        let edit = Edit { password, salt: self.salt.to_vec(), owner, is_pending: number != OVERRIDDEN };
        Some(history.edit_entry((number, self.node), &edit))
    }

    /// True if the options count as a change even if an earlier edit equals them. They may be a stale copy, so a
    /// password returns only once all members have it again. A removal applies at once.
    fn goes_back(&self, history: &History) -> bool {
        // An edit that was made during this start is later than the options.
        let differs = history.latest().is_some_and(|(revision, edit)| {
            !self.has(edit) && (revision == IMPORTED || self.before.edits.contains_key(&revision))
        });
        let equals = |at: &History, node| Some(self.has(history.edits.get(&position(at, history, node)?)?));
        let has_changed = || equals(&self.before, self.node) == Some(false);
        let is_unanimous = || self.peers.iter().all(|peer| equals(history, *peer) == Some(true));
        differs
            && match self.password {
                None => self.is_orphan || has_changed(),
                Some(_) => has_changed() && is_unanimous() && !self.is_revoked(history),
            }
    }

    /// True if the API has ended the password of the options, and has not set it again.
    fn is_revoked(&self, history: &History) -> bool {
        let last_end = history.ended.iter().find(|(_, verifier)| self.matches(verifier));
        last_end.is_some_and(|(by, _)| *by == Owner::Api)
            && (history.credentials.is_empty() || !self.agrees_with(history))
    }

    /// Brings the credentials in line with the latest edit, unless the API has overridden it.
    fn apply_latest(&self, history: &History) -> Option<Step> {
        let (revision, edit) = history.latest()?;
        let alter = |hash: Hash, new| {
            Step::Alter(CredentialChange { user: history.user.clone(), mechanism: hash.code(), new })
        };
        let finish = || {
            let done = Edit { is_pending: false, ..edit.clone() };
            edit.is_pending.then(|| Step::Record(history.edit_entry(revision, &done)))
        };
        let covers_all = edit.is_pending && edit.owner == Owner::Options;
        let mut stored = history.credentials.keys().copied();
        if edit.password.is_none() {
            let left = stored.find(|hash| covers_all || history.is_granted(*hash));
            return left.map(|hash| alter(hash, None)).or_else(finish);
        }
        let password = self.password.as_ref().filter(|_| self.has(edit))?;
        if !edit.is_pending {
            // A controller of an earlier release changes one mechanism, and leaves the old password in the other.
            let is_overridden = !HASHES.into_iter().all(|hash| self.is_stored(history, hash));
            let left = stored
                .find(|hash| is_overridden && history.is_granted(*hash) && self.is_stored(history, *hash));
            return left.map(|hash| alter(hash, None));
        }
        let is_due =
            |hash: &Hash| history.credentials.get(hash).is_none_or(|one| covers_all && one.salt != edit.salt);
        let Some(hash) = HASHES.into_iter().find(is_due) else { return finish() };
        let new = NewCredential {
            iterations: ITERATIONS.get().cast_signed(),
            salt: edit.salt.clone().into(),
            salted_password: password.salted(hash, &edit.salt, ITERATIONS).into(),
        };
        Some(alter(hash, Some(new)))
    }

    /// True if the options say the same as the edit.
    fn has(&self, edit: &Edit) -> bool {
        match &edit.password {
            Some(known) => self.matches(known),
            None => self.password.is_none(),
        }
    }

    /// True if no credential has another password than the options.
    fn agrees_with(&self, history: &History) -> bool {
        history.credentials.keys().all(|hash| self.is_stored(history, *hash))
    }

    /// True if the password of the options works with the mechanism.
    fn is_stored(&self, history: &History, hash: Hash) -> bool {
        let stored = history.credentials.get(&hash).and_then(|stored| Verifier::of(hash, stored));
        stored.is_some_and(|stored| self.matches(&stored))
    }

    fn matches(&self, known: &Verifier) -> bool {
        self.verifier(known.hash, &known.salt, known.iterations).as_ref() == Some(known)
    }

    fn verifier(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Option<Verifier> {
        let salted = self.password.as_ref()?.salted(hash, salt, iterations);
        let digest = fingerprint(&Credential::from_salted(hash, &salted, Vec::new(), iterations).stored_key);
        Some(Verifier { hash, salt: salt.to_vec(), iterations, digest })
    }
}

/// The edit of the `present` history that a node's options equalled `at` some time, also under an earlier release.
fn position(at: &History, present: &History, node: NodeId) -> Option<Revision> {
    at.positions.get(&node).copied().or_else(|| {
        let claim = fingerprint(&present.edits.get(&IMPORTED)?.salt);
        at.claims.contains(&(node, claim)).then_some(IMPORTED)
    })
}

/// Begins the history with the password that options stored under an earlier release.
fn import(history: &History) -> Option<(String, String)> {
    let (&hash, stored) = history
        .credentials
        .iter()
        .find(|(hash, _)| history.edits.is_empty() && history.is_granted(**hash))?;
    let salt = stored.salt.to_vec();
    let password = Some(Verifier::of(hash, stored)?);
    Some(history.edit_entry(IMPORTED, &Edit { password, salt, owner: history.owner(), is_pending: false }))
}
