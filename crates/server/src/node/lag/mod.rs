//! Keeps the [table of positions](klamm_activity::positions) of the groups that this node coordinates.
//!
//! An update asks the coordinators on this broker and the partition leaders once, and leaves out those that do not
//! respond in time. If it cannot read all next records within its budget, the rows take turns.

mod acknowledgements;
mod committed_ends;
mod first_fetches;
mod handover;
mod observe;
mod queries;
mod ranges;
mod search;
mod starts;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

use futures_util::future::join_all;
use parking_lot::Mutex;
use tokio::time::timeout;
use uuid::Uuid;

use super::BrokerHandles;
pub(crate) use acknowledgements::note_acknowledgements;
use handover::LastHandover;
pub(crate) use handover::accept_handover;
use klamm_activity::positions::{
    AcknowledgementTimes, GroupLag, Now, PositionTable, STUCK_PROBLEM_MS, UpdateNumber,
};
use klamm_base::clock::MonotonicMs;
use klamm_base::error::ErrorCode;
use klamm_coordinator::Decision;
use klamm_coordinator::group::any_group::ListedGroup;
use klamm_coordinator::group::claims::GroupClaims;
use klamm_coordinator::group::core::GroupCore;
use klamm_metadata::MetadataImage;
pub(crate) use queries::report_as_leader;
pub(crate) use search::search_here;
pub(crate) use starts::{note_offset_fetch, note_share_assignment};

/// Time that the coordinators get to respond. They respond after earlier writes, and so may wait for disks and
/// other brokers.
pub(crate) const COORDINATOR_TIMEOUT: Duration = Duration::from_millis(500);
/// The same time for samples, and for queries about single groups.
const PATIENT_TIMEOUT: Duration = Duration::from_secs(2);
/// Time that other brokers get to respond.
const LEADER_TIMEOUT_MS: i64 = 500;
/// Number of share partitions up to which a scrape reads them, as each costs a request.
const SCRAPED_SHARE_PARTITIONS_MAX: usize = 256;
/// Number of groups that queries may add to the table before a survey drops the deleted ones.
const UNSURVEYED_GROUPS_MAX: usize = 1_000;

#[derive(Default)]
pub(super) struct GroupLags {
    table: Mutex<PositionTable>,
    /// Of the partitions that this node leads, for the coordinators of share groups.
    acknowledgements: Mutex<AcknowledgementTimes>,
    last_survey: Mutex<Option<SurveyTime>>,
    last_handover: Mutex<LastHandover>,
    /// Size of the table after the last survey.
    surveyed_groups: AtomicUsize,
    /// Held by the thread that reads records, so that a hung disk blocks only one.
    reading: Arc<tokio::sync::Mutex<()>>,
}

/// The lab can stop the virtual clock, or make it jump.
#[derive(Clone, Copy)]
struct SurveyTime {
    real_ms: MonotonicMs,
    story_ms: MonotonicMs,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Effort {
    /// Has short timeouts, and leaves many share partitions as they were last read.
    Scrape,
    /// Has short timeouts, as `klamm doctor` is needed most when nodes hang.
    Diagnosis,
    /// Reads everything, with long timeouts.
    Sample,
}

/// Outcome of an update of all groups.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) listed: Vec<ListedGroup>,
    /// Number of partitions in share groups.
    pub(crate) share_partitions: usize,
    /// Partitions of `__consumer_offsets` that are loading or stalled.
    silent_partitions: BTreeSet<i32>,
    /// Share groups whose state could not be read.
    silent_groups: BTreeSet<Arc<str>>,
}

impl Survey {
    pub(crate) fn lists_all_groups(&self) -> bool {
        self.silent_partitions.is_empty()
    }

    pub(crate) fn has_all_offsets(&self) -> bool {
        self.lists_all_groups() && self.silent_groups.is_empty()
    }

    /// True if the group may have offsets that this survey could not read.
    pub(crate) fn could_not_read(&self, broker: &BrokerHandles, group_id: &str) -> bool {
        self.silent_groups.contains(group_id)
            || self.silent_partitions.contains(&broker.groups.partition_for(group_id))
    }

    /// Rows of the groups that it could read, and of the deleted ones whose consumers have failed.
    pub(crate) fn groups<'a>(&'a self, broker: &'a BrokerHandles) -> impl Iterator<Item = GroupLag> + 'a {
        let now = now(broker);
        let read = self.listed.iter().filter(|group| !self.silent_groups.contains(&group.group_id));
        let mut group_ids: BTreeSet<Arc<str>> = read.map(|group| Arc::clone(&group.group_id)).collect();
        group_ids.extend(deleted_groups_with_failures(broker));
        group_ids
            .into_iter()
            .filter_map(move |group_id| broker.activity.lags.table.lock().group(&group_id, now))
    }
}

fn now(broker: &BrokerHandles) -> Now {
    let reading = broker.logs.clock().read();
    Now { monotonic_ms: reading.monotonic_ms, wall_ms: reading.wall_ms }
}

fn topic_ids(image: &Arc<MetadataImage>) -> impl Fn(&str) -> Option<Uuid> + Send + use<> {
    let image = Arc::clone(image);
    move |name: &str| image.topics.get(name).map(|topic| topic.id)
}

/// Updates the rows of all groups.
pub(crate) async fn survey(broker: &BrokerHandles, effort: Effort) -> Survey {
    let lags = &broker.activity.lags;
    let image = broker.metadata.image();
    let update = lags.table.lock().begin_update();
    let limit = if effort == Effort::Sample { PATIENT_TIMEOUT } else { COORDINATOR_TIMEOUT };
    if effort != Effort::Scrape {
        let time = SurveyTime { real_ms: broker.clock.monotonic_ms(), story_ms: now(broker).monotonic_ms };
        *lags.last_survey.lock() = Some(time);
    }

    // A partition responds only once its earlier writes are committed, so none may wait for another.
    let partitions = broker.groups.partitions_with_state();
    let mut requests = Vec::new();
    for partition in &partitions {
        requests.push(timeout(limit, broker.groups.claims_of_partition(*partition, topic_ids(&image))));
    }

    let mut survey = Survey::default();
    let mut groups = Vec::new();
    for (response, partition) in join_all(requests).await.into_iter().zip(partitions) {
        if let Ok(Ok(claims)) = response {
            groups.extend(claims);
        } else {
            survey.silent_partitions.insert(partition);
        }
    }
    survey.listed = groups.iter().map(|group| group.listed.clone()).collect();
    survey.share_partitions =
        groups.iter().filter(|group| group.is_share).map(|group| group.partitions.len()).sum();

    let mut skipped = BTreeSet::new();
    if effort == Effort::Scrape && survey.share_partitions > SCRAPED_SHARE_PARTITIONS_MAX {
        skipped.extend(groups.extract_if(.., |group| group.is_share).map(|group| group.listed.group_id));
    }
    let deleted = deleted_groups(broker, &image, &survey, limit).await;
    survey.silent_groups = update_rows(broker, &image, update, groups, deleted, limit).await;

    {
        let mut table = lags.table.lock();
        table.end_survey(update, |id| skipped.contains(id) || survey.could_not_read(broker, id), now(broker));
        lags.surveyed_groups.store(table.group_count(), Ordering::Relaxed);
    }

    handover::send_if_due(broker, &image).await;
    survey
}

/// The groups that the table remembers, and that this node would still coordinate if it had not deleted them.
async fn deleted_groups(
    broker: &BrokerHandles,
    image: &Arc<MetadataImage>,
    survey: &Survey,
    limit: Duration,
) -> Vec<Arc<str>> {
    let mut unlisted = broker.activity.lags.table.lock().remembered_groups(now(broker));
    for group in &survey.listed {
        unlisted.remove(&group.group_id);
    }
    unlisted.retain(|group_id| !survey.could_not_read(broker, group_id));

    let responses =
        join_all(unlisted.iter().map(|group_id| read_claims(broker, image, group_id, limit))).await;
    let mut deleted = Vec::new();
    for (group_id, response) in unlisted.into_iter().zip(responses) {
        if matches!(response, Ok(None)) {
            deleted.push(group_id);
        }
    }
    deleted
}

/// `None` if the group does not exist.
async fn read_claims(
    broker: &BrokerHandles,
    image: &Arc<MetadataImage>,
    group_id: &Arc<str>,
    limit: Duration,
) -> Result<Option<GroupClaims>, ErrorCode> {
    let id = Arc::clone(group_id);
    let id_of = topic_ids(image);
    let read = move |core: &GroupCore, _| Decision::answer(Ok::<_, ErrorCode>(core.claims(&id, &id_of)));
    timeout(limit, broker.groups.ask(group_id, read)).await.unwrap_or(Err(ErrorCode::RequestTimedOut))
}

/// Updates the rows of all groups, unless a survey that includes all share groups began within this time.
pub(crate) async fn survey_if_due(broker: &BrokerHandles, interval_ms: i64) {
    let last_survey = *broker.activity.lags.last_survey.lock();
    let is_due = last_survey.is_none_or(|last| {
        broker.clock.monotonic_ms() - last.real_ms >= interval_ms
            || now(broker).monotonic_ms - last.story_ms >= interval_ms
    });
    if is_due {
        survey(broker, Effort::Diagnosis).await;
    }
}

/// Updates and returns the rows of these groups, without those that this node does not coordinate or cannot read.
pub(crate) async fn of_groups(broker: &BrokerHandles, group_ids: &[Arc<str>]) -> Vec<GroupLag> {
    let lags = &broker.activity.lags;
    let group_count = lags.table.lock().group_count();
    if group_count > 2 * lags.surveyed_groups.load(Ordering::Relaxed) + UNSURVEYED_GROUPS_MAX {
        survey(broker, Effort::Scrape).await;
    }

    let image = broker.metadata.image();
    let update = lags.table.lock().begin_update();
    let requests = group_ids.iter().map(|group_id| read_claims(broker, &image, group_id, PATIENT_TIMEOUT));
    let mut groups = Vec::new();
    let mut deleted = Vec::new();
    for (group_id, response) in group_ids.iter().zip(join_all(requests).await) {
        match response {
            Ok(Some(claims)) => groups.push(claims),
            Ok(None) if lags.table.lock().has_group(group_id) => deleted.push(Arc::clone(group_id)),
            Ok(None) | Err(_) => {}
        }
    }

    let mut found: Vec<Arc<str>> = groups.iter().map(|group| Arc::clone(&group.listed.group_id)).collect();
    let silent = update_rows(broker, &image, update, groups, deleted.clone(), PATIENT_TIMEOUT).await;
    found.retain(|group_id| !silent.contains(group_id));
    if !deleted.is_empty() {
        found.extend(
            deleted_groups_with_failures(broker).into_iter().filter(|group_id| deleted.contains(group_id)),
        );
    }

    let table = lags.table.lock();
    found.iter().filter_map(|group_id| table.group(group_id, now(broker))).collect()
}

/// The groups that this node had deleted in their last update, although their consumers have failed.
pub(crate) fn deleted_groups_with_failures(broker: &BrokerHandles) -> Vec<Arc<str>> {
    broker.activity.lags.table.lock().deleted_groups_with_failures()
}

/// Stops reporting a group that an operator has deleted.
pub(crate) async fn forget(broker: &BrokerHandles, group_id: &str) {
    let retractions = broker.activity.lags.table.lock().forget(group_id, now(broker));
    handover::send_to_replicas(broker, &broker.metadata.image(), retractions).await;
}

/// The groups that were stuck in their last update, ordered by id.
pub(super) fn stuck_groups(broker: &BrokerHandles) -> Vec<GroupLag> {
    broker.activity.lags.table.lock().stuck_groups(STUCK_PROBLEM_MS, now(broker))
}

/// Takes the three steps of an update. Returns the share groups whose state could not be read within `limit`.
async fn update_rows(
    broker: &BrokerHandles,
    image: &MetadataImage,
    update: UpdateNumber,
    groups: Vec<GroupClaims>,
    deleted_groups: Vec<Arc<str>>,
    limit: Duration,
) -> BTreeSet<Arc<str>> {
    let mut observed = observe::groups(broker, image, groups, deleted_groups, limit).await;
    for group in &mut observed.groups {
        broker.activity.lags.table.lock().add_remembered(group, now(broker));
    }
    ranges::add(broker, image, &mut observed.groups).await;
    committed_ends::add(broker, image, &mut observed.groups).await;

    let mut group_ids = Vec::new();
    for group in observed.groups {
        group_ids.push(Arc::clone(&group.group_id));
        broker.activity.lags.table.lock().observe(update, group, now(broker));
    }

    first_fetches::find_origins(broker, image, &group_ids).await;
    search::find_next_records(broker, image, &group_ids).await;
    observed.silent
}
