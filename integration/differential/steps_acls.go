// Steps for the ACLs of the sequence's user.

package main

import "github.com/twmb/franz-go/pkg/kmsg"

// anything is the value ANY in each enumeration of a filter.
const anything = 1

func (w *world) someACL() fields {
	kind := pick(w, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeTopic, kmsg.ACLResourceTypeGroup,
		kmsg.ACLResourceTypeTransactionalId, kmsg.ACLResourceTypeCluster)
	name, pattern := "kafka-cluster", kmsg.ACLResourcePatternTypeLiteral
	switch {
	case kind == kmsg.ACLResourceTypeCluster:
	case w.oneIn(5):
		name = "*"
	case w.oneIn(3):
		name, pattern = w.name(mostly(w, 3, "", "a", "x")), kmsg.ACLResourcePatternTypePrefixed
	case kind == kmsg.ACLResourceTypeTopic:
		name = w.name(pick(w, "a", "b"))
	case kind == kmsg.ACLResourceTypeGroup:
		name = w.name("g")
	default:
		name = w.name("x2")
	}
	anyOperation := kmsg.ACLOperation(w.between(int(kmsg.ACLOperationAll), int(kmsg.ACLOperationIdempotentWrite)))
	return fields{"ResourceType": kind, "ResourceName": name, "ResourcePatternType": pattern, "Principal": "User:" + w.name("u"),
		"Host":           mostly(w, 5, "*", "127.0.0.1", "127.0.0.2"),
		"Operation":      mostly(w, 2, anyOperation, kmsg.ACLOperationAll, kmsg.ACLOperationRead, kmsg.ACLOperationWrite),
		"PermissionType": mostly(w, 8, kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny)}
}

func (w *world) allACLs() fields {
	return fields{"ResourceType": anything, "ResourcePatternType": anything, "Principal": "User:" + w.name("u"),
		"Operation": anything, "PermissionType": anything}
}

func (w *world) someACLFilter() fields {
	filter, acl := w.allACLs(), w.someACL()
	for _, name := range []string{"ResourceType", "ResourceName", "ResourcePatternType", "Host", "Operation", "PermissionType"} {
		if w.oneIn(2) {
			filter[name] = acl[name]
		}
	}
	return filter.with(mostly(w, 4, nil, fields{"ResourcePatternType": kmsg.ACLResourcePatternTypeMatch}))
}

func (w *world) createACLs() {
	creations := make(list, w.between(1, 4))
	for i := range creations {
		creations[i] = w.someACL().with(mostly(w, 20, nil, fields{"ResourceName": ""}, fields{"Principal": w.name("u")},
			fields{"ResourceType": kmsg.ACLResourceTypeCluster}))
	}
	if w.oneIn(30) {
		creations = list{w.someACL().with(fields{"Operation": anything})}
	}
	w.doOn(w.someCaller(), kmsg.CreateACLs, w.version(kmsg.CreateACLs), fields{"Creations": creations})
	w.awaitMetadata()
}

func (w *world) deleteACLs() {
	filters := list{w.someACLFilter(), w.someACLFilter()}[:mostly(w, 4, 1, 2)]
	w.doOn(w.someCaller(), kmsg.DeleteACLs, w.version(kmsg.DeleteACLs), fields{"Filters": filters})
	w.awaitMetadata()
}

func (w *world) describeACLs() {
	w.doOn(w.someCaller(), kmsg.DescribeACLs, w.version(kmsg.DescribeACLs), w.someACLFilter())
}

// validateChanges tries the permissions for changes that would disturb the other steps if they had an effect.
func (w *world) validateChanges() {
	switch topic, trial := w.name(pick(w, "a", "b", "none")), (fields{"ValidateOnly": true}); w.between(0, 5) {
	case 0:
		trial["Topics"] = list{{"Topic": topic, "NumPartitions": 1, "ReplicationFactor": 1}}
		w.doAt(kmsg.CreateTopics, w.versionIn(kmsg.CreateTopics, 1, newest), trial)
	case 1:
		w.do(kmsg.CreatePartitions, trial.with(fields{"Topics": list{{"Topic": topic, "Count": 3}}}))
	case 2:
		resource, _ := w.someResource()
		w.do(pick(w, kmsg.AlterConfigs, kmsg.IncrementalAlterConfigs), trial.with(fields{"Resources": list{resource}}))
	case 3:
		w.do(kmsg.AlterClientQuotas, trial.with(quotaChange(w.name("q"), "producer_byte_rate", 1000)))
	case 4:
		w.do(kmsg.DeleteTopics, fields{"TopicNames": w.names("none"), "Topics": list{topicByName(w.name("none"))}})
	default:
		w.do(kmsg.DeleteRecords, fields{"Topics": partition{topic, 0}.with(fields{"Offset": 0})})
	}
}
