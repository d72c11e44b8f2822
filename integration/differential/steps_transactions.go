// Producers and their transactions.

package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The first versions of the second transaction protocol (KIP-890), in which each transaction has its own epoch.
var secondProtocol = map[kmsg.Key]int{kmsg.Produce: 12, kmsg.EndTxn: 5, kmsg.TxnOffsetCommit: 5}

// Producer 0 is plain, 1 is idempotent, and 2 and 3 are transactional.
type producer struct {
	transactionalID    any
	usesSecondProtocol bool
	id                 int64
	epoch              int16
	sequences          map[partition]int32
	sent               map[partition][][]byte
	enlisted           map[partition]bool
}

func (p *producer) begin(id int64, epoch int16) {
	p.id, p.epoch = id, epoch
	p.sequences, p.sent, p.enlisted = map[partition]int32{}, map[partition][][]byte{}, map[partition]bool{}
}

func (p *producer) identity() fields {
	return fields{"TransactionalID": p.transactionalID, "ProducerID": p.id, "ProducerEpoch": p.epoch}
}

func (p *producer) stamp(b *batch, to partition) *batch {
	if p.id >= 0 {
		b.ProducerID, b.ProducerEpoch, b.FirstSequence = p.id, p.epoch, p.sequences[to]
	}
	if p.transactionalID != nil {
		b.Attributes |= transactionalBit
	}
	return b
}

func (w *world) setUpProducers() {
	for i := range w.producers {
		p := &w.producers[i]
		if p.begin(-1, -1); i >= 2 {
			p.transactionalID = w.name(fmt.Sprint("x", i))
			w.chooseProtocol(p)
		}
	}
}

func (w *world) chooseProtocol(p *producer) {
	p.usesSecondProtocol = w.oneIn(2) && w.versions[kmsg.EndTxn].newest >= secondProtocol[kmsg.EndTxn]
}

// producer gets the id on first use. That draws no random number, so the step stays the same when earlier ones are dropped.
func (w *world) producer(index int) *producer {
	p := &w.producers[index]
	if index > 0 && p.id < 0 {
		w.initProducerOn(&w.admin, w.versions[kmsg.InitProducerID].newest, p, fields{})
	}
	return p
}

func (w *world) transactionVersion(p *producer, key kmsg.Key) int {
	if p.usesSecondProtocol {
		return w.versionIn(key, secondProtocol[key], newest)
	}
	return w.versionIn(key, 0, secondProtocol[key]-1)
}

func (w *world) someEpoch(p *producer) int16 {
	if isKafka3() && p.transactionalID != nil {
		// Kafka 3 accepts any higher epoch within an open transaction.
		return mostly(w, 20, p.epoch, max(p.epoch-1, 0))
	}
	return mostly(w, 20, p.epoch, max(p.epoch-1, 0), max(p.epoch-1, 0), p.epoch+1)
}

// someTransaction returns a transactional producer, and the fields that name it, sometimes wrongly.
func (w *world) someTransaction() (*producer, fields) {
	p := w.producer(w.between(2, 3))
	return p, fields{"TransactionalID": mostly[any](w, 50, p.transactionalID, w.name("none"), ""),
		"ProducerID": mostly(w, 50, p.id, 1<<50), "ProducerEpoch": w.someEpoch(p)}
}

func (w *world) initProducer(p *producer, f fields) {
	w.initProducerOn(w.client(), w.version(kmsg.InitProducerID), p, f)
}

// initProducerOn retries as a client does, while a transaction is aborted or a block of ids is allocated.
func (w *world) initProducerOn(c *connection, version int, p *producer, f fields) {
	request := w.build(kmsg.InitProducerID, version, fields{"TransactionalID": p.transactionalID, "TransactionTimeoutMillis": day}.with(f))
	var response *kmsg.InitProducerIDResponse
	await("a producer id", func() bool {
		response = c.call(request).(*kmsg.InitProducerIDResponse)
		if response.ErrorCode == kerr.ConcurrentTransactions.Code {
			w.awaitMarkers(p)
			return false
		}
		return response.ErrorCode != kerr.CoordinatorLoadInProgress.Code
	})
	if w.record(request, response); w.succeeded() {
		p.begin(response.ProducerID, response.ProducerEpoch)
	}
}

func (w *world) reinitProducer() {
	p := w.producer(w.between(1, 3))
	// With Kafka 3, a bump of a transactional producer's epoch would end most sequences at a known difference.
	if w.oneIn(2) && (!isKafka3() || w.oneIn(20)) {
		if w.initProducer(p, fields{"ProducerID": p.id, "ProducerEpoch": w.someEpoch(p)}); w.succeeded() {
			return
		}
	}
	if w.initProducer(p, fields{"TransactionTimeoutMillis": mostly(w, 10, day, 0, day-1, day+1)}); w.succeeded() {
		w.chooseProtocol(p)
	}
}

// Later versions of AddPartitionsToTxn are for brokers.
const lastClientVersionOfAddPartitions = 3

// enlist adds the partition to the transaction, if the producer's protocol needs that.
func (w *world) enlist(p *producer, to partition) {
	version := w.versionIn(kmsg.AddPartitionsToTxn, 0, lastClientVersionOfAddPartitions)
	if p.transactionalID != nil && !p.usesSecondProtocol && !p.enlisted[to] {
		w.doAt(kmsg.AddPartitionsToTxn, version, p.identity().with(fields{"Topics": to.alone()}))
		p.enlisted[to] = w.succeeded()
	}
}

func (w *world) addPartitions() {
	p, f := w.someTransaction()
	f["Topics"] = w.someTopics(3, nil)
	if version := w.version(kmsg.AddPartitionsToTxn); version > lastClientVersionOfAddPartitions {
		w.doAt(kmsg.AddPartitionsToTxn, version, fields{"Transactions": list{f.with(fields{"VerifyOnly": true})}})
	} else if !p.usesSecondProtocol {
		w.doAt(kmsg.AddPartitionsToTxn, version, f)
	}
}

func (w *world) endTransaction() {
	p, f := w.someTransaction()
	f["Commit"] = !w.oneIn(3)
	for range mostly(w, 4, 1, 2) {
		w.complete(p, f)
	}
}

func (w *world) complete(p *producer, f fields) {
	if response := w.doAt(kmsg.EndTxn, w.transactionVersion(p, kmsg.EndTxn), f).(*kmsg.EndTxnResponse); w.succeeded() {
		if clear(p.enlisted); p.usesSecondProtocol && response.ProducerEpoch != p.epoch {
			p.begin(response.ProducerID, response.ProducerEpoch)
		}
		w.awaitMarkers(p)
	}
}

// abortAsAdministrator writes a marker as `kafka-transactions.sh abort` does.
func (w *world) abortAsAdministrator() {
	if p := w.producer(w.between(2, 3)); !w.hasRestarted {
		w.do(kmsg.WriteTxnMarkers, fields{"Markers": list{{"ProducerID": p.id, "ProducerEpoch": mostly(w, 4, p.epoch, 0), "Topics": w.someTopics(2, nil)}}})
	}
}

func (w *world) describeTransactions() {
	w.do(kmsg.DescribeTransactions, fields{"TransactionalIDs": w.names("x2", mostly(w, 9, "x3", "none"))})
}

func (w *world) listTransactions() {
	w.do(kmsg.ListTransactions, fields{"StateFilters": pick(w, nil, []string{"Ongoing"}, []string{"Empty", "ongoing", "CompleteAbort"}),
		"ProducerIDFilters": pick(w, nil, []int64{w.producer(2).id}), "DurationFilterMillis": pick(w, -1, -1, day),
		"TransactionalIDPattern": mostly[any](w, 2, nil, "", ".*x2", "x2", "(")})
}
