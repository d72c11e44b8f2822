// How a difference is accepted.

package main

import (
	"cmp"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const compatibilityPage = "docs/reference/compatibility.md"

// A rule accepts a difference in one field. Its patterns must match whole texts, and an empty one matches any.
type rule struct {
	// The first cell of the row of compatibilityPage that describes the difference.
	row string
	// Patterns for the field and for its two values.
	field, kafka, klamm string
	when                func(*mismatch) bool
	// If set, the rule holds only for releases of Kafka before this one.
	before string
	// The states of the brokers differ afterwards, so the sequence ends, or only the step if it has its own partition.
	diverges bool
}

var (
	rules    = slices.Concat(accepted, acceptedForOlderReleases)
	patterns = map[string]*regexp.Regexp{}
)

// checkRules refuses a rule that the manual does not describe, and compiles the patterns.
func checkRules() {
	page, err := os.ReadFile(compatibilityPage)
	must(err)
	for _, r := range rules {
		if !strings.Contains(string(page), "\n| "+r.row+" |") {
			fail("%s has no row %q, which a rule for %s names", compatibilityPage, r.row, r.field)
		}
		if r.field == "" || r.kafka == "" && r.klamm == "" && r.when == nil {
			fail("a rule for the row %q needs a field, and values or a condition", r.row)
		}
		for _, pattern := range []string{r.field, r.kafka, r.klamm} {
			patterns[pattern] = regexp.MustCompile("^(?:" + cmp.Or(pattern, ".*") + ")$")
		}
	}
	rules = slices.DeleteFunc(rules, func(r rule) bool { return r.before != "" && kafkaRelease() >= r.before })
}

func ruleFor(m *mismatch) *rule {
	for i, r := range rules {
		if patterns[r.field].MatchString(m.field) && patterns[r.kafka].MatchString(m.kafka) && patterns[r.klamm].MatchString(m.klamm) &&
			(r.when == nil || r.when(m)) {
			return &rules[i]
		}
	}
	return nil
}

// within holds below an element with one of these identities.
func within(identities ...string) func(*mismatch) bool {
	return func(m *mismatch) bool {
		return slices.ContainsFunc(identities, func(identity string) bool { return strings.Contains(m.path, "["+identity+"]") })
	}
}

// requestHas holds if the request, as a report prints it, has a match of the pattern.
func requestHas(pattern string) func(*mismatch) bool {
	compiled := regexp.MustCompile(pattern)
	return func(m *mismatch) bool { return compiled.MatchString(m.world.describeRequest(m.exchange)) }
}

func isRefused(m *mismatch) bool { return m.inKafka.child("ErrorCode").value != noError }

// sharedPartitionIn returns the first partition of a share response.
func sharedPartitionIn(e *exchange) *node {
	for _, topic := range e.answer.child("Topics").children {
		return topic.child("Partitions").child("[0]")
	}
	return &node{value: absent}
}

// acquiresDeleted is true if the first record of a ShareFetch response is before the log start of the step's own partition.
func (w *world) acquiresDeleted(e *exchange) bool {
	first := sharedPartitionIn(e).child("AcquiredRecords").child("[]").child("FirstOffset").value
	return first != absent && number(first) < w.log.starts[w.ownPartition]
}

// hasOnly is true if the answer has errors, and no other than this one.
func (e *exchange) hasOnly(name string) bool {
	return slices.Equal(slices.Compact(slices.Clone(e.errors)), []string{name})
}

func number(text string) int64 {
	value, _ := strconv.ParseInt(text, 10, 64)
	return value
}

// meaning removes the spelling from the value of a configuration key.
func meaning(value string) string {
	value = strings.NewReplacer(" ", "", `"`, "").Replace(strings.ToLower(value))
	if parsed, err := strconv.ParseFloat(value, 64); err == nil {
		return fmt.Sprint(parsed)
	}
	return fmt.Sprint(slices.Compact(strings.Split(value, ",")))
}

// partition returns the one that the field belongs to.
func (m *mismatch) partition() partition {
	w := m.world
	for _, p := range w.partitions() {
		for _, topic := range []string{strings.TrimPrefix(p.topic, w.prefix), w.alias("id", w.topicID(p.topic))} {
			if strings.Contains(m.path, fmt.Sprintf("[%s].Partitions[%d]", topic, p.index)) {
				return p
			}
		}
	}
	return partition{}
}

func (m *mismatch) logStart() int64 { return m.world.log.starts[m.partition()] }

func (m *mismatch) isDeleted(offset string) bool {
	return number(offset) >= 0 && number(offset) < m.logStart()
}

// isFoundInRemainingRecords checks klamm's answer to ListOffsets against the records that Kafka serves.
func (m *mismatch) isFoundInRemainingRecords() bool {
	request, p, found := m.exchange.request.(*kmsg.ListOffsetsRequest), m.partition(), number(m.inKlamm.child("Offset").value)
	topic := request.Topics[slices.IndexFunc(request.Topics, func(t kmsg.ListOffsetsRequestTopic) bool { return t.Topic == p.topic })]
	at := slices.IndexFunc(topic.Partitions, func(one kmsg.ListOffsetsRequestTopicPartition) bool { return one.Partition == p.index })
	wanted, isolation := topic.Partitions[at].Timestamp, request.IsolationLevel
	if request.Version < 2 {
		isolation = 0
	}
	if wanted == largestTimestamp {
		// Markers have each broker's own time, so the largest need not be at the same offset.
		end := m.world.offsetAt(p, latest)
		// With read_committed, a record in an open transaction is not found.
		return found == -1 && (end == m.logStart() || isolation == 1) || m.logStart() <= found && found < end
	} else if wanted < 0 {
		return found == m.logStart()
	}
	remaining := fields{"IsolationLevel": isolation, "Topics": p.with(fields{"FetchOffset": m.logStart(), "PartitionMaxBytes": 20 << 20})}
	for _, b := range decodeBatches(m.world.ask(kmsg.Fetch, remaining).(*kmsg.FetchResponse).Topics[0].Partitions[0].RecordBatches) {
		for _, r := range b.records {
			if r.offset >= m.logStart() && r.timestamp >= wanted {
				return found == r.offset
			}
		}
	}
	return found == -1
}

// element returns Kafka's element of a list that klamm lacks.
func (m *mismatch) element() *node { return m.inKafka.child(m.path[strings.LastIndex(m.path, "["):]) }
