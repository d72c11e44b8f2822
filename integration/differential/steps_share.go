// Members of a share group. They read a topic with one partition, for which there is only one assignment.

package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Types of acknowledgements.
const gap, accept, release, reject, renew = 0, 1, 2, 3, 4

const closingSession, deliveryLimit = -1, 5

type shareMember struct {
	membership
	connection
	group        string
	partition    partition
	version      int
	acquireMode  int
	sessionEpoch int
	acquired     []int64
}

type groupOffset struct {
	group  string
	offset int64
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
func (w *world) nextUnsettledRecord(group string, p partition, offset int64) int64 {
	for _, r := range w.consume(p, offset) {
		if !w.log.isSettled[groupOffset{group, r.offset}] {
			return r.offset
		}
	}
	return w.offsetAt(p, latest)
}

func (w *world) newShareMember(group string, index int) shareMember {
	return shareMember{id: fmt.Sprintf("AAAAAAAAAAAAAAAAAAA%dAA", index), port: w.broker.port,
		group: w.name(group), partition: w.sharedPartition(), version: w.version(kmsg.ShareFetch), acquireMode: w.between(0, 1)}
}

// newShareGroup returns a member of a group that starts at this offset.
func (w *world) newShareGroup(group string, p partition, offset int64) shareMember {
	m := w.newShareMember(group, 0)
	m.partition = p
	w.do(kmsg.AlterShareGroupOffsets, fields{"GroupID": m.group, "Topics": p.with(fields{"StartOffset": offset})})
	return m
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
		w.inShareSession(m, kmsg.ShareAcknowledge, nil, fields{"ShareSessionEpoch": m.sessionEpoch + 5, "Topics": nil})
	case w.oneIn(25):
		w.closeShareSession(m)
	case w.oneIn(4) || len(m.acquired) == 0:
		// With a new record there is something to acquire, so the answer does not depend on how long the broker waits.
		w.write(w.producer(0), w.sharedPartition(), w.someBatch())
		w.shareFetch(m, pick(w, 1, 3, 10, 500))
	case w.oneIn(15) && m.version >= 2:
		batches := list{acknowledgement(m.acquired[0], m.acquired[0], renew)}
		w.inShareSession(m, kmsg.ShareAcknowledge, batches, fields{"IsRenewAck": !w.oneIn(8)})
	case w.oneIn(20):
		offset := pick(w, m.acquired[0], w.log.ends[w.sharedPartition()]+9)
		batches := list{acknowledgement(offset, offset, pick(w, []int{}, []int{9}, []int{accept, accept})...)}
		w.inShareSession(m, kmsg.ShareAcknowledge, batches, fields{})
	default:
		w.acknowledge(m, pick(w, 1, 3, 1000, 1000))
	}
}

// inShareSession sends the session's next request, with the given fields in place of the usual ones, and learns what it has changed.
func (w *world) inShareSession(m *shareMember, key kmsg.Key, acknowledgements list, changes fields) kmsg.Response {
	if w.user.exists && m.socket == nil {
		m.port = w.user.port
		w.logIn(&m.connection, 2, w.name("u"), saltedPassword)
	}
	f := fields{"GroupID": m.group, "MemberID": m.id, "ShareSessionEpoch": m.sessionEpoch,
		"Topics": m.partition.with(fields{"AcknowledgementBatches": acknowledgements})}.with(changes)
	response := w.doOn(&m.connection, key, m.version, f)

	answer := &w.last().answer
	// Both brokers count a request that fails after the checks of the session.
	if code := answer.child("ErrorCode").value; code != noError && code != "UNKNOWN_SERVER_ERROR" {
		return response
	}
	m.sessionEpoch = f["ShareSessionEpoch"].(int) + 1

	topic := answer.child("Topics").child("[" + w.alias("id", w.topicID(m.partition.topic)) + "]")
	if topic.value == present && len(topic.errors()) == 0 {
		w.learnAcknowledged(m, acknowledgements)
	}
	return response
}

func (w *world) learnAcknowledged(m *shareMember, acknowledgements list) {
	for _, b := range acknowledgements {
		first, last, types := b["FirstOffset"].(int64), b["LastOffset"].(int64), b["AcknowledgeTypes"].([]int)
		drop(&m.acquired, func(offset int64) bool {
			if offset < first || offset > last {
				return false
			}
			kind := types[int(offset-first)%len(types)]
			if kind != release && kind != renew {
				w.log.isSettled[groupOffset{m.group, offset}] = true
			}
			return kind != renew
		})
	}
}

func (w *world) shareFetch(m *shareMember, maxRecords int) {
	w.sendShareFetch(m, w.someAcknowledgements(m), fields{"MaxRecords": maxRecords})
}

// someAcknowledgements are valid ones for a fetch. They release nothing, because Kafka may serve the fetch before that takes effect.
func (w *world) someAcknowledgements(m *shareMember) list {
	if batches := w.acknowledgements(m, pick(w, 0, 3, 1000), accept, reject); m.sessionEpoch != 0 {
		return batches
	}
	return nil
}

func (w *world) sendShareFetch(m *shareMember, acknowledgements list, changes fields) {
	f := fields{"MaxWaitMillis": patience.Milliseconds() / 2, "MinBytes": 1, "MaxBytes": 1 << 20, "MaxRecords": 500,
		"BatchSize": pick(w, 2, 500, 500), "ShareAcquireMode": m.acquireMode}.with(changes)
	for _, topic := range w.inShareSession(m, kmsg.ShareFetch, acknowledgements, f).(*kmsg.ShareFetchResponse).Topics {
		for _, run := range topic.Partitions[0].AcquiredRecords {
			for offset := run.FirstOffset; offset <= run.LastOffset; offset++ {
				m.acquired = append(m.acquired, offset)
				w.log.isSettled[groupOffset{m.group, offset}] = run.DeliveryCount == deliveryLimit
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

func acknowledgement(first, last int64, types ...int) fields {
	return fields{"FirstOffset": first, "LastOffset": last, "AcknowledgeTypes": types}
}

// acknowledgements returns those for the member's oldest records.
func (w *world) acknowledgements(m *shareMember, count int, choices ...int) (batches list) {
	for offsets := m.acquired[:min(count, len(m.acquired))]; len(offsets) > 0; {
		run := 1
		for run < len(offsets) && offsets[run] == offsets[0]+int64(run) {
			run++
		}
		types := make([]int, pick(w, 1, run))
		for i := range types {
			types[i] = pick(w, choices...)
		}
		batches = append(batches, acknowledgement(offsets[0], offsets[run-1], types...))
		offsets = offsets[run:]
	}
	return batches
}

// closeShareSession acknowledges all records first, because Kafka would release them only after its answer.
func (w *world) closeShareSession(m *shareMember) {
	if m.sessionEpoch > 0 {
		w.acknowledge(m, len(m.acquired))
		w.inShareSession(m, kmsg.ShareAcknowledge, nil, fields{"ShareSessionEpoch": closingSession})
		w.disconnectSharer(m)
	}
}

func (w *world) disconnectSharer(m *shareMember) {
	// Kafka drops its copy of the partition's state with the group's last connection, before it reads the second probe.
	m.endSession()
	w.offsetAt(m.partition, latest)
	w.offsetAt(m.partition, latest)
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
