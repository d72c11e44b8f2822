//! Reads the groups that this broker coordinates, and their committed offsets.
//!
//! A partition of `__consumer_offsets` responds only once its earlier writes are committed, which takes arbitrarily long
//! below the minimum ISR. So each partition is asked independently of the others.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::future::join_all;
use futures_util::{StreamExt as _, stream};
use tokio::time::{Instant, sleep_until, timeout_at};

use klamm_base::error::ErrorCode;
use klamm_coordinator::Decision;
use klamm_coordinator::group::any_group::ListedGroup;
use klamm_coordinator::group::coordinator::GroupCoordinator;
use klamm_coordinator::group::core::GroupCore;
use klamm_coordinator::group::offsets::{FetchOffsets, FetchedTopic};
use klamm_metadata::Image;

/// Number of a partition's groups whose offsets are requested at once.
const CONCURRENT_GROUPS: usize = 64;

/// Committed offsets of a group, without those of former topics with the same name.
pub(crate) struct Committed {
    pub(crate) group_id: Arc<str>,
    pub(crate) topics: Vec<FetchedTopic>,
    pub(super) subscriptions: BTreeSet<Arc<str>>,
}

/// Responses of the coordinators on this broker.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) listed: Vec<ListedGroup>,
    pub(crate) committed: Vec<Committed>,
    /// Partitions that did not list their groups.
    silent_partitions: BTreeSet<i32>,
    /// Listed groups whose offsets are missing.
    silent_groups: BTreeSet<Arc<str>>,
}

impl Survey {
    /// Collects the responses that arrive before the deadline.
    pub(crate) async fn of(groups: &GroupCoordinator, image: &Arc<Image>, deadline: Instant) -> Self {
        let partitions = groups.partitions_with_state();
        let asked = partitions.iter().map(|partition| read_partition(groups, image, *partition, deadline));
        let mut survey = Self::default();
        for (response, partition) in join_all(asked).await.into_iter().zip(partitions) {
            if let Some((listed, committed)) = response {
                survey.listed.extend(listed);
                survey.committed.extend(committed);
            } else {
                survey.silent_partitions.insert(partition);
            }
        }
        survey.silent_groups.extend(survey.listed.iter().map(|group| Arc::clone(&group.group_id)));
        for group in &survey.committed {
            survey.silent_groups.remove(&group.group_id);
        }
        survey
    }

    pub(crate) fn lists_all_groups(&self) -> bool {
        self.silent_partitions.is_empty()
    }

    pub(crate) fn has_all_offsets(&self) -> bool {
        self.lists_all_groups() && self.silent_groups.is_empty()
    }

    /// True if the group may have offsets that this survey lacks.
    pub(crate) fn misses(&self, groups: &GroupCoordinator, group_id: &str) -> bool {
        self.silent_groups.contains(group_id)
            || self.silent_partitions.contains(&groups.partition_for(group_id))
    }
}

/// Returns `None` if the partition is loading or stalled.
async fn read_partition(
    groups: &GroupCoordinator,
    image: &Arc<Image>,
    partition: i32,
    deadline: Instant,
) -> Option<(Vec<ListedGroup>, Vec<Committed>)> {
    let listed = timeout_at(deadline, groups.list_partition(partition)).await.ok()?.ok()?;
    let ids: Vec<Arc<str>> = listed.iter().map(|group| Arc::clone(&group.group_id)).collect();
    let asked = stream::iter(ids).map(|group_id| read_group(groups, Arc::clone(image), group_id));
    let responses: Vec<_> =
        asked.buffer_unordered(CONCURRENT_GROUPS).take_until(sleep_until(deadline)).collect().await;
    Some((listed, responses.into_iter().flatten().collect()))
}

async fn read_group(
    groups: &GroupCoordinator,
    image: Arc<Image>,
    group_id: Arc<str>,
) -> Result<Committed, ErrorCode> {
    let everything = FetchOffsets { group_id: Arc::clone(&group_id), ..FetchOffsets::default() };
    let fetch = move |core: &GroupCore, _| {
        let id_of = |name: &str| image.topics.get(name).map(|topic| topic.id);
        let group_id = Arc::clone(&everything.group_id);
        let subscriptions = core.subscriptions(&group_id);
        let fetched = core.fetch_current_offsets(everything, &id_of);
        Decision::answer(fetched.map(|topics| Committed { group_id, topics, subscriptions }))
    };
    groups.ask(&group_id, fetch).await
}
