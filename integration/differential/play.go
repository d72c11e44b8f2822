// Plays many sequences at once on one pair of brokers.

package main

import (
	"cmp"
	"fmt"
	"iter"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

type outcome struct {
	sequence *sequence
	// Kafka's side of the compared exchanges.
	compared []*exchange
	// The number of accepted differences by row.
	accepted map[string]int
	// The first one that no rule accepts.
	difference  *mismatch
	stepsPlayed int
}

// A game is a sequence in progress. Its names have a prefix of their own.
type game struct {
	*outcome
	kafka, klamm *world
}

const completed = "completed"

var gamesStarted atomic.Int64

// playAll runs each sequence up to its next restart, so that one restart serves all. It calls finished for one at a time.
func (p *pair) playAll(sequences iter.Seq[*sequence], finished func(*outcome)) {
	var lock sync.Mutex
	var running sync.WaitGroup
	slots, waiting := make(chan bool, *jobs), map[restartKind][]*game{}
	resume := func(g *game, after restartKind) {
		slots <- true
		running.Go(func() {
			next := g.advance(after)
			when := fmt.Sprint("while seed ", g.sequence.seed, " was among those running")
			p.kafka.checkRunning(when)
			p.klamm.checkRunning(when)
			lock.Lock()
			defer lock.Unlock()
			if <-slots; next == noRestart {
				finished(g.outcome)
			} else {
				waiting[next] = append(waiting[next], g)
			}
		})
	}
	for s := range sequences {
		if p.isExpiring {
			p.reset()
		}
		resume(p.newGame(s), noRestart)
	}
	running.Wait()
	if games := waiting[crash]; len(games) > 0 {
		p.restart(syscall.SIGKILL, nil)
		for _, g := range games {
			resume(g, crash)
		}
		running.Wait()
	}
	if games := waiting[expiry]; len(games) > 0 {
		p.expire()
		for _, g := range games {
			resume(g, expiry)
		}
		running.Wait()
	}
}

func (p *pair) newGame(s *sequence) *game {
	prefix, now := fmt.Sprintf("s%07d-", gamesStarted.Add(1)), time.Now()
	g := &game{&outcome{sequence: s, accepted: map[string]int{}},
		newWorld(&p.kafka, p.versions, s.profile, prefix, now), newWorld(&p.klamm, p.versions, s.profile, prefix, now)}
	g.klamm.oracle = g.kafka
	g.kafka.willRestart, g.klamm.willRestart = s.hasRestart(), s.hasRestart()
	return g
}

// turns lets a heavy sequence run alone, between the steps of the others.
var turns sync.RWMutex

// advance plays until the sequence ends or needs another restart, which it returns.
func (g *game) advance(after restartKind) restartKind {
	isHeavy := g.sequence.profile.isHeavy
	if isHeavy {
		turns.Lock()
		defer turns.Unlock()
	} else {
		turns.RLock()
		defer turns.RUnlock()
	}
	for _, s := range g.sequence.steps[g.stepsPlayed:] {
		if s.needs != noRestart && s.needs != after {
			return s.needs
		}
		if !isHeavy {
			turns.RUnlock()
			turns.RLock()
		}
		g.stepsPlayed++
		g.kafka.run(s.action, s.seed)
		g.klamm.run(s.action, s.seed)
		if !g.compareStep() {
			g.compareRecordsAfterRead()
			break
		}
	}
	for _, w := range []*world{g.kafka, g.klamm} {
		w.run((*world).cleanUp, 0)
		w.disconnect()
	}
	return noRestart
}

var readsLog = regexp.MustCompile(`^(Fetch|ListOffsets|OffsetForLeaderEpoch|DescribeProducers|DescribeLogDirs)\.`)

// compareRecordsAfterRead replaces a difference in a read, which could pass as a matter of timing, with one in the stored records.
func (g *game) compareRecordsAfterRead() {
	first, compared := g.difference, g.compared
	if first == nil || first.isSerious() || !readsLog.MatchString(first.field) {
		return
	}
	for _, w := range []*world{g.kafka, g.klamm} {
		w.run(func(w *world) {
			for _, p := range w.partitions() {
				w.compareRecords(p)
			}
		}, 0)
	}
	if g.difference = nil; g.compareStep() {
		g.difference, g.compared = first, compared
	}
}

// compareStep returns false if the states of the brokers may differ from here on.
func (g *game) compareStep() bool {
	differ := func(what, kafka, klamm string) bool {
		g.difference = &mismatch{path: what, field: what, kafka: kafka, klamm: klamm, world: g.kafka}
		return false
	}
	diverges := false
	for i, kafka := range g.kafka.exchanges[:min(len(g.kafka.exchanges), len(g.klamm.exchanges))] {
		klamm := g.klamm.exchanges[i]
		if kafka.answer.name != klamm.answer.name {
			return differ("the next request", kafka.answer.name, klamm.answer.name)
		}
		g.compared = append(g.compared, kafka)
		if klamm.wasDeferred {
			g.accepted[deferredBatch]++
		}
		for _, m := range g.kafka.mismatches(kafka, klamm) {
			if r := ruleFor(&m); r != nil {
				g.accepted[r.row]++
				diverges = diverges || r.diverges
			} else if g.difference == nil {
				g.difference = &m
			}
		}
		if g.difference != nil || diverges && g.kafka.ownPartition == (partition{}) {
			return false
		}
		kafka.answer.children = nil
		if diverges {
			break
		}
	}
	if g.kafka.trouble != "" || g.klamm.trouble != "" {
		return differ("the step", cmp.Or(g.kafka.trouble, completed), cmp.Or(g.klamm.trouble, completed))
	}
	if !diverges && len(g.kafka.exchanges) != len(g.klamm.exchanges) {
		return differ("the number of answers", fmt.Sprint(len(g.kafka.exchanges)), fmt.Sprint(len(g.klamm.exchanges)))
	}
	return true
}
