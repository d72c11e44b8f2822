// Steps for committed offsets, and for groups of any kind.

package main

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// membership identifies a member of any kind. The epoch of a classic member is its generation.
type membership struct {
	id       string
	instance any
	epoch    int32
}

func (w *world) someGroup() string { return w.name(mostly(w, 20, "g", "h")) }

// someMembership returns a member that has joined at some time, or the identity of a client outside the group.
func (w *world) someMembership() membership {
	outsider := membership{epoch: -1}
	all := []membership{w.classic[0].membership, w.classic[1].membership, w.consumers[0].membership, w.consumers[1].membership,
		w.streams[0].membership, w.streams[1].membership}
	if drop(&all, func(m membership) bool { return m.id == "" }); len(all) == 0 {
		all = append(all, outsider)
	}
	m := mostly(w, 8, all[w.between(0, len(all)-1)], outsider)
	return membership{mostly(w, 25, m.id, "", "stranger"), mostly[any](w, 25, m.instance, nil, "i0"),
		mostly(w, 10, m.epoch, m.epoch-1, m.epoch+1, -1)}
}

func (w *world) someCommit() fields {
	m := w.someMembership()
	topics := w.someTopics(3, func(partition) fields {
		return fields{"Offset": mostly(w, 10, w.between(0, 999), -1, -7), "LeaderEpoch": pick(w, -1, 0, 5), "Metadata": mostly[any](w, 4, "", nil, "m")}
	})
	if w.oneIn(25) {
		// One offset is valid, because Kafka creates the group even if it refuses all, and klamm does not.
		long := fields{"Partition": 0, "Metadata": strings.Repeat(pick(w, "m", "ü"), pick(w, 4096, 4097))}
		topics = list{{"Topic": w.name("a"), "Partitions": list{long, {"Partition": 1}}}}
	}
	return fields{"Generation": m.epoch, "MemberID": m.id, "InstanceID": m.instance, "Topics": topics}
}

func (w *world) commit() {
	w.do(kmsg.OffsetCommit, w.someCommit().with(fields{"Group": w.someGroup(), "RetentionTimeMillis": mostly(w, 3, -1, 1, day)}))
}

func (w *world) commitInTransaction() {
	p, f := w.someTransaction()
	if isKafka3() {
		// A refused commit would remove the pending offsets of its partitions.
		f["ProducerEpoch"] = p.epoch
	}
	if f["Group"] = w.someGroup(); !w.oneIn(10) && !p.usesSecondProtocol {
		w.do(kmsg.AddOffsetsToTxn, f)
	}
	w.doAt(kmsg.TxnOffsetCommit, w.transactionVersion(p, kmsg.TxnOffsetCommit), w.someCommit().with(f))
	if isKafka3() && w.willRestart {
		// It would restore pending offsets that were deleted, and expire offsets in spite of pending ones.
		w.complete(p, p.identity().with(fields{"Commit": w.oneIn(2)}))
	}
}

func (w *world) fetchOffsets() {
	version, f := w.version(kmsg.OffsetFetch), fields{"Group": w.someGroup(), "Topics": w.someTopics(4, nil)}
	if version >= 2 && w.oneIn(2) {
		f["Topics"] = nil
	}
	if m := w.someMembership(); version >= 9 && w.oneIn(3) {
		f["MemberID"], f["MemberEpoch"] = m.id, m.epoch
	}
	if version >= 8 {
		f = fields{"Groups": list{f}}
	}
	w.doAt(kmsg.OffsetFetch, version, f.with(fields{"RequireStable": w.oneIn(2)}))
}

func (w *world) deleteOffsets() {
	w.do(kmsg.OffsetDelete, fields{"Group": w.someGroup(), "Topics": w.someTopics(3, func(partition) fields { return fields{} })})
}

func (w *world) deleteGroup() {
	group := w.someGroup()
	if w.do(kmsg.DeleteGroups, fields{"Groups": []string{group}}); w.succeeded() && isKafka3() {
		w.keepGroup(group)
	}
}

// keepGroup commits an offset that no step deletes. Kafka 3 removes empty groups without offsets whenever any topic is deleted.
func (w *world) keepGroup(group string) {
	w.awaitSuccess(kmsg.OffsetCommit, fields{"Group": group, "Topics": partition{w.name("kept"), 0}.with(fields{})})
}

func (w *world) describeGroup() {
	usual := cmp.Or(w.profile.describer, kmsg.DescribeGroups)
	key := mostly(w, 3, usual, kmsg.DescribeGroups, kmsg.ConsumerGroupDescribe, kmsg.ShareGroupDescribe, kmsg.StreamsGroupDescribe)
	f, groups := fields{"IncludeAuthorizedOperations": w.oneIn(2)}, []string{w.someGroup()}
	switch key {
	case kmsg.ShareGroupDescribe:
		f["GroupIDs"] = groups
	case kmsg.StreamsGroupDescribe:
		f["Groups"], f["IncludeTopologyDescription"] = groups, w.oneIn(2)
	default:
		f["Groups"] = groups
	}
	w.do(key, f)
}

func (w *world) listGroups() {
	w.do(kmsg.ListGroups, fields{"StatesFilter": mostly(w, 2, nil, []string{"stable"}, []string{"Empty", "Reconciling"}),
		"TypesFilter": mostly(w, 2, nil, []string{"Classic"}, []string{"consumer", "streams", "x"})})
}
