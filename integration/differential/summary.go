// Counts what a run has reached.

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const betweenNodes, needsCluster = "only nodes send it", "it needs several controllers"

// APIs of Kafka's broker listeners that no step sends. `make interop` tests clusters of both brokers.
var leftOut = map[kmsg.Key]string{
	kmsg.AddRaftVoter:               needsCluster,
	kmsg.RemoveRaftVoter:            needsCluster,
	kmsg.InitializeShareGroupState:  betweenNodes,
	kmsg.ReadShareGroupState:        betweenNodes,
	kmsg.WriteShareGroupState:       betweenNodes,
	kmsg.DeleteShareGroupState:      betweenNodes,
	kmsg.ReadShareGroupStateSummary: betweenNodes,
}

type coverage struct {
	answers, successes int
	versions           map[int16]bool
	errors             map[string]bool
}

type summary struct {
	answers, sequences, restarted, endedEarly, failures, unrepeatable int
	apis                                                              map[kmsg.Key]*coverage
	accepted                                                          map[string]int
}

func newSummary() *summary {
	return &summary{apis: map[kmsg.Key]*coverage{}, accepted: map[string]int{}}
}

func (s *summary) add(o *outcome) {
	if s.sequences++; o.stepsPlayed < len(o.sequence.steps) {
		s.endedEarly++
	}
	if o.played().hasRestart() {
		s.restarted++
	}
	for row, count := range o.accepted {
		s.accepted[row] += count
	}
	for _, e := range o.compared {
		if e.request == nil || e.answer.value != present {
			continue
		}
		api := s.apis[e.key()]
		if api == nil {
			api = &coverage{versions: map[int16]bool{}, errors: map[string]bool{}}
			s.apis[e.key()] = api
		}
		s.answers++
		if api.answers++; e.succeeded() {
			api.successes++
		}
		api.versions[e.request.GetVersion()] = true
		for _, name := range e.errors {
			api.errors[name] = true
		}
	}
}

// print returns the number of APIs that were not reached and have no reason for it.
func (s *summary) print(offered versionTable) int {
	var unreached []string
	versions, offeredVersions, errors := 0, 0, map[string]bool{}
	fmt.Printf("\n%-38s %8s %9s %9s %12s\n", "API", "answers", "successes", "versions", "error codes")
	for _, key := range slices.Sorted(maps.Keys(offered)) {
		if api, count := s.apis[key], offered[key].newest-offered[key].oldest+1; api != nil {
			fmt.Printf("%-38s %8d %9d %3d of %2d %12d\n", key.Name(), api.answers, api.successes, len(api.versions), count, len(api.errors))
			versions, offeredVersions = versions+len(api.versions), offeredVersions+count
			maps.Copy(errors, api.errors)
		} else if leftOut[key] != "" {
			fmt.Printf("%-38s left out: %s\n", key.Name(), leftOut[key])
		} else {
			unreached = append(unreached, key.Name())
		}
	}
	if len(unreached) > 0 {
		fmt.Println("\nNot reached:", strings.Join(unreached, " "))
	}
	fmt.Println("\nError codes:", strings.Join(slices.Sorted(maps.Keys(errors)), " "))
	fmt.Printf("\nFields that differ as %s says:\n", compatibilityPage)
	for _, row := range slices.Sorted(maps.Keys(s.accepted)) {
		fmt.Printf("%8d %s\n", s.accepted[row], row)
	}
	fmt.Printf("\n%d answers in %d sequences, of which %d had restarts and %d ended at a difference.\n",
		s.answers, s.sequences, s.restarted, s.endedEarly)
	fmt.Printf("%d of %d APIs, %d of their %d versions, and %d error codes.\n", len(s.apis), len(offered), versions, offeredVersions, len(errors))
	fmt.Printf("%d unexplained differences, and %d that did not repeat.\n", s.failures, s.unrepeatable)
	return len(unreached)
}
