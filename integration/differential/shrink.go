// Replays, shrinks and prints differences.

package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A difference fails the run if it shows this often: in different sequences, or in each play of one. Others depend on timing or on
// random ids, and are only printed.
const witnesses = 4

// The fields in which a lost, repeated or changed record shows first.
var showsRecords = regexp.MustCompile(`^(Produce.*BaseOffset|Fetch.*(HighWatermark|Header|Digest|Marker))$`)

// isSerious is true for a difference that fails the run at once: in stored records or offsets, in a permission, or a step that klamm
// did not complete.
func (m *mismatch) isSerious() bool {
	isStored := strings.HasPrefix(m.field, allRecords) || strings.HasPrefix(m.field, "OffsetFetch") && !strings.HasSuffix(m.field, "ErrorCode")
	isLost := m.kafka == noError && (m.klamm == "OUT_OF_ORDER_SEQUENCE_NUMBER" && !m.exchange.isRetry || m.klamm == "OFFSET_OUT_OF_RANGE")
	isForbidden := strings.HasSuffix(m.kafka, "AUTHORIZATION_FAILED") && m.klamm == noError
	return isStored || isLost || isForbidden || showsRecords.MatchString(m.field) || m.klamm == noResponse || m.kafka == completed
}

// A search holds the shortest sequence so far that shows a difference.
type search struct {
	best *outcome
	// The next attempt leaves out this many steps before the one at end.
	size, end int
}

func (p *pair) investigate(suspects []*outcome, totals *summary) {
	slices.SortFunc(suspects, func(a, b *outcome) int { return cmp.Compare(a.cost(), b.cost()) })
	occurrences := map[string]int{}
	for _, o := range suspects {
		occurrences[o.difference.signature()]++
	}
	isRare := func(o *outcome) bool {
		return occurrences[o.difference.signature()] < witnesses && !o.difference.isSerious()
	}
	frequent := slices.DeleteFunc(slices.Clone(suspects), isRare)
	rare := slices.DeleteFunc(suspects, func(o *outcome) bool { return !isRare(o) })
	for range witnesses - 1 {
		var serious []*outcome
		rare, serious = p.repeatable(rare, totals)
		frequent = append(frequent, serious...)
	}
	var searches []*search
	for _, o := range slices.Concat(frequent, rare) {
		if !slices.ContainsFunc(searches, func(s *search) bool { return s.best.differsLike(o) }) {
			searches = append(searches, &search{o, o.stepsPlayed - 2, o.stepsPlayed - 1})
		}
	}
	p.shrink(slices.Clone(searches))
	for _, s := range searches {
		totals.failures++
		s.best.print(fmt.Sprintf("Difference in %d sequences", max(1, occurrences[s.best.difference.signature()])), 40)
	}
}

// repeatable returns the outcomes whose difference shows again, and prints the others. It also returns replays with a serious one.
func (p *pair) repeatable(suspects []*outcome, totals *summary) (confirmed, serious []*outcome) {
	var attempts []*sequence
	for _, o := range suspects {
		attempts = append(attempts, o.played())
	}
	for i, again := range p.replay(attempts) {
		if again.differsLike(suspects[i]) {
			confirmed = append(confirmed, suspects[i])
		} else if again.difference != nil && again.difference.isSerious() {
			serious = append(serious, again)
		} else {
			totals.unrepeatable++
			suspects[i].print("Not repeatable", 5)
		}
	}
	return confirmed, serious
}

// cost orders outcomes by the time of a replay.
func (o *outcome) cost() int {
	if o.played().hasRestart() {
		return o.stepsPlayed + 100*stepsPerSequence
	}
	return o.stepsPlayed
}

func (o *outcome) differsLike(other *outcome) bool {
	return o.difference != nil && o.difference.signature() == other.difference.signature()
}

func (o *outcome) played() *sequence { return o.without(0, 0) }

// without returns the steps that were played, less a range.
func (o *outcome) without(from, to int) *sequence {
	s := *o.sequence
	s.steps = slices.Concat(s.steps[:from], s.steps[to:o.stepsPlayed])
	return &s
}

func (p *pair) replay(sequences []*sequence) []*outcome {
	outcomes := make([]*outcome, len(sequences))
	p.playAll(slices.Values(sequences), func(o *outcome) { outcomes[slices.Index(sequences, o.sequence)] = o })
	return outcomes
}

// shrink drops ever smaller ranges between the first step, which sets the sequence up, and the last.
func (p *pair) shrink(searches []*search) {
	for deadline := time.Now().Add(*shrinkTime); time.Now().Before(deadline); {
		if searches = slices.DeleteFunc(searches, func(s *search) bool { return s.size <= 0 }); len(searches) == 0 {
			return
		}
		// Restarts are slow, so the sequences that have one wait for the others.
		active := slices.DeleteFunc(slices.Clone(searches), func(s *search) bool { return s.best.played().hasRestart() })
		if len(active) == 0 {
			active = searches
		}
		var attempts []*sequence
		for _, s := range active {
			attempts = append(attempts, s.best.without(max(1, s.end-s.size), s.end))
		}
		for i, result := range p.replay(attempts) {
			s := active[i]
			if result.differsLike(s.best) {
				s.best = result
			}
			last := s.best.stepsPlayed - 1
			if s.end = min(s.end-s.size, last); s.end <= 1 {
				s.size, s.end = min(s.size/2, last-1), last
			}
		}
	}
}

func (o *outcome) print(title string, lastRequests int) {
	m, omitted := o.difference, max(0, len(o.compared)-lastRequests)
	fmt.Printf("\n%s: %s\n", title, m.signature())
	fmt.Printf("  Profile %s: make differential SEED=%d KAFKA_VERSION=%s KLAMM_BIN=%q ARGS=-restarts=%v\n",
		o.sequence.profile.name, o.sequence.seed, *kafkaVersion, os.Getenv("KLAMM_BIN"), *restarts)
	if omitted > 0 {
		fmt.Printf("  (%d earlier requests)\n", omitted)
	}
	for _, e := range o.compared[omitted:] {
		result := cmp.Or(strings.Join(e.errors, " "), strings.Replace(e.answer.value, present, "ok", 1))
		fmt.Printf("  > %.1000s: %s\n", m.world.describeRequest(e), result)
	}
	fmt.Printf("  %s: Kafka %s, klamm %s\n", m.path, m.kafka, m.klamm)
	if m.inKafka != nil {
		fmt.Printf("    Kafka: %.600s\n    klamm: %.600s\n", m.inKafka, m.inKlamm)
	}
}

// describeRequest shows the fields that the version has, except those of the top level that have their defaults.
func (w *world) describeRequest(e *exchange) string {
	if e.request == nil {
		return e.answer.name
	}
	// A new alias would shift those of later answers.
	defer func(aliases map[string][]any) { w.aliases = aliases }(maps.Clone(w.aliases))
	sent := e.key().Request()
	defaults := w.normalize("", reflect.ValueOf(sent))
	sent.SetVersion(e.request.GetVersion())
	must(sent.ReadFrom(e.request.AppendTo(nil)))
	tree := w.normalize("", reflect.ValueOf(sent))
	tree.children = slices.DeleteFunc(tree.children, func(field node) bool { return field.equals(defaults.child(field.name)) })
	return fmt.Sprintf("%s v%d %s", e.answer.name, sent.GetVersion(), tree)
}
