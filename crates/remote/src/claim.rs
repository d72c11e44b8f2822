//! Binds a cluster and a location to each other, before the cluster writes or deletes there.
//!
//! The location names its owner, so that no other cluster changes it. The journal names the id of the location, so that a
//! broker with a mistyped one, or with a directory that is not shared or not mounted, moves no records there.

use std::sync::Arc;

use uuid::Uuid;

use super::RemoteError;
use super::bucket::Owner;
use super::journal::TOPIC;
use super::segment::{Event, Segment, State};
use super::snapshot;
use super::tier::Tier;
use klamm_base::types::{TopicIdPartition, kafka_id, random_kafka_id};

/// Object that names the cluster to which the others belong.
pub(crate) const OWNER: &str = "klamm/owner";
/// Object with the random id of the location. It moves with a copy of the objects.
pub(crate) const LOCATION: &str = "klamm/location";
/// Time for which the result is not checked again.
const CLAIM_MS: i64 = 5_000;
/// The journal has the location as a segment of a partition that does not exist, which Apache Kafka skips. Its id is
/// fixed, so the first event for it wins.
const RECORD_PARTITION: i32 = i32::MAX;
const RECORD_ID: Uuid = Uuid::from_u64_pair(0, 2);

/// Last check: its time, the journal's id, and the result.
pub(crate) type Claim = (i64, Uuid, Result<(), RemoteError>);

impl Tier {
    pub fn owner(&self, topic_id: Uuid) -> Owner {
        Owner { cluster_id: self.logs.store().properties().cluster_id.clone(), topic_id }
    }

    /// True if this cluster is known to own the bucket. Unlike [`Self::claim`], it changes nothing.
    pub async fn is_owner(&self) -> bool {
        let Some(id) = self.journal.id() else { return false };
        self.text(OWNER).await == Ok(Some(self.owner(id).to_string()))
    }

    /// Checks that this cluster may change the bucket. Partitions share one check, and its failure.
    pub async fn claim(&self) -> Result<(), RemoteError> {
        let id = self.record_key()?.topic_id;
        let mut last = self.last_claim.lock().await;
        match &*last {
            Some((at_ms, owner, result)) if *owner == id && self.clock().steady_ms() - at_ms < CLAIM_MS => {
                result.clone()
            }
            Some(_) | None => {
                let result = Box::pin(self.bind(id)).await;
                *last = Some((self.clock().steady_ms(), id, result.clone()));
                result
            }
        }
    }

    /// Like [`Self::claim`], but does not choose the cluster's location.
    pub async fn check_claim(&self) -> Result<(), RemoteError> {
        if self.recorded().await?.is_some() { self.claim().await } else { Ok(()) }
    }

    /// Checks the location before missing objects are reported. In a wrong one, the advice for them would destroy records.
    pub async fn check_before_advice(&self) -> Result<(), RemoteError> {
        match self.recorded().await? {
            Some(_) => self.check_location().await,
            None => self.claim().await,
        }
    }

    fn record_key(&self) -> Result<TopicIdPartition, RemoteError> {
        let key =
            self.journal.id().map(|topic_id| TopicIdPartition { topic_id, partition: RECORD_PARTITION });
        key.ok_or_else(|| RemoteError::new(format!("topic {TOPIC} does not exist")))
    }

    async fn recorded(&self) -> Result<Option<Arc<Segment>>, RemoteError> {
        let view = self.view(self.record_key()?).await;
        let view =
            view.map_err(|error| RemoteError::new(format!("the cluster's location is unknown: {error}")))?;
        Ok(view.get(RECORD_ID).cloned())
    }

    async fn bind(&self, journal_id: Uuid) -> Result<(), RemoteError> {
        let (url, own) = (self.bucket.url(), self.owner(journal_id).to_string());
        let check_owner = |owner: &str| {
            (owner == own).then_some(()).ok_or_else(|| {
                RemoteError::new(format!(
                    "{url} belongs to another cluster. Use another prefix, or rebuild that cluster with klamm restore \
                     --remote. If this one was restored from its backup and replaces it, delete {url}{OWNER}"
                ))
            })
        };
        let has_owner = self.text(OWNER).await?.as_deref().map(check_owner).transpose()?.is_some();
        if self.recorded().await?.is_none() {
            if !has_owner {
                self.check_segments(&own).await?;
            }
            let new_id = kafka_id(random_kafka_id(&mut rand::rng()));
            let id = self.create(LOCATION, new_id).await?;
            let key = self.record_key()?;
            self.journal.publish(key, vec![Event::Added(self.record(key, &id))]).await?;
        }
        self.check_location().await?;
        if !has_owner {
            snapshot::keep_previous(&self.bucket, self.clock().now_ms()).await?;
            check_owner(&self.create(OWNER, own.clone()).await?)?;
        }
        Ok(())
    }

    fn record(&self, partition: TopicIdPartition, location_id: &str) -> Segment {
        Segment {
            topic: TOPIC.into(),
            partition,
            id: RECORD_ID,
            start: 0,
            end: 1,
            bytes: 0,
            max_timestamp: 0,
            epochs: vec![(0, 0)],
            broker: self.node,
            began_ms: self.logs.clock().now_ms(),
            may_have_aborts: false,
            custom: Some(format!("{location_id}\n{}", self.bucket.url()).into()),
            state: State::Copying,
        }
    }

    /// Checks, without a cache, that this is the cluster's location. A directory may have been unmounted since the claim.
    pub async fn check_location(&self) -> Result<(), RemoteError> {
        let recorded =
            self.recorded().await?.ok_or_else(|| RemoteError::new(format!("{TOPIC} has lost records")))?;
        let text = String::from_utf8_lossy(recorded.custom.as_deref().unwrap_or_default());
        let (id, first_url) = text.split_once('\n').unwrap_or((&text, ""));
        if self.text(LOCATION).await?.as_deref() == Some(id) {
            return Ok(());
        }
        let (url, broker) = (self.bucket.url(), recorded.broker);
        Err(RemoteError::new(format!(
            "{url} is not this cluster's tiered storage: {LOCATION} is missing there, or differs. Broker {broker} first \
             used {first_url:?}. Give all brokers the --remote that has the objects now; a directory must be shared and \
             mounted. Only if all objects are lost, create {url}{LOCATION} with the text {id:?}"
        )))
    }

    /// Checks that the bucket has the segment that was copied last, for example by Apache Kafka, if there is one.
    async fn check_segments(&self, own: &str) -> Result<(), RemoteError> {
        let url = self.bucket.url();
        match self.journal.last_copied().await? {
            Some(segment) => self.bucket.confirm(&segment).await.map_err(|error| {
                RemoteError::new(format!(
                    "{url} does not seem to be this cluster's tiered storage: {error}. If it is, and has lost its \
                     objects, create {url}{OWNER} with the text \"{own}\""
                ))
            }),
            // After a restore, only the logs know that there are segments.
            None if self.logs.all().iter().any(|log| log.is_remote(log.local_start() - 1)) => {
                Err(RemoteError::new(format!(
                    "{url} has no owner, and no segment of this cluster was found there yet: check --remote"
                )))
            }
            None => Ok(()),
        }
    }

    async fn text(&self, name: &str) -> Result<Option<String>, RemoteError> {
        let object = RemoteError::optional(self.bucket.get(name).await)?;
        Ok(object.map(|bytes| String::from_utf8_lossy(bytes.trim_ascii()).into_owned()))
    }

    /// Creates an object unless it exists, and returns its text.
    async fn create(&self, name: &str, text: String) -> Result<String, RemoteError> {
        let created = self.bucket.put_new(name, text).await;
        // Another node may have been first.
        let missing = || self.bucket.damaged(name, "it is missing");
        self.text(name).await?.ok_or_else(|| created.err().unwrap_or_else(missing))
    }
}
