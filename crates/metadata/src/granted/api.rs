//! What a change of one credential means for a user of the options.
//!
//! Such a user has one password for both mechanisms. A request has the salted password of only one, so the controller
//! cannot update the other credential, and removes it.

use super::claims::PENDING;
use super::history::{Entry, History, has_grants};
use super::is_member;
use crate::Image;
use klamm_security::sasl::scram::Hash;

/// Differences from Apache Kafka's handling of the change.
pub(crate) struct Effects {
    /// The change succeeds without a record of its own.
    pub is_void: bool,
    /// The mechanism whose credential is removed with it.
    pub removed: Option<Hash>,
    pub ended: Option<Entry>,
}

/// Effects of setting a credential with this salt, or of deleting it.
pub(crate) fn effects(image: &Image, history: &History, hash: Hash, salt: Option<&[u8]>) -> Effects {
    let is_named = history.named_by().any(|node| is_member(image, node));
    // A starting node writes both credentials. One of an earlier release does not announce its salt.
    let is_written_by_options = salt.is_some_and(|salt| {
        history.is_granted(salt)
            || history.open_claims().any(|(node, value)| value == PENDING && is_member(image, node))
    });
    let exists = history.credentials.contains_key(&hash);
    // Adding the second mechanism completes an earlier change of the API.
    let other = history.credentials.values().find(|other| other.hash != hash);
    let other = other.filter(|other| is_named && exists || history.is_granted(&other.salt));
    let removed = other.filter(|_| !is_written_by_options).map(|other| other.hash);
    // Scripts delete the mechanisms one by one.
    let is_void = is_named && salt.is_none() && !exists;
    let is_removed_by_options =
        salt.is_none() && history.being_removed_by().any(|node| is_member(image, node));
    // Also for users that no start has named: a users file may already have their password.
    let ended = history
        .ended_entry([hash].into_iter().chain(removed), is_written_by_options || is_removed_by_options);
    Effects { is_void, removed, ended: ended.filter(|_| has_grants(image)) }
}
