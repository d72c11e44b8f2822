// Steps that remove records.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func (w *world) deleteRecords() {
	w.deleteRecordsOf(w.someTopics(2, func(p partition) fields { return fields{"Offset": mostly(w, 8, w.someOffset(p), latest)} }))
}

func (w *world) deleteRecordsOf(topics list) {
	for _, topic := range w.do(kmsg.DeleteRecords, fields{"TimeoutMillis": minute, "Topics": topics}).(*kmsg.DeleteRecordsResponse).Topics {
		for _, p := range topic.Partitions {
			if p.ErrorCode == 0 {
				w.log.starts[partition{topic.Topic, p.Partition}] = p.LowWatermark
			}
		}
	}
}

// setUpCleanup dates records into the future. Segments roll by timestamps, so the markers, which have the real time, roll none.
func (w *world) setUpCleanup() {
	w.log.age = -day
	w.configure(topicResource, "b", "message.timestamp.after.max.ms=9000000000000")
	w.configure(topicResource, "a", "message.timestamp.after.max.ms=9000000000000", fmt.Sprint("segment.ms=", 12*hour),
		"min.cleanable.dirty.ratio=0")
	w.rollSegments()
}

// rollSegments ends all transactions and starts new segments in topic a. The old ones end with two records of the same key.
func (w *world) rollSegments() {
	for _, p := range []*producer{w.producer(2), w.producer(3)} {
		w.initProducer(p, fields{})
	}
	w.rollSegmentsInTransactions()
}

// rollSegmentsInTransactions leaves the transactions open, so the cleaner must stop before them.
func (w *world) rollSegmentsInTransactions() {
	for _, leap := range []int64{0, 0, day} {
		w.log.age -= leap
		for _, to := range w.partitions()[:2] {
			w.write(w.producer(0), to, newBatch(record{timestamp: w.someTimestamp(), key: []byte("last"), value: []byte{}}))
		}
	}
}

func (w *world) compact() {
	w.rollSegments()
	w.configure(topicResource, "a", "cleanup.policy=compact")
	for _, p := range w.partitions()[:2] {
		await("the cleaner", func() bool { return w.isCompacted(p) })
		w.compareRecords(p)
	}
	w.configure(topicResource, "a", "cleanup.policy=delete")
}

// isCompacted tells whether the cleaner has reached the last records that rollSegments wrote.
func (w *world) isCompacted(p partition) bool { return len(w.consume(p, w.log.ends[p]-3)) == 2 }

// setUpPruning leaves the cleaner on, so it runs whenever a step rolls a segment.
func (w *world) setUpPruning() {
	w.setUpCleanup()
	w.configure(topicResource, "a", "cleanup.policy=compact,delete")
	w.prune()
}

// prune deletes records while the cleaner works, which must leave the same records in any order.
func (w *world) prune() {
	if w.oneIn(2) {
		w.rollSegmentsInTransactions()
		for range w.between(0, 8) {
			pick(w, (*world).produce, (*world).produce, (*world).endTransaction, (*world).deleteRecords)(w)
		}
	}
	w.rollSegments()

	for _, p := range w.partitions()[:2] {
		start := w.log.starts[p]
		target := int64(w.between(int(start), int(w.log.ends[p]-3)))
		await("the cleaner", func() bool {
			start += (target - start + 3) / 4
			w.ask(kmsg.DeleteRecords, fields{"TimeoutMillis": minute, "Topics": p.with(fields{"Offset": start})})
			return w.isCompacted(p)
		})
		w.deleteRecordsOf(p.with(fields{"Offset": target}))
		w.compareRecords(p)
	}
}

// expireRecords deletes the closed segments of topic a by size, and those of a new topic by time.
func (w *world) expireRecords() {
	w.rollSegments()
	w.configure(topicResource, "a", "retention.bytes=1")
	for _, p := range w.partitions()[:2] {
		w.awaitLogStart(p, w.log.ends[p]-1)
	}
	w.configure(topicResource, "a", "retention.bytes=-1")

	name, keptDays := fmt.Sprint("aged", len(w.topicIDs)), w.between(0, 3)
	w.createTopic(name, 1, fmt.Sprint("segment.ms=", 12*hour))
	w.awaitMetadata()
	aged := partition{w.name(name), 0}
	for days := int64(4); days > 0; days-- {
		w.write(w.producer(0), aged, newBatch(record{timestamp: w.began - days*day}))
	}
	w.configure(topicResource, name, fmt.Sprint("retention.ms=", keptDays*day+12*hour))
	w.awaitLogStart(aged, int64(4-keptDays))
}

func (w *world) awaitLogStart(p partition, start int64) {
	await("retention", func() bool { return w.offsetAt(p, earliest) >= start })
	w.log.starts[p] = start
	w.compareRecords(p)
}
