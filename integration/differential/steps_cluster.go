// Steps that concern the whole cluster. All sequences share it, so these change nothing.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

func (w *world) describeCluster() {
	switch w.between(0, 7) {
	case 0:
		w.do(kmsg.ApiVersions, fields{"ClientSoftwareName": mostly(w, 4, "differential", "", "a b"), "ClientSoftwareVersion": "1.0"})
	case 1, 2:
		w.do(kmsg.DescribeCluster, fields{"IncludeClusterAuthorizedOperations": w.oneIn(2), "EndpointType": mostly(w, 4, 1, 0, 2, 3),
			"IncludeFencedBrokers": w.oneIn(2)})
	case 3:
		w.do(kmsg.DescribeQuorum, fields{"Topics": partition{mostly(w, 5, "__cluster_metadata", "other"), mostly[int32](w, 5, 0, 1)}.with(fields{})})
	case 4:
		w.do(kmsg.ListPartitionReassignments, fields{"Topics": pick(w, nil, w.someTopics(2, nil))})
	default:
		keys := []string{mostly(w, 8, w.name(pick(w, "g", "x2")), ""), w.name("g:AAAAAAAAAAAAAAAAAAAAAg:0")}
		w.do(kmsg.FindCoordinator, fields{"CoordinatorKey": keys[0], "CoordinatorKeys": keys, "CoordinatorType": mostly(w, 5, w.between(0, 1), 2)})
	}
}

func (w *world) changeCluster() {
	switch w.between(0, 5) {
	case 0:
		w.do(kmsg.ElectLeaders, fields{"ElectionType": w.between(0, 1), "Topics": w.someTopics(3, nil)})
	case 1:
		w.do(kmsg.AlterPartitionAssignments, fields{"AllowReplicationFactorChange": w.oneIn(2),
			"Topics": w.someTopics(2, func(partition) fields { return fields{"Replicas": mostly(w, 4, w.someReplicas(), nil)} })})
	case 2:
		w.do(kmsg.AlterReplicaLogDirs, fields{"Dirs": list{{"Dir": w.broker.directory + pick(w, "/data", "/other"), "Topics": w.someTopics(2, nil)}}})
	case 3:
		update := fields{"Feature": pick(w, "metadata.version", "group.version", "transaction.version", "other"),
			"MaxVersionLevel": pick(w, -1, 0, 1, 2, 99), "UpgradeType": w.between(0, 3)}
		version := w.version(kmsg.UpdateFeatures)
		if version == 0 || kafkaRelease() != newestRelease {
			// Version 0 cannot only validate, and `--kafka-version` does not lower the stored levels.
			update["MaxVersionLevel"] = 99
		}
		w.doAt(kmsg.UpdateFeatures, version, fields{"ValidateOnly": true, "FeatureUpdates": list{update}})
	case 4:
		w.do(kmsg.UnregisterBroker, fields{"BrokerID": pick(w, -1, 9)})
	default:
		w.do(kmsg.UnregisterController, fields{"ControllerID": pick(w, -1, 9)})
	}
}
