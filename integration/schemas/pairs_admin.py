"""Writers and readers of topics, settings, quotas, ACLs, users and tokens."""

from client import Including, new_name

TOPIC, CLIENT_METRICS = 2, 16
UNKNOWN_TOPIC = 3
ANY, LITERAL, PREFIXED = 1, 3, 4
READ, ALLOW = 3, 3
UPGRADE, SAFE_DOWNGRADE = 1, 2


def describe_topic(client, topic, count):
    request = dict(topics=[dict(name=topic["name"])])
    partitions = [
        dict(partition_index=index, leader_id=1, leader_epoch=0, replica_nodes=[1], isr_nodes=[1])
        for index in range(count)
    ]
    for api in ("Metadata", "DescribeTopicPartitions"):
        client.read(api, request, topics=[dict(topic, partitions=partitions)])
    logs = [dict(name=topic["name"], partitions=[dict(partition_index=index) for index in range(count)])]
    request = dict(topics=[dict(topic=topic["name"], partitions=list(range(count)))])
    client.read("DescribeLogDirs", request, results=[dict(topics=logs)])


def describe_setting(client, resource, setting):
    request = dict(
        resources=[dict(resource, configuration_keys=[setting["name"]])],
        include_synonyms=True,
        include_documentation=True,
    )
    expected = dict(setting, is_default=False, synonyms=Including([setting]))
    client.read("DescribeConfigs", request, results=[dict(resource, configs=[expected])])


def topics(client):
    for create, grow, delete in client.each_version("CreateTopics", "CreatePartitions", "DeleteTopics"):
        name, setting = new_name("CreateTopics", create), dict(name="retention.ms", value="123456")
        topic = client.create_topic(name, create, configs=[setting])
        describe_topic(client, topic, 1)
        describe_setting(client, dict(resource_type=TOPIC, resource_name=name), setting)
        client.call("CreatePartitions", grow, topics=[dict(name=name, count=2, assignments=None)], timeout_ms=30_000)
        describe_topic(client, topic, 2)
        client.call("DeleteTopics", delete, topic_names=[name], topics=[dict(name=name)], timeout_ms=30_000)
        client.read("Metadata", dict(topics=[dict(name=name)]), topics=[dict(name=name, error_code=UNKNOWN_TOPIC)])


def log_directories(client):
    """Moves a replica to the only directory, where it already is."""
    topic = client.create_topic("moved")
    describe_topic(client, topic, 1)
    path = client.call("DescribeLogDirs")["results"][0]["log_dir"]
    for version in client.versions["AlterReplicaLogDirs"]:
        client.call("AlterReplicaLogDirs", version, dirs=[dict(path=path, topics=[dict(name="moved", partitions=[0])])])
        describe_topic(client, topic, 1)


def settings(client):
    for api in ("AlterConfigs", "IncrementalAlterConfigs"):
        for version in client.versions[api]:
            name = client.create_topic(new_name(api, version))["name"]
            for kind, key in ((TOPIC, "retention.ms"), (CLIENT_METRICS, "interval.ms")):
                resource, setting = dict(resource_type=kind, resource_name=name), dict(name=key, value="123456")
                client.call(api, version, resources=[dict(resource, configs=[setting])])
                describe_setting(client, resource, setting)
            client.read("ListConfigResources", {}, config_resources=Including([resource]))


def quotas(client):
    for version in client.versions["AlterClientQuotas"]:
        name = new_name("AlterClientQuotas", version)
        entity, values = [dict(entity_type="user", entity_name=name)], [dict(key="request_percentage", value=12.5)]
        client.call("AlterClientQuotas", version, entries=[dict(entity=entity, ops=values)])
        request = dict(components=[dict(entity_type="user", match=name)])
        client.read("DescribeClientQuotas", request, entries=[dict(entity=entity, values=values)])


def acls(client):
    for create in client.versions["CreateAcls"]:
        for delete in client.versions["DeleteAcls"]:
            name = new_name("CreateAcls", create)
            resource = dict(resource_type=TOPIC, resource_name=name)
            acl = dict(principal="User:reader", host="*", operation=READ, permission_type=ALLOW)
            client.call("CreateAcls", create, creations=[dict(resource, **acl, resource_pattern_type=LITERAL)])
            wanted = dict(resource_type_filter=TOPIC, resource_name_filter=name, pattern_type_filter=ANY)
            wanted |= dict(principal_filter=None, host_filter=None, operation=ANY, permission_type=ANY)
            client.read("DescribeAcls", wanted, resources=[dict(resource, pattern_type=LITERAL, acls=[acl])])
            client.call("DeleteAcls", delete, filters=[wanted])
            client.read("DescribeAcls", wanted, resources=[])


def prefixed_acls(client):
    """Version 0 has no prefixes, so it must not see such an ACL as a literal one."""
    resource = dict(resource_type=TOPIC, resource_name="prefix")
    for create in (version for version in client.versions["CreateAcls"] if version >= 1):
        principal = "User:" + new_name("CreateAcls", create)
        acl = dict(principal=principal, host="*", operation=READ, permission_type=ALLOW)
        client.call("CreateAcls", create, creations=[dict(resource, **acl, resource_pattern_type=PREFIXED)])
        wanted = dict(resource_type_filter=ANY, resource_name_filter=None, pattern_type_filter=ANY)
        wanted |= dict(principal_filter=principal, host_filter=None, operation=ANY, permission_type=ANY)
        for version in reversed(client.versions["DescribeAcls"]):
            expected = [dict(resource, pattern_type=PREFIXED, acls=[acl])] if version >= 1 else []
            assert any(response["resources"] == expected for response in client.poll("DescribeAcls", version, wanted))


def users(client):
    for version in client.versions["AlterUserScramCredentials"]:
        name, credential = new_name("AlterUserScramCredentials", version), dict(mechanism=1, iterations=5000)
        upsertion = dict(credential, name=name, salt=b"salt", salted_password=bytes(32))
        client.call("AlterUserScramCredentials", version, upsertions=[upsertion])
        results = [dict(user=name, credential_infos=[credential])]
        client.read("DescribeUserScramCredentials", dict(users=[dict(name=name)]), results=results)


def tokens(client):
    renewers, everybody = [dict(principal_type="User", principal_name="admin")], dict(owners=None)
    for create, renew, expire in client.each_version(
        "CreateDelegationToken", "RenewDelegationToken", "ExpireDelegationToken"
    ):
        owner = dict(owner_principal_type="User", owner_principal_name="other")
        created = client.call("CreateDelegationToken", create, **owner, renewers=renewers, max_lifetime_ms=-1)
        token = dict(token_id=created["token_id"], hmac=created["hmac"], renewers=renewers)
        token |= dict(principal_name="other" if create >= 3 else "admin", token_requester_principal_name="admin")
        client.read("DescribeDelegationToken", everybody, tokens=[token])
        renewed = client.call("RenewDelegationToken", renew, hmac=token["hmac"], renew_period_ms=3_600_000)
        token["expiry_timestamp"] = renewed["expiry_timestamp_ms"]
        client.read("DescribeDelegationToken", everybody, tokens=[token])
        client.call("ExpireDelegationToken", expire, hmac=token["hmac"], expiry_time_period_ms=-1)
        client.read("DescribeDelegationToken", everybody, tokens=[])


def cluster(client):
    """Reads what the node has written about itself."""
    client.read(
        "DescribeCluster", dict(include_cluster_authorized_operations=True), brokers=[dict(broker_id=1, rack="rack")]
    )
    client.read("Metadata", dict(topics=[]), brokers=[dict(node_id=1, rack="rack")])
    request = dict(topics=[dict(topic_name="__cluster_metadata", partitions=[{}])])
    client.read(
        "DescribeQuorum", request, topics=[dict(partitions=[dict(leader_id=1, current_voters=[dict(replica_id=1)])])]
    )


def features(client):
    software = dict(client_software_name="test", client_software_version="1")
    for version in client.versions["UpdateFeatures"]:
        # Apache Kafka refuses a downgrade in version 0, even with `allow_downgrade`.
        for writer, level, how in ((max(version, 1), 1, SAFE_DOWNGRADE), (version, 2, UPGRADE)):
            update = dict(feature="transaction.version", max_version_level=level, upgrade_type=how)
            client.call("UpdateFeatures", writer, feature_updates=[update])
            finalized = Including([dict(name="transaction.version", max_version_level=level)])
            client.read("ApiVersions", software, finalized_features=finalized)


PAIRS = [topics, log_directories, settings, quotas, acls, prefixed_acls, users, tokens, cluster, features]
