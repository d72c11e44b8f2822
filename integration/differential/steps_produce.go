// Steps that write records.

package main

import (
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

type logState struct {
	starts, ends map[partition]int64
	// Base offsets of acknowledged batches, by partition, producer, epoch and sequence numbers.
	acknowledged map[string]string
	// The next sequence number by partition, producer and epoch; -1 after a refusal.
	expected map[string]int32
	// Records get timestamps from this many milliseconds before the sequence began.
	age        int64
	timestamps []int64
	// The brokers may have compressed batches themselves, to different sizes.
	isRecompressed bool
	// The share group skips records of aborted transactions.
	skipsAborted bool
	// Records that a share group gets no more.
	isSettled map[groupOffset]bool
	// The share group was asked to reset a missing partition of its topic.
	hasRefusedReset bool
}

func newLogState() logState {
	return logState{starts: map[partition]int64{}, ends: map[partition]int64{}, acknowledged: map[string]string{},
		expected: map[string]int32{}, isSettled: map[groupOffset]bool{}, age: 5 * minute, timestamps: []int64{0}}
}

func (w *world) someTimestamp() int64 {
	timestamp := w.began - w.log.age + int64(3*len(w.log.timestamps)-w.between(0, 50))
	if w.profile.hasOddBatches {
		timestamp = mostly(w, 50, timestamp, -1, -5, 0, 1000, w.began+59*minute, w.began+day, w.began*1000)
	}
	w.log.timestamps = append(w.log.timestamps, timestamp)
	return timestamp
}

func (w *world) someBatch() *batch {
	records := make([]record, pick(w, 1, 1, 2, 3, 5, 12))
	for i := range records {
		size, key := w.between(0, 60), fmt.Append(nil, "k", w.between(0, pick(w, 5, 60)))
		if w.profile.hasOddBatches {
			size, key = mostly(w, 40, size, 1000, 4096, 8200, 20000), mostly(w, 40, key, nil, []byte{})
		}
		value := make([]byte, size)
		for at := range size / 2 {
			value[at] = byte(w.random.Uint32())
		}
		records[i] = record{timestamp: w.someTimestamp(), key: key, value: mostly(w, 8, value, nil)}
		if w.oneIn(5) {
			records[i].headers = []kmsg.Header{{Key: pick(w, "h", "", "ü"), Value: pick(w, nil, []byte{}, []byte("v"))}, {Key: "h"}}
		}
	}
	return newBatch(records...)
}

var malformations = []func(*batch){
	func(b *batch) { b.isCorrupt = true },
	func(b *batch) { b.MaxTimestamp = -1 },
	func(b *batch) { b.MaxTimestamp += 9 },
	func(b *batch) { b.FirstOffset = 3 },
	func(b *batch) { b.LastOffsetDelta++ },
	func(b *batch) { b.PartitionLeaderEpoch = 7 },
	func(b *batch) { b.Attributes &^= transactionalBit },
	func(b *batch) { b.Attributes |= appendTimeBit },
}

func (w *world) produce() {
	p, to, b := w.producer(w.between(0, 3)), w.somePartition(), w.someBatch()
	if !w.oneIn(15) {
		w.enlist(p, to)
	}
	p.stamp(b, to)
	b.Attributes |= mostly[int16](w, 4, 0, gzipCodec, snappyCodec, lz4Codec, zstdCodec)
	switch sent := p.sent[to]; {
	case w.oneIn(10) && len(sent) > 0:
		w.sendBatch(p, to, pick(w, sent[max(0, len(sent)-7):]...))
		w.last().isRetry = true
		return
	case w.oneIn(20) && p.id >= 0:
		b.FirstSequence = pick(w, b.FirstSequence+1, 0, b.FirstSequence/2, math.MaxInt32-1) & math.MaxInt32
	case w.oneIn(15) && w.profile.hasOddBatches && !w.log.isRecompressed:
		pick(w, malformations...)(b)
	case p.id >= 0:
		b.ProducerEpoch = w.someEpoch(p)
	}
	w.write(p, to, b)
}

// write sends a new batch, and keeps track of the producer's sequence numbers.
func (w *world) write(p *producer, to partition, b *batch) {
	encoded := b.encode()
	// A lower offset is that of an earlier batch with the same sequence numbers.
	if offset := w.sendBatch(p, to, encoded); w.succeeded() && offset >= w.log.ends[to] {
		w.log.ends[to] = offset + int64(b.NumRecords)
		if b.ProducerEpoch > p.epoch && p.transactionalID == nil {
			p.begin(p.id, b.ProducerEpoch)
		}
		p.sequences[to], p.sent[to] = (b.FirstSequence+b.NumRecords)&math.MaxInt32, append(p.sent[to], encoded)
	}
}

func (w *world) sendBatch(p *producer, to partition, encoded []byte) (baseOffset int64) {
	version := w.version(kmsg.Produce)
	if p.transactionalID != nil {
		version = w.transactionVersion(p, kmsg.Produce)
	}
	request := w.build(kmsg.Produce, version,
		fields{"TransactionID": p.transactionalID, "Acks": mostly(w, 10, -1, 1), "TimeoutMillis": minute, "Topics": to.with(fields{"Records": encoded})})
	response := w.client().call(request)
	var header kmsg.RecordBatch
	must(header.ReadFrom(encoded))
	r, isAnswered := response.(*kmsg.ProduceResponse)
	writer := fmt.Sprint(w.topicID(to.topic), to.index, header.ProducerID, header.ProducerEpoch)
	isOutOfOrder := p.id >= 0 && header.FirstSequence != w.log.expected[writer]
	isDeferred := isAnswered && !w.broker.isKafka() && isOutOfOrder && r.Topics[0].Partitions[0].ErrorCode == kerr.NotLeaderForPartition.Code
	if isDeferred {
		response = w.client().call(request)
	}
	baseOffset = w.record(request, response).(*kmsg.ProduceResponse).Topics[0].Partitions[0].BaseOffset
	identity := fmt.Sprintln(writer, header.FirstSequence, header.NumRecords)
	w.last().earlierOffset, w.last().wasDeferred = w.log.acknowledged[identity], isDeferred
	if w.log.expected[writer] = -1; w.succeeded() {
		w.log.expected[writer] = header.FirstSequence + header.NumRecords
		w.log.acknowledged[identity] = fmt.Sprint(baseOffset)
	}
	return baseOffset
}

// pipeline sends writes and reads in one packet. Each must see all before it, and none after it.
func (w *world) pipeline() {
	var requests []kmsg.Request
	add := func(key kmsg.Key, f fields) {
		requests = append(requests, w.build(key, w.versionIn(key, 1, newest), f))
	}
	p := pick(w, w.partitions()...)
	for range w.between(2, 8) {
		switch w.between(0, 7) {
		case 0:
			add(kmsg.ListOffsets, fields{"Topics": p.with(fields{"Timestamp": latest})})
		case 1:
			add(kmsg.Fetch, fields{"Topics": p.with(fields{"FetchOffset": w.log.ends[p], "PartitionMaxBytes": 1 << 20})})
		case 2:
			valid := newBatch(record{timestamp: w.began - 1000, key: []byte("k")})
			add(kmsg.Produce, fields{"Acks": 0, "Topics": p.with(fields{"Records": valid.encode()})})
		default:
			topics := w.someTopics(3, func(partition) fields { return fields{"Records": w.someBatch().encode()} })
			add(kmsg.Produce, fields{"Acks": mostly(w, 20, pick(w, 1, -1), 2), "TimeoutMillis": minute, "Topics": topics})
		}
	}
	w.admin.send(requests...)
	for _, request := range requests {
		w.record(request, w.admin.receive(request))
	}
	for _, p := range w.partitions() {
		w.log.ends[p] = w.offsetAt(p, latest)
	}
}

func (w *world) configureLog() {
	if w.oneIn(5) {
		w.log.isRecompressed = true
		codec := pick(w, "gzip", "zstd", "lz4", "snappy", "uncompressed", "producer")
		w.configure(topicResource, "a", "compression.type="+codec, "max.message.bytes=1048588")
		return
	}
	// No segment rolls, so the policy only decides which requests are valid.
	settings := []string{"message.timestamp.type=LogAppendTime", "message.timestamp.type=CreateTime", "cleanup.policy=delete",
		"cleanup.policy=compact", "min.insync.replicas=2", "message.timestamp.before.max.ms=86400000", "flush.messages=1"}
	if !w.log.isRecompressed {
		settings = append(settings, "max.message.bytes=3000")
	}
	w.configure(topicResource, "a", pick(w, settings...))
}
