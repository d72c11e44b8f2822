// Steps for the configurations of topics, groups and metrics subscriptions.

package main

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const topicResource, brokerResource, metricsResource, groupResource = 2, 4, 16, 32

var topicKeys = strings.Fields(`cleanup.policy cleanup.policy cleanup.policy compression.type compression.gzip.level compression.lz4.level
	compression.zstd.level delete.retention.ms file.delete.delay.ms flush.messages flush.ms follower.replication.throttled.replicas
	index.interval.bytes local.retention.bytes local.retention.ms max.compaction.lag.ms max.message.bytes message.timestamp.after.max.ms
	message.timestamp.before.max.ms message.timestamp.type min.cleanable.dirty.ratio min.compaction.lag.ms min.insync.replicas
	remote.log.copy.disable remote.log.delete.on.disable remote.storage.enable retention.bytes retention.ms segment.bytes
	segment.jitter.ms segment.ms unclean.leader.election.enable message.downconversion.enable log.retention.ms Retention.ms`)

var groupKeys = strings.Fields(`consumer.session.timeout.ms consumer.heartbeat.interval.ms consumer.assignment.interval.ms
	share.session.timeout.ms share.heartbeat.interval.ms share.record.lock.duration.ms share.auto.offset.reset share.auto.offset.reset
	share.isolation.level share.delivery.count.limit share.partition.max.record.locks share.renew.acknowledge.enable
	streams.session.timeout.ms streams.heartbeat.interval.ms streams.num.standby.replicas streams.initial.rebalance.delay.ms
	streams.assignor.name session.timeout.ms`)

var metricsKeys = []string{"interval.ms", "match", "metrics", "other"}

// Values to choose from, separated by bars.
const (
	numberValues = "-2|-1|0|1|2|5|9|14|23|100|1024|5000|15000|30000|45000|60000|1048575|1048576|86400000|2147483647|2147483648|" +
		"9223372036854775807|9223372036854775808| 60000 |+60000|060000|1e6|1.0|0x10|1_000|7d|"
	booleanValues = "true|false|TRUE| false|1|yes|"
)

var otherValues = map[string]string{
	"cleanup.policy":                          "compact|delete|compact,delete|delete, compact|compact,compact|Compact||none|compact,|[compact]",
	"compression.type":                        "gzip|zstd|none|uncompressed|producer|GZIP| lz4|",
	"message.timestamp.type":                  "CreateTime|LogAppendTime|createtime|",
	"min.insync.replicas":                     "-1|0|1|2|+2|1.0|2147483648|",
	"min.cleanable.dirty.ratio":               "0|1|0.5|.01|1e-4|1.1|-0.1|NaN|0,5|0.00001",
	"follower.replication.throttled.replicas": "*|0:1|0:1,1:1|0|*,0:1||0:1, 0:1",
	"share.isolation.level":                   "read_committed|READ_COMMITTED|x",
	"share.auto.offset.reset": "earliest|latest|none|EARLIEST|by_duration:PT1H|BY_DURATION:P1D|" +
		"by_duration:p1d|by_duration:P1W|by_duration:-PT1H",
	"streams.assignor.name": "sticky|Sticky|",
	"match":                 "client_id=a.*|client_id=[|other=a|client_id|client_id=a,client_software_name=b|",
	"metrics":               "*|org.apache.|a,b|a,a|",
}

// Kafka 4 has changed which other values these keys accept.
var valuesForKafka3 = map[string]string{
	"cleanup.policy": "compact|delete|compact,delete|delete, compact|Compact|none",
	"follower.replication.throttled.replicas": "*|0:1|0:1,1:1|0|*,0:1|",
	"message.downconversion.enable":           "yes",
	"segment.bytes":                           "-1|1048576|2147483648",
}

func configs(settings []string) (entries list) {
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		entries = append(entries, fields{"Name": name, "Value": value})
	}
	return entries
}

func (w *world) configure(kind int, suffix string, settings ...string) {
	w.change(kmsg.IncrementalAlterConfigs,
		fields{"Resources": list{{"ResourceType": kind, "ResourceName": w.name(suffix), "Configs": configs(settings)}}})
}

func (w *world) someConfigs(keys []string, count int) (entries list) {
	for range count {
		key, values := pick(w, keys...), numberValues
		if isKafka3() && valuesForKafka3[key] != "" {
			values = valuesForKafka3[key]
		} else if otherValues[key] != "" {
			values = otherValues[key]
		} else if strings.HasSuffix(key, "able") {
			values = booleanValues
		}
		entries = append(entries, fields{"Name": key, "Value": mostly[any](w, 40, pick(w, strings.Split(values, "|")...), nil)})
	}
	return entries
}

// someResource also returns the keys to try on it.
func (w *world) someResource() (fields, []string) {
	switch {
	case isKafka3():
		// It has no settings of groups, and describes those of subscriptions without types and defaults.
	case w.oneIn(4):
		return fields{"ResourceType": groupResource, "ResourceName": w.name("g")}, groupKeys
	case w.oneIn(8):
		return fields{"ResourceType": metricsResource, "ResourceName": w.name("m")}, metricsKeys
	}
	return fields{"ResourceType": topicResource, "ResourceName": mostly(w, 6, w.name("a"), w.someTopicName())}, topicKeys
}

func (w *world) alterConfigs() {
	resource, keys := w.someResource()
	key, entries := mostly(w, 5, kmsg.IncrementalAlterConfigs, kmsg.AlterConfigs), w.someConfigs(keys, mostly(w, 4, 1, 2))
	// Kafka accepts a group's number with spaces, and then does not list the group.
	hasSpaces := slices.ContainsFunc(entries, func(entry fields) bool { return entry["Value"] == " 60000 " })
	isTrial := !w.oneIn(3) || hasSpaces && resource["ResourceType"] == groupResource
	if key == kmsg.IncrementalAlterConfigs {
		for _, entry := range entries {
			operation := mostly(w, 3, kmsg.IncrementalAlterConfigOpSet,
				kmsg.IncrementalAlterConfigOpDelete, kmsg.IncrementalAlterConfigOpAppend, kmsg.IncrementalAlterConfigOpSubtract)
			entry["Op"] = operation
			// Only klamm would apply such a change.
			isTrial = isTrial || resource["ResourceType"] == metricsResource && operation >= kmsg.IncrementalAlterConfigOpAppend
		}
	}
	if w.do(key, fields{"Resources": list{resource.with(fields{"Configs": entries})}, "ValidateOnly": isTrial}); w.succeeded() && !isTrial {
		w.awaitMetadata()
	}
}

func (w *world) describeConfigs() {
	resource, keys := w.someResource()
	resource["ConfigNames"] = mostly(w, 4, []string{pick(w, keys...), pick(w, keys...), pick(w, keys...)}, nil, []string{})
	if w.oneIn(30) {
		resource = fields{"ResourceType": brokerResource, "ResourceName": mostly(w, 3, "1", "2", "x"),
			"ConfigNames": []string{"log.retention.ms", "num.partitions"}}
	}
	w.do(kmsg.DescribeConfigs, fields{"Resources": list{resource}, "IncludeSynonyms": w.oneIn(2)})
}

func (w *world) listConfigResources() {
	w.do(kmsg.ListConfigResources, fields{"ResourceTypes": pick(w, nil, []int{topicResource}, []int{groupResource, metricsResource}, []int{3})})
}
