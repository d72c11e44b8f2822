//! Carries out the steps that [`Start`] decides for each user, and logs their outcome.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::num::NonZeroU32;

use super::{failed, requests, retry, wait_until};
use crate::node::BrokerHandles;
use klamm_base::types::NodeId;
use klamm_config::ConfigError;
use klamm_config::dynamic::ConfigOp;
use klamm_metadata::granted::claims::Claims;
use klamm_metadata::granted::{self, History, Outcome, Password, Start, Step};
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

/// Step of a user, with the history from which it follows.
type Planned = (String, History, Step);

/// Applies the edits in the options, and waits until this node's metadata has them.
pub(super) async fn store(
    handles: &BrokerHandles,
    given: &[(String, String)],
    timeout_ms: i64,
) -> Result<(), ConfigError> {
    let (node, clock) = (handles.node_id, &handles.clock);
    let mut starts = begin(&handles.metadata.image(), node, given);
    while !starts.is_empty() {
        let before = handles.metadata.image();
        let image = before.clone();
        let planned = tokio::task::spawn_blocking(move || plan(&image, node, starts));
        let steps;
        (starts, steps) = planned.await.map_err(|error| failed(&error))?;
        let (mut keys, mut credentials) = (Vec::new(), Vec::new());
        for (_, _, step) in &steps {
            match step.clone() {
                Step::Record((key, value)) => keys.push((key, ConfigOp::Set(value))),
                Step::Alter(change) => credentials.push(change),
            }
        }
        retry(clock, timeout_ms, || requests::alter_state(handles, &keys, timeout_ms)).await?;
        retry(clock, timeout_ms, || requests::alter_credentials(handles, credentials.clone(), timeout_ms))
            .await?;
        wait_until(handles, timeout_ms, |image| has_moved_on(&before, image, node, &steps)).await?;
    }
    Ok(())
}

fn begin(image: &Image, node: NodeId, given: &[(String, String)]) -> Vec<Start<Cached>> {
    let claims = Claims::of(image, node);
    let mut users: BTreeMap<_, _> = granted::users(image).into_iter().map(|user| (user, None)).collect();
    users.extend(
        given.iter().cloned().map(|(user, password)| (user, Some(Cached(password, RefCell::default())))),
    );
    let starts = users.into_iter().filter_map(|(user, password)| {
        Start::new(
            image,
            History::of(image, &claims, &user),
            (node, !given.is_empty()),
            password,
            rand::random(),
        )
    });
    starts.collect()
}

/// Returns the unfinished starts and their next steps. Hashes passwords.
fn plan(image: &Image, node: NodeId, mut starts: Vec<Start<Cached>>) -> (Vec<Start<Cached>>, Vec<Planned>) {
    let (claims, mut steps) = (Claims::of(image, node), Vec::new());
    starts.retain(|start| {
        let history = History::of(image, &claims, start.user());
        let Some(step) = start.next(&history) else {
            log(start.user(), start.outcome(&history));
            return false;
        };
        steps.push((start.user().to_owned(), history, step));
        true
    });
    (starts, steps)
}

/// True if the image shows each step, or a change that overtook it.
fn has_moved_on(before: &Image, image: &Image, node: NodeId, steps: &[Planned]) -> bool {
    let claims = Claims::of(image, node);
    let value = |image: &Image, key: &str| image.config(&ConfigResource::cluster())?.get(key).cloned();
    steps.iter().all(|(user, history, step)| match step {
        Step::Record((key, _)) => value(before, key) != value(image, key),
        Step::Alter(_) => *history != History::of(image, &claims, user),
    })
}

fn log(user: &str, outcome: Outcome) {
    match outcome {
        Outcome::Unchanged => {}
        Outcome::Added => klamm_base::info!(?user, "added user of --user or --users-file"),
        Outcome::Replaced => {
            klamm_base::warn!(?user, "replaced the password with that of --user or --users-file")
        }
        Outcome::Removed => klamm_base::info!(?user, "removed user that --user no longer names"),
        Outcome::Outdated => klamm_base::warn!(
            ?user,
            "the password of --user or --users-file does not work, as kafka-configs or another node has since changed \
             it or removed the user: give this node the current password or a new one, or drop the user. To return to this \
             one, set it with kafka-configs"
        ),
    }
}
