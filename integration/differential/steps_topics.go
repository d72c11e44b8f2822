// Steps that create, change and describe topics.

package main

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// With the prefix, the long names have 249 and 250 characters.
var topicNames = []string{"a", "a", "a", "a", "b", "b", "c", "c", "d.e", "d_e", "A", "sp ace", "ü",
	strings.Repeat("l", 240), strings.Repeat("l", 241)}

func (w *world) someTopicName() string {
	return mostly(w, 40, w.name(pick(w, topicNames...)), "", ".", "..")
}

func (w *world) someReplicas() []int {
	return mostly(w, 6, []int{1}, []int{}, []int{2}, []int{1, 1}, []int{-1})
}

func topicByName(name string) fields { return fields{"Topic": name, "TopicID": [16]byte{}} }

func (w *world) createTopic(suffix string, partitions int, settings ...string) {
	topic := fields{"Topic": w.name(suffix), "NumPartitions": partitions, "ReplicationFactor": 1, "Configs": configs(settings)}
	response := w.doOn(&w.admin, kmsg.CreateTopics, 7, fields{"Topics": list{topic}}).(*kmsg.CreateTopicsResponse)
	if w.succeeded() {
		w.topicIDs[w.name(suffix)] = response.Topics[0].TopicID
	}
}

// prepareDeletion removes the topic's settings, which a restarted Kafka would apply to the next topic of that name.
func (w *world) prepareDeletion(name string) {
	if w.willRestart {
		w.ask(kmsg.AlterConfigs, fields{"Resources": list{{"ResourceType": topicResource, "ResourceName": name}}})
	}
}

func (w *world) recreateTopic() {
	suffix := pick(w, "a", "b")
	if !w.oneIn(4) {
		w.closeFetchSession()
	}
	w.prepareDeletion(w.name(suffix))
	w.do(kmsg.DeleteTopics, fields{"TopicNames": w.names(suffix), "Topics": list{topicByName(w.name(suffix))}, "TimeoutMillis": minute})
	w.awaitMetadata()
	w.createTopic(suffix, 2)
	w.awaitMetadata()
	producersNotice := !w.oneIn(4)
	for _, p := range []partition{{w.name(suffix), 0}, {w.name(suffix), 1}} {
		delete(w.log.starts, p)
		delete(w.log.ends, p)
		for _, producer := range w.producers {
			if delete(producer.sent, p); producersNotice {
				delete(producer.sequences, p)
			}
		}
	}
}

func (w *world) growTopic() {
	w.change(kmsg.CreatePartitions, fields{"TimeoutMillis": minute, "Topics": list{{"Topic": w.name("a"), "Count": w.between(3, 5)}}})
}

// change sends a request that may change the metadata, and waits until that has been applied.
func (w *world) change(key kmsg.Key, f fields) kmsg.Response {
	version := w.version(key)
	response := w.doAt(key, version, f)
	if f["ValidateOnly"] != true || key == kmsg.CreateTopics && version == 0 {
		w.awaitMetadata()
	}
	return response
}

func (w *world) createTopics() {
	topics := make(list, mostly(w, 4, 1, 2))
	for i := range topics {
		topics[i] = fields{"Topic": w.someTopicName(), "NumPartitions": mostly(w, 5, 1, -1, 0, -2, 3),
			"ReplicationFactor": mostly(w, 5, 1, -1, 0, 3, -2), "Configs": w.someConfigs(topicKeys, w.between(0, 2))}
		if w.oneIn(6) {
			topics[i].with(fields{"NumPartitions": mostly(w, 8, -1, 2), "ReplicationFactor": mostly(w, 8, -1, 1), "ReplicaAssignment": list{
				{"Partition": mostly(w, 6, 0, 1, 2, -1), "Replicas": w.someReplicas()}, {"Partition": 1, "Replicas": w.someReplicas()}}})
		}
	}
	for _, topic := range w.change(kmsg.CreateTopics, fields{"Topics": topics, "ValidateOnly": !w.oneIn(4)}).(*kmsg.CreateTopicsResponse).Topics {
		if topic.ErrorCode != 0 {
			continue
		}
		if described := w.doAt(kmsg.Metadata, 12, fields{"Topics": list{topicByName(topic.Topic)}}); w.succeeded() {
			w.topicIDs[topic.Topic] = described.(*kmsg.MetadataResponse).Topics[0].TopicID
		}
	}
}

func (w *world) deleteTopics() {
	names, topics := []string{}, list{}
	for range mostly(w, 3, 1, 2) {
		name := w.someTopicName()
		w.prepareDeletion(name)
		names, topics = append(names, name), append(topics, pick(w, topicByName(name), fields{"TopicID": w.topicID(name)}, fields{"Topic": name}))
	}
	w.do(kmsg.DeleteTopics, fields{"TopicNames": names, "Topics": topics, "TimeoutMillis": minute})
	w.createTopic("a", 2)
	w.awaitMetadata()
}

func (w *world) createPartitions() {
	topics := make(list, mostly(w, 3, 1, 2))
	for i := range topics {
		topics[i] = fields{"Topic": w.someTopicName(), "Count": w.between(-1, 4),
			"Assignment": mostly(w, 3, nil, list{}, list{{"Replicas": w.someReplicas()}})}
	}
	w.change(kmsg.CreatePartitions, fields{"Topics": topics, "TimeoutMillis": minute, "ValidateOnly": !w.oneIn(4)})
}

func (w *world) describeTopics() {
	switch a, b := w.someTopicName(), w.someTopicName(); w.between(0, 5) {
	case 0, 1:
		cursor := fields{"Topic": pick(w, a, b, "z"), "Partition": w.between(-1, 3)}
		w.do(kmsg.DescribeTopicPartitions, fields{"Topics": list{{"Topic": a}, {"Topic": b}},
			"ResponsePartitionLimit": pick(w, 2000, 1, 2, 3, 0), "Cursor": mostly[any](w, 3, nil, cursor)})
	case 2:
		w.doAt(kmsg.Metadata, w.versionIn(kmsg.Metadata, 12, newest), fields{"Topics": list{{"TopicID": w.topicID(a)}}})
	default:
		w.do(kmsg.Metadata, fields{"Topics": mostly(w, 20, list{topicByName(a), topicByName(b)}, nil), "AllowAutoTopicCreation": w.oneIn(2),
			"IncludeTopicAuthorizedOperations": w.oneIn(2), "IncludeClusterAuthorizedOperations": w.oneIn(2)})
	}
}
