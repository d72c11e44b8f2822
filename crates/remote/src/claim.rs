//! Binds a cluster and a location to each other, before the cluster writes or deletes there.
//!
//! The location names its owner, so that no other cluster changes it. The journal names the id of the location, so that a
//! broker with a mistyped one, or with a directory that is not shared or not mounted, moves no records there.
//!
//! A copy of the location has the same id. So before its first upload, each process writes a marker there, and adds it to
//! the journal. Only a location with the latest marker may be changed: the brokers cannot split between two copies.

use std::sync::atomic::{AtomicBool, Ordering};

use uuid::Uuid;

use super::RemoteError;
use super::bucket::{BucketOwner, OWNER};
use super::journal::TOPIC;
use super::segment::{RemoteSegment, SegmentEvent, SegmentState};
use super::snapshot;
use super::tier::Tier;
use super::view::SegmentView;
use klamm_base::clock::MonotonicMs;
use klamm_base::types::{Offset, TimestampMs, TopicIdPartition, kafka_id, random_kafka_id};

/// Object with the random id of the location. It moves with a copy of the objects.
pub(crate) const LOCATION: &str = "klamm/location";
/// Directory of the markers. Old ones stay, as a restored backup looks for the one of its time.
const MARKERS: &str = "klamm/markers";
/// Time for which the result is not checked again.
const CLAIM_MS: i64 = 5_000;
/// Age at which the objects of the claim are written again. The shortest lifecycle rule is a day.
const RENEW_MS: i64 = 6 * 3_600_000;
/// The journal has the location, and then the markers, as segments of a partition that does not exist, which Apache Kafka
/// skips. The id of each follows from its number, so the first event for it wins.
const RECORD_PARTITION: i32 = i32::MAX;

fn record_id(number: Offset) -> Uuid {
    Uuid::from_u64_pair(0, number.unsigned_abs() + 2)
}

/// Returns the id of the location or marker in a record, and the URL under which it was written.
fn contents(record: &RemoteSegment) -> (String, String) {
    let text = String::from_utf8_lossy(record.custom.as_deref().unwrap_or_default());
    let (id, url) = text.split_once('\n').unwrap_or((&text, ""));
    (id.to_owned(), url.to_owned())
}

fn new_id() -> String {
    kafka_id(random_kafka_id(&mut rand::rng()))
}

/// Last check: its time, the journal's id, and the result.
type Check = tokio::sync::Mutex<Option<(MonotonicMs, Uuid, Result<(), RemoteError>)>>;

/// Checks that all partitions share, with their failures.
#[derive(Debug, Default)]
pub(crate) struct Claims {
    claim: Check,
    marker: Check,
    /// True once this process has found that its bucket is the cluster's location.
    has_passed: AtomicBool,
}

impl Tier {
    pub fn owner(&self, topic_id: Uuid) -> BucketOwner {
        BucketOwner { cluster_id: self.logs.store().properties().cluster_id.clone(), topic_id }
    }

    /// True if this cluster is known to own the bucket. Unlike [`Self::claim`], it changes nothing.
    pub async fn is_owner(&self) -> bool {
        let Some(id) = self.journal.id() else { return false };
        self.text(OWNER).await == Ok(Some(self.owner(id).to_string()))
    }

    /// Returns the text of the object that names the owner.
    pub async fn found_owner(&self) -> Result<Option<String>, RemoteError> {
        self.text(OWNER).await
    }

    /// True if a cluster with another id owns the bucket.
    pub async fn is_taken(&self) -> Result<bool, RemoteError> {
        Ok(self.found_owner().await?.is_some_and(|owner| !self.has_own_id(&owner)))
    }

    fn has_own_id(&self, owner: &str) -> bool {
        owner.rsplit_once(' ').is_some_and(|(id, _)| id == self.logs.store().properties().cluster_id)
    }

    /// Checks that a text of [`OWNER`] names this cluster.
    pub fn check_owner(&self, owner: &str) -> Result<(), RemoteError> {
        let url = self.bucket.url();
        if !self.has_own_id(owner) {
            return Err(RemoteError::new(format!(
                "{url} belongs to another cluster. Use another prefix, or rebuild that cluster with klamm restore \
                 --remote. If this one was restored from its backup and replaces it, delete {url}{OWNER}"
            )));
        }
        if self.journal.id().is_some_and(|id| owner != self.owner(id).to_string()) {
            return Err(RemoteError::new(format!(
                "{url} was written with an earlier {TOPIC}. If that topic was deleted, delete {url}{OWNER}: the brokers \
                 then find their segments again. If the cluster has restarted with empty disks, use another prefix, or \
                 rebuild it with klamm restore --remote"
            )));
        }
        Ok(())
    }

    /// Keeps a lifecycle rule from removing the objects of the claim, and replaces those that one has removed. The next claim
    /// replaces the owner.
    pub async fn renew(&self, now_ms: TimestampMs) -> Result<(), RemoteError> {
        let Some(records) = self.known_records() else { return Ok(()) };
        let Some((first, latest)) = records.get(record_id(0)).zip(records.all().last()) else {
            return Ok(());
        };

        let bucket = &self.bucket;
        let location = bucket.head(LOCATION).await?;
        // The location is written last, so it is the first to be missing or old after an interruption.
        let is_old = |written_ms: TimestampMs| !bucket.is_directory() && now_ms - written_ms >= RENEW_MS;
        match &location {
            Some(object) if is_old(object.last_modified.timestamp_millis()) && self.is_owner().await => {
                self.check_records(&records).await?;
                // An unconditional write could undo a restore's takeover, and not every store has this condition.
                if let Err(error) = bucket.rewrite(OWNER).await {
                    tracing::debug!(%error, "cannot renew the owner of tiered storage");
                }
            }
            None if !self.has_moved(latest) && !self.is_taken().await? && self.has_own_objects().await? => {}
            Some(_) | None => return Ok(()),
        }

        if latest.start > 0 {
            let marker = contents(latest).0;
            bucket.put(&format!("{MARKERS}/{marker}"), marker).await?;
        }
        if location.is_some() {
            return bucket.put(LOCATION, contents(first).0).await;
        }
        self.create(LOCATION, contents(first).0).await?;
        tracing::warn!(
            "{}{LOCATION} was missing, and is replaced. A lifecycle rule that expires objects there also deletes records",
            bucket.url()
        );
        Ok(())
    }

    /// Tells a location that has lost its id from one that is wrong or not mounted.
    async fn has_own_objects(&self) -> Result<bool, RemoteError> {
        match self.journal.last_copied().await? {
            Some(segment) => self.bucket.confirm(&segment).await.map(|()| true),
            None => Ok(!self.bucket.is_directory() && self.claims.has_passed.load(Ordering::Relaxed)),
        }
    }

    /// Returns the location and the markers without waiting; `None` unless this broker has read that there is a location.
    fn known_records(&self) -> Option<SegmentView> {
        self.journal.view(self.record_key().ok()?).filter(|records| records.get(record_id(0)).is_some())
    }

    /// Like [`Self::check_location`], but passes if no location is known.
    pub async fn check_known_location(&self) -> Result<(), RemoteError> {
        let Some(records) = self.known_records() else { return Ok(()) };
        self.check_records(&records).await
    }

    /// Checks that this cluster may change the bucket.
    pub async fn claim(&self) -> Result<(), RemoteError> {
        self.cached(&self.claims.claim, CLAIM_MS, Box::pin(self.bind())).await
    }

    /// Like [`Self::claim`], before an upload. Deletions need no new marker, so they work in a store that is full.
    pub async fn claim_for_upload(&self) -> Result<(), RemoteError> {
        self.claim().await?;
        self.cached(&self.claims.marker, i64::MAX, Box::pin(self.write_marker())).await
    }

    /// Runs a check unless its last result is still valid. A success is so for `success_ms`.
    async fn cached(
        &self,
        last: &Check,
        success_ms: i64,
        check: impl Future<Output = Result<(), RemoteError>>,
    ) -> Result<(), RemoteError> {
        let id = self.record_key()?.topic_id;
        let mut last = last.lock().await;
        if let Some((at_ms, journal_id, result)) = &*last
            && *journal_id == id
            && self.clock().monotonic_ms() - *at_ms < if result.is_ok() { success_ms } else { CLAIM_MS }
        {
            return result.clone();
        }
        let result = check.await;
        *last = Some((self.clock().monotonic_ms(), id, result.clone()));
        result
    }

    /// True once a broker has chosen the cluster's location.
    pub async fn has_location(&self) -> Result<bool, RemoteError> {
        Ok(self.records().await?.get(record_id(0)).is_some())
    }

    /// Like [`Self::claim`], but does not choose the cluster's first location. After a move, it writes the marker at once,
    /// so that a broker on the old copy deletes nothing there.
    pub async fn check_claim(&self) -> Result<(), RemoteError> {
        match self.records().await?.all().last() {
            Some(latest) if self.has_moved(latest) => self.claim_for_upload().await,
            Some(_) => self.claim().await,
            None => Ok(()),
        }
    }

    fn has_moved(&self, latest: &RemoteSegment) -> bool {
        contents(latest).1 != self.bucket.url()
    }

    /// Checks the location before missing objects are reported. In a wrong one, the advice for them would destroy records.
    pub async fn check_before_advice(&self) -> Result<(), RemoteError> {
        if self.has_location().await? { self.check_location().await } else { self.claim().await }
    }

    fn record_key(&self) -> Result<TopicIdPartition, RemoteError> {
        let key =
            self.journal.id().map(|topic_id| TopicIdPartition { topic_id, partition: RECORD_PARTITION });
        key.ok_or_else(|| RemoteError::new(format!("topic {TOPIC} does not exist")))
    }

    async fn records(&self) -> Result<SegmentView, RemoteError> {
        let view = self.view(self.record_key()?).await;
        view.map_err(|error| RemoteError::new(format!("the cluster's location is unknown: {error}")))
    }

    async fn bind(&self) -> Result<(), RemoteError> {
        let own = self.owner(self.record_key()?.topic_id).to_string();
        let has_owner =
            self.found_owner().await?.map(|owner| self.check_owner(&owner)).transpose()?.is_some();
        if !self.has_location().await? {
            if !has_owner {
                self.check_segments(&own).await?;
            }
            self.record(0, &self.create(LOCATION, new_id()).await?).await?;
        }
        self.check_location().await?;
        if !has_owner {
            snapshot::keep_previous(&self.bucket, self.clock().now_ms()).await?;
            self.check_owner(&self.create(OWNER, own).await?)?;
        }
        Ok(())
    }

    /// Adds a marker after the latest one. If another broker is first, its marker serves as well.
    async fn write_marker(&self) -> Result<(), RemoteError> {
        let records = self.journal.current_view(self.record_key()?).await?;
        let number = records.all().last().map_or(1, |latest| latest.end);
        let id = new_id();

        self.check_records(&records).await?;
        if records.all().last().is_some_and(|latest| self.has_moved(latest)) {
            self.check_last_copy().await?;
        } else if let Err(error) = self.check_last_copy().await {
            // More likely one segment is lost, which must not stop all uploads.
            tracing::warn!(%error, "cannot confirm the latest segment in tiered storage; uploads continue");
        }

        self.bucket.put(&format!("{MARKERS}/{id}"), id.clone()).await?;
        // A marker in a directory that was unmounted just now would lock out all brokers.
        self.check_records(&records).await?;
        self.record(number, &id).await
    }

    /// Refuses a copy of the location that was made after the latest marker, but before the latest segment.
    async fn check_last_copy(&self) -> Result<(), RemoteError> {
        let Some(segment) = self.journal.last_copied().await? else { return Ok(()) };
        let url = self.bucket.url();
        let waiver = format!("{MARKERS}/{}", kafka_id(segment.id));
        match self.bucket.confirm(&segment).await {
            Err(error) if error.is_damage && self.text(&waiver).await?.is_some() => Ok(()),
            Err(error) if error.is_damage => Err(RemoteError::new(format!(
                "{url} may be an outdated copy of this cluster's tiered storage: {error}. Only if it is the right one, \
                 and that segment is lost, create {url}{waiver} with any text"
            ))),
            result => result,
        }
    }

    async fn record(&self, number: Offset, id: &str) -> Result<(), RemoteError> {
        let partition = self.record_key()?;
        let record = RemoteSegment {
            topic: TOPIC.into(),
            partition,
            id: record_id(number),
            start: number,
            end: number + 1,
            bytes: 0,
            max_timestamp: 0,
            epochs: vec![(0, 0)],
            broker: self.node,
            began_ms: self.logs.clock().now_ms(),
            may_have_aborts: false,
            custom: Some(format!("{id}\n{}", self.bucket.url()).into()),
            state: SegmentState::Copying,
        };
        self.journal.publish(partition, vec![SegmentEvent::Added(record)]).await.map(drop)
    }

    /// Checks, without a cache, that this is the cluster's location. A directory may have been unmounted since the claim.
    pub async fn check_location(&self) -> Result<(), RemoteError> {
        self.check_records(&self.records().await?).await
    }

    async fn check_records(&self, records: &SegmentView) -> Result<(), RemoteError> {
        let Some((first, latest)) = records.get(record_id(0)).zip(records.all().last()) else {
            return Err(RemoteError::new(format!("{TOPIC} has lost records")));
        };
        let url = self.bucket.url();
        let broker = latest.broker;
        let (id, _) = contents(first);
        let (marker, used_url) = contents(latest);

        if self.text(LOCATION).await?.as_ref() != Some(&id) {
            return Err(RemoteError::new(format!(
                "{url} is not this cluster's tiered storage: {LOCATION} is missing there, or differs. Broker {broker} \
                 uses {used_url:?}. Give all brokers the --remote that has the objects now; a directory must be shared \
                 and mounted. Only if all objects are lost, create {url}{LOCATION} with the text {id:?}"
            )));
        }

        let name = format!("{MARKERS}/{marker}");
        if latest.start > 0 && self.text(&name).await?.is_none() {
            return Err(RemoteError::new(format!(
                "{url} lacks {name}, which broker {broker} wrote to {used_url:?}, so the cluster has continued in another \
                 copy of its tiered storage. Stop the brokers, copy the objects that only one location has to the one \
                 that you keep, and give all brokers that --remote. Only if the other is lost, create {url}{name} with \
                 any text"
            )));
        }

        self.claims.has_passed.store(true, Ordering::Relaxed);
        Ok(())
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
