"""Writers and readers of records, committed offsets and transactions. All use partition 0, which is the default."""

import time

from client import new_name
from wire import batch

NOW = int(time.time() * 1000)
LATEST, EARLIEST = -1, -2


def fetch(client, topic, offset, **expected):
    names = dict(topic=topic["name"], topic_id=topic["topic_id"])
    wanted = dict(names, partitions=[dict(fetch_offset=offset, partition_max_bytes=100_000)])
    client.read("Fetch", dict(isolation_level=1, topics=[wanted]), responses=[dict(names, partitions=[expected])])


def list_offset(client, topic, timestamp, /, **expected):
    request = dict(
        replica_id=-1, timeout_ms=30_000, topics=[dict(name=topic["name"], partitions=[dict(timestamp=timestamp)])]
    )
    client.read("ListOffsets", request, topics=[dict(partitions=[dict(expected, leader_epoch=0)])])


def records(client):
    topic = client.create_topic("records")
    for offset, version in enumerate(client.versions["Produce"]):
        end = offset + 1
        client.produce(topic, batch(NOW + offset), version)
        fetch(client, topic, offset, records=batch(NOW + offset, offset), high_watermark=end, last_stable_offset=end)
        list_offset(client, topic, LATEST, offset=end, old_style_offsets=[end])
        list_offset(client, topic, NOW + offset, offset=offset, timestamp=NOW + offset)
        request = dict(topics=[dict(topic="records", partitions=[dict(leader_epoch=0)])])
        client.read("OffsetForLeaderEpoch", request, topics=[dict(partitions=[dict(leader_epoch=0, end_offset=end)])])
    for start, version in enumerate(client.versions["DeleteRecords"], 1):
        topics = [dict(name="records", partitions=[dict(offset=start)])]
        client.call("DeleteRecords", version, topics=topics, timeout_ms=30_000)
        list_offset(client, topic, EARLIEST, offset=start, old_style_offsets=[start])
        rest = b"".join(batch(NOW + offset, offset) for offset in range(start, end))
        fetch(client, topic, start, log_start_offset=start, records=rest)


def to_commit(topic):
    return [dict(topic, partitions=[dict(committed_offset=42, committed_leader_epoch=7, committed_metadata="note")])]


def fetch_offset(client, group, topic, is_committed, has_epoch=False):
    """Expects the offset of `to_commit`, or none."""
    found = dict(committed_offset=42, committed_leader_epoch=7 if has_epoch else -1, metadata="note")
    partitions = [found if is_committed else dict(committed_offset=-1)]
    client.read(
        "OffsetFetch",
        dict(
            group_id=group,
            topics=[dict(name=topic["name"], partition_indexes=[0])],
            groups=[dict(group_id=group, topics=[dict(topic, partition_indexes=[0])])],
        ),
        topics=[dict(name=topic["name"], partitions=partitions)],
        groups=[dict(group_id=group, topics=[dict(topic, partitions=partitions)])],
    )


def offsets(client):
    topic = client.create_topic("offsets")
    for commit, delete, delete_group in client.each_version("OffsetCommit", "OffsetDelete", "DeleteGroups"):
        group = new_name("OffsetCommit", commit)
        client.read(
            "FindCoordinator", dict(key=group, coordinator_keys=[group]), node_id=1, coordinators=[dict(node_id=1)]
        )
        client.call("OffsetCommit", commit, group_id=group, topics=to_commit(topic), retention_time_ms=3_600_000)
        fetch_offset(client, group, topic, True, has_epoch=commit >= 6)
        client.call("OffsetDelete", delete, group_id=group, topics=[dict(name="offsets", partitions=[{}])])
        fetch_offset(client, group, topic, False)
        client.call("OffsetCommit", commit, group_id=group, topics=to_commit(topic))
        client.call("DeleteGroups", delete_group, groups_names=[group])
        fetch_offset(client, group, topic, False)


def describe_transaction(client, producer, state):
    name, number = producer["transactional_id"], producer["producer_id"]
    states = [dict(transactional_id=name, producer_id=number, transaction_state=state)]
    client.read("DescribeTransactions", dict(transactional_ids=[name]), transaction_states=states)
    client.read("ListTransactions", dict(producer_id_filters=[number]), transaction_states=states)


def begin(client, name, init=None, add_partitions=None, produce=None):
    """Begins a transaction with one record in a new topic. Returns the topic, and the producer's id and epoch."""
    topic = client.create_topic(name)
    granted = client.call("InitProducerId", init, transactional_id=name, transaction_timeout_ms=600_000)
    identity = {field: granted[field] for field in ("producer_id", "producer_epoch")}
    added = dict(identity, transactional_id=name, topics=[dict(name=name, partitions=[0])])
    old_form = {f"v3_and_below_{field}": value for field, value in added.items()}
    client.call("AddPartitionsToTxn", add_partitions, transactions=[added], **old_form)
    client.produce(topic, batch(NOW, **identity), produce, transactional_id=name)
    return topic, identity


def transaction(client, versions, commits):
    init, add_partitions, add_offsets, produce, commit, end = versions
    name = new_name("Transaction", ".".join(map(str, versions)))
    topic, identity = begin(client, name, init, add_partitions, produce)
    producer, written = dict(identity, transactional_id=name), batch(NOW, **identity)
    client.call("AddOffsetsToTxn", add_offsets, **producer, group_id=name)
    client.call("TxnOffsetCommit", commit, **producer, group_id=name, topics=to_commit(topic))
    describe_transaction(client, producer, "Ongoing")
    partitions = [dict(active_producers=[dict(identity, current_txn_start_offset=0)])]
    client.read(
        "DescribeProducers", dict(topics=[dict(name=name, partition_indexes=[0])]), topics=[dict(partitions=partitions)]
    )
    fetch(client, topic, 0, high_watermark=1, last_stable_offset=0, records=b"")
    fetch_offset(client, name, topic, False)

    client.call("EndTxn", end, **producer, committed=commits)
    describe_transaction(client, producer, "CompleteCommit" if commits else "CompleteAbort")
    aborted = [] if commits else [dict(producer_id=identity["producer_id"], first_offset=0)]
    fetch(
        client,
        topic,
        0,
        last_stable_offset=2,
        aborted_transactions=aborted,
        records=lambda data: data.startswith(written),
    )
    fetch_offset(client, name, topic, commits, has_epoch=commit >= 2)


def transactions(client):
    for key_type in (0, 1):
        client.find_coordinator("transactions", key_type)
    apis = ("InitProducerId", "AddPartitionsToTxn", "AddOffsetsToTxn", "Produce", "TxnOffsetCommit", "EndTxn")
    for versions in client.each_version(*apis):
        for commits in (True, False):
            transaction(client, versions, commits)


def aborts_by_an_operator(client):
    client.find_coordinator("aborts", 1)
    for version in client.versions["WriteTxnMarkers"]:
        name = new_name("WriteTxnMarkers", version)
        topic, identity = begin(client, name)
        marker = dict(identity, transaction_result=False, topics=[dict(name=name, partition_indexes=[0])])
        client.call("WriteTxnMarkers", version, markers=[marker])
        aborted = [dict(producer_id=identity["producer_id"], first_offset=0)]
        fetch(client, topic, 0, last_stable_offset=2, aborted_transactions=aborted)


PAIRS = [records, offsets, transactions, aborts_by_an_operator]
