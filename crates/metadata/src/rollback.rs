//! Detects a data directory that was set back to an earlier copy.
//!
//! A broker stores its incarnation id before it registers, and has the earlier registrations in its metadata log by
//! then. So a registration of this directory that is in neither place was made from a later state of the disk.
//!
//! The controller takes such a start for an unclean one, so each replica has to catch up. That is not enough for a
//! compacted one: it was in sync when the others removed tombstones and transaction markers, and now lacks them. So it
//! is marked as [stale](klamm_log::LogDamage).
//!
//! A snapshot from within the last run looks like a power loss, and is not detected.

use std::fs;

use uuid::Uuid;

use super::image::{BrokerImage, MetadataImage};
use super::publisher::{LogPublisher, TopicConfigResolver};
use klamm_base::process::private;
use klamm_base::types::{Offset, kafka_id};

/// Contains the incarnation id of the last process that may have registered, and the offset of its first image.
const FILE: &str = "last-start";

/// What a directory knew when this process opened it.
#[derive(Clone, Copy)]
pub(crate) struct RollbackCheck {
    pub directory_id: Uuid,
    /// End of its metadata log.
    pub log_end: Offset,
    pub previous_broker_epoch: i64,
}

impl RollbackCheck {
    /// True if the registration was made from this directory, which has no trace of it. `last_start` is the text of [`FILE`].
    ///
    /// A broker epoch is an offset of the metadata log, at or just before the registration.
    fn lacks_registration(self, registered: &BrokerImage, image_offset: Offset, last_start: &str) -> bool {
        let (last_incarnation_id, checked_offset) = last_start.split_once(' ').unwrap_or((last_start, ""));

        // A process may have fetched the evidence, and died before its check. An empty log proves nothing.
        let known_end = match checked_offset.parse::<Offset>() {
            Ok(offset) if self.log_end < Offset::MAX => offset.saturating_add(1).min(self.log_end),
            Ok(_) | Err(_) => self.log_end,
        };

        registered.log_dirs == [self.directory_id]
            && (known_end..=image_offset).contains(&registered.epoch)
            && registered.epoch != self.previous_broker_epoch
            && kafka_id(registered.incarnation_id) != last_incarnation_id
    }

    /// Marks the compacted replicas as stale after a rollback, and records this start. Takes the first image, which precedes the
    /// registration. Blocks.
    pub fn check(self, publisher: &LogPublisher, image: &MetadataImage, configs: &TopicConfigResolver<'_>) {
        let path = publisher.logs.store().directory().join(FILE);
        let last_start = fs::read_to_string(&path).unwrap_or_default();

        let registered = image.brokers.get(&publisher.node_id);
        if registered.is_some_and(|broker| self.lacks_registration(broker, image.offset, &last_start)) {
            let effect = "its replicas catch up or are copied again; later records that no other replica has are missing";
            tracing::error!(effect, "the data directory was rolled back to an earlier copy");
            let is_durable = publisher.mark_stale(image, configs, |_, _| true);
            if !is_durable {
                // The next start finds no trace of this one, and marks them again.
                return;
            }
        }

        let start = format!("{} {}", kafka_id(publisher.incarnation_id), image.offset);
        // A node has to start on a full disk.
        if let Err(error) = private::replace_file(&path, start.as_bytes()) {
            tracing::warn!(file = %path.display(), %error, "cannot record this start");
        }
    }
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;
    use klamm_records::metadata_record::RegisterBrokerRecord;

    #[test]
    fn only_a_registration_that_the_directory_has_no_trace_of_proves_a_rollback() {
        let [directory_id, incarnation_id, other] = [701, 702, 703].map(Uuid::from_u128);
        let record = RegisterBrokerRecord {
            broker_id: 1,
            broker_epoch: 50,
            incarnation_id,
            log_dirs: vec![directory_id],
            ..Default::default()
        };
        let mut image = MetadataImage::empty();
        image.apply(&record.into()).unwrap();
        let lacks =
            |opened: RollbackCheck, last| opened.lacks_registration(&image.brokers[&1], 60, &kafka_id(last));
        let opened = RollbackCheck { directory_id, log_end: 50, previous_broker_epoch: 7 };
        assert!(lacks(opened, other));
        assert!(!lacks(opened, incarnation_id), "it was killed before it fetched its registration");
        assert!(!lacks(RollbackCheck { log_end: 51, ..opened }, other), "its log has the registration");
        assert!(!lacks(RollbackCheck { previous_broker_epoch: 50, ..opened }, other), "it was imported");
        assert!(!lacks(RollbackCheck { directory_id: other, ..opened }, other), "it is a new disk");
        let fetched = |last| {
            RollbackCheck { log_end: 61, ..opened }.lacks_registration(
                &image.brokers[&1],
                60,
                &format!("{} 6", kafka_id(last)),
            )
        };
        assert!(fetched(other) && !fetched(incarnation_id), "a start was killed before its check");
    }
}
