// Steps with batches that exceed klamm's limit for a response, and with clients that stop reading. The brokers may divide the records
// among responses differently, so these steps check rules and compare all that a consumer got.

package main

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const megabyte = 1 << 20

const largestBatch = 20 * megabyte

// A partition with unread records must advance within this many fetches. Without a session klamm gives out turns by a hash, so a
// partition can lose several in a row.
const fetchesPerAdvance = 40

// A copy of the records for each stalled client would take at least twice the allowed memory.
const stalledClients, allowedMemoryGrowth = 40, 200 * megabyte

func (w *world) setUpLargeBatches() {
	for _, topic := range []string{"a", "b"} {
		w.configure(topicResource, topic, fmt.Sprint("max.message.bytes=", largestBatch+megabyte))
	}
}

// largeBatch has values of about this size in all, which no codec can shrink.
func (w *world) largeBatch(size int) *batch {
	var seed [32]byte
	binary.BigEndian.PutUint64(seed[:], w.random.Uint64())
	noise := rand.NewChaCha8(seed)

	records := make([]record, pick(w, 1, 1, 30))
	for i := range records {
		records[i] = record{timestamp: w.someTimestamp(), value: make([]byte, size/len(records))}
		noise.Read(records[i].value)
	}
	return newBatch(records...)
}

// A logReader is a consumer that always asks for its partitions in the same order.
type logReader struct {
	connection
	positions             []*position
	session               fetchSession
	bytes, partitionBytes int
}

type position struct {
	partition
	offset int64
	// The fetches in a row that have passed over unread records.
	waited  int
	batches []node
}

// newLogReader starts at the end of the partitions. Without a session, Kafka serves all of them only if the limits leave room for any
// batch, so only a reader with a session may have small ones.
func (w *world) newLogReader(partitions ...partition) *logReader {
	r := &logReader{port: w.broker.port, bytes: 50 * megabyte, partitionBytes: largestBatch + megabyte,
		session: fetchSession{epoch: closingSession, version: w.versionIn(kmsg.Fetch, 10, newest), isolation: w.between(0, 1)}}
	if w.oneIn(3) {
		r.session.epoch = 0
		r.bytes = pick(w, r.bytes, megabyte)
		r.partitionBytes = pick(w, r.partitionBytes, megabyte)
	}

	for _, p := range partitions {
		r.positions = append(r.positions, &position{partition: p, offset: w.log.ends[p]})
	}
	return r
}

func (w *world) nextFetch(r *logReader) kmsg.Request {
	var topics list
	for _, at := range r.positions {
		topics = append(topics, at.with(fields{"FetchOffset": at.offset, "PartitionMaxBytes": r.partitionBytes})...)
	}
	return w.build(kmsg.Fetch, r.session.version, fields{"SessionID": r.session.id, "SessionEpoch": r.session.epoch,
		"IsolationLevel": r.session.isolation, "MaxBytes": r.bytes, "MinBytes": 1, "MaxWaitMillis": 500, "Topics": topics})
}

// poll fetches once, and checks that no partition starves.
func (w *world) poll(r *logReader) {
	response, isAnswered := r.call(w.nextFetch(r)).(*kmsg.FetchResponse)
	if !isAnswered {
		panic("a consumer that reads its responses got none")
	}
	if r.session.epoch != closingSession {
		r.session.id = int(response.SessionID)
		r.session.epoch++
	}

	for _, at := range r.positions {
		before := at.offset
		w.advance(at, w.fetchedFrom(at.partition, response))
		if at.offset > before || at.offset >= w.log.ends[at.partition] {
			at.waited = 0
		} else if at.waited++; at.waited == fetchesPerAdvance {
			panic(fmt.Sprintf("a partition with unread records did not advance in %d fetches", at.waited))
		}
	}
}

// fetchedFrom returns the partition's records in a response, which must have no error.
func (w *world) fetchedFrom(p partition, response *kmsg.FetchResponse) []byte {
	code := response.ErrorCode
	var records []byte
	for _, topic := range response.Topics {
		for _, fetched := range topic.Partitions {
			if fetched.Partition == p.index && (topic.Topic == p.topic || topic.TopicID == w.topicID(p.topic)) {
				code, records = fetched.ErrorCode, fetched.RecordBatches
			}
		}
	}
	if code != 0 {
		panic("a consumer got " + errorName(code))
	}
	return records
}

func (w *world) advance(at *position, records []byte) {
	for _, b := range decodeBatches(records) {
		summary := fmt.Sprintf("offset %d %s corrupt=%v", b.FirstOffset, w.digest(b.records), b.isCorrupt)
		at.batches = append(at.batches, leaf(fmt.Sprint("[", len(at.batches), "]"), summary))
		at.offset = b.lastOffset() + 1
	}
}

// finishReading reads to the end of all partitions, and has everything that the reader got compared.
func (w *world) finishReading(r *logReader) {
	for _, at := range r.positions {
		for at.offset < w.log.ends[at.partition] {
			w.poll(r)
		}
		w.observe(allRecords, at.batches...)
	}
}

func (w *world) closeLogReader(r *logReader) {
	if r.session.id != 0 {
		w.ask(kmsg.Fetch, fields{"SessionID": r.session.id, "SessionEpoch": closingSession})
	}
	r.close()
}

// readLargeBatches writes large batches to some partitions of a consumer, while one or two have a new small one for each fetch.
func (w *world) readLargeBatches() {
	partitions := w.partitions()
	w.random.Shuffle(len(partitions), func(i, j int) { partitions[i], partitions[j] = partitions[j], partitions[i] })
	r := w.newLogReader(partitions...)
	defer w.closeLogReader(r)

	for _, to := range partitions[w.between(1, 2):] {
		p := w.producer(w.between(0, 1))
		b := p.stamp(w.largeBatch(w.between(megabyte, largestBatch)), to)
		b.Attributes |= mostly[int16](w, 4, 0, snappyCodec, lz4Codec)
		offset := w.log.ends[to]
		w.write(p, to, b)
		// Both brokers answer this with just the batch.
		w.do(kmsg.Fetch, fields{"MaxBytes": pick(w, 1, 50*megabyte), "Topics": to.with(fields{"FetchOffset": offset, "PartitionMaxBytes": megabyte})})
	}

	busy := pick(w, partitions[:1], partitions[:2], partitions[:2], partitions[1:])
	for range fetchesPerAdvance {
		for _, to := range busy {
			w.write(w.producer(0), to, w.someBatch())
		}
		w.poll(r)
	}
	w.finishReading(r)
}

// stallClients lets many clients ask for new records without reading the responses. That must neither take much of klamm's memory, nor
// stop a consumer of another topic. Then all but one disconnect, and that one must get its records.
func (w *world) stallClients() {
	full, other := w.partitions()[0], w.partitions()[2]
	survivor := w.newLogReader(full)
	defer w.closeLogReader(survivor)
	bystander := w.newLogReader(other)
	defer w.closeLogReader(bystander)

	var offsets []int64
	// Mostly one batch, the hardest case. It takes several tries, because a batch that is flushed at once needs no memory.
	count := mostly(w, 4, 1, 2, 20)
	for range count {
		offsets = append(offsets, w.log.ends[full])
		w.write(w.producer(0), full, w.largeBatch(largestBatch/count))
	}

	clients := make([]connection, stalledClients)
	disconnect := func() {
		for i := range clients {
			clients[i].close()
		}
	}
	defer disconnect()
	requests := w.requestsForStalling(full, offsets)
	survivor.session.epoch = closingSession
	unread := w.nextFetch(survivor)

	before := w.broker.residentBytes()
	for i := range clients {
		clients[i].port = w.broker.port
		clients[i].send(requests[i])
	}
	survivor.send(unread)

	// A broker may hold responses back, so no fact shows that it has taken up all requests. It has had a turn for each after these rounds.
	for range stalledClients {
		w.write(w.producer(0), other, w.someBatch())
		w.poll(bystander)
		if now := w.broker.residentBytes(); !w.broker.isKafka() && now-before > allowedMemoryGrowth {
			panic(fmt.Sprintf("stalled clients raised the resident memory from %d to %d MB", before/megabyte, now/megabyte))
		}
	}
	w.finishReading(bystander)

	disconnect()
	// The broker may have closed the connection, and then the reader asks again.
	if response, isAnswered := survivor.receive(unread).(*kmsg.FetchResponse); isAnswered {
		w.advance(survivor.positions[0], w.fetchedFrom(full, response))
	}
	w.finishReading(survivor)
}

// requestsForStalling returns a request for each stalled client. They are consumers, or members of share groups of their own.
func (w *world) requestsForStalling(p partition, offsets []int64) []kmsg.Request {
	requests := make([]kmsg.Request, stalledClients)
	areSharing := w.oneIn(3) && kafkaRelease() >= "4.2"
	for i := range requests {
		offset := pick(w, offsets...)
		f := fields{"MinBytes": 1, "MaxBytes": 50 * megabyte, "MaxWaitMillis": minute}
		if areSharing {
			m := w.newShareGroup(fmt.Sprint("stalled", offsets[0], "-", i), p, offset)
			f.with(fields{"GroupID": m.group, "MemberID": m.id, "MaxRecords": 500, "BatchSize": 500, "Topics": p.with(fields{})})
			requests[i] = w.build(kmsg.ShareFetch, m.version, f)
		} else {
			f["Topics"] = p.with(fields{"FetchOffset": offset, "PartitionMaxBytes": pick(w, megabyte, largestBatch)})
			requests[i] = w.build(kmsg.Fetch, w.version(kmsg.Fetch), f)
		}
	}
	return requests
}
