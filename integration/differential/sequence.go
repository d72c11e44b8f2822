// What a seed stands for: a profile, and steps drawn by its weights.

package main

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const stepsPerSequence, heavySteps = 400, 3

type restartKind int

const (
	noRestart restartKind = iota
	// klamm is killed.
	crash
	// Both brokers shut down, and return with expirySettings.
	expiry
)

// A step draws its choices from its own seed, so it keeps its meaning when others are dropped.
type step struct {
	action func(*world)
	seed   uint64
	needs  restartKind
}

type sequence struct {
	seed    int64
	profile *profile
	steps   []step
}

type weighted []struct {
	weight int
	action func(*world)
}

type profile struct {
	name string
	// The first release of Kafka that can play the profile.
	since string
	// The API that describes the profile's kind of group, if it is not DescribeGroups.
	describer kmsg.Key
	setUp     func(*world)
	steps     weighted
	// Batches may be malformed, and have any size and timestamp.
	hasOddBatches bool
	// The steps fill klamm's budget for responses or measure its memory, so no other sequence may run meanwhile. They are also slow and
	// store much, so there are only heavySteps of them, and no restarts.
	isHeavy bool
}

var groupSteps = weighted{{120, (*world).commit}, {25, (*world).commitInTransaction}, {15, (*world).endTransaction},
	{90, (*world).fetchOffsets}, {30, (*world).deleteOffsets}, {10, (*world).deleteGroup}, {120, (*world).describeGroup}, {4, (*world).listGroups}}

var profiles = []*profile{
	{name: "log", hasOddBatches: true, setUp: (*world).wakeFetch, steps: weighted{
		{280, (*world).produce}, {40, (*world).pipeline}, {150, (*world).fetch},
		{150, (*world).fetchInSession}, {200, (*world).listOffsets}, {30, (*world).deleteRecords}, {10, (*world).reinitProducer},
		{40, (*world).endTransaction}, {60, (*world).describeLog}, {8, (*world).configureLog}, {2, (*world).recreateTopic}}},
	{name: "transactions", steps: weighted{{220, (*world).produce}, {40, (*world).reinitProducer}, {130, (*world).endTransaction},
		{60, (*world).addPartitions}, {100, (*world).commitInTransaction}, {40, (*world).commit}, {120, (*world).fetchOffsets},
		{120, (*world).describeTransactions}, {8, (*world).listTransactions}, {50, (*world).describeLog}, {50, (*world).fetch},
		{60, (*world).listOffsets}, {10, (*world).deleteRecords}, {15, (*world).deleteOffsets}, {2, (*world).recreateTopic},
		{3, (*world).abortAsAdministrator}, {3, (*world).expireTransaction}}},
	{name: "cleanup", setUp: (*world).setUpCleanup, steps: weighted{{450, (*world).produce}, {80, (*world).endTransaction},
		{400, (*world).listOffsets}, {8, (*world).compact}, {3, (*world).expireRecords}}},
	{name: "admin", steps: weighted{{120, (*world).createTopics}, {15, (*world).deleteTopics}, {50, (*world).createPartitions},
		{250, (*world).alterConfigs}, {100, (*world).describeConfigs}, {5, (*world).listConfigResources}, {200, (*world).describeTopics},
		{100, (*world).describeCluster}, {80, (*world).changeCluster}, {60, (*world).alterQuotas}, {50, (*world).describeQuotas},
		{3, (*world).exceedQuota}}},
	{name: "security", setUp: (*world).setUpUser, steps: slices.Concat(groupSteps, weighted{{50, (*world).createACLs},
		{15, (*world).deleteACLs}, {50, (*world).describeACLs}, {30, (*world).alterCredentials}, {30, (*world).useTokens},
		{4, (*world).tryLogin}, {80, (*world).produce}, {50, (*world).fetch}, {40, (*world).listOffsets}, {40, (*world).describeLog},
		{15, (*world).addPartitions}, {15, (*world).reinitProducer}, {20, (*world).describeTransactions}, {80, (*world).describeTopics},
		{30, (*world).describeConfigs}, {30, (*world).describeCluster}, {30, (*world).changeCluster}, {10, (*world).describeQuotas},
		{40, (*world).validateChanges}, {50, (*world).consumerHeartbeat}})},
	{name: "offsets", steps: slices.Concat(groupSteps, weighted{{60, (*world).fetchOffsets}, {2, (*world).recreateTopic}})},
	{name: "classic", steps: slices.Concat(groupSteps, weighted{{500, (*world).classicRequest}, {3, (*world).expireClassicMember}})},
	{name: "consumer", since: "4.0", describer: kmsg.ConsumerGroupDescribe, steps: slices.Concat(groupSteps,
		weighted{{600, (*world).consumerHeartbeat}, {2, (*world).recreateTopic}, {3, (*world).growTopic}, {2, (*world).expireConsumer}})},
	{name: "regex", since: "4.0", describer: kmsg.ConsumerGroupDescribe, setUp: (*world).setUpRegex,
		steps: slices.Concat(groupSteps, weighted{{600, (*world).regexHeartbeat}})},
	{name: "mixed", since: "4.0", describer: kmsg.ConsumerGroupDescribe, steps: slices.Concat(groupSteps,
		weighted{{300, (*world).mixedClassicRequest}, {250, (*world).mixedConsumerHeartbeat}, {2, (*world).growTopic}})},
	{name: "streams", since: "4.2", describer: kmsg.StreamsGroupDescribe, setUp: (*world).setUpStreams,
		steps: slices.Concat(groupSteps, weighted{{600, (*world).streamsHeartbeat}, {20, (*world).describeTopology}, {1, (*world).growTopic}})},
	{name: "share", since: "4.2", describer: kmsg.ShareGroupDescribe, setUp: (*world).setUpShares, steps: weighted{
		{150, (*world).produceForShares}, {450, (*world).shareRequest}, {150, (*world).shareHeartbeat}, {100, (*world).describeShareOffsets},
		{12, (*world).resetShareOffsets}, {80, (*world).describeGroup}, {20, (*world).fetchOffsets}, {2, (*world).expireShareLocks}}},
	{name: "share-errors", since: "4.2", setUp: (*world).setUpShareErrors, steps: weighted{{80, (*world).produceForShares},
		{300, (*world).shareRequest}, {250, (*world).shareFetchWithMistake}, {100, (*world).describeShareOffsets},
		{15, inOwnTopic((*world).deleteSharedRecords)}, {15, (*world).closeInShareFetch}, {15, (*world).denySharer},
		{5, (*world).shareFetchWithoutGroup}, {8, inOwnTopic((*world).deleteSharedTopic)}, {5, inOwnTopic((*world).breakShareFetch)}}},
	{name: "pruning", setUp: (*world).setUpPruning, steps: weighted{{500, (*world).produce}, {90, (*world).endTransaction},
		{150, (*world).listOffsets}, {100, (*world).compareLaterRecords}, {40, (*world).describeProducers}, {10, (*world).deleteRecords},
		{12, (*world).prune}, {2, (*world).expireRecords}}},
	{name: "large", isHeavy: true, setUp: (*world).setUpLargeBatches, steps: weighted{{1, (*world).readLargeBatches}}},
	{name: "stalled", isHeavy: true, setUp: (*world).setUpLargeBatches, steps: weighted{{1, (*world).stallClients}}},
}

func selectedProfiles() map[string]bool {
	selected := map[string]bool{}
	for _, p := range profiles {
		selected[p.name] = *onlyProfiles == ""
	}
	for _, name := range strings.FieldsFunc(*onlyProfiles, func(c rune) bool { return c == ',' }) {
		if _, isKnown := selected[name]; !isKnown {
			fail("unknown profile %q; there are %v", name, slices.Sorted(maps.Keys(selected)))
		}
		selected[name] = true
	}
	return selected
}

func generate(seed int64) *sequence {
	random := rand.New(rand.NewPCG(uint64(seed), 0))
	s := &sequence{seed: seed, profile: profiles[uint64(seed)%uint64(len(profiles))]}
	var actions []func(*world)
	for _, entry := range s.profile.steps {
		actions = append(actions, slices.Repeat([]func(*world){entry.action}, entry.weight)...)
	}
	s.steps = []step{{action: (*world).setUp, seed: random.Uint64()}}
	count := stepsPerSequence
	if s.profile.isHeavy {
		count = heavySteps
	}
	for range count {
		s.steps = append(s.steps, step{action: actions[random.IntN(len(actions))], seed: random.Uint64()})
	}
	s.steps = append(s.steps, step{action: (*world).survey})
	// Five has no factor in common with the number of profiles, so each of them gets restarts.
	if *restarts && seed%5 == 0 && !s.profile.isHeavy {
		s.steps = slices.Insert(s.steps, 1+random.IntN(stepsPerSequence), step{action: (*world).resume, needs: crash})
		s.steps = append(s.steps, step{action: (*world).resume, needs: expiry})
	}
	return s
}

func (s *sequence) hasRestart() bool {
	return slices.ContainsFunc(s.steps, func(s step) bool { return s.needs != noRestart })
}
