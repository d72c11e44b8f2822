// Waits for the work that a broker does after it has answered.

package main

import (
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// await polls until the fact holds. It must draw no random numbers, as the brokers need different numbers of polls.
func await(what string, holds func() bool) {
	deadline := time.Now().Add(*patience)
	for pause := 2 * time.Millisecond; !holds(); pause = min(2*pause, 300*time.Millisecond) {
		if time.Now().After(deadline) {
			panic("waited in vain for " + what)
		}
		time.Sleep(pause)
	}
}

// metadataBarrier counts changes of a quota that only serves as a mark in the metadata log. All sequences share them.
type metadataBarrier struct {
	sync.Mutex
	marks atomic.Int64
}

// awaitMetadata returns when the broker has applied all earlier changes. Kafka shows a new image before its components get it, so
// that takes two marks. klamm must have applied a change when it answers.
func (w *world) awaitMetadata() {
	barrier := &w.broker.metadata
	needed := barrier.marks.Load() + 2
	for w.broker.isKafka() && !w.markMetadata(barrier, needed) {
	}
}

// markMetadata writes and awaits the next mark, unless the needed one has been applied.
func (w *world) markMetadata(barrier *metadataBarrier, needed int64) (isApplied bool) {
	barrier.Lock()
	defer barrier.Unlock()
	if barrier.marks.Load() >= needed {
		return true
	}
	mark := float64(barrier.marks.Add(1))
	w.ask(kmsg.AlterClientQuotas, quotaChange("barrier", "controller_mutation_rate", mark))
	await("the metadata", func() bool {
		filter := fields{"Components": list{{"EntityType": "client-id", "Match": "barrier"}}}
		entries := w.ask(kmsg.DescribeClientQuotas, filter).(*kmsg.DescribeClientQuotasResponse).Entries
		return len(entries) > 0 && entries[0].Values[0].Value == mark
	})
	return false
}

// awaitMarkers returns when the producer's transaction is not being completed.
func (w *world) awaitMarkers(p *producer) {
	await("transaction markers", func() bool { return !strings.HasPrefix(w.transactionState(p), "Prepare") })
}

func (w *world) transactionState(p *producer) string {
	response := w.ask(kmsg.DescribeTransactions, fields{"TransactionalIDs": []any{p.transactionalID}})
	return response.(*kmsg.DescribeTransactionsResponse).TransactionStates[0].State
}

// awaitSuccess repeats a request until it has no errors but the tolerated ones.
func (w *world) awaitSuccess(key kmsg.Key, f fields, tolerated ...string) {
	await("a success of "+key.Name(), func() bool {
		scratch := newWorld(w.broker, w.versions, w.profile, w.prefix, time.Now())
		answer := scratch.normalize("", reflect.ValueOf(w.ask(key, f)))
		return !slices.ContainsFunc(answer.errors(), func(name string) bool { return !slices.Contains(tolerated, name) })
	})
}

func (w *world) awaitCoordinators() {
	w.awaitSuccess(kmsg.FindCoordinator, fields{"CoordinatorType": 0, "CoordinatorKeys": w.names("g")})
	w.awaitSuccess(kmsg.FindCoordinator, fields{"CoordinatorType": 1, "CoordinatorKeys": w.names("x")})
	w.awaitSuccess(kmsg.OffsetFetch, fields{"Groups": list{{"Group": w.name("g")}}})
	w.awaitSuccess(kmsg.InitProducerID, fields{"TransactionalID": w.name("x"), "TransactionTimeoutMillis": day})
	if kafkaRelease() >= "4.2" {
		w.awaitSuccess(kmsg.FindCoordinator, fields{"CoordinatorType": 2, "CoordinatorKeys": []string{"g:AAAAAAAAAAAAAAAAAAAAAg:0"}})
		summary := fields{"GroupID": "g", "Topics": partition{"none", 0}.with(fields{})}
		w.awaitSuccess(kmsg.ReadShareGroupStateSummary, summary, "UNKNOWN_TOPIC_OR_PARTITION")
	}
	w.awaitMetadata()
}
