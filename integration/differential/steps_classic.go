// Members that use the classic group protocol. There are two, because Kafka chooses a leader among more by their random ids.

package main

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

type classicMember struct {
	membership
	connection
	joinVersion int
	// What a real client would send next.
	next kmsg.Key
	// A JoinGroup or SyncGroup that waits for another member.
	unanswered kmsg.Request
	followers  []string
	owned      list
	// The member has an id, and has not joined with it yet.
	isPending bool
}

func (w *world) setUpClassicMembers() {
	for i := range w.classic {
		m := &w.classic[i]
		m.port, m.joinVersion, m.epoch, m.next = w.broker.port, w.version(kmsg.JoinGroup), -1, kmsg.JoinGroup
		if w.oneIn(2) && m.joinVersion >= 5 {
			m.instance = fmt.Sprint("i", i)
		}
	}
}

func (w *world) classicRequest() { w.actAs(&w.classic[w.between(0, 1)]) }

// mixedClassicRequest has one classic member, as the assignment of a consumer group depends on the order of the random ids.
func (w *world) mixedClassicRequest() {
	if w.consumerGroup(w.name("g")).State == "Empty" {
		// Kafka would delete the group while it refuses the old id.
		w.classic[0].id = ""
	}
	w.actAs(&w.classic[0])
}

func (w *world) actAs(m *classicMember) {
	key := mostly(w, 4, m.next, kmsg.JoinGroup, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.Heartbeat, kmsg.LeaveGroup)
	if m.unanswered != nil && key != kmsg.LeaveGroup || isKafka3() && m.isPending && key == kmsg.LeaveGroup {
		key = kmsg.Heartbeat
	}
	f := fields{"Group": w.name("g"), "MemberID": m.id, "InstanceID": m.instance}
	stale := fields{"MemberID": mostly(w, 30, m.id, "stranger"), "Generation": mostly(w, 15, m.epoch, m.epoch-1)}
	switch key {
	case kmsg.JoinGroup:
		// Kafka answers the first member from a timer, which no probe can follow. A rebalance without members waits for a pending one.
		group := w.classicGroup(w.name("g"))
		isFirst := len(group.Members) == 0 && group.State != "PreparingRebalance"
		if w.startRequest(m, w.build(key, m.joinVersion, f.with(w.someJoin(m)))); isFirst {
			w.takeAnswer(m)
		}
	case kmsg.SyncGroup:
		w.startRequest(m, w.build(key, w.version(key), f.with(stale).with(w.someSync(m))))
	case kmsg.Heartbeat:
		if w.do(key, f.with(stale)); !w.succeeded() {
			m.next = kmsg.JoinGroup
		}
		return
	case kmsg.LeaveGroup:
		leaving := fields{"MemberID": mostly(w, 4, m.id, "", "stranger"), "InstanceID": mostly[any](w, 5, m.instance, nil, "i0")}
		w.do(key, fields{"Group": w.name("g"), "MemberID": m.id, "Members": list{leaving}})
	}
	w.collectAnswers()
}

func (w *world) someJoin(m *classicMember) fields {
	// A static member keeps its topic, because a restart with another one causes no rebalance.
	topic := "a"
	if w.oneIn(6) && m.instance == nil {
		topic = "b"
	}
	subscription := encodeAs[kmsg.ConsumerMemberMetadata](w, fields{"Version": m.joinVersion % 4,
		"Topics": w.names(topic), "OwnedPartitions": mostly(w, 4, nil, m.owned)})
	protocols := list{}
	for name := range strings.FieldsSeq(mostly(w, 6, "range", "range sticky", "sticky", "")) {
		protocols = append(protocols, fields{"Name": name, "Metadata": subscription})
	}
	f := fields{"Protocols": protocols, "ProtocolType": mostly(w, 25, "consumer", "connect", ""),
		"SessionTimeoutMillis": mostly(w, 25, day, 99, day+1), "RebalanceTimeoutMillis": day}
	if w.oneIn(3) && m.instance != nil {
		f["MemberID"] = ""
	}
	return f
}

func (w *world) someSync(m *classicMember) fields {
	var assignments list
	for i, id := range m.followers {
		assignment := encodeAs[kmsg.ConsumerMemberAssignment](w, fields{"Topics": partition{w.name("a"), int32(i)}.alone()})
		assignments = append(assignments, fields{"MemberID": id, "MemberAssignment": assignment})
	}
	return fields{"ProtocolType": mostly[any](w, 20, "consumer", nil, "x"), "Protocol": mostly[any](w, 20, "range", nil, "sticky"),
		"GroupAssignment": mostly(w, 15, assignments, nil)}
}

func (w *world) startRequest(m *classicMember, request kmsg.Request) {
	if m.socket == nil {
		// Requests on other connections could overtake the first one of a new connection.
		m.call(kmsg.NewPtrApiVersionsRequest())
	}
	m.send(request)
	m.unanswered = request
}

// collectAnswers takes the answers that are due. klamm gets all the time it needs for those that Kafka has given.
func (w *world) collectAnswers() {
	for i := range w.classic {
		m := &w.classic[i]
		if m.unanswered != nil && (w.oracle != nil && w.oracle.classic[i].unanswered == nil || w.isAnswered(m)) {
			w.takeAnswer(m)
		} else if m.unanswered != nil {
			w.exchanges = append(w.exchanges, &exchange{request: m.unanswered, answer: leaf(kmsg.NameForKey(m.unanswered.Key()), pending)})
		}
	}
}

// isAnswered follows the member's request through the broker's queues. The first probe may overtake it, the second waits for the
// coordinator's writes, and the third for the responses that those have released.
func (w *world) isAnswered(m *classicMember) bool {
	for range 2 {
		w.ask(kmsg.OffsetCommit, fields{"Group": w.name("none"), "Generation": 1, "Topics": w.partitions()[0].with(fields{})})
		if m.isReadable() {
			return true
		}
	}
	members := w.classicGroup(w.name("g")).Members
	if m.isReadable() {
		return true
	}
	// A new member's id gets its alias now, before another one can appear with it in a list of any order.
	for _, member := range members {
		w.text("MemberID", member.MemberID)
	}
	return false
}

func (w *world) classicGroup(group string) kmsg.DescribeGroupsResponseGroup {
	return w.ask(kmsg.DescribeGroups, fields{"Groups": []string{group}}).(*kmsg.DescribeGroupsResponse).Groups[0]
}

const loadedStaticIDs = "The loaded ids of static members"

// compareStaticIDs shows which member id of each instance has survived a restart.
func (w *world) compareStaticIDs() {
	var ids []node
	for _, member := range w.classicGroup(w.name("g")).Members {
		if member.InstanceID != nil {
			ids = append(ids, leaf(*member.InstanceID, w.text("MemberID", member.MemberID)))
		}
	}
	slices.SortFunc(ids, func(a, b node) int { return strings.Compare(a.name, b.name) })
	w.observe(loadedStaticIDs, ids...)
}

func (w *world) takeAnswer(m *classicMember) {
	request := m.unanswered
	m.unanswered, m.next = nil, kmsg.JoinGroup
	switch response := w.record(request, m.receive(request)).(type) {
	case *kmsg.SyncGroupResponse:
		if w.succeeded() {
			var assignment kmsg.ConsumerMemberAssignment
			assignment.ReadFrom(response.MemberAssignment)
			m.next, m.owned = kmsg.Heartbeat, nil
			for _, topic := range assignment.Topics {
				m.owned = append(m.owned, fields{"Topic": topic.Topic, "Partitions": slices.Sorted(slices.Values(topic.Partitions))})
			}
		}
	case *kmsg.JoinGroupResponse:
		switch {
		case w.succeeded():
			m.isPending = false
			m.id, m.epoch, m.next, m.followers = response.MemberID, response.Generation, kmsg.SyncGroup, nil
			for _, follower := range response.Members {
				m.followers = append(m.followers, follower.MemberID)
			}
			slices.SortFunc(m.followers, func(a, b string) int { return strings.Compare(w.text("MemberID", a), w.text("MemberID", b)) })
		case w.failedWith("MEMBER_ID_REQUIRED"):
			m.id, m.isPending = response.MemberID, true
		case w.failedWith("UNKNOWN_MEMBER_ID", "FENCED_INSTANCE_ID"):
			m.id = ""
		}
	}
}
