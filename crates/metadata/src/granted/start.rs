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
        has_say.then_some(Self { node, password, salt, before, is_orphan })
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
        let recorded = history.positions.get(&self.node).copied();
        let position = recorded.or_else(|| {
            let imported = history.edits.get(&IMPORTED)?;
            claims.contains(&fingerprint(&imported.salt).as_str()).then_some(IMPORTED)
        });
        let is_ahead = |revision: Revision| {
            position.is_none_or(|own| revision == own || revision > own && revision.0 != OVERRIDDEN)
        };
        let known =
            history.edits.iter().rev().find(|(revision, edit)| is_ahead(**revision) && self.has(edit));
        let latest = history.latest();
        let revokes_orphan = self.password.is_none()
            && self.is_orphan
            && latest.is_some_and(|(revision, edit)| {
                edit.password.is_some() && (revision == IMPORTED || self.before.edits.contains_key(&revision))
            });
        if let Some((&revision, _)) = known.filter(|_| !revokes_orphan) {
            return (recorded != Some(revision)).then(|| history.position_entry(self.node, revision));
        }
        let next = latest.map_or(IMPORTED.0, |((number, _), _)| number + 1);
        let is_owned = history.owner() == Owner::Options || was_interrupted;
        let (number, owner) = if self.password.is_none() {
            if position.is_none() && claims.is_empty() && !revokes_orphan {
                return None;
            }
            (next, if is_owned { Owner::Options } else { Owner::Api })
        } else if !history.credentials.is_empty() && self.agrees_with(history) {
            (next, if is_owned { Owner::Options } else { Owner::Shared })
        } else if position.is_none() && !claims.is_empty() && !was_interrupted {
            // The credentials have changed since an earlier release started this node. Nothing shows that its options have.
            (OVERRIDDEN, Owner::Shared)
        } else {
            (next, Owner::Options)
        };
        // The verifiers of a user share a salt, so that a start does not slow down with each edit.
        let first = history.edits.values().find_map(|edit| edit.password.as_ref());
        let (hash, salt) =
            first.map_or((Hash::Sha256, &self.salt[..]), |first| (first.hash, &first.salt[..]));
        let password = self.verifier(hash, salt);
        let edit = Edit { password, salt: self.salt.to_vec(), owner, is_pending: number != OVERRIDDEN };
        Some(history.edit_entry((number, self.node), &edit))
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
            Some(known) => self.verifier(known.hash, &known.salt).as_ref() == Some(known),
            None => self.password.is_none(),
        }
    }

    /// True if no credential has another password than the options.
    fn agrees_with(&self, history: &History) -> bool {
        history.credentials.keys().all(|hash| self.is_stored(history, *hash))
    }

    /// True if the password of the options works with the mechanism.
    fn is_stored(&self, history: &History, hash: Hash) -> bool {
        let stored = history.credentials.get(&hash).and_then(|stored| stored.to_scram());
        stored.is_some_and(|stored| {
            self.stored_key(hash, &stored.salt, stored.iterations) == Some(stored.stored_key)
        })
    }

    fn verifier(&self, hash: Hash, salt: &[u8]) -> Option<Verifier> {
        let digest = fingerprint(&self.stored_key(hash, salt, ITERATIONS)?);
        Some(Verifier { hash, salt: salt.to_vec(), digest })
    }

    fn stored_key(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Option<Vec<u8>> {
        let salted = self.password.as_ref()?.salted(hash, salt, iterations);
        Some(Credential::from_salted(hash, &salted, Vec::new(), iterations).stored_key)
    }
}

/// Begins the history with the password that options stored under an earlier release.
fn import(history: &History) -> Option<(String, String)> {
    let (&hash, stored) = history
        .credentials
        .iter()
        .find(|(hash, _)| history.edits.is_empty() && history.is_granted(**hash))?;
    let salt = stored.salt.to_vec();
    let password = Some(Verifier { hash, salt: salt.clone(), digest: fingerprint(&stored.stored_key) });
    Some(history.edit_entry(IMPORTED, &Edit { password, salt, owner: history.owner(), is_pending: false }))
}
