// ShareFetch requests that are wrong, forbidden, or overtaken by a deletion.

package main

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// If Kafka cannot load the state of a share partition, it reports that only when the fetch has waited, and only if it knows by then.
const shortWait = 300

// setUpShareErrors has all requests sent by a user, who may do anything with the sequence's names until a step denies it.
func (w *world) setUpShareErrors() {
	w.setUpUser()
	for _, kind := range []kmsg.ACLResourceType{kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup, kmsg.ACLResourceTypeTransactionalId} {
		w.createACL(fields{"ResourceType": kind, "ResourceName": w.prefix, "ResourcePatternType": kmsg.ACLResourcePatternTypePrefixed,
			"Operation": kmsg.ACLOperationAll, "PermissionType": kmsg.ACLPermissionTypeAllow})
	}
	w.setUpShares()
}

func (w *world) createACL(acl fields) {
	acl.with(fields{"Principal": "User:" + w.name("u"), "Host": "*"})
	w.doOn(&w.admin, kmsg.CreateACLs, w.versionIn(kmsg.CreateACLs, 1, newest), fields{"Creations": list{acl}})
	w.awaitMetadata()
}

// someActiveSharer returns a member with a session, and writes a record so that its next fetch does not wait.
func (w *world) someActiveSharer() *shareMember {
	m := &w.sharers[w.between(0, 1)]
	w.joinShareGroup(m)
	if m.sessionEpoch == 0 || len(m.acquired) == 0 {
		w.write(w.producer(0), m.partition, w.someBatch())
		w.shareFetch(m, 500)
	}
	w.write(w.producer(0), m.partition, w.someBatch())
	return m
}

func (w *world) shareFetchWithMistake() { w.makeShareMistake(w.someActiveSharer()) }

func (w *world) makeShareMistake(m *shareMember) {
	switch w.between(0, 5) {
	case 0:
		w.shareFetchWithWrongEpoch(m)
	case 1:
		w.shareFetchWithOddField(m)
	case 2:
		w.shareFetchFromMissingPartition(m, partition{w.name("a"), pick[int32](w, 7, -1)})
	case 3:
		w.renewInShareFetch(m)
	default:
		w.sendShareFetch(m, w.oddAcknowledgements(m), fields{})
	}
}

func (w *world) shareFetchWithWrongEpoch(m *shareMember) {
	epoch := pick(w, m.sessionEpoch+1, m.sessionEpoch+1000, m.sessionEpoch-1, 0, -2)
	if epoch != closingSession {
		w.sendShareFetch(m, w.someAcknowledgements(m), fields{"ShareSessionEpoch": epoch})
	}
}

func (w *world) shareFetchWithOddField(m *shareMember) {
	if w.oneIn(6) {
		// Kafka would refuse this before it has applied the acknowledgements, so there are none.
		w.sendShareFetch(m, nil, fields{"ShareAcquireMode": 7})
		return
	}
	w.sendShareFetch(m, w.someAcknowledgements(m), pick(w,
		fields{"GroupID": pick[any](w, nil, "", w.name("none"))},
		fields{"MemberID": pick[any](w, nil, "", "stranger", strings.Repeat("m", 37))},
		fields{"MemberID": "stranger", "ShareSessionEpoch": closingSession},
		fields{"MaxBytes": pick(w, 0, 1), "MinBytes": pick(w, 0, 1)},
		fields{"MaxRecords": 0}))
}

// shareFetchFromMissingPartition adds it to the session, which reports its error until it is forgotten.
func (w *world) shareFetchFromMissingPartition(m *shareMember, missing partition) {
	topics := missing.with(fields{"AcknowledgementBatches": pick(w, nil, list{acknowledgement(0, 0, accept)}, list{acknowledgement(0, 0)})})
	w.sendShareFetch(m, nil, fields{"Topics": append(topics, m.partition.with(fields{})...)})

	if w.oneIn(2) {
		w.write(w.producer(0), m.partition, w.someBatch())
		w.sendShareFetch(m, w.someAcknowledgements(m), fields{})
	}
	w.write(w.producer(0), m.partition, w.someBatch())
	w.sendShareFetch(m, nil, fields{"ForgottenTopicsData": missing.alone()})
}

// renewInShareFetch sometimes lacks the flag, or asks for records as well.
func (w *world) renewInShareFetch(m *shareMember) {
	f := fields{"IsRenewAck": !w.oneIn(4)}
	if f["IsRenewAck"] == true && m.version >= 2 {
		f.with(fields{"MaxWaitMillis": 0, "MinBytes": 0, "MaxBytes": 0, "MaxRecords": 0})
		f.with(mostly(w, 3, nil, fields{"MaxWaitMillis": 1}, fields{"MinBytes": 1}, fields{"MaxBytes": 1}, fields{"MaxRecords": 1}))
	}
	offset := w.someAcquiredOffset(m)
	w.sendShareFetch(m, list{acknowledgement(offset, offset, renew)}, f)
}

// someAcquiredOffset returns 0 if the member has no records.
func (w *world) someAcquiredOffset(m *shareMember) int64 {
	if at := w.between(0, len(m.acquired)-1); len(m.acquired) > 0 {
		return m.acquired[at]
	}
	return 0
}

func (w *world) oddAcknowledgements(m *shareMember) list {
	own := w.someAcquiredOffset(m)
	foreign := w.someAcquiredOffset(&w.sharers[w.between(0, 1)])
	// Kafka may acquire new records before it looks at the acknowledgements, so none of these names them.
	beyond := w.log.ends[m.partition] + 9
	return pick(w,
		list{acknowledgement(own, own)},
		list{acknowledgement(own, own, pick(w, -1, 5, 9))},
		list{acknowledgement(own, own, accept, accept)},
		list{acknowledgement(own, own-1, accept)},
		list{acknowledgement(own, own, gap)},
		list{acknowledgement(own, own, accept), acknowledgement(own, own, reject)},
		list{acknowledgement(own, own, accept), acknowledgement(own-1, own-1, accept)},
		list{acknowledgement(own, own, accept), acknowledgement(beyond, beyond, accept)},
		list{acknowledgement(own, beyond, accept)},
		list{acknowledgement(beyond, beyond, accept)},
		list{acknowledgement(foreign, foreign, accept)},
		list{acknowledgement(pick[int64](w, -5, -1, 0, own/2), own, reject)})
}

// closeInShareFetch acknowledges all records with the fetch that closes the session, and then uses the closed session.
func (w *world) closeInShareFetch() {
	m := w.someActiveSharer()
	next := m.sessionEpoch + 1
	w.sendShareFetch(m, w.acknowledgements(m, len(m.acquired), accept, reject), fields{"ShareSessionEpoch": closingSession})
	w.sendShareFetch(m, nil, fields{"ShareSessionEpoch": pick(w, next, closingSession)})
	w.disconnectSharer(m)
}

// denySharer takes a permission from a member that has records.
func (w *world) denySharer() {
	m := w.someActiveSharer()
	denial := pick(w, fields{"ResourceType": kmsg.ACLResourceTypeTopic, "ResourceName": m.partition.topic},
		fields{"ResourceType": kmsg.ACLResourceTypeGroup, "ResourceName": m.group})
	denial.with(fields{"ResourcePatternType": kmsg.ACLResourcePatternTypeLiteral, "PermissionType": kmsg.ACLPermissionTypeDeny,
		"Operation": kmsg.ACLOperationRead})
	w.createACL(denial)

	w.shareFetch(m, 500)
	for range 3 {
		w.makeShareMistake(m)
	}
	w.inShareSession(m, kmsg.ShareAcknowledge, pick(w, w.someAcknowledgements(m), w.oddAcknowledgements(m)), fields{})

	w.ask(kmsg.DeleteACLs, fields{"Filters": list{denial}})
	w.awaitMetadata()
	w.shareFetch(m, 500)
}

// shareFetchWithoutGroup opens a session for a group that has no state for the partition.
func (w *world) shareFetchWithoutGroup() {
	m := w.newShareMember("none", 0)
	defer m.close()
	f := fields{"ShareSessionEpoch": 0, "MaxWaitMillis": shortWait, "MaxBytes": megabyte, "MaxRecords": 1, "BatchSize": 1}
	await("the refusal of the group", func() bool {
		if w.inShareSession(&m, kmsg.ShareFetch, nil, f); !w.succeeded() {
			return true
		}
		w.exchanges = w.exchanges[:len(w.exchanges)-1]
		return false
	})
	w.inShareSession(&m, kmsg.ShareAcknowledge, list{acknowledgement(0, 0, accept)}, fields{})
}

// inOwnTopic plays a step with the member of a new group, which is at the start of a new topic of the same name with some records.
func inOwnTopic(play func(*world, *shareMember)) func(*world) {
	return func(w *world) {
		// Where the brokers diverge, the step can draw different numbers of timestamps.
		defer func(count int) { w.log.timestamps = w.log.timestamps[:count] }(len(w.log.timestamps))

		name := fmt.Sprint("own", len(w.topicIDs))
		w.ownPartition = partition{w.name(name), 0}
		w.createTopic(name, 1)
		w.awaitMetadata()
		for range w.between(1, 4) {
			w.write(w.producer(0), w.ownPartition, w.someBatch())
		}

		m := w.newShareGroup(name, w.ownPartition, 0)
		defer m.close()
		play(w, &m)
	}
}

// breakShareFetch sends requests that Kafka mishandles.
func (w *world) breakShareFetch(m *shareMember) {
	if w.oneIn(2) {
		w.sendShareFetch(m, nil, pick(w, fields{"MaxBytes": -1}, fields{"MaxRecords": -1}, fields{"BatchSize": pick(w, 0, -1)}))
		return
	}

	// Only klamm's answers have the id, which must not shift the aliases of later ones.
	unknown := partition{w.name("none"), 0}
	w.alias("id", w.topicID(unknown.topic))
	w.shareFetch(m, 1)
	w.write(w.producer(0), m.partition, w.someBatch())
	w.shareFetchFromMissingPartition(m, unknown)
}

// deleteSharedTopic deletes a topic while a member has its records. A topic of the same name must not take its place in the session.
func (w *world) deleteSharedTopic(m *shareMember) {
	w.shareFetch(m, 500)

	topic := m.partition.topic
	id := w.topicID(topic)
	w.do(kmsg.DeleteTopics, fields{"TopicNames": []string{topic}, "Topics": list{topicByName(topic)}, "TimeoutMillis": minute})
	if w.oneIn(3) {
		w.createTopic(strings.TrimPrefix(topic, w.prefix), 1)
		w.topicIDs[topic] = id
	}
	w.awaitMetadata()

	for range 3 {
		switch w.between(0, 3) {
		case 0:
			w.shareFetch(m, 500)
		case 1:
			w.acknowledge(m, len(m.acquired))
		case 2:
			w.sendShareFetch(m, nil, fields{"Topics": nil, "MaxWaitMillis": shortWait})
		default:
			w.sendShareFetch(m, nil, fields{"Topics": nil, "ForgottenTopicsData": m.partition.alone()})
		}
	}
}

// deleteSharedRecords moves the log start past records that the group has not fetched, has acquired, or has released.
func (w *world) deleteSharedRecords(m *shareMember) {
	p := m.partition
	group := fields{"Groups": list{{"GroupID": m.group, "Topics": p.alone()}}}
	// These fetches acknowledge nothing, because Kafka would apply that before or after it notices the new log start.
	fetch := func() {
		w.write(w.producer(0), p, w.someBatch())
		w.sendShareFetch(m, nil, fields{"MaxRecords": pick(w, 1, 3, 500)})
	}

	for range w.between(0, 2) {
		fetch()
		w.acknowledge(m, pick(w, 0, 1, 3, 1000))
	}
	w.deleteRecordsOf(p.with(fields{"Offset": w.between(1, int(w.log.ends[p]))}))
	w.do(kmsg.DescribeShareGroupOffsets, group)

	for range 3 {
		fetch()
		w.acknowledge(m, pick(w, 0, 3, 1000))
		w.do(kmsg.DescribeShareGroupOffsets, group)
	}
}
