// Steps for client quotas.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func quotaChange(clientID, key string, value float64) fields {
	return fields{"Entries": list{{"Entity": list{{"Type": "client-id", "Name": clientID}}, "Ops": list{{"Key": key, "Value": value}}}}}
}

func (w *world) alterQuotas() {
	user, client := fields{"Type": "user", "Name": w.name("q")}, fields{"Type": "client-id", "Name": w.name(pick(w, "q", "r/ü"))}
	entity, isTrial := pick(w, list{user}, list{client}, list{user, client}, list{user, {"Type": "client-id"}}), w.oneIn(2)
	if ip := (fields{"Type": "ip", "Name": "127.0.0.1"}); w.oneIn(4) {
		// These are invalid, or would apply to other sequences.
		entity = pick(w, list{}, list{ip}, list{ip, user}, list{{"Type": "ip"}}, list{{"Type": "user"}}, list{{"Type": "user", "Name": ""}},
			list{{"Type": "other", "Name": "x"}}, list{user, user})
		isTrial = true
	}
	operations := make(list, mostly(w, 3, 1, 0, 2))
	for i := range operations {
		key := pick(w, "producer_byte_rate", "consumer_byte_rate", "request_percentage", "controller_mutation_rate")
		operations[i] = fields{"Key": mostly(w, 6, key, "connection_creation_rate", "other"),
			"Value": mostly(w, 3, float64(w.between(1, 9999)), 0, -1, 0.5, 3e9, 1e19), "Remove": w.oneIn(5)}
	}
	w.change(kmsg.AlterClientQuotas, fields{"Entries": list{{"Entity": entity, "Ops": operations}}, "ValidateOnly": isTrial})
}

func (w *world) describeQuotas() {
	components := list{{"EntityType": pick(w, "user", "client-id"), "Match": w.name("q")}}
	if w.oneIn(2) {
		components = append(components, fields{"EntityType": mostly(w, 4, "client-id", "user", "ip", "other", ""),
			"MatchType": mostly(w, 10, w.between(0, 2), 3), "Match": mostly[any](w, 3, nil, w.name("q"))})
	}
	w.do(kmsg.DescribeClientQuotas, fields{"Components": components, "Strict": w.oneIn(2)})
}

// exceedQuota sends the first request of a new client, far above or below its quota. Only the sign of the throttle time is compared.
func (w *world) exceedQuota() {
	name := fmt.Sprint("quota", len(w.topicIDs))
	client, p := &connection{port: w.broker.port, clientID: w.name(name)}, partition{w.name(name), 0}
	defer client.close()
	w.createTopic(name, 1)
	large, isAbove := newBatch(record{timestamp: w.someTimestamp(), value: make([]byte, 20_000)}), !w.oneIn(4)
	limit := func(key string, rate float64) {
		if !isAbove {
			rate *= 1000
		}
		w.change(kmsg.AlterClientQuotas, quotaChange(client.clientID, key, rate))
	}
	// Older versions get their response only after the throttle time.
	switch w.between(0, 2) {
	case 0:
		limit("producer_byte_rate", 1000)
		w.doOn(client, kmsg.Produce, w.versionIn(kmsg.Produce, 6, newest), fields{"Acks": 1, "Topics": p.with(fields{"Records": large.encode()})})
	case 1:
		limit("consumer_byte_rate", 1000)
		w.write(w.producer(0), p, large)
		w.doOn(client, kmsg.Fetch, w.versionIn(kmsg.Fetch, 8, newest), fields{"Topics": p.with(fields{"PartitionMaxBytes": 1 << 20})})
	default:
		limit("controller_mutation_rate", 0.01)
		w.doOn(client, kmsg.CreatePartitions, w.versionIn(kmsg.CreatePartitions, 1, newest), fields{"Topics": list{{"Topic": p.topic, "Count": 3}}})
		w.awaitMetadata()
	}
}
