//! What a starting node does about one user.
//!
//! It stores [`Start::given`], reads the history again, sends [`Start::changes`], and stores [`Start::applied`]. Of nodes
//! that start together, one therefore sees the options of all. After a crash, the next start repeats these steps.

use uuid::Uuid;

use super::claims::{PENDING, fingerprint};
use super::history::{Entry, History, Password, Verifier};
use super::{HASHES, ITERATIONS, is_member};
use crate::Image;
use crate::command::{CredentialChange, NewCredential};
use klamm_base::types::NodeId;
use klamm_security::sasl::scram::Hash;

/// What a start means for a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Unchanged,
    Added,
    Replaced,
    Removed,
    /// The options of a rebuilt node lack a user whom other members name.
    Kept,
    /// The API has created the user again, after another node had removed it.
    Recreated,
    /// The options have a password that a later change has replaced or removed.
    Outdated,
    /// The password of the options works with one mechanism, and another password with the other.
    Mixed,
}

/// One user in one start of a node.
pub struct Start<P> {
    node: NodeId,
    directory: Uuid,
    /// `None` if the options have dropped the user.
    password: Option<P>,
    options: Verifier,
    before: History,
}

impl<P: Password> Start<P> {
    /// Takes a random salt. Returns `None` if the options neither name nor remove the user.
    pub fn new(
        image: &Image,
        before: History,
        (node, directory, has_users): (NodeId, Uuid, bool),
        password: Option<P>,
        salt: [u8; 16],
    ) -> Option<Self> {
        if password.is_none() && !removes(image, &before, node, has_users) {
            return None;
        }
        // Nodes share a salt where they can, so that a start hashes a password only once for each mechanism.
        let known = before.given.get(&node).or_else(|| before.given.values().next());
        let salt = known.map_or_else(|| salt.to_vec(), |known| known.salt.clone());
        let mut options = Verifier { hash: Hash::Sha256, salt, iterations: ITERATIONS, digest: None };
        options.digest = password.as_ref().map(|password| options.digest_of(password));
        Some(Self { node, directory, password, options, before })
    }

    pub fn user(&self) -> &str {
        &self.before.user
    }

    /// The keys to store before the changes.
    pub fn given(&self) -> Vec<Entry> {
        if self.is_recorded() {
            return Vec::new();
        }
        let edited = self.before.edited_entry(self.node, !self.is_new());
        edited.into_iter().chain([self.before.given_entry(self.node, &self.options)]).collect()
    }

    /// The keys to store after the changes.
    pub fn applied(&self, outcome: Outcome) -> Vec<Entry> {
        let is_removed = self.password.is_none() && outcome != Outcome::Kept;
        let mut entries = Vec::from_iter(self.before.removed_entry(is_removed));
        if !self.is_recorded() {
            entries.extend(self.before.applied_entries(self.node, &self.options));
        }
        entries.extend(self.is_new().then(|| self.before.directory_entry(self.node, self.directory)));
        entries
    }

    /// The key to store with them if the controller runs a release that does not record the credentials that end.
    pub fn unrecorded(&self, after: &History) -> Option<Entry> {
        let ended =
            self.before.credentials.values().filter(|one| after.credentials.get(&one.hash) != Some(one));
        self.before.ended_entry(ended.map(|one| one.hash), true).filter(|_| after.ended == self.before.ended)
    }

    /// Decides on the credentials. The history has to show [`Self::given`].
    pub fn changes(&self, image: &Image, history: &History) -> (Vec<CredentialChange>, Outcome) {
        let stored = &history.credentials;
        let change =
            |hash: Hash, new| CredentialChange { user: history.user.clone(), mechanism: hash.code(), new };
        let Some(password) = &self.password else {
            let outcome = self.dropped(image, history);
            let removed = stored.keys().filter(|_| outcome == Outcome::Removed);
            return (removed.map(|hash| change(*hash, None)).collect(), outcome);
        };
        let works = stored.values().any(|one| self.matches(one));
        let has_other = stored.values().any(|one| !self.matches(one));
        // The user's only password always gets both mechanisms.
        let is_current = works && !has_other;
        if !is_current
            && (self.is_unchanged() || self.is_earlier(history, works) && !self.is_rollback(image, history))
        {
            return (Vec::new(), if works { Outcome::Mixed } else { Outcome::Outdated });
        }
        let credential = |hash| NewCredential {
            iterations: ITERATIONS.get().cast_signed(),
            salt: self.options.salt.clone().into(),
            salted_password: password.salted(hash, &self.options.salt, ITERATIONS).into(),
        };
        let due = HASHES.into_iter().filter(|hash| !stored.get(hash).is_some_and(|one| self.matches(one)));
        let outcome = if works { Outcome::Unchanged } else { Outcome::Added };
        let changes = due.map(|hash| change(hash, Some(credential(hash))));
        (changes.collect(), if has_other { Outcome::Replaced } else { outcome })
    }

    /// Decides on a user whom the options no longer name.
    fn dropped(&self, image: &Image, history: &History) -> Outcome {
        let naming = history.given.iter().filter(|(_, one)| one.digest.is_some()).map(|(node, _)| *node);
        let released =
            history.open_claims().map(|(node, _)| node).filter(|node| !history.given.contains_key(node));
        if history.credentials.is_empty() {
            Outcome::Unchanged
        } else if history.is_removed && !history.has_granted_credential() {
            // Another node has carried out the removal, so the API has created the credential later.
            Outcome::Recreated
        } else if self.is_rebuilt(image) && naming.chain(released).any(|node| is_member(image, node)) {
            Outcome::Kept
        } else {
            Outcome::Removed
        }
    }

    /// True if the node last ran with another directory. Earlier releases recorded it only in a broker's registration.
    fn is_rebuilt(&self, image: &Image) -> bool {
        let registered = image.brokers.get(&self.node).and_then(|broker| broker.log_dirs.first());
        self.before.directories.get(&self.node).or(registered).is_some_and(|last| *last != self.directory)
    }

    /// True for a new, rebuilt or restored node. Its options were not edited from those of an earlier start.
    fn is_new(&self) -> bool {
        self.before.directories.get(&self.node) != Some(&self.directory)
    }

    /// True if the node's last start had the same options, and finished.
    fn is_recorded(&self) -> bool {
        [&self.before.given, &self.before.applied]
            .iter()
            .all(|nodes| nodes.get(&self.node) == Some(&self.options))
    }

    /// True unless the options are known to differ from those of the node's last start.
    fn is_unchanged(&self) -> bool {
        let own = self.before.open_claims().filter(|(node, value)| *node == self.node && *value != PENDING);
        let claims: Vec<_> = own.map(|(_, value)| value).collect();
        if claims.is_empty() {
            return self.is_recorded();
        }
        // An earlier release recorded at most the salts of its credentials, which may be gone.
        let known = self.before.credentials.values().chain(&self.before.ended);
        known.filter(|one| claims.contains(&fingerprint(&one.salt).as_str())).all(|one| self.matches(one))
    }

    /// True if a node has already applied the password, or the user has lost it.
    fn is_earlier(&self, history: &History, works: bool) -> bool {
        // What this node wrote under an earlier release is still in force, so no other node's password has applied since.
        let is_in_force = history.credentials.values().any(|one| {
            history.open_claims().any(|(node, value)| node == self.node && value == fingerprint(&one.salt))
        });
        !is_in_force && history.applied.values().chain(history.upgraded.values()).any(|one| self.matches(one))
            || !works && history.ended.iter().any(|one| self.matches(one))
    }

    /// True if the options of all members have the password again, and the API has not changed the user since it ended.
    fn is_rollback(&self, image: &Image, history: &History) -> bool {
        let is_other = |node: &NodeId| *node != self.node && is_member(image, *node);
        let others: Vec<_> = history.given.iter().filter(|(node, _)| is_other(node)).collect();
        // A new disk may come with a stale file, so it only completes what the other members have begun.
        let is_begun = if others.is_empty() {
            !image.brokers.keys().chain(image.controllers.keys()).any(is_other)
        } else {
            others.iter().all(|(node, _)| history.has_edited_since(**node))
        };
        (!self.is_new() || is_begun)
            && history.ended.iter().take(history.reversible).any(|one| self.matches(one))
            && others.iter().all(|(_, one)| self.matches(one))
    }

    fn matches(&self, known: &Verifier) -> bool {
        self.password.as_ref().map(|password| known.digest_of(password)) == known.digest
    }
}

/// True if a node whose options do not name a user removes it.
fn removes(image: &Image, history: &History, node: NodeId, has_users: bool) -> bool {
    let is_granted = history.has_granted_credential();
    if history.named_by().any(|other| other == node) {
        // Options without any user may lack their file by mistake, and could not restore a password of the API.
        is_granted || has_users
    } else {
        // After a restore, only former members name the user.
        is_granted && has_users && !history.named_by().any(|other| is_member(image, other))
    }
}
