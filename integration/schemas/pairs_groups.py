"""Writers and readers of the members and the state of all types of groups."""

import itertools

from client import Including, matches, new_name
from pairs_log import NOW
from wire import batch

ACCEPT, RELEASE = 1, 2
SHARE_COORDINATOR = 2


def list_group(client, group, **expected):
    client.read("ListGroups", {}, groups=Including([dict(expected, group_id=group)]))


def classic_groups(client):
    client.find_coordinator("classic")
    for join, sync, leave in client.each_version("JoinGroup", "SyncGroup", "LeaveGroup"):
        group = new_name("JoinGroup", join)
        instance = "instance" if join >= 5 else None
        request = dict(
            group_id=group, group_instance_id=instance, session_timeout_ms=300_000, rebalance_timeout_ms=300_000
        )
        request |= dict(protocol_type="test", protocols=[dict(name="first", metadata=b"wish")], reason="start")
        # Since version 4, a dynamic member first gets its id.
        if join == 4:
            request["member_id"] = next(
                r["member_id"] for r in client.poll("JoinGroup", join, request) if r["member_id"]
            )
        member = dict(member_id=client.call("JoinGroup", join, **request)["member_id"], group_instance_id=instance)
        current = dict(member, group_id=group, generation_id=1)
        protocol = dict(protocol_type="test", protocol_name="first")
        assignments = [dict(member_id=member["member_id"], assignment=b"work")]
        client.call("SyncGroup", sync, **current, **protocol, assignments=assignments)

        client.read("SyncGroup", current | protocol, assignment=b"work", **protocol)
        client.read("Heartbeat", current)
        state = dict(group_state="Stable", protocol_type="test")
        members = [dict(member, member_metadata=b"wish", member_assignment=b"work")]
        describe = dict(groups=[group], include_authorized_operations=True)
        client.read("DescribeGroups", describe, groups=[dict(state, protocol_data="first", members=members)])
        list_group(client, group, **state, group_type="classic")
        # The leader reads the members in the response to its own JoinGroup.
        members = [dict(member, metadata=b"wish")]
        client.read("JoinGroup", request | member, leader=member["member_id"], members=members, **protocol)

        client.call("LeaveGroup", leave, group_id=group, member_id=member["member_id"], members=[member])
        client.read("DescribeGroups", describe, groups=[dict(group_state="Empty", members=[])])


def consumer_groups(client):
    client.create_topic("consumed")
    client.find_coordinator("consumer")
    for version in client.versions["ConsumerGroupHeartbeat"]:
        group = new_name("ConsumerGroupHeartbeat", version)
        member = dict(member_id="member", instance_id="instance", rack_id="rack", subscribed_topic_names=["consumed"])
        if version >= 1:
            member["subscribed_topic_regex"] = "other.*"
        client.call(
            "ConsumerGroupHeartbeat",
            version,
            group_id=group,
            rebalance_timeout_ms=300_000,
            topic_partitions=[],
            **member,
        )
        client.read(
            "ConsumerGroupDescribe", dict(group_ids=[group]), groups=[dict(members=[dict(member, member_type=1)])]
        )
        list_group(client, group, protocol_type="consumer", group_type="consumer")


def streams_groups(client):
    client.create_topic("streamed")
    client.find_coordinator("streams")
    topology = dict(epoch=3, subtopologies=[dict(subtopology_id="0", source_topics=["streamed"])])
    member = dict(member_id="member", rack_id="rack", process_id="process", user_endpoint=dict(host="host", port=1))
    member["client_tags"] = [dict(key="zone", value="a")]
    request = dict(
        member, topology=topology, rebalance_timeout_ms=300_000, active_tasks=[], standby_tasks=[], warmup_tasks=[]
    )
    for version in client.versions["StreamsGroupHeartbeat"]:
        group = new_name("StreamsGroupHeartbeat", version)
        client.call("StreamsGroupHeartbeat", version, group_id=group, **request)
        client.read("StreamsGroupDescribe", dict(group_ids=[group]), groups=[dict(topology=topology, members=[member])])
        list_group(client, group, protocol_type="streams", group_type="streams")


def share_offset(client, group, **expected):
    request = dict(groups=[dict(group_id=group, topics=[dict(topic_name="shared", partitions=[0])])])
    client.read("DescribeShareGroupOffsets", request, groups=[dict(topics=[dict(partitions=[expected])])])


def set_share_offset(client, group, version=None):
    topics = [dict(topic_name="shared", partitions=[dict(start_offset=1)])]
    client.call("AlterShareGroupOffsets", version, group_id=group, topics=topics)
    share_offset(client, group, start_offset=1, lag=2)


def deliver_twice(client, topic_id, acknowledge, fetch):
    """Accepts one record and releases the next, which must be delivered again."""
    group = new_name("ShareAcknowledge", acknowledge)
    set_share_offset(client, group)
    epochs = itertools.count()

    def send(api, version, batches=(), **limits):
        topics = [dict(topic_id=topic_id, partitions=[dict(acknowledgement_batches=list(batches))])]
        member = dict(group_id=group, member_id="AAAAAAAAAAAAAAAAAAAAAw", share_session_epoch=next(epochs))
        return client.call(api, version, **member, topics=topics, **limits)

    def acquire(first, count):
        response = send("ShareFetch", fetch, max_wait_ms=30_000, min_bytes=1, max_records=10, batch_size=10)
        acquired = [dict(first_offset=first, last_offset=2, delivery_count=count)]
        assert matches(response["responses"], [dict(partitions=[dict(acquired_records=acquired)])]), (
            group,
            fetch,
            response,
        )

    acquire(first=1, count=1)
    send("ShareAcknowledge", acknowledge, [dict(first_offset=1, last_offset=2, acknowledge_types=[ACCEPT, RELEASE])])
    acquire(first=2, count=2)


def share_groups(client):
    topic = client.create_topic("shared")
    client.find_coordinator("share")
    for _ in range(3):
        client.produce(topic, batch(NOW))
    for alter, delete, heartbeat in client.each_version(
        "AlterShareGroupOffsets", "DeleteShareGroupOffsets", "ShareGroupHeartbeat"
    ):
        group = new_name("AlterShareGroupOffsets", alter)
        set_share_offset(client, group, alter)
        client.call("DeleteShareGroupOffsets", delete, group_id=group, topics=[dict(topic_name="shared")])
        share_offset(client, group, start_offset=-1)
        member = dict(member_id="member", rack_id="rack", subscribed_topic_names=["shared"])
        client.call("ShareGroupHeartbeat", heartbeat, group_id=group, **member)
        client.read("ShareGroupDescribe", dict(group_ids=[group]), groups=[dict(members=[member])])
        list_group(client, group, protocol_type="share", group_type="share")
    for acknowledge, fetch in itertools.product(client.versions["ShareAcknowledge"], client.versions["ShareFetch"]):
        deliver_twice(client, topic["topic_id"], acknowledge, fetch)


def share_state(client):
    topic_id = client.create_topic("share-state")["topic_id"]
    client.find_coordinator("group:AAAAAAAAAAAAAAAAAAAAAw:0", SHARE_COORDINATOR)

    def topics(**partition):
        return [dict(topic_id=topic_id, partitions=[partition])]

    for initialize, write, delete in client.each_version(
        "InitializeShareGroupState", "WriteShareGroupState", "DeleteShareGroupState"
    ):
        group = new_name("WriteShareGroupState", write)
        request = dict(group_id=group, topics=topics())
        client.call("InitializeShareGroupState", initialize, group_id=group, topics=topics(state_epoch=1))
        state = dict(state_epoch=1, start_offset=5)
        batches = [dict(first_offset=6, last_offset=8, delivery_state=2, delivery_count=1)]
        written = topics(**state, state_batches=batches, delivery_complete_count=3)
        client.call("WriteShareGroupState", write, group_id=group, topics=written)
        client.read("ReadShareGroupState", request, results=topics(**state, state_batches=batches))
        summary = topics(**state, delivery_complete_count=3 if write >= 1 else -1)
        client.read("ReadShareGroupStateSummary", request, results=summary)
        client.call("DeleteShareGroupState", delete, **request)
        client.read("ReadShareGroupStateSummary", request, results=topics(start_offset=-1))


PAIRS = [classic_groups, consumer_groups, streams_groups, share_groups, share_state]
