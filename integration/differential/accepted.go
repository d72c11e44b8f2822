// The differences from the newest Apache Kafka that the manual describes.

package main

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Rows that several rules share.
const (
	twoErrors      = "a request with two errors"
	refusalFields  = "the other fields of a refusal"
	deletedOffsets = "offsets after DeleteRecords"
	configValues   = "values in descriptions of topics and groups"
	combinedNode   = "a single node without a controller listener"
	abortable      = "a write outside the producer's transaction"
	deferredBatch  = "a batch that may have overtaken a refused one"
	shareLimits    = "ShareFetch with a negative limit or a batch size of 0"
	restartEpochs  = "leader epochs after a restart"
)

var hasSmallPages = requestHas("ResponsePartitionLimit:")

func followsRestart(m *mismatch) bool { return m.world.hasRestarted }

// ownsItsInstance is true if the sender of a heartbeat is a member in Kafka. A member never changes its instance id.
func ownsItsInstance(m *mismatch) bool {
	if request, ok := m.exchange.request.(*kmsg.ConsumerGroupHeartbeatRequest); ok {
		return slices.ContainsFunc(m.world.consumerGroup(request.Group).Members, func(member kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
			return member.MemberID == request.MemberID
		})
	}
	request := m.exchange.request.(*kmsg.StreamsGroupHeartbeatRequest)
	described := m.world.ask(kmsg.StreamsGroupDescribe, fields{"Groups": []string{request.Group}}).(*kmsg.StreamsGroupDescribeResponse)
	return slices.ContainsFunc(described.Groups[0].Members, func(member kmsg.StreamsGroupDescribeResponseGroupMember) bool {
		return member.MemberID == request.MemberID
	})
}

var accepted = []rule{
	// Logs.
	{row: restartEpochs, field: `.*\.(Leader|Coordinator)Epoch`, kafka: `[^-]*`, klamm: `0|\[0( 0)*\]`, when: func(m *mismatch) bool {
		return m.world.hasRestarted && m.kafka != "0" && !strings.HasPrefix(m.field, "OffsetFetch")
	}},
	{row: "a retry of a batch before the producer's last five", field: `Produce.*ErrorCode`,
		kafka: "OUT_OF_ORDER_SEQUENCE_NUMBER", klamm: "DUPLICATE_SEQUENCE_NUMBER", when: func(m *mismatch) bool { return m.exchange.isRetry }},
	{row: "a retry after a clean restart", field: `Produce.*ErrorCode`, kafka: "OUT_OF_ORDER_SEQUENCE_NUMBER", klamm: noError,
		when: func(m *mismatch) bool {
			return m.world.hasRestarted && m.inKlamm.child("BaseOffset").value == m.exchange.earlierOffset
		}},
	{row: "a retry after a clean restart", field: `Produce.*LogAppendTime`, kafka: "now", when: func(m *mismatch) bool {
		return m.world.hasRestarted && m.inKlamm.child("BaseOffset").value == m.exchange.earlierOffset
	}},
	{row: "a restart after all records of a partition were deleted", field: `DescribeProducers.*ActiveProducers`, kafka: absent, diverges: true,
		when: func(m *mismatch) bool {
			return m.world.hasRestarted && m.logStart() == m.world.offsetAt(m.partition(), latest)
		}},
	{row: "a timestamp below -1 in a batch that the broker compresses", field: `Produce.*ErrorCode`,
		kafka: "UNKNOWN_SERVER_ERROR", klamm: "INVALID_TIMESTAMP", when: requestHas(`times=-5`)},
	{row: abortable, field: `(Produce|TxnOffsetCommit).*ErrorCode`, kafka: "TRANSACTION_ABORTABLE", klamm: "INVALID_TXN_STATE",
		when: requestHas(`^(Produce v(\d|10)|TxnOffsetCommit v[0-3]) `)},
	{row: abortable, field: `(Produce|TxnOffsetCommit).*ErrorCode`, kafka: "INVALID_TXN_STATE", klamm: "TRANSACTION_ABORTABLE",
		when: requestHas(`^(Produce v11|TxnOffsetCommit v4) `)},
	{row: deletedOffsets, field: `Fetch.*LastStableOffset`, when: func(m *mismatch) bool {
		return m.isDeleted(m.kafka) && number(m.klamm) == m.logStart()
	}},
	{row: deletedOffsets, field: `ListOffsets.*\.(Offset|Timestamp|LeaderEpoch)`, when: func(m *mismatch) bool {
		return m.logStart() > 0 && number(m.inKafka.child("Offset").value) < m.logStart() && m.isFoundInRemainingRecords()
	}},
	{row: "a batch that does not fit into a Fetch response", field: "Fetch.Topics.Partitions.Batches", kafka: absent, when: func(m *mismatch) bool {
		limit := int(m.exchange.request.(*kmsg.FetchRequest).MaxBytes)
		return m.exchange.hasPartialBatch && limit < 1<<20 && m.klammExchange.fetchedBytes <= limit
	}},
	{row: "a partition whose next batch exceeds the rest of `fetch.max.bytes`", field: "Fetch.Topics.Partitions.Batches", klamm: absent, when: func(m *mismatch) bool {
		limit := m.exchange.request.(*kmsg.FetchRequest).MaxBytes
		return limit < 1<<20 && m.exchange.passedOverAt > 0 && m.exchange.passedOverAt == m.klammExchange.fetchedBytes
	}},
	{row: "the size of a partition", field: `DescribeLogDirs.*Size`, when: func(m *mismatch) bool {
		return m.world.log.isRecompressed || m.logStart() > 0 && number(m.klamm) < number(m.kafka)
	}},
	{row: "a fetch session across the recreation of a topic", field: `Fetch.*Partitions.ErrorCode`,
		kafka: "INCONSISTENT_TOPIC_ID|UNKNOWN_TOPIC_OR_PARTITION", klamm: "UNKNOWN_TOPIC_ID", when: requestHas("SessionID:")},

	// Groups.
	{row: "a group without members and offsets", field: "ListGroups.Groups", klamm: absent, diverges: true, when: func(m *mismatch) bool {
		group := fields{"Groups": list{{"Group": m.world.name(strings.Trim(m.element().child("Group").value, `"`))}}}
		return m.world.hasRestarted && m.element().child("ProtocolType").value == `""` &&
			len(m.world.ask(kmsg.OffsetFetch, group).(*kmsg.OffsetFetchResponse).Groups[0].Topics) == 0
	}},
	{row: "a static member joins again with its own member id", field: "(Consumer|Streams)GroupHeartbeat.ErrorCode",
		kafka: "UNRELEASED_INSTANCE_ID", diverges: true, when: ownsItsInstance},
	{row: "a reload during a rebalance in which a static member of a classic group was replaced", field: loadedStaticIDs + `\.i\d`,
		kafka: `member\d+`, klamm: `member\d+`, diverges: true, when: func(m *mismatch) bool {
			// Aliases are numbered in the order in which the ids appeared.
			return number(strings.TrimPrefix(m.klamm, "member")) > number(strings.TrimPrefix(m.kafka, "member"))
		}},
	{row: "a JoinGroup without the protocol that a reloaded group has chosen", field: "JoinGroup(.ErrorCode)?", diverges: true,
		when: func(m *mismatch) bool {
			return m.world.hasRestarted && slices.Contains(m.exchange.errors, "INCONSISTENT_GROUP_PROTOCOL")
		}},
	{row: "InitProducerId with the previous epoch after a reload of the coordinator", field: "InitProducerID.ErrorCode",
		kafka: "PRODUCER_FENCED|INVALID_PRODUCER_EPOCH", klamm: noError, diverges: true, when: followsRestart},
	{row: "a streams member reports other tasks than it was assigned", field: "StreamsGroupHeartbeat.(Active|Standby|Warmup)Tasks",
		when: func(m *mismatch) bool {
			request := m.exchange.request.(*kmsg.StreamsGroupHeartbeatRequest)
			hasTasks := func(role string) bool { return len(m.exchange.answer.child(role).children) > 0 }
			return request.MemberEpoch > 0 && request.ActiveTasks != nil &&
				!slices.ContainsFunc([]string{"ActiveTasks", "StandbyTasks", "WarmupTasks"}, hasTasks)
		}},
	{row: "a pending SyncGroup of a member that leaves", field: "SyncGroup", kafka: pending, diverges: true, when: func(m *mismatch) bool {
		return m.inKlamm.child("ErrorCode").value == "UNKNOWN_MEMBER_ID"
	}},
	{row: "a streams group whose changelog has the wrong number of partitions", field: "StreamsGroupHeartbeat.ErrorCode",
		kafka: "UNKNOWN_SERVER_ERROR", klamm: noError, diverges: true, when: func(m *mismatch) bool {
			return m.inKlamm.child("Status").child("[2]").value == present
		}},
	{row: "a streams group with a missing source topic", field: "StreamsGroupHeartbeat.ErrorCode",
		kafka: "UNKNOWN_SERVER_ERROR", klamm: noError, diverges: true, when: func(m *mismatch) bool {
			return m.inKlamm.child("Status").child("[1]").value == present
		}},
	{row: "the first member of a streams group that only had offsets", field: "StreamsGroupHeartbeat.EndpointInformationEpoch",
		kafka: "1", klamm: "0", diverges: true, when: func(m *mismatch) bool { return m.inKafka.child("MemberEpoch").value == "2" }},
	{row: "StreamsGroupDescribe after a group's first heartbeat or a restart", field: `StreamsGroupDescribe.*Topics.NumPartitions`,
		kafka: "0", klamm: `\d+`},
	{row: "the lag of a share group that skips aborted records", field: `DescribeShareGroupOffsets.*Lag`, kafka: `\d+`, klamm: `\d+`,
		when: func(m *mismatch) bool {
			difference := number(m.kafka) - number(m.klamm)
			return m.world.log.skipsAborted && max(difference, -difference) <= m.world.skippedOffsets()
		}},
	{row: "the start offset of a share partition", field: `DescribeShareGroupOffsets.*StartOffset`, when: func(m *mismatch) bool {
		w := m.world
		return w.log.skipsAborted && w.ownPartition == partition{} && number(m.kafka) < number(m.klamm) &&
			number(m.klamm) <= w.nextUnsettledRecord(w.name("g"), w.sharedPartition(), number(m.kafka))
	}},
	{row: "the start offset of a share partition", field: `DescribeShareGroupOffsets.*StartOffset`, when: func(m *mismatch) bool {
		p := m.world.ownPartition
		start := m.world.log.starts[p]
		return start > 0 && number(m.kafka) < number(m.klamm) &&
			number(m.klamm) <= m.world.nextUnsettledRecord(p.topic, p, max(start, number(m.kafka)))
	}},
	{row: "AlterShareGroupOffsets for only missing partitions of a topic", field: `DescribeShareGroupOffsets.*\.(StartOffset|Lag)`, klamm: "-1",
		when: func(m *mismatch) bool {
			return m.world.log.hasRefusedReset && m.inKafka.child("StartOffset").value == "0" && m.inKlamm.child("StartOffset").value == "-1"
		}},
	{row: "a share fetch from a batch that DeleteRecords has cut", field: `ShareFetch.Topics.Partitions.(AcquiredRecords.*|Delivered)`, diverges: true,
		when: func(m *mismatch) bool {
			return m.world.acquiresDeleted(m.exchange) && !m.world.acquiresDeleted(m.klammExchange)
		}},
	{row: "ShareFetch or ShareAcknowledge for an unknown topic id, with an authorizer", field: `Share(Fetch|Acknowledge).ErrorCode`,
		kafka: "UNKNOWN_SERVER_ERROR", klamm: noError, diverges: true, when: func(m *mismatch) bool {
			return m.klammExchange.hasOnly("UNKNOWN_TOPIC_ID")
		}},
	{row: "a share session across the deletion of a topic", field: `ShareFetch.Topics(.Partitions.ErrorCode)?`,
		kafka: "UNKNOWN_TOPIC_OR_PARTITION|UNKNOWN_SERVER_ERROR|absent", when: func(m *mismatch) bool {
			return len(m.exchange.request.(*kmsg.ShareFetchRequest).Topics) == 0 && m.klammExchange.hasOnly("UNKNOWN_TOPIC_ID")
		}},
	{row: shareLimits, field: "ShareFetch.Topics", klamm: absent, diverges: true, when: requestHas("Max(Bytes|Records):-1 ")},
	{row: shareLimits, field: `ShareFetch.Topics.Partitions.AcquiredRecords.*`, diverges: true, when: func(m *mismatch) bool {
		return m.exchange.request.(*kmsg.ShareFetchRequest).BatchSize < 1
	}},

	// Administration.
	{row: combinedNode, field: "ApiVersions.ApiKeys", kafka: absent,
		when: within("52", "53", "54", "56", "58", "59", "62", "63", "67", "70", "73", "82")},
	{row: combinedNode, field: "DescribeCluster.ErrorCode", kafka: "MISMATCHED_ENDPOINT_TYPE", when: requestHas("EndpointType:2")},
	{row: "the request versions that Kafka 4.0 removed", field: "ApiVersions.ApiKeys.MinVersion", when: func(m *mismatch) bool {
		return kafkaRelease() == newestRelease && number(m.klamm) < number(m.kafka)
	}},
	{row: "71", field: "ApiVersions.ApiKeys", kafka: absent, when: within("71")},
	{row: "72", field: "ApiVersions.ApiKeys", kafka: absent, when: within("72")},
	{row: configValues, field: `(CreateTopics|DescribeConfigs).*(Source|ConfigSynonyms)`, when: within("min.insync.replicas")},
	{row: configValues, field: "DescribeConfigs.Resources.Configs", klamm: absent,
		when: within("consumer.assignor.offload.enable", "share.assignor.offload.enable", "streams.assignor.offload.enable",
			"streams.num.warmup.replicas")},
	{row: configValues, field: "CreateTopics.Topics.Configs.Value", when: func(m *mismatch) bool { return meaning(m.kafka) == meaning(m.klamm) }},
	{row: "DescribeTopicPartitions with an empty name", field: `DescribeTopicPartitions.*`, when: func(m *mismatch) bool {
		return m.exchange.answer.child("Topics").child("[]").child("ErrorCode").value == "UNKNOWN_SERVER_ERROR"
	}},
	{row: "a forbidden topic in a paged DescribeTopicPartitions", field: "DescribeTopicPartitions.Topics", klamm: absent, when: func(m *mismatch) bool {
		return m.element().child("ErrorCode").value == "TOPIC_AUTHORIZATION_FAILED" && hasSmallPages(m)
	}},
	{row: "APPEND or SUBTRACT on a metrics subscription", field: "IncrementalAlterConfigs.Resources.ErrorCode",
		kafka: "INVALID_CONFIG", klamm: "NONE|INVALID_REQUEST", when: requestHas(`ResourceType:16 .*"(metrics|match)" Op:[23].*ValidateOnly`)},
	{row: "CreateAcls with the operation ANY", field: "CreateACLs.Results.ErrorCode",
		kafka: "UNKNOWN_SERVER_ERROR", klamm: "INVALID_REQUEST", when: requestHas("Operation:1 ")},

	// Both brokers refuse.
	{row: twoErrors, field: `Produce.*ErrorCode`, kafka: "UNKNOWN_TOPIC_OR_PARTITION", klamm: "INVALID_REQUIRED_ACKS"},
	{row: twoErrors, field: `IncrementalAlterConfigs.*ErrorCode`, kafka: "INVALID_CONFIG", klamm: "INVALID_TOPIC_EXCEPTION",
		when: requestHas("Op:[23]")},
	{row: twoErrors, field: `.*AlterConfigs.*ErrorCode`, kafka: "INVALID_REQUEST", klamm: "INVALID_CONFIG",
		when: requestHas(`ResourceType:16 .*} {Name:`)},
	{row: twoErrors, field: `.*OffsetCommit.*ErrorCode`, kafka: "OFFSET_METADATA_TOO_LARGE|NONE", klamm: "STALE_MEMBER_EPOCH|ILLEGAL_GENERATION",
		diverges: true, when: func(m *mismatch) bool { return slices.Contains(m.exchange.errors, "OFFSET_METADATA_TOO_LARGE") }},
	{row: twoErrors, field: "ShareFetch.ErrorCode", kafka: noError, klamm: "UNKNOWN_SERVER_ERROR", when: func(m *mismatch) bool {
		return m.exchange.hasOnly("TOPIC_AUTHORIZATION_FAILED") && m.exchange.request.(*kmsg.ShareFetchRequest).ShareAcquireMode > 1
	}},
	{row: refusalFields, field: `DescribeUserSCRAMCredentials.Results|(AlterPartitionAssignments|ListPartitionReassignments|ElectLeaders).Topics`,
		klamm: absent, when: func(m *mismatch) bool {
			return m.exchange.answer.child("ErrorCode").value == "CLUSTER_AUTHORIZATION_FAILED"
		}},
	{row: refusalFields, field: `(Renew|Expire)DelegationToken.ExpiryTimestamp`, kafka: "0", klamm: "-1", when: isRefused},
	{row: refusalFields, field: `Produce.*LogStartOffset|ListTransactions.UnknownStateFilters`, kafka: "-1|null", when: isRefused},
	{row: refusalFields, field: "(DescribeTopicPartitions|DeleteTopics).Topics|AlterUserSCRAMCredentials.Results", when: func(m *mismatch) bool {
		return strings.HasSuffix(m.path, "']") && !m.exchange.succeeded()
	}},
}
