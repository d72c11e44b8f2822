//! Decides whether a change of settings lets klamm delete more. It compares the configurations that apply before and
//! after, so it does not matter which key is changed, or where its value comes from.

use std::collections::{BTreeMap, BTreeSet};

use crate::ui::format::{bytes, duration, some};
use klamm_config::dynamic::RETENTION_HOLD;
use klamm_config::topic::broker_synonyms;
use klamm_config::{BrokerConfig, TopicConfig};

const PRESERVE_MS: &str = "klamm.log.preserve.ms";
/// Entry of [`RETENTION_HOLD`] for all topics.
const ALL_TOPICS: &str = "*";
const UNLIMITED: i64 = i64::MAX;

/// The keys that [`of_topic`] reads.
const TOPIC_KEYS: [&str; 16] = [
    "cleanup.policy",
    "delete.retention.ms",
    "internal.segment.bytes",
    "local.retention.bytes",
    "local.retention.ms",
    "max.compaction.lag.ms",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "remote.log.delete.on.disable",
    "remote.storage.enable",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.jitter.ms",
    "segment.ms",
    "unclean.leader.election.enable",
];

/// Own settings of topics, such that each default matters to one of them.
const KINDS_OF_TOPICS: [&[(&str, &str)]; 4] = [
    &[],
    &[("cleanup.policy", "compact,delete")],
    &[("cleanup.policy", "delete"), ("remote.storage.enable", "true")],
    &[("remote.storage.enable", "true"), ("retention.ms", "-1"), ("retention.bytes", "-1")],
];

/// True for a key of a topic or a broker of which some change deletes more.
pub(crate) fn is_affected_by(key: &str) -> bool {
    if TOPIC_KEYS.contains(&key) || key == RETENTION_HOLD || key == PRESERVE_MS {
        return true;
    }
    TOPIC_KEYS.iter().flat_map(|name| broker_synonyms(name)).any(|(synonym, _)| *synonym == key)
}

/// How much of a partition is kept.
#[derive(Clone, Copy, PartialEq, Eq)]
struct Retention {
    ms: i64,
    bytes: i64,
}

impl Retention {
    const UNLIMITED: Self = Self { ms: UNLIMITED, bytes: UNLIMITED };

    fn new(ms: i64, bytes: i64) -> Self {
        Self { ms: if ms < 0 { UNLIMITED } else { ms }, bytes: if bytes < 0 { UNLIMITED } else { bytes } }
    }

    fn total(config: &TopicConfig) -> Self {
        if config.deletes() {
            Self::new(config.retention_ms, config.retention_bytes)
        } else {
            Self::UNLIMITED
        }
    }

    fn local(config: &TopicConfig) -> Self {
        if !config.remote_storage_enable {
            return Self::total(config);
        }
        Self::new(config.effective_local_retention_ms(), config.effective_local_retention_bytes())
    }
}

/// What a topic can lose by this change, in sentences.
pub(crate) fn of_topic(old: &TopicConfig, new: &TopicConfig) -> Vec<String> {
    let mut losses = Vec::new();

    let before = Retention::total(old);
    let after = Retention::total(new);
    if after.ms < before.ms {
        losses.push(format!("Records that are older than {} will be deleted.", duration(after.ms)));
    }
    if after.bytes < before.bytes {
        losses
            .push(format!("The oldest records of a partition above {} will be deleted.", bytes(after.bytes)));
    }

    add_compaction(old, new, &mut losses);
    add_tiering(old, new, &mut losses);

    // Retention and compaction wait for the end of a segment.
    let has_shorter_segments = new.segment_ms < old.segment_ms
        || new.segment_bytes < old.segment_bytes
        || new.segment_jitter_ms > old.segment_jitter_ms;
    if has_shorter_segments && (new.compacts() || after != Retention::UNLIMITED) {
        losses.push("With shorter segments, retention and compaction will delete records sooner.".to_owned());
    }

    if new.unclean_leader_election_enable && !old.unclean_leader_election_enable {
        losses.push(
            "A replica that is behind can become the leader. The records that it lacks are then lost."
                .to_owned(),
        );
    }
    losses
}

fn add_compaction(old: &TopicConfig, new: &TopicConfig, losses: &mut Vec<String>) {
    if !new.compacts() {
        return;
    }
    if !old.compacts() {
        losses.push("Compaction will delete all records but the latest of each key.".to_owned());
        return;
    }

    if new.min_compaction_lag_ms < old.min_compaction_lag_ms
        || new.max_compaction_lag_ms < old.max_compaction_lag_ms
        || new.min_cleanable_dirty_ratio < old.min_cleanable_dirty_ratio
    {
        losses.push("Compaction will delete the earlier records of a key sooner.".to_owned());
    }
    if new.delete_retention_ms < old.delete_retention_ms {
        losses.push(format!(
            "Tombstones will be deleted {} after their compaction.",
            duration(new.delete_retention_ms)
        ));
    }
}

fn add_tiering(old: &TopicConfig, new: &TopicConfig, losses: &mut Vec<String>) {
    if !new.remote_storage_enable {
        if old.remote_storage_enable {
            losses.push("All records in tiered storage will be deleted.".to_owned());
        }
        return;
    }

    if new.remote_log_delete_on_disable && !old.remote_log_delete_on_disable {
        losses.push("Turning tiered storage off will be allowed, and will delete its records.".to_owned());
    }

    let total = Retention::total(new);
    let before = Retention::local(old);
    let after = Retention::local(new);
    if after.ms < before.ms.min(total.ms) || after.bytes < before.bytes.min(total.bytes) {
        losses.push(
            "The brokers will delete more of their own records. Only those in tiered storage remain."
                .to_owned(),
        );
    }
}

/// What can be lost by this change of a broker's settings. It considers topics of every kind, as the user may not see
/// all of them, and new ones inherit the defaults too.
pub(crate) fn of_broker(old: &BrokerConfig, new: &BrokerConfig) -> Vec<String> {
    let mut inherited = BTreeSet::new();
    for kind in KINDS_OF_TOPICS {
        let own: BTreeMap<String, String> =
            kind.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect();
        let before = TopicConfig::resolve(&own, old);
        let after = TopicConfig::resolve(&own, new);

        inherited.extend(of_topic(&before, &after));
        // A topic may have a limit of its own.
        if after.deletes() && !before.deletes() {
            inherited.insert("Retention will start to delete records.".to_owned());
        }
    }

    let mut losses = Vec::new();
    if !inherited.is_empty() {
        losses.push("This applies to every topic that has no value of its own.".to_owned());
        losses.extend(inherited);
    }

    let still_held: BTreeSet<&str> = new.held_topics().collect();
    let released: Vec<&str> =
        old.held_topics().filter(|topic| !topic.is_empty() && !still_held.contains(topic)).collect();
    if !released.is_empty() && !still_held.contains(ALL_TOPICS) {
        losses.push(format!(
            "Expired records and offsets of these topics will be deleted: {}.",
            some(released, 10)
        ));
    }

    if new.klamm_log_preserve_ms < old.klamm_log_preserve_ms {
        losses.push("Stray logs and copies of truncated records will be deleted sooner.".to_owned());
    }
    losses
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use super::*;

    fn values(text: &str) -> BTreeMap<String, String> {
        let pairs = text.split(' ').filter_map(|pair| pair.split_once('='));
        pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
    }

    fn broker(keys: &str) -> BrokerConfig {
        BrokerConfig::from_static(values(keys)).unwrap()
    }

    fn topic(keys: &str) -> TopicConfig {
        TopicConfig::try_resolve(&values(keys), &broker("")).unwrap()
    }

    /// Asserts that there are losses exactly if some are expected, and that the changed key is known to matter.
    fn check(losses: &[String], change: &str, expected: &str) {
        let text = losses.join(" ");
        assert!(text.contains(expected) && text.is_empty() == expected.is_empty(), "{change}: {text}");
        assert!(expected.is_empty() || values(change).keys().all(|key| is_affected_by(key)), "{change}");
    }

    #[test]
    fn a_topic_loses_records_by_the_effect_of_a_setting() {
        let compacted = "cleanup.policy=compact";
        let tiered = "remote.storage.enable=true";
        for (old, change, expected) in [
            ("retention.ms=-1", "retention.ms=604800000", "older than 7 days"),
            ("", "retention.ms=0", "older than 0 ms"),
            ("", "retention.ms=-1", ""),
            ("", "retention.ms=604800001", ""),
            (compacted, "retention.ms=1", ""),
            ("", "retention.bytes=1024", "above 1.00 KiB"),
            ("retention.bytes=5", "retention.bytes=-7", ""),
            ("", "cleanup.policy=compact", "latest of each key"),
            (compacted, "cleanup.policy=compact,delete", "older than 7 days"),
            ("cleanup.policy=compact retention.ms=-1", "cleanup.policy=delete", ""),
            ("cleanup.policy=compact,delete", "cleanup.policy=compact", ""),
            ("cleanup.policy=compact min.compaction.lag.ms=9", "min.compaction.lag.ms=1", "sooner"),
            (compacted, "min.compaction.lag.ms=1", ""),
            (compacted, "max.compaction.lag.ms=1", "sooner"),
            (compacted, "min.cleanable.dirty.ratio=0.1", "sooner"),
            (compacted, "delete.retention.ms=1", "Tombstones"),
            ("", "delete.retention.ms=1 max.compaction.lag.ms=1", ""),
            (compacted, "segment.ms=1", "shorter segments"),
            ("", "segment.bytes=1048576", "shorter segments"),
            ("", "internal.segment.bytes=100", "shorter segments"),
            ("", "segment.jitter.ms=100", "shorter segments"),
            ("retention.ms=-1", "segment.ms=1", ""),
            ("", "remote.storage.enable=true", ""),
            ("local.retention.ms=5", "remote.storage.enable=true", "their own records"),
            (tiered, "remote.storage.enable=false", "in tiered storage will be deleted"),
            (tiered, "remote.log.delete.on.disable=true", "will be allowed"),
            (tiered, "local.retention.ms=5", "their own records"),
            (tiered, "local.retention.bytes=5", "their own records"),
            (tiered, "retention.ms=-1", ""),
            ("", "local.retention.ms=5", ""),
            ("", "unclean.leader.election.enable=true", "are then lost"),
            ("", "max.message.bytes=5 compression.type=zstd", ""),
        ] {
            check(&of_topic(&topic(old), &topic(&format!("{old} {change}"))), change, expected);
        }
    }

    #[test]
    fn a_default_is_judged_for_every_kind_of_topic() {
        for (old, change, expected) in [
            ("log.retention.hours=-1", "log.retention.ms=864000000", "older than 10 days"),
            ("log.retention.hours=1", "log.retention.ms=7200000", ""),
            ("log.cleanup.policy=compact", "log.retention.bytes=5", "above 5 B"),
            (
                "log.cleanup.policy=compact log.retention.ms=-1",
                "log.cleanup.policy=delete",
                "start to delete",
            ),
            ("", "log.cleaner.delete.retention.ms=5", "Tombstones"),
            ("", "log.local.retention.ms=5", "their own records"),
            ("", "log.local.retention.ms=604800000", "their own records"),
            ("log.retention.bytes=5", "log.local.retention.bytes=5", "their own records"),
            ("log.local.retention.ms=5", "log.local.retention.ms=6", ""),
            ("klamm.retention.hold.topics=a,b", "klamm.retention.hold.topics=b", "deleted: a."),
            ("klamm.retention.hold.topics=*", "klamm.retention.hold.topics=b", "deleted: *."),
            ("klamm.retention.hold.topics=a", "klamm.retention.hold.topics=*", ""),
            ("", "klamm.retention.hold.topics=a", ""),
            ("", "klamm.log.preserve.ms=0", "Stray logs"),
            ("", "message.max.bytes=5", ""),
        ] {
            check(&of_broker(&broker(old), &broker(&format!("{old} {change}"))), change, expected);
        }
    }
}
