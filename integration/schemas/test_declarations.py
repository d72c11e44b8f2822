"""Compares every message and record that klamm declares by hand with Apache Kafka's schema of it."""

import re
import unittest
from dataclasses import replace

import declarations
from schemas import CURRENT, KAFKA_3

SOURCES = declarations.read_sources()

# Declarations that do not have Kafka's name, with a pattern of the schemas that each stands for.
STANDS_FOR = {
    "GroupKey": r"\w+Group(Metadata|TargetAssignmentMetadata|(State)?PartitionMetadata|Topology)Key",
    "ItemKey": r"\w+Group(MemberMetadata|TargetAssignmentMember|CurrentMemberAssignment|RegularExpression)Key",
    "TargetEpochValue": r"\w+GroupTargetAssignmentMetadataValue",
    "TargetPartitionsValue": r"(Consumer|Share)GroupTargetAssignmentMemberValue",
    "ShareStateKey": r"Share(Snapshot|Update)Key",
    "OffsetCommitKey": r"(Legacy)?OffsetCommitKey",
    "Principal": "DefaultPrincipalData",
}

# Fields that do not have Kafka's name: by declaration, klamm's name for each of Kafka's.
RENAMED = {"ItemKey": {"member_id": "item", "regular_expression": "item"}, "Principal": {"type": "kind"}}

# Keys whose versions are their record types, as in Kafka 3. Kafka 4 has one schema with version 0 for each type.
VERSIONED_BY_TYPE = {"OffsetCommitKey", "GroupMetadataKey"}

# Intended differences. One that no longer occurs fails the test too.
ACCEPTED = {
    # Kafka writes only version 0 (ControlRecordUtils.LEADER_CHANGE_CURRENT_VERSION).
    "LeaderChangeMessage version 1 is missing",
    # The translation of removed versions relies on the codec to leave these out.
    "ListOffsetsRequest.topics.partitions.max_num_offsets: ignorable is True, in Kafka False",
    "ListOffsetsResponse.topics.partitions.offset: ignorable is True, in Kafka False",
    "ListOffsetsResponse.topics.partitions.timestamp: ignorable is True, in Kafka False",
    "OffsetCommitRequest.topics.partitions.commit_timestamp: ignorable is True, in Kafka False",
    # This is the format of Aiven's plugin for tiered storage.
    "ObjectKey is not in Kafka",
    # These tagged fields hold the state of a plugin for topology descriptions, which klamm does not have.
    "StreamsGroupMetadataValue.failed_description_topology_epoch is missing",
    "StreamsGroupMetadataValue.stored_description_topology_epoch is missing",
    # Kafka's TransactionLog neither writes nor reads this tagged field.
    "TransactionLogValue.next_producer_epoch is missing",
    # With transaction.version 0, the coordinator relies on the codec to leave these out.
    "TransactionLogValue.client_transaction_version: ignorable is True, in Kafka False",
    "TransactionLogValue.next_producer_id: ignorable is True, in Kafka False",
    "TransactionLogValue.previous_producer_id: ignorable is True, in Kafka False",
}


def field_differences(path, ours, theirs, version, is_shape):
    def present(fields):
        return {field.name: field for field in fields if version in field.versions}

    our_fields, their_fields = present(ours), present(theirs)
    yield from (f"{path}.{name} is missing" for name in their_fields.keys() - our_fields.keys())
    yield from (f"{path}.{name} is not in Kafka" for name in our_fields.keys() - their_fields.keys())
    common = [name for name in our_fields if name in their_fields]
    if common != [name for name in their_fields if name in our_fields]:
        yield f"{path} has its fields in another order"

    def properties(field):
        if version not in field.versions:
            # The flag has an effect only in the versions that lack the field.
            return {} if is_shape else {"ignorable": field.is_ignorable}
        layout = {"type": "[]" * field.is_array + field.type, "tag": field.tag}
        # The guard allows null if any version does, and has no defaults.
        if is_shape:
            return layout | {"nullable": bool(field.nullable)}
        return layout | {"nullable": version in field.nullable, "default": field.default}

    for our, their in ((our, their) for our in ours for their in theirs if our.name == their.name):
        expected = properties(their)
        for name, value in properties(our).items():
            if expected.get(name, value) != value:
                yield f"{path}.{our.name}: {name} is {value!r}, in Kafka {expected[name]!r}"
        if our.name in common:
            yield from field_differences(f"{path}.{our.name}", our.fields, their.fields, version, is_shape)


def message_differences(ours, name, is_shape):
    if ours.name in VERSIONED_BY_TYPE and CURRENT[name].key in ours.versions:
        ours = replace(ours, versions=range(1))
    renamed = RENAMED.get(ours.name, {})
    theirs = CURRENT[name]
    # A declaration of versions that Kafka 4 removed ends with the oldest current one, to which they are translated.
    if ours.versions.start < theirs.versions.start and name in KAFKA_3:
        theirs = replace(KAFKA_3[name], versions=range(KAFKA_3[name].versions.start, theirs.versions.start + 1))
    for version in sorted({*ours.versions, *theirs.versions}):
        if version not in theirs.versions:
            yield f"{name} version {version} is not in Kafka"
        elif version not in ours.versions:
            yield f"{name} version {version} is missing"
        else:
            if (version in ours.flexible) != (version in theirs.flexible):
                yield f"{name} version {version} differs in whether it is flexible"
            if is_shape and ours.key != theirs.key:
                yield f"{name} has key {ours.key}, in Kafka {theirs.key}"
            fields = [replace(field, name=renamed.get(field.name, field.name)) for field in theirs.fields]
            yield from field_differences(name, ours.fields, fields, version, is_shape)


def differences(sources):
    found = set()
    for is_shape, messages in ((False, declarations.messages(sources)), (True, declarations.shapes(sources))):
        for message in messages:
            names = list(filter(re.compile(STANDS_FOR.get(message.name, message.name)).fullmatch, CURRENT))
            if not names:
                found.add(f"{message.name} is not in Kafka")
            for name in names:
                found.update(message_differences(message, name, is_shape))
    return found


REMOVED = "crates/protocol/src/removed/messages.rs"
SHAPES = "crates/protocol/src/guard/shapes.rs"
# Mistakes that the comparison must find: the file, the right and the wrong text, and a part of the report.
MUTANTS = [
    (REMOVED, "i64 [2.., ignorable]", "i64 [2..]", "retention_time_ms: ignorable is False"),
    (REMOVED, "i64 [2..,", "i64 [1..,", "retention_time_ms is not in Kafka"),
    (REMOVED, "validate_only: bool [1..],", "", "validate_only is missing"),
    (REMOVED, "bool [1..]", "i8 [1..]", "type is 'int8'"),
    (REMOVED, "bool [1..]", "bool [1.., tag 0]", "tag is 0"),
    (REMOVED, "i32 = 60_000", "i32", "default is 0"),
    (REMOVED, "metadata: Option<String>", "metadata: String", "nullable is False"),
    (REMOVED, "versions 0..=2 {", "versions 0..=2, flexible 2.. {", "whether it is flexible"),
    (REMOVED, "versions 0..=2 {", "versions 0..=1 {", "version 2 is missing"),
    (REMOVED, "schema! {", "schema! { struct New, versions 0..=0 {}", "New is not in Kafka"),
    (SHAPES, "min_bytes: i32, max_bytes: i32", "max_bytes: i32, min_bytes: i32", "another order"),
    (SHAPES, "transactional_id: nstring", "transactional_id: string", "nullable is False"),
]


class Declarations(unittest.TestCase):
    def test_all_equal_the_schemas_of_kafka(self):
        found = differences(SOURCES)
        assert not found - ACCEPTED, "\n".join(["Differences:", *sorted(found - ACCEPTED)])
        assert not ACCEPTED - found, f"These differences no longer occur: {ACCEPTED - found}"

    def test_each_kind_of_mistake_is_found(self):
        for path, right, wrong, report in MUTANTS:
            found = differences({path: SOURCES[path].replace(right, wrong)})
            assert any(report in difference for difference in found), (wrong, found)

    def test_no_codec_bypasses_the_macro(self):
        """A codec that is written by hand needs the constant of its trait, and would not be compared."""
        marks = ("const FLEXIBLE_SINCE", "const KIND: ValueKind", "const VERSIONS: RangeInclusive<i16>", "::schema as ")
        paths = {path for path, text in SOURCES.items() if any(mark in text for mark in marks)}
        # These have the primitive types, and the adapters of the generated kafka-protocol crate.
        assert paths == {"crates/protocol/src/wire.rs", "crates/protocol/src/messages.rs"}, paths
