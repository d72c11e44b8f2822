//! Elections on request and periodic ones: of preferred leaders, and for partitions without a leader.

use super::partition_change::{Election, Rules, Target, only_survivors_remain};
use super::partitions::record_of;
use super::{Context, Decision, Results, Settings};
use crate::command::ElectionType;
use crate::image::{Image, NO_LEADER, PartitionImage};
use klamm_base::error::{ApiError, ErrorCode};
use klamm_records::metadata_record::{PartitionChangeRecord, Record};

/// Limit of leader changes in one periodic round (`ReplicationControlManager.MAX_ELECTIONS_PER_IMBALANCE`).
pub(super) const ELECTIONS_MAX: usize = 1_000;

/// Elects leaders of partitions; each election succeeds or fails alone.
pub fn elect(
    context: &Context<'_>,
    kind: ElectionType,
    partitions: &[(String, i32)],
) -> Decision<Results<()>> {
    let mut records = Vec::new();
    let mut elect = |(topic, number): &(String, i32)| {
        records.push(elect_one(context, kind, topic, *number)?.into());
        Ok(())
    };
    let reply = partitions.iter().map(&mut elect).collect();
    Decision { records, reply }
}

fn elect_one(
    context: &Context<'_>,
    kind: ElectionType,
    topic: &str,
    number: i32,
) -> Result<PartitionChangeRecord, ApiError> {
    let Context { image, settings, .. } = context;
    let unknown = |text: String| ApiError::with(ErrorCode::UnknownTopicOrPartition, text);
    let topic = image.topics.get(topic).ok_or_else(|| unknown(format!("No such topic as {topic}")))?;
    let partition = topic
        .partition(number)
        .ok_or_else(|| unknown(format!("No such partition as {}-{number}", topic.name)))?;
    if kind == ElectionType::Unclean && partition.awaits_recovery(partition.leader) {
        // The next epoch tells the leader to stop waiting for replicas that are down.
        return Ok(PartitionChangeRecord {
            partition_id: number,
            topic_id: topic.id,
            leader: partition.leader,
            ..PartitionChangeRecord::default()
        });
    }
    let (needed, election, unavailable) = match kind {
        ElectionType::Preferred => {
            (!has_preferred_leader(partition), Election::Preferred, ErrorCode::PreferredLeaderNotAvailable)
        }
        ElectionType::Unclean => {
            (partition.leader == NO_LEADER, Election::Unclean, ErrorCode::EligibleLeadersNotAvailable)
        }
    };
    if !needed {
        return Err(ErrorCode::ElectionNotNeeded.into());
    }
    let target = target(image, partition, election);
    let record = record_of(image, topic, number, target, &Rules::of(image, settings, topic));
    record.ok_or_else(|| unavailable.into())
}

/// If every log is gone, an unclean election is the consent to restart empty, on the brokers' new disks.
fn target<'a>(image: &Image, partition: &'a PartitionImage, election: Election) -> Target<'a> {
    let (mut target, replicas) = (Target::of(partition), || partition.replicas.iter().copied());
    target.election = election;
    if election == Election::Unclean && !replicas().any(|id| image.may_have_log(partition, id)) {
        target.directories =
            replicas().filter_map(|id| Some((id, image.active_broker(id)?.default_directory()))).collect();
    }
    target
}

fn has_preferred_leader(partition: &PartitionImage) -> bool {
    partition.replicas.first() == Some(&partition.leader)
}

/// Elects preferred leaders for one round; returns true if there may be more to do.
pub(super) fn balance(context: &Context<'_>) -> (Vec<Record>, bool) {
    round(context.image, context.settings, ELECTIONS_MAX, |_, partition| {
        let imbalanced = !has_preferred_leader(partition);
        imbalanced.then_some(Election::Preferred)
    })
}

/// Elects leaders for one round where there are none and unclean elections are allowed or lose nothing; returns
/// true if there may be more to do.
pub(super) fn elect_uncleanly(image: &Image, settings: &Settings, limit: usize) -> (Vec<Record>, bool) {
    round(image, settings, limit, |rules, partition| {
        let can_lead = |id| image.can_lead(partition, id);
        let wanted = (partition.leader == NO_LEADER && rules.unclean)
            || only_survivors_remain(image, partition, can_lead);
        wanted.then_some(Election::Unclean)
    })
}

fn round(
    image: &Image,
    settings: &Settings,
    limit: usize,
    wanted: impl Fn(&Rules, &PartitionImage) -> Option<Election>,
) -> (Vec<Record>, bool) {
    let mut records: Vec<Record> = Vec::new();
    for topic in image.topics.iter() {
        let rules = Rules::of(image, settings, topic);
        for (number, partition) in topic.partitions() {
            let Some(election) = wanted(&rules, partition) else { continue };
            if records.len() == limit {
                return (records, true);
            }
            let target = target(image, partition, election);
            records.extend(record_of(image, topic, number, target, &rules).map(Record::from));
        }
    }
    (records, false)
}
