//! Records of `__consumer_offsets` in Kafka's format (`GroupCoordinatorRecordSerde`). Kafka's tools can read them, and
//! records written by Kafka can be loaded.
//!
//! Keys and values start with an i16: the record type in a key, the version in a value. A record without value is a
//! tombstone.

use std::sync::Arc;

use bytes::{Buf, Bytes};

use super::classic::ClassicGroupMember;
use super::classic::join::MemberProtocol;
use super::consumer::consumer_record::ConsumerGroupRecord;
use super::offsets::CommittedOffset;
use super::share::share_record::ShareRecord;
use super::streams::streams_record::StreamsRecord;
use crate::CoordinatorRecordError;
use klamm_base::types::TimestampMs;
use klamm_protocol::schema::{Schema as _, prefixed, versioned};
use klamm_protocol::wire::EncodeError;
use klamm_records::group::{
    GROUP_METADATA, GroupMetadataKey, GroupMetadataValue, LEGACY_OFFSET_COMMIT, MemberMetadataValue,
    OFFSET_COMMIT, OffsetCommitKey, OffsetCommitValue,
};

/// Version of group metadata. Kafka's brokers write no newer one, and tools that read the topic know no newer one.
const GROUP_METADATA_VERSION: i16 = 3;
/// Version of committed offsets without an expire timestamp.
const OFFSET_COMMIT_VERSION: i16 = 4;
/// Only version that has an expire timestamp.
const OFFSET_COMMIT_EXPIRING_VERSION: i16 = 1;

/// Persisted change of a group or an offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OffsetsTopicRecord {
    /// Committed offset, or its tombstone.
    Offset { group_id: Arc<str>, topic: Arc<str>, partition: i32, value: Option<CommittedOffset> },
    /// Classic group, or its tombstone.
    Group { group_id: Arc<str>, value: Option<GroupMetadata> },
    /// Part of a consumer group, or its tombstone.
    Consumer(ConsumerGroupRecord),
    /// Part of a share group, or its tombstone.
    Share(ShareRecord),
    /// Part of a streams group, or its tombstone.
    Streams(StreamsRecord),
}

/// Classic group in one generation (`GroupMetadataValue`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupMetadata {
    /// Empty for a group that only commits offsets.
    pub protocol_type: Arc<str>,
    pub generation_id: i32,
    pub protocol_name: Option<Arc<str>>,
    pub leader: Option<Arc<str>>,
    /// -1 in records of old brokers.
    pub state_since_ms: TimestampMs,
    pub members: Vec<ClassicMemberRecord>,
}

/// Member in one generation (`GroupMetadataValue.MemberMetadata`).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClassicMemberRecord {
    pub member_id: Arc<str>,
    pub group_instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    /// -1 in records of old brokers; the session timeout applies then.
    pub rebalance_timeout_ms: i32,
    pub session_timeout_ms: i32,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

impl GroupMetadata {
    /// Returns the approximate size of the record.
    pub fn size_bytes(&self) -> usize {
        let member_bytes = |member: &ClassicMemberRecord| {
            let text_bytes = member.member_id.len() + member.client_id.len() + member.client_host.len();
            text_bytes + member.subscription.len() + member.assignment.len()
        };
        self.members.iter().map(member_bytes).sum()
    }
}

impl ClassicMemberRecord {
    /// Converts to a member. Fields that are not in the record (other protocols, waiting requests) are taken from
    /// `existing`.
    pub fn to_member(
        &self,
        existing: Option<&Arc<ClassicGroupMember>>,
        protocol_name: Option<&Arc<str>>,
    ) -> ClassicGroupMember {
        let recorded_protocol = MemberProtocol {
            name: protocol_name.cloned().unwrap_or_default(),
            metadata: self.subscription.clone(),
        };
        let protocols = match existing {
            Some(member) if member.protocols.contains(&recorded_protocol) => member.protocols.clone(),
            _ => vec![recorded_protocol],
        };

        ClassicGroupMember {
            member_id: self.member_id.clone(),
            group_instance_id: self.group_instance_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: match self.rebalance_timeout_ms {
                -1 => self.session_timeout_ms,
                timeout_ms => timeout_ms,
            },
            session_timeout_ms: self.session_timeout_ms,
            protocols,
            assignment: self.assignment.clone(),
            is_new: existing.is_some_and(|member| member.is_new),
            awaiting_join: existing.and_then(|member| member.awaiting_join),
            awaiting_sync: existing.and_then(|member| member.awaiting_sync),
        }
    }
}

impl OffsetsTopicRecord {
    /// Encodes key and value.
    pub fn encode(&self) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        Ok(match self {
            Self::Offset { group_id, topic, partition, value } => {
                (offset_key(group_id, topic, *partition)?, value.as_ref().map(offset_value).transpose()?)
            }
            Self::Group { group_id, value } => {
                (group_key(group_id)?, value.as_ref().map(group_value).transpose()?)
            }
            Self::Consumer(record) => record.encode()?,
            Self::Share(record) => record.encode()?,
            Self::Streams(record) => record.encode()?,
        })
    }

    /// Decodes a record; `None` for an unknown record type.
    pub fn decode(mut key: Bytes, value: Option<Bytes>) -> Result<Option<Self>, CoordinatorRecordError> {
        let kind = key.try_get_i16().map_err(|_| CoordinatorRecordError::NoType)?;
        Ok(match kind {
            LEGACY_OFFSET_COMMIT | OFFSET_COMMIT => {
                let key = OffsetCommitKey::decode(&mut key, kind)?;
                Some(Self::Offset {
                    group_id: key.group.into(),
                    topic: key.topic.into(),
                    partition: key.partition,
                    value: value.map(decode_offset).transpose()?,
                })
            }
            GROUP_METADATA => {
                let key = GroupMetadataKey::decode(&mut key, kind)?;
                Some(Self::Group { group_id: key.group.into(), value: value.map(decode_group).transpose()? })
            }
            _ => {
                if let Some(record) = ConsumerGroupRecord::decode(kind, key.clone(), value.clone())? {
                    Some(Self::Consumer(record))
                } else if let Some(record) = ShareRecord::decode(kind, key.clone(), value.clone())? {
                    Some(Self::Share(record))
                } else {
                    StreamsRecord::decode(kind, key, value)?.map(Self::Streams)
                }
            }
        })
    }

    /// Decodes the value of a record about a consumer, share or streams group; `None` for an unknown record type.
    pub fn from_item(
        kind: i16,
        group_id: &str,
        item: &str,
        value: Bytes,
    ) -> Result<Option<Self>, CoordinatorRecordError> {
        let value = Some(value);
        if let Some(record) = ConsumerGroupRecord::from_item(kind, group_id, item, value.clone())? {
            return Ok(Some(Self::Consumer(record)));
        }
        if let Some(record) = ShareRecord::from_item(kind, group_id, item, value.clone())? {
            return Ok(Some(Self::Share(record)));
        }
        Ok(StreamsRecord::from_item(kind, group_id, item, value)?.map(Self::Streams))
    }
}

fn offset_key(group_id: &str, topic: &str, partition: i32) -> Result<Bytes, EncodeError> {
    let key =
        OffsetCommitKey { group: group_id.into(), topic: topic.into(), partition, ..Default::default() };
    prefixed(OFFSET_COMMIT, &key, OFFSET_COMMIT)
}

fn group_key(group_id: &str) -> Result<Bytes, EncodeError> {
    let key = GroupMetadataKey { group: group_id.into(), ..Default::default() };
    prefixed(GROUP_METADATA, &key, GROUP_METADATA)
}

/// Encodes a committed offset, for its record and for the view.
pub fn offset_value(offset: &CommittedOffset) -> Result<Bytes, EncodeError> {
    let expires = offset.expire_timestamp_ms != -1;
    let value = OffsetCommitValue {
        offset: offset.offset,
        leader_epoch: offset.leader_epoch,
        metadata: offset.metadata.to_string(),
        commit_timestamp: offset.commit_timestamp_ms,
        expire_timestamp: offset.expire_timestamp_ms,
        topic_id: offset.topic_id,
        ..Default::default()
    };
    let version = if expires { OFFSET_COMMIT_EXPIRING_VERSION } else { OFFSET_COMMIT_VERSION };
    prefixed(version, &value, version)
}

/// Encodes a classic group, for its record and for the view.
pub fn group_value(group: &GroupMetadata) -> Result<Bytes, EncodeError> {
    let member = |member: &ClassicMemberRecord| MemberMetadataValue {
        member_id: member.member_id.to_string(),
        group_instance_id: member.group_instance_id.as_deref().map(str::to_owned),
        client_id: member.client_id.to_string(),
        client_host: member.client_host.to_string(),
        rebalance_timeout: member.rebalance_timeout_ms,
        session_timeout: member.session_timeout_ms,
        subscription: member.subscription.clone(),
        assignment: member.assignment.clone(),
        ..Default::default()
    };

    let value = GroupMetadataValue {
        protocol_type: group.protocol_type.to_string(),
        generation: group.generation_id,
        protocol: group.protocol_name.as_deref().map(str::to_owned),
        leader: group.leader.as_deref().map(str::to_owned),
        current_state_timestamp: group.state_since_ms,
        members: group.members.iter().map(member).collect(),
        ..Default::default()
    };
    prefixed(GROUP_METADATA_VERSION, &value, GROUP_METADATA_VERSION)
}

/// Decodes an [`offset_value`] of any version.
pub fn decode_offset(bytes: Bytes) -> Result<CommittedOffset, CoordinatorRecordError> {
    let value: OffsetCommitValue = versioned(bytes)?;
    Ok(CommittedOffset {
        offset: value.offset,
        leader_epoch: value.leader_epoch,
        metadata: value.metadata.into(),
        commit_timestamp_ms: value.commit_timestamp,
        expire_timestamp_ms: value.expire_timestamp,
        topic_id: value.topic_id,
    })
}

/// Decodes a [`group_value`] of any version.
pub fn decode_group(bytes: Bytes) -> Result<GroupMetadata, CoordinatorRecordError> {
    let value: GroupMetadataValue = versioned(bytes)?;
    let member = |member: MemberMetadataValue| ClassicMemberRecord {
        member_id: member.member_id.into(),
        group_instance_id: member.group_instance_id.map(Into::into),
        client_id: member.client_id.into(),
        client_host: member.client_host.into(),
        rebalance_timeout_ms: member.rebalance_timeout,
        session_timeout_ms: member.session_timeout,
        subscription: member.subscription,
        assignment: member.assignment,
    };

    Ok(GroupMetadata {
        protocol_type: value.protocol_type.into(),
        generation_id: value.generation,
        protocol_name: value.protocol.map(Into::into),
        leader: value.leader.map(Into::into),
        state_since_ms: value.current_state_timestamp,
        members: value.members.into_iter().map(member).collect(),
    })
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "a test")]
mod tests {
    use uuid::Uuid;

    use super::*;

    // Written by the classes of Apache Kafka 4.3.1 (GroupCoordinatorRecordSerde, MessageUtil).
    const OFFSET_KEY: &str = "000100016700066f726465727300000003";
    const OFFSET_VALUES: [&str; 5] = [
        "0000000000000000002a00016d0000018bcfe56800",
        "0001000000000000002a00016d0000018bcfe568000000018bcfe56be8",
        "0002000000000000002a00016d0000018bcfe56800",
        "0003000000000000002a0000000500016d0000018bcfe56800",
        "0004000000000000002a00000005026d0000018bcfe5680001001000000000000000000000000000000007",
    ];
    const OFFSET_WITHOUT_ID: &str = "0004000000000000002affffffff010000018bcfe5680000";
    const GROUP_KEY: &str = "0002000167";
    const GROUP_VALUES: [&str; 5] = [
        "00000008636f6e73756d657200000007000572616e67650003692d31000000010003692d31000163000a2f3132372e302e302e3100002710\
         0000000201020000000103",
        "00010008636f6e73756d657200000007000572616e67650003692d31000000010003692d31000163000a2f3132372e302e302e310000ea60\
         000027100000000201020000000103",
        "00020008636f6e73756d657200000007000572616e67650003692d310000018bcfe56800000000010003692d31000163000a2f3132372e30\
         2e302e310000ea60000027100000000201020000000103",
        "00030008636f6e73756d657200000007000572616e67650003692d310000018bcfe56800000000010003692d31000169000163000a2f3132\
         372e302e302e310000ea60000027100000000201020000000103",
        "000409636f6e73756d6572000000070672616e676504692d310000018bcfe568000204692d31026902630b2f3132372e302e302e310000ea\
         600000271003010202030000",
    ];
    const EMPTY_GROUP: &str = "0003000000000000ffffffff0000018bcfe5680000000000";

    fn hex(text: &str) -> Bytes {
        let digits: Vec<char> = text.chars().collect();
        digits.chunks(2).map(|two| u8::from_str_radix(&two.iter().collect::<String>(), 16).unwrap()).collect()
    }

    fn offset_record() -> OffsetsTopicRecord {
        let value = CommittedOffset {
            offset: 42,
            leader_epoch: 5,
            metadata: "m".into(),
            commit_timestamp_ms: 1_700_000_000_000,
            expire_timestamp_ms: -1,
            topic_id: Uuid::from_u128(7),
        };
        OffsetsTopicRecord::Offset {
            group_id: "g".into(),
            topic: "orders".into(),
            partition: 3,
            value: Some(value),
        }
    }

    fn group_record() -> GroupMetadata {
        GroupMetadata {
            protocol_type: "consumer".into(),
            generation_id: 7,
            protocol_name: Some("range".into()),
            leader: Some("i-1".into()),
            state_since_ms: 1_700_000_000_000,
            members: vec![ClassicMemberRecord {
                member_id: "i-1".into(),
                group_instance_id: Some("i".into()),
                client_id: "c".into(),
                client_host: "/127.0.0.1".into(),
                rebalance_timeout_ms: 60_000,
                session_timeout_ms: 10_000,
                subscription: Bytes::from_static(&[1, 2]),
                assignment: Bytes::from_static(&[3]),
            }],
        }
    }

    #[test]
    fn encoded_offsets_equal_those_of_kafka() {
        let (key, value) = offset_record().encode().unwrap();
        assert_eq!((key, value.unwrap()), (hex(OFFSET_KEY), hex(OFFSET_VALUES[4])));
        let OffsetsTopicRecord::Offset { value: Some(offset), .. } = offset_record() else {
            unreachable!("it has a value")
        };
        let plain = CommittedOffset {
            leader_epoch: -1,
            metadata: "".into(),
            topic_id: Uuid::nil(),
            ..offset.clone()
        };
        assert_eq!(offset_value(&plain).unwrap(), hex(OFFSET_WITHOUT_ID));
        let expiring = CommittedOffset { expire_timestamp_ms: 1_700_000_001_000, ..offset };
        assert_eq!(offset_value(&expiring).unwrap(), hex(OFFSET_VALUES[1]));
    }

    #[test]
    fn encoded_groups_equal_those_of_kafka() {
        let record = OffsetsTopicRecord::Group { group_id: "g".into(), value: Some(group_record()) };
        let (key, value) = record.encode().unwrap();
        assert_eq!((key, value.unwrap()), (hex(GROUP_KEY), hex(GROUP_VALUES[3])));
        let empty = GroupMetadata {
            protocol_type: "".into(),
            generation_id: 0,
            protocol_name: None,
            leader: None,
            members: Vec::new(),
            ..group_record()
        };
        assert_eq!(group_value(&empty).unwrap(), hex(EMPTY_GROUP));
    }

    #[test]
    fn all_value_versions_are_decoded() {
        for (version, value) in OFFSET_VALUES.into_iter().enumerate() {
            let offset = decode_offset(hex(value)).unwrap();
            assert_eq!((offset.offset, &*offset.metadata), (42, "m"), "version {version}");
            assert_eq!(offset.expire_timestamp_ms, if version == 1 { 1_700_000_001_000 } else { -1 });
            assert_eq!(offset.leader_epoch, if version >= 3 { 5 } else { -1 });
            assert_eq!(offset.topic_id.is_nil(), version < 4);
        }
        for (version, value) in GROUP_VALUES.into_iter().enumerate() {
            let mut want = group_record();
            want.state_since_ms = if version >= 2 { want.state_since_ms } else { -1 };
            want.members[0].rebalance_timeout_ms = if version >= 1 { 60_000 } else { -1 };
            want.members[0].group_instance_id = (version >= 3).then(|| "i".into());
            assert_eq!(decode_group(hex(value)).unwrap(), want, "version {version}");
        }
    }

    #[test]
    fn records_are_decoded_and_unknown_types_ignored() {
        let group = OffsetsTopicRecord::Group { group_id: "g".into(), value: Some(group_record()) };
        let gone =
            OffsetsTopicRecord::Offset { group_id: "g".into(), topic: "t".into(), partition: 0, value: None };
        for record in [offset_record(), group, gone] {
            let (key, value) = record.encode().unwrap();
            assert_eq!(OffsetsTopicRecord::decode(key, value), Ok(Some(record)));
        }
        // Record type that does not exist in any version of Kafka.
        assert_eq!(OffsetsTopicRecord::decode(hex("0063000167"), None), Ok(None));
        assert_eq!(OffsetsTopicRecord::decode(hex("00"), None), Err(CoordinatorRecordError::NoType));
        assert!(OffsetsTopicRecord::decode(hex(GROUP_KEY), Some(hex("0009"))).is_err());
        for end in 0..hex(GROUP_VALUES[4]).len() {
            assert!(decode_group(hex(GROUP_VALUES[4]).slice(..end)).is_err());
        }
    }
}
