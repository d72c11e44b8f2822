//! What a declaration means for each user.

use std::collections::BTreeSet;

use rand::Rng;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::claims::{self, ClaimedItem, GrantClaims, PENDING, fingerprint};
use super::declaration::GrantDeclaration;
use super::history::{PasswordVerifier, UserHistory, users};
use super::nodes::{RollbackVote, all_agree, is_member};
use super::password::{HashedPassword, salt_for};
use super::plan::{CredentialUpdate, GrantNotice, GrantPlan};
use super::{HASHES, ITERATIONS};
use crate::MetadataImage;
use crate::controller::credentials;
use klamm_base::error::ApiError;
use klamm_base::types::NodeId;
use klamm_security::sasl::scram::Hash;

/// What a start means for a user.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum UserOutcome {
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

/// Adds the changes of users to a plan. Returns the items of all credentials that earlier releases may have claimed.
pub(super) fn plan(
    image: &MetadataImage,
    claims: &GrantClaims,
    declaration: &GrantDeclaration,
    random: &mut dyn Rng,
    plan: &mut GrantPlan,
) -> Result<BTreeSet<ClaimedItem>, ApiError> {
    let node = declaration.node;
    let mut all_users = users(image);
    all_users.extend(declaration.users.keys().cloned());
    all_users.extend(declaration.ledger.credentials.iter().map(|credential| credential.user.clone()));

    let mut items = BTreeSet::new();
    for user in &all_users {
        let history = UserHistory::of(image, claims, user);
        let password = declaration.users.get(user);
        for hash in HASHES {
            let item = ClaimedItem::credential(user, hash.code());
            // While the options name the user, these claims remain the proof that options wrote the credentials.
            if password.is_none() {
                plan.keys_after.insert(claims::key(node, &item), None);
            }
            items.insert(item);
        }

        let options = match password {
            Some(password) => {
                credentials::check_user(image, user)?;
                credentials::check_not_reserved(user)?;
                PasswordVerifier::of(Hash::Sha256, password.credential(Hash::Sha256))
            }
            None if removes(image, &history, node, !declaration.users.is_empty()) => {
                let salt = salt_for(&history, node, random);
                PasswordVerifier { hash: Hash::Sha256, salt, iterations: ITERATIONS, digest: None }
            }
            None => continue,
        };
        let directory = Uuid::from_u128(declaration.directory);
        UserStart { image, history, node, directory, options }.add_to(plan, password);
    }
    Ok(items)
}

/// One user in one start of a node.
struct UserStart<'a> {
    image: &'a MetadataImage,
    history: UserHistory,
    node: NodeId,
    directory: Uuid,
    options: PasswordVerifier,
}

impl UserStart<'_> {
    /// Adds the user's credentials and history to a plan. `password` is `None` if the options have dropped the user.
    fn add_to(&self, plan: &mut GrantPlan, password: Option<&HashedPassword>) {
        let history = &self.history;
        let outcome = match password {
            Some(password) => self.outcome_if_named(password),
            None => self.outcome_if_dropped(),
        };
        if outcome != UserOutcome::Unchanged {
            plan.notices.push(GrantNotice::User(history.user.clone(), outcome));
        }

        let changed = self.changed_mechanisms(password, outcome);
        for hash in &changed {
            let new = password.map(|password| password.credential(*hash));
            plan.credentials.push(CredentialUpdate { user: history.user.clone(), hash: *hash, new });
        }
        plan.set_after(history.ended_entry(changed.into_iter(), true));
        plan.set_after(history.removed_entry(password.is_none() && outcome != UserOutcome::Kept));

        if !self.is_recorded() {
            plan.set_before(history.edited_entry(self.node, !self.is_new()));
            plan.set_before([history.given_entry(self.node, &self.options)]);
            plan.set_after(history.applied_entries(self.node, &self.options));
        }
        if self.is_new() {
            plan.set_after([history.directory_entry(self.node, self.directory)]);
        }
    }

    /// Returns the mechanisms whose credentials this start writes or removes.
    fn changed_mechanisms(&self, password: Option<&HashedPassword>, outcome: UserOutcome) -> Vec<Hash> {
        let stored = &self.history.credentials;
        match password {
            None if outcome == UserOutcome::Removed => stored.keys().copied().collect(),
            Some(password) if !matches!(outcome, UserOutcome::Outdated | UserOutcome::Mixed) => HASHES
                .into_iter()
                .filter(|hash| !stored.get(hash).is_some_and(|credential| password.matches(credential)))
                .collect(),
            None | Some(_) => Vec::new(),
        }
    }

    /// Decides on a user whom the options name.
    fn outcome_if_named(&self, password: &HashedPassword) -> UserOutcome {
        let stored = &self.history.credentials;
        let works = stored.values().any(|credential| password.matches(credential));
        let has_other = stored.values().any(|credential| !password.matches(credential));

        // The user's only password always gets both mechanisms.
        if works && !has_other {
            return UserOutcome::Unchanged;
        }
        if self.is_unchanged(password) || (self.is_earlier(password, works) && !self.is_rollback(password)) {
            return if works { UserOutcome::Mixed } else { UserOutcome::Outdated };
        }
        if has_other { UserOutcome::Replaced } else { UserOutcome::Added }
    }

    /// Decides on a user whom the options no longer name.
    fn outcome_if_dropped(&self) -> UserOutcome {
        let history = &self.history;
        let naming_nodes =
            history.given.iter().filter(|(_, options)| options.digest.is_some()).map(|(node, _)| *node);
        let claiming_nodes =
            history.open_claims().map(|(node, _)| node).filter(|node| !history.given.contains_key(node));
        let is_named_by_other =
            naming_nodes.chain(claiming_nodes).any(|node| node != self.node && is_member(self.image, node));

        if history.credentials.is_empty() {
            UserOutcome::Unchanged
        } else if history.is_removed && !history.has_granted_credential() {
            // Another node has carried out the removal, so the API has created the credential later.
            UserOutcome::Recreated
        } else if self.is_rebuilt() && is_named_by_other {
            UserOutcome::Kept
        } else {
            UserOutcome::Removed
        }
    }

    /// True if the node last ran with another directory. Earlier releases recorded it only in a broker's registration.
    fn is_rebuilt(&self) -> bool {
        let registered = self.image.brokers.get(&self.node).and_then(|broker| broker.log_dirs.first());
        self.history.directories.get(&self.node).or(registered).is_some_and(|last| *last != self.directory)
    }

    /// True for a new, rebuilt or restored node. Its options were not edited from those of an earlier start.
    fn is_new(&self) -> bool {
        self.history.directories.get(&self.node) != Some(&self.directory)
    }

    /// True if the node's last start had the same options, and finished.
    fn is_recorded(&self) -> bool {
        [&self.history.given, &self.history.applied]
            .iter()
            .all(|nodes| nodes.get(&self.node) == Some(&self.options))
    }

    /// True unless the options are known to differ from those of the node's last start.
    fn is_unchanged(&self, password: &HashedPassword) -> bool {
        let own = self.history.open_claims().filter(|(node, value)| *node == self.node && *value != PENDING);
        let claims: Vec<_> = own.map(|(_, value)| value).collect();
        if claims.is_empty() {
            return self.is_recorded();
        }

        // An earlier release recorded at most the salts of its credentials, which may be gone.
        let credentials = self.history.credentials.values().chain(&self.history.ended);
        credentials
            .filter(|credential| claims.contains(&fingerprint(&credential.salt).as_str()))
            .all(|credential| password.matches(credential))
    }

    /// True if a node has already applied the password, or the user has lost it.
    fn is_earlier(&self, password: &HashedPassword, works: bool) -> bool {
        let history = &self.history;
        // What this node wrote under an earlier release is still in force, so no other node's password has applied since.
        let is_in_force = history.credentials.values().any(|credential| {
            history
                .open_claims()
                .any(|(node, value)| node == self.node && value == fingerprint(&credential.salt))
        });
        let was_applied = history
            .applied
            .values()
            .chain(history.upgraded.values())
            .any(|verifier| password.matches(verifier));
        let has_ended = history.ended.iter().any(|credential| password.matches(credential));

        (!is_in_force && was_applied) || (!works && has_ended)
    }

    /// True if the options of all members have the password again, and the API has not changed the user since it ended.
    fn is_rollback(&self, password: &HashedPassword) -> bool {
        let history = &self.history;
        let votes = history.given.iter().map(|(node, options)| RollbackVote {
            node: *node,
            agrees: password.matches(options),
            has_edited: history.has_edited_since(*node),
        });

        history.ended.iter().take(history.reversible).any(|credential| password.matches(credential))
            && all_agree(self.image, self.node, !self.is_new(), votes)
    }
}

/// True if a node whose options do not name a user removes it.
fn removes(image: &MetadataImage, history: &UserHistory, node: NodeId, has_users: bool) -> bool {
    let is_granted = history.has_granted_credential();
    if history.named_by().any(|other| other == node) {
        // Options without any user may lack their file by mistake, and could not restore a password of the API.
        is_granted || has_users
    } else {
        // After a restore, only former members name the user.
        is_granted && has_users && !history.named_by().any(|other| is_member(image, other))
    }
}
