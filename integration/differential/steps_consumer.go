// Members that use the consumer group protocol. They ask for the range assignor, whose result does not depend on topic ids.

package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Special epochs of a heartbeat.
const joining, leaving, leavingForNow = 0, -1, -2

type consumerMember struct {
	membership
	assigned list
	regex    string
}

func (w *world) setUpConsumers() {
	for i := range w.consumers {
		w.consumers[i].instance = mostly[any](w, 3, nil, fmt.Sprint("i", i%2))
	}
}

// nextEpoch chooses the epoch of a heartbeat, and gives a new member its id.
func (w *world) nextEpoch(m *membership, index int) int32 {
	// The tilde sorts after every id that a broker generates. The ids do not collide in a Java hash table, where that would decide ties.
	epoch, id := mostly(w, 10, m.epoch, m.epoch-1, m.epoch+1, joining, leaving, leaving, leavingForNow), fmt.Sprint("~m", index*3+w.between(0, 2))
	if m.id == "" || m.epoch == leavingForNow {
		m.id = id
	}
	if m.epoch <= 0 {
		return joining
	}
	// Only klamm lets a static member join again, which ends the sequence.
	if epoch == joining && m.instance != nil && !w.oneIn(20) {
		return m.epoch
	}
	return epoch
}

func (w *world) learnEpoch(m *membership, epoch int32) {
	if w.succeeded() {
		m.epoch = epoch
	} else if w.failedWith("UNKNOWN_MEMBER_ID", "FENCED_INSTANCE_ID", "GROUP_ID_NOT_FOUND") || w.failedWith("FENCED_MEMBER_EPOCH") && m.instance == nil {
		m.epoch = joining
	}
}

func (w *world) someHeartbeat(index int) (*consumerMember, fields) {
	m := &w.consumers[index]
	epoch, topics := w.nextEpoch(&m.membership, index), mostly(w, 2, w.names("a"), w.names("a", "b"), w.names("b", "none"))
	f := fields{"Group": w.name("g"), "MemberID": m.id, "MemberEpoch": epoch, "InstanceID": m.instance}
	if epoch == joining {
		return m, f.with(fields{"RebalanceTimeoutMillis": mostly(w, 30, day, -1), "SubscribedTopicNames": mostly(w, 30, topics, nil),
			"ServerAssignor": mostly(w, 30, "range", "x"), "Topics": list{}})
	}
	return m, f.with(fields{"Topics": mostly(w, 3, m.assigned, nil, nil, list{}), "SubscribedTopicNames": mostly(w, 8, nil, topics, topics, w.names()),
		"RackID": mostly[any](w, 30, nil, "r", "")})
}

func (w *world) sendHeartbeat(m *consumerMember, oldestVersion int, f fields) {
	version := w.versionIn(kmsg.ConsumerGroupHeartbeat, oldestVersion, newest)
	response := w.doAt(kmsg.ConsumerGroupHeartbeat, version, f).(*kmsg.ConsumerGroupHeartbeatResponse)
	if w.learnEpoch(&m.membership, response.MemberEpoch); response.Assignment != nil {
		m.assigned = list{}
		for _, topic := range response.Assignment.Topics {
			m.assigned = append(m.assigned, fields{"TopicID": topic.TopicID, "Partitions": topic.Partitions})
		}
	}
}

func (w *world) consumerHeartbeat() {
	m, f := w.someHeartbeat(w.between(0, 2))
	w.sendHeartbeat(m, 0, f)
}

// mixedConsumerHeartbeat has one member, so that the group often changes between the two protocols.
func (w *world) mixedConsumerHeartbeat() {
	m, f := w.someHeartbeat(0)
	w.sendHeartbeat(m, 0, f)
	w.collectAnswers()
}

// setUpRegex gives all members one expression, because a group resolves a second one only ten seconds after the first.
func (w *world) setUpRegex() {
	regex := w.name(pick(w, ".*", "a", "[ab]", "(a|c)+", `\w`, "(?i)B", "[^a]", `\p{Ll}{1,2}`, "[[:alpha:]]$", `\Qa\E.*?`))
	for i := range w.consumers {
		w.consumers[i].regex = regex
	}
}

func (w *world) regexHeartbeat() {
	m, f := w.someHeartbeat(w.between(0, 2))
	if w.oneIn(8) || f["MemberEpoch"] == int32(joining) {
		f["SubscribedTopicRegex"] = mostly(w, 2, m.regex, "", "", "", "[", "(?=a)", `(a)\1`)
	}
	hasRegex := func(member kmsg.ConsumerGroupDescribeResponseGroupMember) bool {
		return member.SubscribedTopicRegex != nil && *member.SubscribedTopicRegex != ""
	}
	members := w.consumerGroup(w.name("g")).Members
	isNew := f["SubscribedTopicRegex"] == m.regex && !slices.ContainsFunc(members, hasRegex)
	if f["MemberEpoch"] == int32(joining) {
		// Kafka may give a member that joins without any known topic those of the others.
		f["SubscribedTopicNames"] = w.names(pick(w, "a", "b"))
		if !w.oneIn(4) && f["SubscribedTopicRegex"] == m.regex && (!isNew || len(members) == 0) {
			f["SubscribedTopicNames"] = pick(w, nil, w.names())
		}
	}
	if w.sendHeartbeat(m, 1, f); isNew && w.succeeded() && m.epoch > 0 {
		await("the topics of the expression", func() bool {
			group := w.consumerGroup(w.name("g"))
			return group.Epoch > group.AssignmentEpoch
		})
	}
}

func (w *world) consumerGroup(name string) kmsg.ConsumerGroupDescribeResponseGroup {
	return w.ask(kmsg.ConsumerGroupDescribe, fields{"Groups": []string{name}}).(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
}
