// Steps that read logs.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special timestamps of ListOffsets.
const latest, earliest, largestTimestamp = -1, -2, -3

const allRecords = "All records of a partition"

type fetchSession struct{ id, epoch, version, isolation int }

func (w *world) someOffset(p partition) int64 {
	end := w.log.ends[p]
	return mostly(w, 5, max(0, end-int64(w.between(0, 25))), end, end, end+1, end+100, end/2, w.log.starts[p], -2)
}

// someLeaderEpoch returns none after a restart, where the brokers count differently.
func (w *world) someLeaderEpoch(oneIn int) int {
	if epoch := mostly(w, oneIn, -1, 0, 0, 1); !w.hasRestarted {
		return epoch
	}
	return -1
}

func (w *world) someByteLimit(oneIn int) int {
	if w.log.isRecompressed {
		return mostly(w, oneIn, 5<<20, 0, 1)
	}
	return mostly(w, oneIn, 5<<20, 0, 1, 200, 1000, 9000)
}

func (w *world) fetch() {
	topics := w.someTopics(3, func(p partition) fields {
		return fields{"FetchOffset": w.someOffset(p), "PartitionMaxBytes": min(1<<20, w.someByteLimit(3)),
			"CurrentLeaderEpoch": w.someLeaderEpoch(10), "LastFetchedEpoch": w.someLeaderEpoch(15)}
	})
	w.do(kmsg.Fetch, fields{"MaxBytes": w.someByteLimit(6), "IsolationLevel": w.between(0, 1), "Topics": topics,
		"MaxWaitMillis": mostly(w, 8, 0, 20), "MinBytes": pick(w, 0, 1, 1<<20)})
}

// wakeFetch writes to a partition for which a Fetch waits. Its answer must neither come before the write nor wait for the timeout.
func (w *world) wakeFetch() {
	p, c := pick(w, w.partitions()...), connection{port: w.broker.port}
	defer c.close()
	request := w.build(kmsg.Fetch, w.version(kmsg.Fetch), fields{"MaxWaitMillis": hour, "MinBytes": 1, "IsolationLevel": w.between(0, 1),
		"Topics": p.with(fields{"FetchOffset": w.log.ends[p], "PartitionMaxBytes": 1 << 20})})
	// The requests around it keep the write from overtaking the Fetch.
	c.call(kmsg.NewPtrApiVersionsRequest())
	c.send(request)
	w.offsetAt(p, latest)
	w.write(w.producer(0), p, newBatch(record{timestamp: w.began - w.log.age}))
	w.record(request, c.receive(request))
}

func (e *exchange) measure(response *kmsg.FetchResponse) {
	const offsetAndLength = 12
	wholeBytes := 0
	for _, topic := range response.Topics {
		for _, p := range topic.Partitions {
			if e.passedOverAt == 0 && len(p.RecordBatches) == 0 && e.asksBelow(topic, p.Partition, p.HighWatermark) {
				e.passedOverAt = e.fetchedBytes
			}
			e.fetchedBytes += len(p.RecordBatches)
			for _, b := range decodeBatches(p.RecordBatches) {
				wholeBytes += offsetAndLength + int(b.Length)
			}
		}
	}
	e.hasPartialBatch = wholeBytes < e.fetchedBytes
}

func (e *exchange) asksBelow(topic kmsg.FetchResponseTopic, index int32, end int64) bool {
	for _, asked := range e.request.(*kmsg.FetchRequest).Topics {
		isSame := topic.Topic != "" && asked.Topic == topic.Topic || topic.Topic == "" && asked.TopicID == topic.TopicID
		for _, p := range asked.Partitions {
			if isSame && p.Partition == index && p.FetchOffset < end {
				return true
			}
		}
	}
	return false
}

func (w *world) fetchInSession() {
	s := &w.session
	if version, isolation := w.versionIn(kmsg.Fetch, 7, newest), w.between(0, 1); w.oneIn(25) || s.id == 0 {
		*s = fetchSession{s.id, 0, version, isolation}
	}
	f := fields{"SessionID": s.id, "SessionEpoch": mostly(w, 30, s.epoch, s.epoch+1, -1), "IsolationLevel": s.isolation}
	if w.oneIn(2) || s.epoch == 0 {
		f["Topics"] = w.someTopics(3, func(p partition) fields {
			return fields{"FetchOffset": pick(w, w.log.ends[p], w.someOffset(p)), "PartitionMaxBytes": 1 << 20}
		})
	} else if w.oneIn(5) {
		f["ForgottenTopics"] = w.someTopics(1, nil)
	}
	if response := w.doAt(kmsg.Fetch, s.version, f).(*kmsg.FetchResponse); response.ErrorCode == 0 {
		s.id, s.epoch = int(response.SessionID), s.epoch+1
	} else {
		w.closeFetchSession()
	}
}

func (w *world) closeFetchSession() {
	if w.session.id != 0 {
		w.ask(kmsg.Fetch, fields{"SessionID": w.session.id, "SessionEpoch": -1})
		w.session.id = 0
	}
}

func (w *world) offsetAt(p partition, timestamp int64) int64 {
	response := w.ask(kmsg.ListOffsets, fields{"Topics": p.with(fields{"Timestamp": timestamp})})
	return response.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0].Offset
}

// consume returns the records that a read_committed consumer gets from this offset on.
func (w *world) consume(p partition, offset int64) (records []record) {
	for {
		response := w.ask(kmsg.Fetch, fields{"IsolationLevel": 1, "Topics": p.with(fields{"FetchOffset": offset, "PartitionMaxBytes": 1 << 20})})
		fetched := response.(*kmsg.FetchResponse).Topics[0].Partitions[0]
		batches := decodeBatches(fetched.RecordBatches)
		if len(batches) == 0 {
			return records
		}
		for i, isAborted := range abortedBatches(batches, fetched.AbortedTransactions) {
			if batches[i].isCorrupt {
				panic("a stored batch is corrupt")
			}
			for _, r := range batches[i].records {
				if !isAborted && !batches[i].isControl() && r.offset >= offset {
					records = append(records, r)
				}
			}
		}
		offset = batches[len(batches)-1].lastOffset() + 1
	}
}

// compareRecords leaves out markers, empty batches and the extent of single responses, which depend on the passes of a cleaner.
func (w *world) compareRecords(p partition) {
	start := w.offsetAt(p, earliest)
	facts := []node{leaf("LogStartOffset", start)}
	for i, r := range w.consume(p, start) {
		facts = append(facts, leaf(fmt.Sprint("[", i, "]"), fmt.Sprint("offset ", r.offset, " ", w.digest([]record{r}))))
	}
	w.observe(allRecords, facts...)
}

// compareLaterRecords starts anywhere in a log, such as within an aborted transaction.
func (w *world) compareLaterRecords() {
	p := pick(w, w.partitions()...)
	w.observe(allRecords, leaf("Digest", w.digest(w.consume(p, w.someOffset(p)))))
}

func (w *world) describeProducers() {
	w.do(kmsg.DescribeProducers, fields{"Topics": w.someTopics(2, nil)})
}

func (w *world) listOffsets() {
	special := pick[int64](w, 0, 0, 0, 0, 0, latest, latest, earliest, largestTimestamp, largestTimestamp, -4, -5, -6, -7)
	version := w.version(kmsg.ListOffsets)
	if version == 0 {
		// For a time, Kafka answers with the boundaries of its segments.
		special = pick[int64](w, latest, earliest)
	}
	w.doAt(kmsg.ListOffsets, version, fields{"IsolationLevel": w.between(0, 1), "Topics": w.someTopics(2, func(partition) fields {
		timestamp := special
		if special == 0 {
			timestamp = max(0, w.log.timestamps[w.between(0, len(w.log.timestamps)-1)]+pick[int64](w, 0, 1))
		}
		return fields{"Timestamp": timestamp, "CurrentLeaderEpoch": w.someLeaderEpoch(15)}
	})})
}

func (w *world) describeLog() {
	switch w.between(0, 3) {
	case 0:
		w.do(kmsg.OffsetForLeaderEpoch, fields{"ReplicaID": -1, "Topics": w.someTopics(2, func(partition) fields {
			return fields{"LeaderEpoch": w.someLeaderEpoch(1), "CurrentLeaderEpoch": w.someLeaderEpoch(2)}
		})})
	case 1:
		w.do(kmsg.DescribeLogDirs, fields{"Topics": w.someTopics(2, nil)})
	default:
		w.describeProducers()
	}
}
