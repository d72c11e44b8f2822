// What `--kafka-version` does not imitate: there klamm answers as the newest Apache Kafka does.

package main

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Texts that several rules share.
const (
	olderKeys         = "configuration keys, defaults and bounds"
	olderDescriptions = "DescribeGroups"
	olderStartTime    = "the start time of a transactional id without a transaction"
	describedConfigs  = `(CreateTopics.Topics|DescribeConfigs.Resources).Configs`
)

var acceptedForOlderReleases = []rule{
	{row: olderKeys, before: "4.4", field: describedConfigs, kafka: absent},
	{row: olderKeys, before: "4.0", field: describedConfigs, klamm: absent,
		when: within("message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms")},
	{row: olderKeys, before: "4.0", field: describedConfigs + ".ConfigSynonyms.Value", when: within("log.message.timestamp.after.max.ms'")},
	{row: "a repeated item in a list", before: "4.0", field: describedConfigs + ".Value", kafka: `"delete,compact,compact"`, klamm: `"delete,compact"`},
	{row: "a repeated item in a list", before: "4.0", field: describedConfigs + ".ConfigSynonyms.Value", kafka: `"delete,compact,compact"`, klamm: `"delete,compact"`},
	{row: "the oldest versions", before: "4.0", field: "ApiVersions.ApiKeys.MinVersion", kafka: "0", when: within("1", "27")},
	{row: "Fetch before version 10 from a topic with `compression.type=zstd`", before: "4.0", field: `Fetch.*Partitions.ErrorCode`,
		kafka: "UNSUPPORTED_COMPRESSION_TYPE", diverges: true, when: requestHas(`^Fetch v\d `)},
	{row: "a refused UpdateFeatures", before: "4.0", field: "UpdateFeatures.ErrorCode", kafka: noError, klamm: "INVALID_UPDATE_VERSION",
		when: func(m *mismatch) bool { return !m.exchange.succeeded() }},

	{row: olderDescriptions, before: "4.4", field: `.*Groups.AuthorizedOperations`, when: func(m *mismatch) bool {
		return number(m.kafka) == number(m.klamm)&^(1<<kmsg.ACLOperationDescribeConfigs|1<<kmsg.ACLOperationAlterConfigs)
	}},
	{row: olderDescriptions, before: "4.0", field: "DescribeGroups.Groups.Members.MemberAssignment", kafka: `""`,
		when: func(m *mismatch) bool { return m.inKlamm.child("ProtocolMetadata").value == `""` }},
	{row: "OffsetFetch 1 without permission for the group", before: "4.0", field: "OffsetFetch.Topics", kafka: absent, when: func(m *mismatch) bool {
		return m.exchange.request.GetVersion() == 1 && slices.Contains(m.inKlamm.errors(), "GROUP_AUTHORIZATION_FAILED")
	}},
	{row: "FindCoordinator for a share partition", before: "4.2", field: `FindCoordinator.*ErrorCode`, kafka: "COORDINATOR_NOT_AVAILABLE",
		when: requestHas("CoordinatorType:2")},

	{row: olderStartTime, before: "4.0", field: "ListTransactions.TransactionStates", kafka: absent, when: requestHas("DurationFilterMillis:")},
	{row: olderStartTime, before: "4.0", field: `DescribeTransactions.*StartTimestamp`,
		kafka: "now", klamm: "-1", when: func(m *mismatch) bool { return m.inKafka.child("State").value == `"Empty"` }},
	{row: "InitProducerId with the epoch of a transaction that the broker aborted", before: "4.4", field: "InitProducerID.ErrorCode",
		kafka: "PRODUCER_FENCED|INVALID_PRODUCER_EPOCH", klamm: noError, diverges: true, when: requestHas("ProducerEpoch:")},
	{row: refusalFields, before: "4.0", field: `Produce.*LogStartOffset`, klamm: "-1", when: isRefused},
}
