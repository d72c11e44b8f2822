// Turns messages into trees without what each broker chooses for itself: ids, times, addresses, texts and the order of lists.

package main

import (
	"fmt"
	"hash/crc32"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A node is a field, or an element of a list, whose name is its identity in brackets.
type node struct {
	name, value string
	children    []node
}

// Values of nodes.
const present, absent, noError = "present", "absent", "NONE"

// The first of these fields that has a value identifies an element.
var identities = strings.Fields(`Entity Topic TopicID Partition Type Name ResourceName Group GroupID MemberID TransactionalID ProducerID
	Key SubtopologyID User TokenID ApiKey Feature StatusCode Mechanism UserEndpoint`)

// Fields that are not compared, in every message or in one structure.
var ignored = strings.Fields(`Version UnknownTags ErrorMessage AcknowledgeErrorMessage StatusDetail Documentation
	ClusterID Dir TotalBytes UsableBytes FinalizedFeaturesEpoch SASLAuthBytes TopologyDescriptionRequired
	DescribeQuorumResponse.Nodes DescribeQuorumResponseTopicPartition.HighWatermark DescribeQuorumResponseTopicPartition.LeaderEpoch
	ReplicaDirectoryID LogEndOffset LastFetchTimestamp LastCaughtUpTimestamp
	FetchResponseTopicPartition.AbortedTransactions FetchResponseTopicPartition.RecordBatches ShareFetchResponseTopicPartition.Records`)

var comparedFields sync.Map

func fieldsOf(structure reflect.Type) []reflect.StructField {
	cached, found := comparedFields.Load(structure)
	if !found {
		cached = slices.DeleteFunc(reflect.VisibleFields(structure), func(field reflect.StructField) bool {
			return slices.Contains(ignored, field.Name) || slices.Contains(ignored, structure.Name()+"."+field.Name)
		})
		comparedFields.Store(structure, cached)
	}
	return cached.([]reflect.StructField)
}

func leaf(name string, value any) node { return node{name: name, value: fmt.Sprint(value)} }

// child returns a node with the value absent if there is none of this name.
func (n *node) child(name string) *node {
	for i := range n.children {
		if n.children[i].name == name {
			return &n.children[i]
		}
	}
	return &node{name: name, value: absent}
}

// errors returns the names of all error codes in the tree.
func (n *node) errors() (names []string) {
	if strings.HasSuffix(n.name, "ErrorCode") && n.value != noError {
		return []string{n.value}
	}
	for i := range n.children {
		names = append(names, n.children[i].errors()...)
	}
	return names
}

// String leaves out the fields that are null.
func (n node) String() string {
	if n.value != present {
		return n.value
	}
	var parts []string
	for _, child := range n.children {
		if child.name[0] == '[' {
			parts = append(parts, child.String())
		} else if child.value != "null" {
			parts = append(parts, child.name+":"+child.String())
		}
	}
	return "{" + strings.Join(parts, " ") + "}"
}

func (w *world) normalize(name string, v reflect.Value) node {
	n := node{name: name, value: present}
	switch kind := v.Kind(); {
	case (kind == reflect.Pointer || kind == reflect.Slice) && v.IsNil():
		n.value = "null"
	case kind == reflect.Pointer:
		return w.normalize(name, v.Elem())
	case kind == reflect.Struct:
		compared := fieldsOf(v.Type())
		n.children = make([]node, len(compared), len(compared)+1)
		for i, field := range compared {
			n.children[i] = w.normalize(field.Name, v.Field(field.Index[0]))
		}
		switch partition := v.Addr().Interface().(type) {
		case *kmsg.FetchResponseTopicPartition:
			n.children = append(n.children, w.batches(partition.RecordBatches, partition.AbortedTransactions))
		case *kmsg.ShareFetchResponseTopicPartition:
			n.children = append(n.children, leaf("Delivered", w.digest(acquiredRecords(partition))))
		}
	case kind == reflect.Slice && v.Type().Elem().Kind() == reflect.Struct:
		n.children = w.elements(name, v)
	case name == "Records":
		return w.batches(v.Bytes(), nil)
	default:
		n.value = w.scalar(name, v)
	}
	return n
}

func (w *world) elements(name string, v reflect.Value) []node {
	elements, seen := make([]node, v.Len()), map[string]int{}
	for i := range elements {
		elements[i] = w.normalize("", v.Index(i))
		identity := identityOf(name, &elements[i])
		elements[i].name = "[" + identity + strings.Repeat("'", seen[identity]) + "]"
		seen[identity]++
	}
	if name == "Entity" {
		slices.SortFunc(elements, func(a, b node) int { return strings.Compare(a.name, b.name) })
	}
	return elements
}

func identityOf(listName string, element *node) string {
	switch listName {
	case "ACLs", "MatchingACLs", "ConfigResources", "TaskOffsets", "TaskEndOffsets":
		return element.String()
	case "Resources":
		if pattern := element.child("ResourcePatternType").value; pattern != absent {
			return element.child("ResourceType").value + " " + pattern + " " + element.child("ResourceName").value
		}
	}
	for _, name := range identities {
		for _, field := range element.children {
			if field.name == name && field.value != "null" && field.value != `""` {
				return strings.Trim(field.String(), `"`)
			}
		}
	}
	return ""
}

func (w *world) scalar(name string, v reflect.Value) string {
	switch {
	case v.CanInt():
		return w.number(name, v.Int())
	case v.Kind() == reflect.String:
		return w.text(name, v.String())
	case v.Kind() == reflect.Array && v.IsZero():
		return "null"
	case v.Kind() == reflect.Array:
		return w.alias("id", v.Interface())
	case v.Kind() == reflect.Slice && v.Type().Elem().Kind() == reflect.Uint8:
		return w.text(name, canonicalBytes(name, v.Bytes()))
	case v.Kind() == reflect.Slice:
		parts := make([]string, v.Len())
		for i := range parts {
			parts[i] = w.scalar(name, v.Index(i))
		}
		if name != "AcknowledgeTypes" && name != "OldStyleOffsets" {
			slices.Sort(parts)
		}
		return "[" + strings.Join(parts, " ") + "]"
	}
	return fmt.Sprint(v.Interface())
}

// canonicalBytes sorts an assignment, which the coordinator of a mixed group encodes itself.
func canonicalBytes(name string, raw []byte) string {
	var assignment kmsg.ConsumerMemberAssignment
	if name != "MemberAssignment" || assignment.ReadFrom(raw) != nil {
		return string(raw)
	}
	var topics []string
	for _, topic := range assignment.Topics {
		topics = append(topics, fmt.Sprint(topic.Topic, slices.Sorted(slices.Values(topic.Partitions))))
	}
	slices.Sort(topics)
	return fmt.Sprint("v", assignment.Version, topics, assignment.UserData)
}

func (w *world) number(name string, number int64) string {
	switch {
	case strings.HasSuffix(name, "ErrorCode"):
		return errorName(int16(number))
	case strings.HasPrefix(name, "ProducerID") && number >= 0:
		return w.alias("producer", number)
	case name == "SessionID" && number != 0:
		return w.alias("session", number)
	case name == "Port" && number >= int64(w.broker.port):
		return fmt.Sprint("listener", number-int64(w.broker.port))
	case name == "ThrottleMillis" && number > 0:
		return "positive"
	case (name == "ExpiryTimestamp" || name == "MaxTimestamp") && number > w.began:
		return fmt.Sprintf("in %d days", (number-w.began)/day)
	case strings.HasSuffix(name, "Timestamp") || name == "LogAppendTime":
		return w.instant(number)
	}
	return strconv.FormatInt(number, 10)
}

func errorName(code int16) string {
	if code == 0 {
		return noError
	} else if known := kerr.TypedErrorForCode(code); known.Code == code {
		return known.Message
	}
	return fmt.Sprint("ERROR_", code)
}

func (w *world) text(name, text string) string {
	const shortestRandomID = 22
	switch {
	case len(text) >= shortestRandomID && (name == "MemberID" || name == "LeaderID"):
		return w.alias("member", text)
	case len(text) >= shortestRandomID && (name == "TokenID" || name == "HMAC"):
		return w.alias(name, text)
	}
	if text = strings.ReplaceAll(text, w.prefix, ""); len(text) > 200 {
		return fmt.Sprintf("%.8q…(%d bytes, %x)", text, len(text), crc32.ChecksumIEEE([]byte(text)))
	}
	return strconv.Quote(text)
}

// alias numbers the values of a kind in the order of their appearance.
func (w *world) alias(kind string, value any) string {
	index := slices.Index(w.aliases[kind], value)
	if index < 0 {
		index, w.aliases[kind] = len(w.aliases[kind]), append(w.aliases[kind], value)
	}
	return kind + strconv.Itoa(index)
}

// instant relies on steps choosing no timestamp within the run of their sequence.
func (w *world) instant(timestamp int64) string {
	switch distance := timestamp - w.began; {
	case distance >= 0 && timestamp <= time.Now().UnixMilli():
		return "now"
	case distance > -100*day && distance < 100*day:
		return fmt.Sprintf("now%+d", distance)
	}
	return strconv.FormatInt(timestamp, 10)
}

// batches has the effect of the aborted transactions in place of their list, which may name more than are needed.
func (w *world) batches(raw []byte, aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction) node {
	n, batches := node{name: "Batches", value: present}, decodeBatches(raw)
	for i, isAborted := range abortedBatches(batches, aborted) {
		b := batches[i]
		header := fmt.Sprintf("<%d..%d attributes=%d %s/%d sequence=%d times=%s..%s corrupt=%v aborted=%v>", b.FirstOffset, b.lastOffset(),
			b.Attributes, w.number("ProducerID", b.ProducerID), b.ProducerEpoch, b.FirstSequence,
			w.instant(b.oldestTimestamp()), w.instant(b.MaxTimestamp), b.isCorrupt, isAborted)
		parts := []node{{name: "Header", value: header}, leaf("LeaderEpoch", b.PartitionLeaderEpoch)}
		if b.isControl() && len(b.records) == 1 {
			parts = append(parts, leaf("Marker", b.records[0].key), leaf("CoordinatorEpoch", b.records[0].value))
		} else {
			parts = append(parts, node{name: "Digest", value: w.digest(b.records)})
		}
		n.children = append(n.children, node{fmt.Sprint("[", i, "]"), present, parts})
	}
	return n
}

func (w *world) digest(records []record) string {
	sum := crc32.NewIEEE()
	for _, r := range records {
		wire := kmsg.Record{OffsetDelta: int32(r.offset), Key: r.key, Value: r.value, Headers: r.headers}
		sum.Write(append(wire.AppendTo(nil), w.instant(r.timestamp)...))
	}
	return fmt.Sprintf("%d/%x", len(records), sum.Sum32())
}

// narrow removes what belongs to other sequences, and joins the parts of a topic that a response lists more than once.
func (w *world) narrow(response kmsg.Response) {
	isForeign := func(name string) bool { return !strings.HasPrefix(name, w.prefix) }
	switch r := response.(type) {
	case *kmsg.MetadataResponse:
		drop(&r.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.ErrorCode == 0 && isForeign(*t.Topic) })
	case *kmsg.DeleteTopicsResponse:
		// Kafka shuffles the results, and a topic can have two.
		slices.SortStableFunc(r.Topics, func(a, b kmsg.DeleteTopicsResponseTopic) int { return int(a.ErrorCode - b.ErrorCode) })
	case *kmsg.ListGroupsResponse:
		drop(&r.Groups, func(group kmsg.ListGroupsResponseGroup) bool { return isForeign(group.Group) })
	case *kmsg.ListTransactionsResponse:
		drop(&r.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool { return isForeign(t.TransactionalID) })
	case *kmsg.ListConfigResourcesResponse:
		drop(&r.ConfigResources, func(c kmsg.ListConfigResourcesResponseConfigResource) bool { return isForeign(c.Name) && c.Name != "1" })
	case *kmsg.FetchResponse:
		var joined []kmsg.FetchResponseTopic
		for _, topic := range r.Topics {
			isSame := func(other kmsg.FetchResponseTopic) bool {
				return other.Topic == topic.Topic && other.TopicID == topic.TopicID
			}
			if at := slices.IndexFunc(joined, isSame); at >= 0 {
				joined[at].Partitions = append(joined[at].Partitions, topic.Partitions...)
			} else {
				joined = append(joined, topic)
			}
		}
		r.Topics = joined
	}
}

func drop[T any](elements *[]T, isDropped func(T) bool) {
	*elements = append([]T{}, slices.DeleteFunc(*elements, isDropped)...)
}
