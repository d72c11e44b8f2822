//! What a change of one credential means for a user of the options.
//!
//! Such a user has one password for both mechanisms. A request has the salted password of only one, so the controller
//! cannot update the other credential, and removes it.

use super::claims::PENDING;
use super::history::{Edit, History, Owner};
use super::is_member;
use crate::Image;
use klamm_security::sasl::scram::Hash;

/// Differences from Apache Kafka's handling of the change; by default none.
#[derive(Default)]
pub(crate) struct Effects {
    /// The change succeeds without a record of its own.
    pub is_void: bool,
    /// The mechanism whose credential is removed with it.
    pub removed: Option<Hash>,
    /// Internal keys with their new values.
    pub entries: Vec<(String, String)>,
}

/// Effects of setting a credential with this salt, or of deleting it.
pub(crate) fn effects(image: &Image, history: &History, hash: Hash, salt: Option<&[u8]>) -> Effects {
    let (latest, owner) = (history.latest(), history.owner());
    let pending = latest.map(|(_, edit)| edit).filter(|edit| edit.is_pending);
    if let Some(salt) = salt {
        if history.edits.values().any(|edit| edit.salt == salt) {
            // A starting node writes an edit, which a later change may have overtaken.
            let is_void = pending.is_none_or(|edit| edit.salt != salt);
            let entries = history.end_entries([(!is_void).then_some(hash), None], Owner::Options);
            return Effects { is_void, removed: None, entries };
        }
        // A node of an earlier release is writing both credentials, and waits until it sees them.
        if history.open_claims().any(|(node, value)| value == PENDING && is_member(image, node)) {
            return Effects::default();
        }
    }
    let other = history.credentials.keys().copied().find(|other| *other != hash);
    if salt.is_none() && latest.is_some_and(|(_, edit)| edit.password.is_none()) {
        let removed = other.filter(|_| owner == Owner::Options);
        let by = if pending.is_some() { Owner::Options } else { Owner::Api };
        return Effects { is_void: false, removed, entries: history.end_entries([Some(hash), removed], by) };
    }
    let exists = history.credentials.contains_key(&hash);
    // Adding the second mechanism, or deleting what options left beside a new password, completes an earlier change.
    let ends_password = pending.is_some() || exists && (salt.is_some() || !history.is_granted(hash));
    let removed = other.filter(|other| history.is_granted(*other) || ends_password && owner != Owner::Api);
    // Scripts delete the mechanisms one by one.
    let is_void = salt.is_none() && !exists && owner != Owner::Api;
    let owner = if salt.is_some() && history.credentials.is_empty() { Owner::Api } else { owner };
    let entry = latest.and_then(|(revision, edit)| {
        let overridden = Edit { owner, is_pending: false, ..edit.clone() };
        (overridden != *edit).then(|| history.edit_entry(revision, &overridden))
    });
    let revocation = history.end_entries([Some(hash), removed], Owner::Api);
    Effects { is_void, removed, entries: entry.into_iter().chain(revocation).collect() }
}
