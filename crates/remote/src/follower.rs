//! Start of a follower whose leader has moved its next records to the bucket (Kafka's `TierStateMachine`). It continues
//! after a remote segment, with that segment's leader epochs and producer state.

use kafka_protocol::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use kafka_protocol::messages::{BrokerId, OffsetForLeaderEpochRequest, TopicName};

use super::journal::SegmentJournal as _;
use super::segment::{Epochs, RemoteSegment, with_earlier};
use super::snapshot::EpochWalk;
use super::tier::key_of;
use super::{RemoteError, RemoteStorage};
use klamm_base::types::{LeaderEpoch, NodeId, Offset, TimestampMs};
use klamm_client::failure::{check, only};
use klamm_client::offsets::EARLIEST;
use klamm_client::partition::offset_at;
use klamm_client::text;
use klamm_log::{Partition, RemoteStart};

/// Special timestamps of ListOffsets.
const EARLIEST_LOCAL: TimestampMs = -4;
const EARLIEST_PENDING_UPLOAD: TimestampMs = -6;

pub(crate) struct TieredFollower<'a> {
    pub storage: &'a RemoteStorage,
    pub log: &'a Partition,
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
}

impl TieredFollower<'_> {
    pub async fn start(&self) -> Result<RemoteStart, RemoteError> {
        let Self { storage, log, .. } = *self;
        let offsets = log.offsets();
        let config = storage.host.metadata.broker_config();

        let mut next = self.offset(EARLIEST_LOCAL).await?;
        if offsets.log_start == offsets.log_end && config.follower_fetch_last_tiered_offset_enable {
            // A leader that does not know this offset, or this request, still has its local records.
            next = next.max(self.offset(EARLIEST_PENDING_UPLOAD).await.unwrap_or(-1));
        }

        let log_start = self.offset(EARLIEST).await?;
        if next <= log_start {
            return Ok(RemoteStart { log_start, log_end: log_start, ..RemoteStart::default() });
        }

        let view = storage.journal.current_view(key_of(log)).await?;
        let candidates: Vec<_> = view.copied_after(next - 1).filter(|segment| segment.start < next).collect();
        for segment in candidates {
            if self.leader_has(segment).await? {
                let parsed =
                    storage.tier.parse_indexes(segment, |files| Ok((files.epochs()?, files.producers()?)));
                let (epochs, producers) = parsed.await?;
                let epochs = self.epochs_from(log_start, &epochs).await?;
                // An earlier disabling of the topic must not drop the records that are skipped now.
                storage.journal.await_metadata().await?;
                return Ok(RemoteStart { log_start, log_end: segment.end, epochs, producers });
            }
        }

        Err(RemoteError::new(format!(
            "no segment in tiered storage has the leader's record at offset {}",
            next - 1
        )))
    }

    async fn offset(&self, timestamp: TimestampMs) -> Result<Offset, RemoteError> {
        let query = offset_at(self.log.index(), timestamp).with_current_leader_epoch(self.leader_epoch);
        Ok(self.storage.journal.list_offset(self.leader, self.log.topic(), query).await?)
    }

    /// True if the leader's log has the records of a segment, which it may not after an unclean election.
    async fn leader_has(&self, segment: &RemoteSegment) -> Result<bool, RemoteError> {
        let Some(epoch) = segment.last_epoch() else { return Ok(false) };
        let (found, end) = self.end_of(epoch).await?;
        Ok(found == epoch && end >= segment.end)
    }

    /// Completes a segment's epochs. They begin after the log start if the cluster that copied it had deleted more records
    /// than this one, which was restored from its backup.
    async fn epochs_from(
        &self,
        log_start: Offset,
        epochs: &Epochs,
    ) -> Result<Vec<(LeaderEpoch, Offset)>, RemoteError> {
        let Some((first, _)) = epochs.first().filter(|(_, start)| *start > log_start) else {
            return Ok(epochs.to_vec());
        };
        let mut walk = EpochWalk::new(*first, log_start);
        while let Some(requested_epoch) = walk.next_epoch() {
            let (epoch @ 0.., end) = self.end_of(requested_epoch).await? else { break };
            walk.record_epoch_end(epoch, end);
        }
        Ok(with_earlier(&walk.finish().unwrap_or_default(), epochs))
    }

    /// Returns the leader's last epoch up to this one, and its end offset.
    async fn end_of(&self, epoch: LeaderEpoch) -> Result<(LeaderEpoch, Offset), RemoteError> {
        let partition = OffsetForLeaderPartition::default()
            .with_partition(self.log.index())
            .with_current_leader_epoch(self.leader_epoch)
            .with_leader_epoch(epoch);
        let topic = OffsetForLeaderTopic::default()
            .with_topic(TopicName(text(self.log.topic())))
            .with_partitions(vec![partition]);
        let request =
            OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![topic]);
        let topics = self.storage.journal.ask(self.leader, request).await?.topics;
        let found = only(topics.into_iter().flat_map(|topic| topic.partitions), self.log.name())?;
        check(found.error_code, None)?;
        Ok((found.leader_epoch, found.end_offset))
    }
}
