// Members of a share group. They read a topic with one partition, for which there is only one assignment.

package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Types of acknowledgements.
const accept, release, reject, renew = 1, 2, 3, 4

const closingSession, deliveryLimit = -1, 5

type shareMember struct {
	membership
	connection
	group        string
	version      int
	acquireMode  int
	sessionEpoch int
	acquired     []int64
}

func (m *shareMember) endSession() {
	m.close()
	m.sessionEpoch, m.acquired = 0, nil
}

func (w *world) sharedPartition() partition { return partition{w.name("b"), 0} }

// skippedOffsets counts the aborted records and the markers.
func (w *world) skippedOffsets() int64 {
	return w.offsetAt(w.sharedPartition(), latest) - int64(len(w.consume(w.sharedPartition(), 0)))
}

// nextUnsettledRecord returns the offset of the first committed record from this one on that is still to be delivered, or the end of the log.
func (w *world) nextUnsettledRecord(offset int64) int64 {
	for _, r := range w.consume(w.sharedPartition(), offset) {
		if !w.log.isSettled[r.offset] {
			return r.offset
		}
	}
	return w.offsetAt(w.sharedPartition(), latest)
}

func (w *world) newShareMember(group string, index int) shareMember {
	return shareMember{membership: membership{id: fmt.Sprintf("AAAAAAAAAAAAAAAAAAA%dAA", index)}, connection: connection{port: w.broker.port},
		group: w.name(group), version: w.version(kmsg.ShareFetch), acquireMode: w.between(0, 1)}
}

func (w *world) setUpShares() {
	isolation := pick(w, "read_committed", "read_uncommitted")
	w.log.skipsAborted = isolation == "read_committed"
	w.configure(groupResource, "g", "share.auto.offset.reset=earliest", "share.isolation.level="+isolation)
	for i := range w.sharers {
		w.sharers[i] = w.newShareMember("g", i)
	}
	if w.oneIn(2) {
		w.growSharedTopic()
	}
}

// growSharedTopic compares where another group starts in partitions that are added to its topic.
func (w *world) growSharedTopic() {
	m := w.newShareMember("grown", 0)
	group := fields{"Groups": list{{"GroupID": m.group}}}
	joinUntil := func(partitions int) {
		await("the states of the share partitions", func() bool {
			w.ask(kmsg.ShareGroupHeartbeat, fields{"GroupID": m.group, "MemberID": m.id, "SubscribedTopicNames": w.names("a")})
			topics := w.ask(kmsg.DescribeShareGroupOffsets, group).(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics
			return len(topics) > 0 && len(topics[0].Partitions) >= partitions
		})
	}
	joinUntil(2)
	w.growTopic()
	joinUntil(3)
	w.do(kmsg.DescribeShareGroupOffsets, group)
	w.ask(kmsg.ShareGroupHeartbeat, fields{"GroupID": m.group, "MemberID": m.id, "MemberEpoch": leaving})
}

// produceForShares leaves no transaction open, so that a new record can always be fetched.
func (w *world) produceForShares() {
	p, to := w.producer(mostly(w, 4, 0, 2)), w.sharedPartition()
	w.enlist(p, to)
	if w.write(p, to, p.stamp(w.someBatch(), to)); p.transactionalID != nil {
		w.complete(p, p.identity().with(fields{"Commit": w.oneIn(2)}))
	}
}

func (w *world) shareHeartbeat() {
	m := &w.sharers[w.between(0, 1)]
	w.joinShareGroup(m)
	w.sendShareHeartbeat(m, mostly(w, 8, m.epoch, m.epoch-1, m.epoch+1, joining, leaving))
}

func (w *world) sendShareHeartbeat(m *shareMember, epoch int32) {
	f := fields{"GroupID": m.group, "MemberID": m.id, "MemberEpoch": epoch}
	if epoch == joining {
		f["SubscribedTopicNames"] = w.names("b")
	}
	w.learnEpoch(&m.membership, w.doAt(kmsg.ShareGroupHeartbeat, 1, f).(*kmsg.ShareGroupHeartbeatResponse).MemberEpoch)
}

func (w *world) joinShareGroup(m *shareMember) {
	if m.epoch > 0 {
		return
	}
	w.sendShareHeartbeat(m, joining)
	await("the state of the share partition", func() bool {
		response := w.ask(kmsg.DescribeShareGroupOffsets, fields{"Groups": list{{"GroupID": m.group}}})
		return len(response.(*kmsg.DescribeShareGroupOffsetsResponse).Groups[0].Topics) > 0
	})
	w.sendShareHeartbeat(m, m.epoch)
}

func (w *world) shareRequest() {
	m := &w.sharers[w.between(0, 1)]
	switch w.joinShareGroup(m); {
	case w.oneIn(30):
		w.doOn(&m.connection, kmsg.ShareAcknowledge, m.version, fields{"GroupID": m.group, "MemberID": m.id, "ShareSessionEpoch": m.sessionEpoch + 5})
	case w.oneIn(25):
		w.closeShareSession(m)
	case w.oneIn(4) || len(m.acquired) == 0:
		// With a new record there is something to acquire, so the answer does not depend on how long the broker waits.
		w.write(w.producer(0), w.sharedPartition(), w.someBatch())
		w.shareFetch(m, pick(w, 1, 3, 10, 500))
	case w.oneIn(15) && m.version >= 2:
		batches := list{{"FirstOffset": m.acquired[0], "LastOffset": m.acquired[0], "AcknowledgeTypes": []int{renew}}}
		w.inShareSession(m, kmsg.ShareAcknowledge, batches, fields{"IsRenewAck": !w.oneIn(8)})
	case w.oneIn(20):
		offset := pick(w, m.acquired[0], w.log.ends[w.sharedPartition()]+9)
		batches := list{{"FirstOffset": offset, "LastOffset": offset, "AcknowledgeTypes": pick(w, []int{}, []int{9}, []int{accept, accept})}}
		w.inShareSession(m, kmsg.ShareAcknowledge, batches, fields{})
	default:
		w.acknowledge(m, pick(w, 1, 3, 1000, 1000))
	}
}

func (w *world) inShareSession(m *shareMember, key kmsg.Key, acknowledgements list, f fields) kmsg.Response {
	f.with(fields{"GroupID": m.group, "MemberID": m.id, "ShareSessionEpoch": m.sessionEpoch,
		"Topics": w.sharedPartition().with(fields{"AcknowledgementBatches": acknowledgements})})
	m.sessionEpoch++
	return w.doOn(&m.connection, key, m.version, f)
}

func (w *world) shareFetch(m *shareMember, maxRecords int) {
	// Kafka may serve the fetch before a release takes effect.
	batches := w.acknowledgements(m, pick(w, 0, 3, 1000), accept, reject)
	response := w.inShareSession(m, kmsg.ShareFetch, batches, fields{"MaxWaitMillis": patience.Milliseconds() / 2, "MinBytes": 1, "MaxBytes": 1 << 20,
		"MaxRecords": maxRecords, "BatchSize": pick(w, 2, 500, 500), "ShareAcquireMode": m.acquireMode})
	for _, topic := range response.(*kmsg.ShareFetchResponse).Topics {
		for _, run := range topic.Partitions[0].AcquiredRecords {
			for offset := run.FirstOffset; offset <= run.LastOffset; offset++ {
				m.acquired = append(m.acquired, offset)
				if m.group == w.name("g") {
					w.log.isSettled[offset] = run.DeliveryCount == deliveryLimit
				}
			}
		}
	}
	slices.Sort(m.acquired)
}

// acquiredRecords returns what the application gets. A response may have more.
func acquiredRecords(p *kmsg.ShareFetchResponseTopicPartition) (records []record) {
	for _, b := range decodeBatches(p.Records) {
		for _, r := range b.records {
			for _, run := range p.AcquiredRecords {
				if !b.isControl() && !b.isCorrupt && run.FirstOffset <= r.offset && r.offset <= run.LastOffset {
					records = append(records, r)
				}
			}
		}
	}
	return records
}

func (w *world) acknowledge(m *shareMember, count int) {
	w.inShareSession(m, kmsg.ShareAcknowledge, w.acknowledgements(m, count, accept, accept, release, release, reject), fields{})
}

// acknowledgements settles the member's oldest records.
func (w *world) acknowledgements(m *shareMember, count int, choices ...int) (batches list) {
	for count = min(count, len(m.acquired)); count > 0; {
		run := 1
		for run < count && m.acquired[run] == m.acquired[0]+int64(run) {
			run++
		}
		types := make([]int, pick(w, 1, run))
		for i := range types {
			types[i] = pick(w, choices...)
		}
		for i, offset := range m.acquired[:run] {
			if m.group == w.name("g") && types[i%len(types)] != release {
				w.log.isSettled[offset] = true
			}
		}
		batches = append(batches, fields{"FirstOffset": m.acquired[0], "LastOffset": m.acquired[run-1], "AcknowledgeTypes": types})
		m.acquired, count = m.acquired[run:], count-run
	}
	return batches
}

// closeShareSession acknowledges all records first, because Kafka would release them only after its answer.
func (w *world) closeShareSession(m *shareMember) {
	if m.sessionEpoch > 0 {
		w.acknowledge(m, len(m.acquired))
		m.sessionEpoch = closingSession
		w.inShareSession(m, kmsg.ShareAcknowledge, nil, fields{})
		// Kafka drops its copy of the partition's state with the group's last connection, before it reads the second probe.
		m.endSession()
		w.offsetAt(w.sharedPartition(), latest)
		w.offsetAt(w.sharedPartition(), latest)
	}
}

func (w *world) describeShareOffsets() {
	// For a missing partition of an existing topic, Kafka retries for half a minute.
	topics := mostly(w, 2, w.sharedPartition().alone(), nil, partition{w.name(pick(w, "a", "none")), 0}.alone())
	w.do(kmsg.DescribeShareGroupOffsets, fields{"Groups": list{{"GroupID": w.someGroup(), "Topics": topics}}})
}

func (w *world) resetShareOffsets() {
	for i := range w.sharers {
		m := &w.sharers[i]
		if w.closeShareSession(m); !w.oneIn(6) {
			w.sendShareHeartbeat(m, leaving)
		}
	}
	switch p := w.sharedPartition(); w.between(0, 3) {
	case 0:
		w.do(kmsg.DeleteShareGroupOffsets, fields{"GroupID": w.someGroup(), "Topics": list{{"Topic": w.name(mostly(w, 4, "b", "a", "none"))}}})
	case 1:
		w.deleteGroup()
	default:
		// Kafka cannot fetch from the middle of an aborted batch, so the offset is in a new one.
		last := w.someBatch()
		w.write(w.producer(0), p, last)
		start := fields{"StartOffset": mostly(w, 4, w.log.ends[p]-int64(w.between(0, len(last.records))), 0)}
		target := mostly(w, 6, p, partition{p.topic, 7}, partition{w.name("none"), 0})
		w.do(kmsg.AlterShareGroupOffsets, fields{"GroupID": w.name("g"), "Topics": target.with(start)})
		if target.topic == p.topic && w.failedWith("UNKNOWN_TOPIC_OR_PARTITION") {
			w.log.hasRefusedReset = true
		}
	}
}
