// Timeouts. A step starts a short one and waits for its effect, so that no request races with it.

package main

import (
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Retention times that only a whole broker can have. A minute is the least for offsets.
var expirySettings = []string{"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=1000",
	"transactional.id.expiration.ms=60000", "transaction.remove.expired.transaction.cleanup.interval.ms=1000",
	"producer.id.expiration.ms=50000", "producer.id.expiration.check.interval.ms=1000"}

// expire returns when an offset and a transactional id that are younger than those of all sequences have expired.
func (p *pair) expire() {
	p.administer(func(w *world) {
		w.setUp()
		w.producer(2)
		w.awaitSuccess(kmsg.OffsetCommit, fields{"Group": w.name("g"), "Topics": w.partitions()[0].with(fields{})})
	})
	due := time.Now().Add(time.Minute)
	p.restart(syscall.SIGTERM, expirySettings)
	p.isExpiring = true
	time.Sleep(time.Until(due))
	p.administer(func(w *world) {
		w.setUpProducers()
		await("the expiry of a transactional id", func() bool { return w.transactionState(&w.producers[2]) == "" })
		await("the expiry of an offset", func() bool {
			return len(w.ask(kmsg.OffsetFetch, fields{"Groups": list{{"Group": w.name("g")}}}).(*kmsg.OffsetFetchResponse).Groups[0].Topics) == 0
		})
	})
}

func (w *world) expireTransaction() {
	p, to := w.producer(w.between(2, 3)), w.partitions()[0]
	w.initProducer(p, fields{"TransactionTimeoutMillis": 1})
	w.doAt(kmsg.AddPartitionsToTxn, lastClientVersionOfAddPartitions, p.identity().with(fields{"Topics": to.alone()}))
	await("the timeout of the transaction", func() bool { return w.transactionState(p) == "CompleteAbort" })
	w.describeTransactions()
	switch w.between(0, 2) {
	case 0:
		w.write(p, to, p.stamp(w.someBatch(), to))
	case 1:
		w.complete(p, p.identity().with(fields{"Commit": w.oneIn(2)}))
	default:
		w.initProducer(p, p.identity())
	}
	w.initProducer(p, fields{})
}

func (w *world) expireClassicMember() {
	group := w.name("h")
	f := fields{"Group": group, "ProtocolType": "other", "Protocols": list{{"Name": "p"}}, "SessionTimeoutMillis": day, "RebalanceTimeoutMillis": day}
	f[pick(w, "SessionTimeoutMillis", "RebalanceTimeoutMillis")] = 1000
	// These versions join with one request.
	joined := w.doAt(kmsg.JoinGroup, w.versionIn(kmsg.JoinGroup, 1, 3), f).(*kmsg.JoinGroupResponse)
	await("the timeout of the member", func() bool { return len(w.classicGroup(group).Members) == 0 })
	w.do(kmsg.Heartbeat, fields{"Group": group, "MemberID": joined.MemberID, "Generation": joined.Generation})
	w.do(kmsg.DescribeGroups, fields{"Groups": []string{group}})
}

func (w *world) expireConsumer() {
	w.configure(groupResource, "h", "consumer.session.timeout.ms=200", "consumer.heartbeat.interval.ms=100")
	f := fields{"Group": w.name("h"), "MemberID": "m", "InstanceID": pick[any](w, nil, "i"), "RebalanceTimeoutMillis": day,
		"SubscribedTopicNames": w.names("a"), "Topics": list{}}
	f["MemberEpoch"] = w.do(kmsg.ConsumerGroupHeartbeat, f).(*kmsg.ConsumerGroupHeartbeatResponse).MemberEpoch
	await("the timeout of the member", func() bool { return len(w.consumerGroup(w.name("h")).Members) == 0 })
	w.do(kmsg.ConsumerGroupHeartbeat, f)
	w.do(kmsg.ConsumerGroupDescribe, fields{"Groups": w.names("h")})
}

// expireShareLocks lets a new group acquire the last record twice. The second fetch waits for the lock of the first.
func (w *world) expireShareLocks() {
	p := w.sharedPartition()
	w.write(w.producer(0), p, newBatch(record{timestamp: w.someTimestamp()}))
	group := fmt.Sprint("locks", w.log.ends[p])
	w.configure(groupResource, group, "share.record.lock.duration.ms=1000")
	m := w.newShareGroup(group, p, w.log.ends[p]-1)
	defer m.close()
	w.joinShareGroup(&m)
	w.shareFetch(&m, 500)
	// The next fetch acknowledges nothing, and waits for the lock to expire.
	m.acquired = nil
	w.shareFetch(&m, 500)
}
