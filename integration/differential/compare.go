// Finds the fields in which two answers differ.

package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A mismatch is one field with two values.
type mismatch struct {
	// The path has the identities of elements, as in Fetch.Topics[a].Partitions[0].ErrorCode, and the field does not.
	path, field  string
	kafka, klamm string
	// The structures that hold the field.
	inKafka, inKlamm *node
	// Kafka's side of the exchange, and what its clients know.
	exchange *exchange
	world    *world
	// The other side.
	klammExchange *exchange
}

func (w *world) mismatches(kafka, klamm *exchange) (found []mismatch) {
	var path []string
	var walk func(a, b, inKafka, inKlamm *node)
	walk = func(a, b, inKafka, inKlamm *node) {
		path = append(path, a.name)
		defer func() { path = path[:len(path)-1] }()
		// The codec reads most empty lists as null, and the missing elements say more than that.
		isList := func(n *node) bool { return len(n.children) > 0 && n.children[0].name[0] == '[' }
		if a.value != b.value && !isList(a) && !isList(b) {
			field := slices.DeleteFunc(slices.Clone(path), func(name string) bool { return name[0] == '[' })
			whole := strings.ReplaceAll(strings.Join(path, "."), ".[", "[")
			found = append(found, mismatch{whole, strings.Join(field, "."), a.value, b.value, inKafka, inKlamm, kafka, w, klamm})
			return
		}
		// The other fields follow from the error code.
		if len(a.children) > 0 && a.child("ErrorCode").value != b.child("ErrorCode").value {
			walk(a.child("ErrorCode"), b.child("ErrorCode"), a, b)
			return
		}
		for i := range a.children {
			walk(&a.children[i], b.child(a.children[i].name), a, b)
		}
		for i := range b.children {
			if missing := a.child(b.children[i].name); missing.value == absent {
				walk(missing, &b.children[i], a, b)
			}
		}
	}
	if !kafka.answer.equals(&klamm.answer) {
		walk(&kafka.answer, &klamm.answer, &kafka.answer, &klamm.answer)
	}
	return slices.DeleteFunc(found, isTie)
}

var asksForLargest = requestHas("^ListOffsets .*Timestamp:-3 ")

// isTie is true if the largest timestamp is from the broker's clock, which decides how many batches share it.
func isTie(m mismatch) bool {
	return m.field == "ListOffsets.Topics.Partitions.Offset" && asksForLargest(&m) &&
		m.inKafka.child("Timestamp").value == "now" && m.inKlamm.child("Timestamp").value == "now"
}

func (n *node) equals(other *node) bool {
	return n.name == other.name && n.value == other.value &&
		slices.EqualFunc(n.children, other.children, func(a, b node) bool { return a.equals(&b) })
}

var symbolicValue = regexp.MustCompile(`^([A-Z_]+|[a-z ]+)$`)

var numbers = regexp.MustCompile(`\d+`)

// signature is what stays the same while a sequence shrinks.
func (m *mismatch) signature() string {
	if m.kafka == completed {
		return m.field + ": " + numbers.ReplaceAllString(m.klamm, "N")
	}
	if symbolicValue.MatchString(m.kafka) && symbolicValue.MatchString(m.klamm) {
		return fmt.Sprintf("%s: Kafka %s, klamm %s", m.field, m.kafka, m.klamm)
	}
	return m.field
}
