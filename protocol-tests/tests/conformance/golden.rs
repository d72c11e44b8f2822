//! Messages and records as encoded by Apache Kafka's own classes, for every API and version.

use bytes::{Bytes, BytesMut};
use klamm_coordinator::group::group_record::OffsetsTopicRecord;
use klamm_protocol::guard;
use klamm_protocol::header::{RequestHeader, encode_response_header, response_header_size};
use protocol_tests::golden::{self, Kind, Sample};
use protocol_tests::served::SERVED;

/// All samples of messages, with their API keys.
fn messages() -> impl Iterator<Item = (i16, Sample)> {
    guard::api_keys().flat_map(|key| {
        let samples = golden::load("messages", guard::api_name(key).unwrap());
        samples.into_iter().map(move |sample| (key, sample))
    })
}

#[test]
fn the_guard_accepts_every_request_and_consumes_it_exactly() {
    let mut count = 0;
    for (key, sample) in messages().filter(|(_, sample)| sample.kind == Kind::Request) {
        let (name, version) = (guard::api_name(key).unwrap(), sample.version);
        assert_eq!(guard::length(key, version, &sample.bytes), Ok(sample.bytes.len()), "{name} {version}");
        let mut longer = BytesMut::from(&sample.bytes[..]);
        longer.extend_from_slice(&[0xff; 3]);
        assert_eq!(
            guard::length(key, version, &longer),
            Ok(sample.bytes.len()),
            "{name} {version} and 3 bytes"
        );
        count += 1;
    }
    println!("{count} requests of {} APIs", guard::api_keys().count());
    assert_eq!(golden::names("messages").len(), guard::api_keys().count());
}

#[test]
fn the_guard_refuses_every_truncated_request() {
    let mut count = 0;
    for (key, sample) in messages().filter(|(_, sample)| sample.kind == Kind::Request) {
        for end in 0..sample.bytes.len() {
            assert!(guard::check(key, sample.version, &sample.bytes.slice(..end)).is_err());
            count += 1;
        }
    }
    println!("{count} cuts");
}

#[test]
fn header_versions_equal_those_of_kafka() {
    for (key, sample) in messages() {
        let (name, version) = (guard::api_name(key).unwrap(), sample.version);
        if sample.kind == Kind::Response {
            let size = if sample.number == 0 { 4 } else { 5 };
            assert_eq!(response_header_size(key, version), size, "{name} {version}");
            let mut header = BytesMut::new();
            encode_response_header(&mut header, key, version, 7);
            assert_eq!(header.len(), size);
        } else {
            let mut frame = BytesMut::new();
            frame.extend_from_slice(&key.to_be_bytes());
            frame.extend_from_slice(&version.to_be_bytes());
            frame.extend_from_slice(b"\0\0\0\x07\0\x02me");
            frame.extend_from_slice(if sample.number == 2 { b"\0" } else { b"" });
            frame.extend_from_slice(&sample.bytes);
            let mut frame = frame.freeze();
            let header = RequestHeader::decode(&mut frame).unwrap();
            assert_eq!(
                (header.client_id.as_deref(), &frame),
                (Some("me"), &sample.bytes),
                "{name} {version}"
            );
        }
    }
}

#[test]
fn every_served_message_is_encoded_as_in_kafka() {
    let mut count = 0;
    for api in SERVED {
        let mut versions: Vec<i16> = Vec::new();
        for sample in golden::load("messages", api.name()) {
            if !api.versions.contains(&sample.version) {
                // The only difference is a version that Kafka does not advertise: InitProducerId for two-phase commit.
                assert_eq!((api.name(), sample.version), ("InitProducerId", 6));
                continue;
            }
            let recode = if sample.kind == Kind::Request { api.recode_request } else { api.recode_response };
            let mut buf: Bytes = sample.bytes.clone();
            let again = recode(&mut buf, sample.version)
                .unwrap_or_else(|error| panic!("{} {sample:?}: {error}", api.name()));
            assert_eq!(again, sample.bytes, "{} {:?} {}", api.name(), sample.kind, sample.version);
            assert!(buf.is_empty());
            versions.push(sample.version);
            count += 1;
        }
        assert!(api.versions.clone().all(|version| versions.contains(&version)), "{}", api.name());
    }
    println!("{count} messages of {} APIs", SERVED.len());
}

macro_rules! check_records {
    ($folder:literal: $($record:ident)*) => {
        [$((stringify!($record), golden::check_record::<klamm_records::metadata_record::$record>($folder))),*]
    };
}

#[test]
fn every_metadata_record_is_encoded_as_in_kafka() {
    let checked = check_records!("metadata":
        AbortTransactionRecord AccessControlEntryRecord BeginTransactionRecord BrokerRegistrationChangeRecord
        ClearElrRecord ClientQuotaRecord ConfigRecord DelegationTokenRecord EndTransactionRecord
        FeatureLevelRecord FenceBrokerRecord NoOpRecord PartitionChangeRecord PartitionRecord ProducerIdsRecord
        RegisterBrokerRecord RegisterControllerRecord RemoveAccessControlEntryRecord RemoveDelegationTokenRecord
        RemoveTopicRecord RemoveUserScramCredentialRecord TopicRecord UnfenceBrokerRecord UnregisterBrokerRecord
        UnregisterControllerRecord         UserScramCredentialRecord ZkMigrationStateRecord
    );
    let names: Vec<&str> = checked.iter().map(|(name, _)| *name).collect();
    assert_eq!(names, golden::names("metadata"));
    println!("{} records of {} types", checked.iter().map(|(_, count)| count).sum::<usize>(), checked.len());
}

/// Encodes a key or value in `__consumer_offsets`: an i16 (type of a key, version of a value), then the body.
fn prefixed(prefix: i16, body: &Bytes) -> Bytes {
    [&prefix.to_be_bytes()[..], body].concat().into()
}

#[test]
fn offset_and_classic_group_records_are_encoded_as_in_kafka() {
    let mut same = 0;
    for (kind, written) in [("OffsetCommit", [1, 4].as_slice()), ("GroupMetadata", &[3])] {
        let keys = golden::load("group", &format!("{kind}Key"));
        let values = golden::load("group", &format!("{kind}Value"));
        assert!(values.len() >= 20);
        for (value, key) in values.iter().zip(keys.iter().cycle()) {
            let (key, version) = (prefixed(key.number, &key.bytes), value.version);
            let value = prefixed(version, &value.bytes);
            let record = OffsetsTopicRecord::decode(key.clone(), Some(value.clone())).unwrap().unwrap();
            let (key_again, value_again) = record.encode().unwrap();
            assert_eq!(key_again, key);
            // Current versions must be encoded to the same bytes, older ones to an equivalent value. Unknown tagged
            // fields, which contain `later` in the corpus, are dropped.
            let unknown_tag = value.windows(5).any(|bytes| bytes == b"later");
            if written.contains(&version) && !unknown_tag {
                assert_eq!(value_again.as_ref(), Some(&value), "{kind} {version}");
                same += 1;
            }
            assert_eq!(OffsetsTopicRecord::decode(key_again, value_again).unwrap(), Some(record));
        }
    }
    assert!(same >= 8);
}

#[test]
fn consumer_and_share_group_records_are_encoded_as_in_kafka() {
    let same = check_group_records(&[
        "ConsumerGroupMetadata",
        "ConsumerGroupPartitionMetadata",
        "ConsumerGroupMemberMetadata",
        "ConsumerGroupTargetAssignmentMetadata",
        "ConsumerGroupTargetAssignmentMember",
        "ConsumerGroupCurrentMemberAssignment",
        "ConsumerGroupRegularExpression",
        "ShareGroupMetadata",
        "ShareGroupMemberMetadata",
        "ShareGroupTargetAssignmentMetadata",
        "ShareGroupTargetAssignmentMember",
        "ShareGroupCurrentMemberAssignment",
        "ShareGroupStatePartitionMetadata",
    ]);
    assert!(same >= 14, "{same}");
}

/// Kafka takes a member without the tag for one of the classic protocol. Earlier releases of klamm left it out.
#[test]
fn a_member_of_the_consumer_protocol_is_stored_with_null_classic_metadata() {
    let key = Bytes::from_static(b"\0\x05\0\x01g\0\x01m");
    let value =
        |tags: &[u8]| Bytes::from([&b"\0\0\0\0\x02c\x02h\x02\x02t\x02e\0\0\0\x07\0"[..], tags].concat());
    let of_kafka = value(b"\x01\0\x01\0");
    for stored in [of_kafka.clone(), value(b"\0")] {
        let record = OffsetsTopicRecord::decode(key.clone(), Some(stored)).unwrap().unwrap();
        assert_eq!(record.encode().unwrap().1.as_ref(), Some(&of_kafka));
    }
}

#[test]
fn streams_group_records_are_encoded_as_in_kafka() {
    let same = check_group_records(&[
        "StreamsGroupMetadata",
        "StreamsGroupMemberMetadata",
        "StreamsGroupTargetAssignmentMetadata",
        "StreamsGroupTargetAssignmentMember",
        "StreamsGroupCurrentMemberAssignment",
        "StreamsGroupTopology",
    ]);
    // klamm does not store the state of a plugin for topology descriptions.
    assert!(same >= 7, "{same}");
}

/// Number of values of these types that are encoded to the same bytes.
fn check_group_records(kinds: &[&str]) -> usize {
    let mut same = 0;
    for kind in kinds {
        let keys = golden::load("group", &format!("{kind}Key"));
        let values = golden::load("group", &format!("{kind}Value"));
        for (value, key) in values.iter().zip(keys.iter().cycle()) {
            let (key, value) = (prefixed(key.number, &key.bytes), prefixed(value.version, &value.bytes));
            let record = OffsetsTopicRecord::decode(key.clone(), Some(value.clone())).unwrap().unwrap();
            let (key_again, value_again) = record.encode().unwrap();
            assert_eq!(key_again, key, "{kind}");
            // Random values differ from real ones: duplicate or unsorted topics, and missing partition epochs.
            same += usize::from(value_again.as_ref() == Some(&value));
            assert_eq!(OffsetsTopicRecord::decode(key_again, value_again).unwrap(), Some(record), "{kind}");
            let gone = OffsetsTopicRecord::decode(key.clone(), None).unwrap().unwrap();
            assert_eq!(gone.encode().unwrap(), (key, None), "{kind}");
        }
    }
    same
}

#[test]
fn every_advertised_version_is_tested() {
    for api in klamm_server::api::advertised() {
        let served = SERVED.iter().find(|served| served.key == api.key);
        let versions = served.unwrap_or_else(|| panic!("{} is not in served.rs", api.name)).versions.clone();
        // Lower advertised versions reach no handler, and are tested in `removed`.
        let first_is_tested = *versions.start() <= api.served_from;
        assert!(first_is_tested && api.max == *versions.end(), "{} {versions:?}", api.name);
    }
}
