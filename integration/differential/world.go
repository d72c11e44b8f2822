// What the clients of one broker know, and how steps choose and send requests.

package main

import (
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"reflect"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Durations in milliseconds.
const minute, hour, day = 60_000, 60 * minute, 24 * hour

// Values of an answer without a response.
const pending, noResponse = "pending", "no response"

// An exchange is a request with its answer, or without a request something that a step has observed.
type exchange struct {
	request kmsg.Request
	answer  node
	errors  []string
	// The request has a batch that the broker has acknowledged before.
	isRetry bool
	// The offset of an earlier batch with the same producer, epoch and sequence numbers, if there is one.
	earlierOffset string
	// The batch was refused once, and sent again.
	wasDeferred bool
	// The records of a Fetch response.
	fetchedBytes    int
	hasPartialBatch bool
	// The bytes before the first partition after others that has records to read, but none in the response.
	passedOverAt int
}

func (e *exchange) key() kmsg.Key   { return kmsg.Key(e.request.Key()) }
func (e *exchange) succeeded() bool { return len(e.errors) == 0 && e.answer.value == present }

type partition struct {
	topic string
	index int32
}

// A world learns from the answers of its broker. Each step runs in both worlds with the same random numbers.
type world struct {
	broker   *broker
	versions versionTable
	profile  *profile
	prefix   string
	began    int64
	admin    connection
	aliases  map[string][]any
	// In klamm's world, that of Kafka, which has already played the step.
	oracle *world

	// The current step, and why it was cut short.
	random    *rand.Rand
	exchanges []*exchange
	trouble   string
	// Set by a step that works on a topic and a group of its own. If the brokers diverge there, the sequence can go on.
	ownPartition partition

	willRestart, hasRestarted bool
	topicIDs                  map[string][16]byte
	log                       logState
	session                   fetchSession
	producers                 [4]producer
	classic                   [2]classicMember
	consumers                 [3]consumerMember
	streams                   [3]streamsMember
	sharers                   [2]shareMember
	user                      user
}

func newWorld(b *broker, versions versionTable, p *profile, prefix string, now time.Time) *world {
	return &world{broker: b, versions: versions, profile: p, prefix: prefix, began: now.UnixMilli(), admin: connection{port: b.port},
		aliases: map[string][]any{}, topicIDs: map[string][16]byte{}, log: newLogState()}
}

// notOffered ends a step that needs a newer release of Kafka.
type notOffered struct{}

// run plays a step. A step may assume the shape of a response: if it panics, that is reported as a difference.
func (w *world) run(action func(*world), seed uint64) {
	w.random, w.exchanges, w.trouble = rand.New(rand.NewPCG(seed, 0)), nil, ""
	w.ownPartition = partition{}
	defer func() {
		if cause := recover(); cause != nil && cause != (notOffered{}) {
			w.trouble = fmt.Sprint(cause)
		}
	}()
	action(w)
}

func pick[T any](w *world, of ...T) T     { return of[w.random.IntN(len(of))] }
func (w *world) oneIn(n int) bool         { return w.random.IntN(n) == 0 }
func (w *world) between(from, to int) int { return from + int(w.random.Float64()*float64(to-from+1)) }

// mostly returns the usual value, and one time in n one of the others.
func mostly[T any](w *world, n int, usual T, others ...T) T {
	if other := pick(w, others...); w.oneIn(n) {
		return other
	}
	return usual
}

// newest stands for no upper limit of versions.
const newest = math.MaxInt16

// versionIn chooses an offered version within the limits, and the highest more often.
func (w *world) versionIn(key kmsg.Key, from, to int) int {
	from, to = max(from, w.versions[key].oldest), min(to, w.versions[key].newest)
	if !w.versions.has(key) || from > to {
		panic(notOffered{})
	}
	return mostly(w, 4, w.between(from, to), to)
}

func (w *world) version(key kmsg.Key) int { return w.versionIn(key, 0, newest) }

// do sends a request at a random version, and has its answer compared.
func (w *world) do(key kmsg.Key, f fields) kmsg.Response { return w.doAt(key, w.version(key), f) }

func (w *world) doAt(key kmsg.Key, version int, f fields) kmsg.Response {
	return w.doOn(w.client(), key, version, f)
}

func (w *world) doOn(c *connection, key kmsg.Key, version int, f fields) kmsg.Response {
	request := w.build(key, version, f)
	return w.record(request, c.call(request))
}

// ask sends a request as the administrator at the newest version. Its answer is not compared.
func (w *world) ask(key kmsg.Key, f fields) kmsg.Response {
	return w.admin.call(w.build(key, w.versions[key].newest, f))
}

// record returns an empty response in place of a missing one.
func (w *world) record(request kmsg.Request, response kmsg.Response) kmsg.Response {
	e := &exchange{request: request, answer: node{name: kmsg.NameForKey(request.Key()), value: noResponse}}
	if w.exchanges = append(w.exchanges, e); response == nil {
		return request.ResponseKind()
	}
	if fetched, isFetch := response.(*kmsg.FetchResponse); isFetch {
		e.measure(fetched)
	}
	w.narrow(response)
	e.answer = w.normalize(e.answer.name, reflect.ValueOf(response))
	e.errors = e.answer.errors()
	return response
}

func (w *world) observe(what string, facts ...node) {
	w.exchanges = append(w.exchanges, &exchange{answer: node{what, present, facts}})
}

func (w *world) last() *exchange { return w.exchanges[len(w.exchanges)-1] }
func (w *world) succeeded() bool { return w.last().succeeded() }

func (w *world) failedWith(names ...string) bool {
	return slices.ContainsFunc(w.last().errors, func(name string) bool { return slices.Contains(names, name) })
}

func (w *world) name(suffix string) string { return w.prefix + suffix }

func (w *world) names(suffixes ...string) []string {
	names := []string{}
	for _, suffix := range suffixes {
		names = append(names, w.name(suffix))
	}
	return names
}

func (w *world) topicID(topic string) [16]byte {
	if id, found := w.topicIDs[topic]; found {
		return id
	}
	return [16]byte{9, 9, 9}
}

// partitions returns those that every sequence starts with.
func (w *world) partitions() []partition {
	return []partition{{w.name("a"), 0}, {w.name("a"), 1}, {w.name("b"), 0}}
}

func (w *world) somePartition() partition {
	existing := w.partitions()[pick(w, 0, 0, 0, 1, 2)]
	return mostly(w, 25, existing, partition{w.name("none"), 0}, partition{w.name("a"), 7}, partition{w.name("a"), -1})
}

// someTopics lists different partitions by topic, each with the given fields, or as a number if fieldsOf is nil.
func (w *world) someTopics(most int, fieldsOf func(partition) fields) (topics list) {
	seen := map[partition]bool{}
	for range w.between(1, most) {
		p := w.somePartition()
		if seen[p] {
			continue
		}
		seen[p] = true
		at := slices.IndexFunc(topics, func(topic fields) bool { return topic["Topic"] == p.topic })
		if at < 0 {
			at, topics = len(topics), append(topics, fields{"Topic": p.topic, "Partitions": []any{}})
		}
		var entry any = p.index
		if fieldsOf != nil {
			entry = fieldsOf(p).with(fields{"Partition": p.index})
		}
		topics[at]["Partitions"] = append(topics[at]["Partitions"].([]any), entry)
	}
	return topics
}

// with lists only this partition, with the given fields.
func (p partition) with(f fields) list {
	return list{{"Topic": p.topic, "Partitions": list{f.with(fields{"Partition": p.index})}}}
}

// alone lists only this partition, as a number.
func (p partition) alone() list { return list{{"Topic": p.topic, "Partitions": []int32{p.index}}} }

func (f fields) with(more fields) fields {
	maps.Copy(f, more)
	return f
}
