//! Carries out the steps that [`Start`] decides for each user, and logs their outcome.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

use uuid::Uuid;

use super::{failed, requests, retry, wait_until};
use crate::node::BrokerHandles;
use klamm_base::types::NodeId;
use klamm_config::ConfigError;
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::command::CredentialChange;
use klamm_metadata::granted::claims::Claims;
use klamm_metadata::granted::{self, HASHES, History, Outcome, Password, Start};
use klamm_metadata::{ConfigResource, Image};
use klamm_security::sasl::scram::Hash;

type HashInput = (Hash, Vec<u8>, NonZeroU32);

/// Password that computes each of its hashes once.
struct Cached(String, RefCell<BTreeMap<HashInput, Vec<u8>>>);

impl Password for Cached {
    fn salted(&self, hash: Hash, salt: &[u8], iterations: NonZeroU32) -> Vec<u8> {
        let mut known = self.1.borrow_mut();
        let entry = known.entry((hash, salt.to_vec(), iterations));
        entry.or_insert_with(|| hash.salt(&self.0, salt, iterations)).clone()
    }
}

/// Applies the edits in the options, and waits until this node's metadata has them.
pub(super) async fn store(
    handles: &BrokerHandles,
    given: &[(String, String)],
    timeout_ms: i64,
) -> Result<(), ConfigError> {
    let (node, image, given) = (handles.node_id, handles.metadata.image(), given.to_vec());
    let directory = handles.metadata.directory_id();
    let starts = hashing(move || begin(&image, node, directory, &given)).await?;
    if starts.is_empty() {
        return Ok(());
    }
    let announced = starts.iter().flat_map(Start::given).collect();
    store_keys(handles, announced, timeout_ms).await?;
    let before = handles.metadata.image();
    let image = before.clone();
    let ((changes, outcomes), starts) = hashing(move || (decide(&image, node, &starts), starts)).await?;
    // A request may change a user once.
    for mechanism in HASHES.map(Hash::code) {
        let part: Vec<_> = changes.iter().filter(|change| change.mechanism == mechanism).cloned().collect();
        retry(&handles.clock, timeout_ms, || requests::alter_credentials(handles, part.clone(), timeout_ms))
            .await?;
    }
    let shows = |image: &Image, CredentialChange { user, mechanism, .. }: &CredentialChange| {
        before.security.credential(*mechanism, user) != image.security.credential(*mechanism, user)
    };
    wait_until(handles, timeout_ms, |image| changes.iter().all(|change| shows(image, change))).await?;
    let after = handles.metadata.image();
    let (claims, mut applied) = (Claims::of(&after, node), Vec::new());
    for (start, outcome) in starts.iter().zip(outcomes) {
        log(start.user(), outcome);
        applied.extend(start.unrecorded(&History::of(&after, &claims, start.user())));
        applied.extend(start.applied(outcome));
    }
    store_keys(handles, applied, timeout_ms).await
}

/// Runs work that hashes passwords outside the runtime's threads.
async fn hashing<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T, ConfigError> {
    tokio::task::spawn_blocking(work).await.map_err(|error| failed(&error))
}

/// Sets internal keys, and waits until this node's metadata has them.
async fn store_keys(
    handles: &BrokerHandles,
    entries: Vec<(String, String)>,
    timeout_ms: i64,
) -> Result<(), ConfigError> {
    let changes: Vec<_> = entries.iter().cloned().map(|(key, value)| (key, ConfigOp::Set(value))).collect();
    retry(&handles.clock, timeout_ms, || requests::alter_state(handles, &changes, timeout_ms)).await?;
    let shows_all = |image: &Image| {
        let values = image.config(&ConfigResource::cluster());
        entries.iter().all(|(key, value)| values.and_then(|values| values.get(key)) == Some(value))
    };
    wait_until(handles, timeout_ms, shows_all).await
}

fn begin(image: &Image, node: NodeId, directory: Uuid, given: &[(String, String)]) -> Vec<Start<Cached>> {
    let claims = Claims::of(image, node);
    let mut users: BTreeMap<_, _> = granted::users(image).into_iter().map(|user| (user, None)).collect();
    users.extend(
        given.iter().cloned().map(|(user, password)| (user, Some(Cached(password, RefCell::default())))),
    );
    let starts = users.into_iter().filter_map(|(user, password)| {
        Start::new(
            image,
            History::of(image, &claims, &user),
            (node, directory, !given.is_empty()),
            password,
            rand::random(),
        )
    });
    starts.collect()
}

fn decide(image: &Image, node: NodeId, starts: &[Start<Cached>]) -> (Vec<CredentialChange>, Vec<Outcome>) {
    let (claims, mut changes, mut outcomes) = (Claims::of(image, node), Vec::new(), Vec::new());
    for start in starts {
        let (own, outcome) = start.changes(image, &History::of(image, &claims, start.user()));
        changes.extend(own);
        outcomes.push(outcome);
    }
    (changes, outcomes)
}

fn log(user: &str, outcome: Outcome) {
    match outcome {
        Outcome::Unchanged => {}
        Outcome::Added => klamm_base::info!(?user, "added user of --user or --users-file"),
        Outcome::Replaced => {
            klamm_base::warn!(?user, "replaced the password with that of --user or --users-file")
        }
        Outcome::Removed => klamm_base::warn!(
            ?user,
            "removed user that --user no longer names, on all nodes: if that is a mistake, correct --user or --users-file and \
             restart this node"
        ),
        Outcome::Kept => klamm_base::warn!(
            ?user,
            "kept a user that --user does not name, as this node has a new disk and other nodes name the user: add it here, or \
             drop it on the other nodes"
        ),
        Outcome::Recreated => klamm_base::warn!(
            ?user,
            "kept a user that --user no longer names, as kafka-configs has created it after another node removed it: \
             kafka-configs removes it"
        ),
        Outcome::Mixed => klamm_base::warn!(
            ?user,
            "the two SCRAM mechanisms have different passwords, and that of --user or --users-file is one of them: set the \
             intended password with kafka-configs, which ends the other"
        ),
        Outcome::Outdated => klamm_base::warn!(
            ?user,
            "the password of --user or --users-file is outdated, as kafka-configs or another node has since changed \
             it or removed the user: give this node the current password or a new one, or drop the user. To return to this \
             one, set it with kafka-configs"
        ),
    }
}
