// Steps at the start of a sequence, after a restart, and at its end.

package main

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (w *world) setUp() {
	w.createTopic("a", 2)
	w.createTopic("b", 1)
	w.awaitMetadata()
	if isKafka3() {
		w.createTopic("kept", 1)
		w.awaitMetadata()
		w.keepGroup(w.name("g"))
		w.keepGroup(w.name("h"))
	}
	w.setUpProducers()
	w.setUpClassicMembers()
	w.setUpConsumers()
	if w.profile.setUp != nil {
		w.profile.setUp(w)
	}
}

// resume continues after a restart, which has ended all connections and sessions.
func (w *world) resume() {
	w.observe("Both brokers restart")
	w.disconnect()
	w.hasRestarted, w.session = true, fetchSession{}
	w.survey()
	w.compareStaticIDs()
}

// survey compares all that the sequence has stored in logs and coordinators.
func (w *world) survey() {
	read := func(key kmsg.Key, f fields) { w.doOn(&w.admin, key, w.versions[key].newest, f) }
	for _, p := range w.partitions() {
		w.compareRecords(p)
		read(kmsg.DescribeProducers, fields{"Topics": p.alone()})
	}
	read(kmsg.DescribeTransactions, fields{"TransactionalIDs": w.names("x2", "x3")})
	read(kmsg.OffsetFetch, fields{"Groups": list{{"Group": w.name("g")}, {"Group": w.name("h")}}})
	read(kmsg.ListGroups, fields{})
}

func (w *world) cleanUp() {
	w.closeFetchSession()
	w.ask(kmsg.DeleteGroups, fields{"Groups": w.names("g", "h")})
	topics := fields{"TopicNames": slices.Collect(maps.Keys(w.topicIDs)), "TimeoutMillis": minute}
	w.admin.call(w.build(kmsg.DeleteTopics, 5, topics))
	if w.user.exists {
		w.ask(kmsg.DeleteACLs, fields{"Filters": list{w.allACLs()}})
	}
}

func (w *world) disconnect() {
	w.admin.close()
	w.user.close()
	for i := range w.classic {
		w.classic[i].close()
		w.classic[i].unanswered = nil
	}
	for i := range w.sharers {
		w.sharers[i].endSession()
	}
}
