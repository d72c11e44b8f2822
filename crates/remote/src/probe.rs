//! Tries the requests that tiered storage needs, so that wrong settings show before a topic or a restore depends on them.
//! It claims nothing, and leaves no object.

use std::time::Duration;

use super::tier::Tier;
use super::{RemoteError, RemoteStorage};
use klamm_base::types::kafka_id;

/// Directory of the probes. Each broker has one name, so that a store that refuses deletions does not collect them.
const PROBES: &str = "klamm/probes";
const CONTENT: &str = "klamm checks its access with this object, and deletes it.\n";
/// Shorter than the timeout of a client that has asked for the probe.
const TIMEOUT: Duration = Duration::from_secs(20);
/// Pause after a success. A versioned bucket keeps each probe.
const INTERVAL_MS: i64 = 3_600_000;
/// Pauses after a blocking failure, and after another one.
const RETRY_MS: i64 = 30_000;
const LATER_MS: i64 = 600_000;
/// Google Cloud Storage allows one change of an object per second.
const GOOGLE_PAUSE: Duration = Duration::from_millis(1_100);

/// What a probe has found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeFailure {
    /// What fails, without details of the store.
    pub summary: &'static str,
    pub error: RemoteError,
    /// True if the broker must not get replicas of tiered partitions.
    pub is_blocking: bool,
}

fn blocking(summary: &'static str) -> impl Fn(RemoteError) -> ProbeFailure {
    move |error| ProbeFailure { summary, error, is_blocking: true }
}

fn lesser(summary: &'static str) -> impl Fn(RemoteError) -> ProbeFailure {
    move |error| ProbeFailure { summary, error, is_blocking: false }
}

impl Tier {
    async fn pause_between_changes(&self) {
        if self.bucket.url().starts_with("gs://") {
            tokio::time::sleep(GOOGLE_PAUSE).await;
        }
    }

    pub async fn probe(&self) -> Result<(), ProbeFailure> {
        let bucket = &self.bucket;
        let unreadable = blocking("objects cannot be read");

        let owner = self.found_owner().await.map_err(&unreadable)?;
        self.check_known_location().await.map_err(blocking("the location is not the cluster's"))?;
        // Replicas can still read there, as after the restore of a backup.
        if let Some(owner) = owner {
            self.check_owner(&owner).map_err(lesser("the location has another owner"))?;
        }

        let name = format!("{PROBES}/{}", kafka_id(self.logs.store().properties().directory_id));
        // Another probe may just have deleted the object.
        self.pause_between_changes().await;
        bucket.put(&name, CONTENT).await.map_err(blocking("objects cannot be written"))?;

        let expect = |is_right: bool, problem: &str| {
            if is_right { Ok(()) } else { Err(RemoteError::new(format!("{}{name} {problem}", bucket.url()))) }
        };
        let read =
            bucket.get(&name).await.and_then(|text| expect(text == CONTENT, "differs from what was written"));
        let listed =
            bucket.list(PROBES).await.and_then(|all| expect(all.contains_key(&name), "is not listed"));
        self.pause_between_changes().await;
        let deleted = bucket.delete(&name).await;

        // The object is deleted before any failure is reported.
        read.map_err(unreadable)?;
        listed.map_err(blocking("objects cannot be listed"))?;
        // A retention policy of the bucket may forbid it, which only costs space.
        deleted.map_err(lesser("objects cannot be deleted"))?;
        bucket.topic_directories().await.map(drop).map_err(lesser("a restore could not list the topics"))
    }
}

impl RemoteStorage {
    /// Writes, reads, lists and deletes an object now.
    ///
    /// # Errors
    /// The first failure.
    pub async fn probe(&self) -> Result<(), ProbeFailure> {
        let probing = async {
            let _guard = self.probing.lock().await;
            Box::pin(self.tier.probe()).await
        };
        let result = tokio::time::timeout(TIMEOUT, probing).await.unwrap_or_else(|_| {
            let error = format!("no result from {} within {} s", self.tier.bucket.url(), TIMEOUT.as_secs());
            Err(blocking("the object store does not answer")(RemoteError::new(error)))
        });
        let before = std::mem::replace(&mut *self.probe_failure.lock(), result.clone().err());
        match &result {
            Err(ProbeFailure { summary, error, .. })
                if before.as_ref().is_none_or(|previous| previous.summary != *summary) =>
            {
                tracing::warn!(%error, "the check of tiered storage fails: {summary}. Check --remote, the endpoint, and the credentials with their permissions");
            }
            Ok(()) if before.is_some() => tracing::info!("the check of tiered storage passes again"),
            Ok(()) | Err(_) => {}
        }
        result
    }

    /// Never returns.
    pub(crate) async fn keep_probing(&self) {
        let clock = &self.host.clock;
        loop {
            // Lets a broker that joins learn the cluster's location first. The rounds report a failure.
            let _ = self.tier.has_location().await;
            let failure = self.probe().await.err();
            let pause_ms =
                failure.map_or(INTERVAL_MS, |failure| if failure.is_blocking { RETRY_MS } else { LATER_MS });
            clock.sleep_for(pause_ms).await;
        }
    }
}
