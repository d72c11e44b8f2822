// Members of a streams group.

package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const missingInternalTopics = 3

type streamsMember struct {
	membership
	subtopologies  list
	internalTopics []string
	tasks          fields
	endpointsEpoch int32
}

func (w *world) setUpStreams() {
	first := fields{"SubtopologyID": "0", "SourceTopics": mostly(w, 4, w.names("a"), w.names("a", "b"), w.names("a", "b"), w.names("a", "none"))}
	subtopologies, internalTopics := list{first}, []string{}
	if w.oneIn(3) {
		first["CopartitionGroups"] = list{{"SourceTopics": []int{0, 1}[:len(first["SourceTopics"].([]string))]}}
	}
	if !w.oneIn(3) {
		first["StateChangelogTopics"] = list{{"Topic": w.name("changelog"), "Configs": list{{"Key": "cleanup.policy", "Value": "compact"}}}}
		internalTopics = append(internalTopics, w.name("changelog"))
	}
	if w.oneIn(2) {
		first["RepartitionSinkTopics"] = w.names("repartition")
		sources := list{{"Topic": w.name("repartition"), "NumPartitions": pick(w, 0, 3)}}
		subtopologies = append(subtopologies, fields{"SubtopologyID": "1", "RepartitionSourceTopics": sources})
		internalTopics = append(internalTopics, w.name("repartition"))
	}
	for i := range w.streams {
		w.streams[i] = streamsMember{subtopologies: subtopologies, internalTopics: internalTopics}
		w.streams[i].instance = mostly[any](w, 5, nil, fmt.Sprint("i", i%2))
	}
	if w.oneIn(2) {
		w.configure(groupResource, "g", fmt.Sprint("streams.num.standby.replicas=", w.between(1, 2)))
	}
}

func (w *world) streamsHeartbeat() {
	index := w.between(0, 2)
	m := &w.streams[index]
	epoch, noTasks := w.nextEpoch(&m.membership, index), fields{"ActiveTasks": list{}, "StandbyTasks": list{}, "WarmupTasks": list{}}
	f := fields{"Group": w.name("g"), "MemberID": m.id, "MemberEpoch": epoch, "InstanceID": m.instance,
		"EndpointInformationEpoch": m.endpointsEpoch, "ShutdownApplication": w.oneIn(400), "RackID": mostly[any](w, 30, nil, "r", "")}
	if epoch == joining {
		topology := fields{"Epoch": mostly(w, 30, 0, 1), "Subtopologies": m.subtopologies}
		f.with(noTasks).with(fields{"RebalanceTimeoutMillis": mostly(w, 30, day, -1), "Topology": mostly[any](w, 30, topology, nil),
			"ProcessID": fmt.Sprint("p", mostly(w, 4, index, 0)), "ClientTags": mostly(w, 4, list{}, list{{"Key": "zone", "Value": "z"}}),
			"UserEndpoint": pick[any](w, nil, fields{"Host": m.id, "Port": 80})})
	} else {
		f.with(mostly(w, 3, m.tasks, nil, nil, nil, nil, noTasks, fields{"ActiveTasks": list{}}))
	}
	response := w.do(kmsg.StreamsGroupHeartbeat, f).(*kmsg.StreamsGroupHeartbeatResponse)
	if w.learnEpoch(&m.membership, response.MemberEpoch); response.ActiveTasks != nil {
		m.tasks = fields{"ActiveTasks": response.ActiveTasks, "StandbyTasks": response.StandbyTasks, "WarmupTasks": response.WarmupTasks}
	}
	m.endpointsEpoch = response.EndpointInformationEpoch
	if slices.ContainsFunc(response.Status, func(s kmsg.StreamsGroupHeartbeatResponseStatus) bool { return s.StatusCode == missingInternalTopics }) {
		for _, topic := range m.internalTopics {
			named := fields{"Topics": list{topicByName(topic)}}
			w.awaitSuccess(kmsg.Metadata, named)
			w.topicIDs[topic] = w.doAt(kmsg.Metadata, 12, named).(*kmsg.MetadataResponse).Topics[0].TopicID
		}
		w.awaitMetadata()
	}
}

func (w *world) describeTopology() {
	nodes := list{{"Name": "source", "NodeType": 1, "SourceTopics": w.names("a"), "Successors": []string{"count"}},
		{"Name": "count", "NodeType": 2, "Stores": []string{pick(w, "counts", "sums")}}}
	w.do(kmsg.StreamsGroupTopologyDescriptionUpdate, fields{"Group": w.someGroup(), "MemberID": w.someMembership().id,
		"TopologyEpoch": mostly(w, 8, 0, 1), "TopologyDescription": fields{"Subtopologies": list{{"SubtopologyID": "0", "Nodes": nodes}}}})
}
