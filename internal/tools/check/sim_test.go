package check

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

// simStore is an in-memory cluster of three replicas, each of which owns every key. It is
// independent of Cartwheel's own store, and meets the checker's guarantees unless a bug is planted.
// Clients use it through simEndpoint.
type simStore struct {
	mu           sync.Mutex
	rng          *rand.Rand
	replicas     [simReplicas]map[client.Key]*simObject
	counter      [simReplicas]int
	failureRate  float64 // fraction of the operations that fail
	bug          string  // the planted bug, if any
	bugTriggered int     // number of times that the bug was triggered
	unreadable   map[client.Key]bool
	lastReturned map[client.Key][]simValue // the values of the previous response
	startedAt    time.Time
	hints        []func() // acknowledged writes that fallbacks hold until simHintDelay
	// byRequestID holds the stored objects, so that a retry on any replica does not create a second
	// value.
	byRequestID map[string]*simObject
}

const (
	simReplicas  = 3
	simHintDelay = 3 * time.Second
)

// simObject is one replica of a key: a version vector and the current siblings.
type simObject struct {
	clock  map[int]int
	values []simValue
}

type simValue struct {
	actor, n int // the dot
	at       time.Time
	value    client.Value
}

func newSimStore(seed uint64) *simStore {
	s := &simStore{rng: rand.New(rand.NewPCG(seed, 99)), unreadable: map[client.Key]bool{}, lastReturned: map[client.Key][]simValue{}, byRequestID: map[string]*simObject{}, startedAt: time.Now()}
	for i := range s.replicas {
		s.replicas[i] = map[client.Key]*simObject{}
	}
	return s
}

func (o *simObject) covers(v simValue) bool { return o.clock[v.actor] >= v.n }

func (o *simObject) has(v simValue) bool {
	return slices.ContainsFunc(o.values, func(w simValue) bool { return w.actor == v.actor && w.n == v.n })
}

// merge merges two replicas of a key. Either may be nil.
func merge(a, b *simObject) *simObject {
	out := &simObject{clock: map[int]int{}}
	for _, pair := range [][2]*simObject{{a, b}, {b, a}} {
		one, other := pair[0], pair[1]
		if one == nil {
			continue
		}
		for actor, n := range one.clock {
			out.clock[actor] = max(out.clock[actor], n)
		}
		for _, v := range one.values {
			if !out.has(v) && (other == nil || other.has(v) || !other.covers(v)) {
				out.values = append(out.values, v)
			}
		}
	}
	return out
}

// triggerBug reports whether the named bug is planted and should occur now, which it does with the
// given probability.
func (s *simStore) triggerBug(name string, chance float64) bool {
	if s.bug != name || s.rng.Float64() >= chance {
		return false
	}
	s.bugTriggered++
	return true
}

// simEndpoint is a store that coordinates requests at one replica.
type simEndpoint struct {
	*simStore
	replica int
}

func (e simEndpoint) simulateLatency(ctx context.Context) error {
	e.mu.Lock()
	d := time.Duration(e.rng.IntN(20_000)) * time.Microsecond
	e.mu.Unlock()
	return timeutil.Sleep(ctx, d)
}

func isLastWriteWins(bucket string) bool { return strings.HasSuffix(bucket, "-lww") }

// Put writes to the local replica, and then to other replicas.
func (e simEndpoint) Put(ctx context.Context, key client.Key, v client.Value, opts client.PutOptions) (*client.Object, error) {
	if err := e.simulateLatency(ctx); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.rng.Float64() < e.failureRate/3 {
		return nil, fmt.Errorf("%w: refused", client.ErrUnreachable)
	}
	if e.triggerBug("stores a rejected write", .02) {
		e.storeWrite(key, v, opts, simReplicas)
		return nil, &client.StatusError{Status: 400, Message: "bad"}
	}
	replicas := 2 + e.rng.IntN(2)
	switch roll := e.rng.Float64(); {
	case e.triggerBug("loses a write", .02):
		replicas = 0
	case opts.PW == "" && opts.SloppyQuorum == "" && e.triggerBug("delivers hints late", .1):
		e.hints = append(e.hints, func() { e.storeWrite(key, v, opts, replicas) })
		return &client.Object{}, nil
	case roll < e.failureRate:
		e.storeWrite(key, v, opts, e.rng.IntN(simReplicas+1))
		return nil, &client.IndeterminateError{Err: client.ErrUnreachable}
	case roll < 2*e.failureRate:
		e.storeWrite(key, v, opts, 1)
		return nil, &client.QuorumError{Message: "DW-value unsatisfied: 1/2"}
	}
	e.storeWrite(key, v, opts, replicas)
	return &client.Object{}, nil
}

// storeWrite assigns a dot at the local replica, and stores the write on the given total number of
// replicas.
func (e simEndpoint) storeWrite(key client.Key, v client.Value, opts client.PutOptions, replicas int) {
	if replicas == 0 {
		return
	}
	o := merge(e.replicas[e.replica][key], nil)
	if known := e.byRequestID[opts.RequestID]; known != nil && !e.triggerBug("stores a retry twice", .5) {
		o = merge(o, known)
	} else {
		context := &simObject{clock: map[int]int{}}
		if opts.Context != "" {
			if err := json.Unmarshal([]byte(opts.Context), &context.clock); err != nil {
				panic(err)
			}
		}
		if isLastWriteWins(key.Bucket) {
			context.clock = maps.Clone(o.clock)
		}
		o = merge(o, context)
		n := e.counter[e.replica] + 1
		if last := o.clock[e.replica]; last > 0 && e.triggerBug("uses a dot twice", .05) {
			n = last
		}
		e.counter[e.replica] = max(n, e.counter[e.replica])
		o.clock[e.replica] = max(n, o.clock[e.replica])
		if e.triggerBug("alters a value", .01) {
			v.Body = append([]byte(" "), v.Body...)
		}
		o.values = append(o.values, simValue{e.replica, n, time.Now(), v})
		if opts.RequestID != "" {
			e.byRequestID[opts.RequestID] = o
		}
	}
	e.replicas[e.replica][key] = o
	for _, i := range e.otherReplicas()[:replicas-1] {
		if e.triggerBug("sends a clock without its siblings", .05) {
			o = &simObject{clock: o.clock, values: o.values[len(o.values)-1:]}
		}
		e.replicas[i][key] = merge(e.replicas[i][key], o)
	}
}

func (e simEndpoint) otherReplicas() []int {
	var out []int
	for _, i := range e.rng.Perm(simReplicas) {
		if i != e.replica {
			out = append(out, i)
		}
	}
	return out
}

// Get reads the number of replicas that the options require.
func (e simEndpoint) Get(ctx context.Context, key client.Key, opts client.GetOptions) (*client.Object, error) {
	if err := e.simulateLatency(ctx); err != nil {
		return nil, err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	final := opts.R == "all"
	if time.Since(e.startedAt) > simHintDelay {
		for _, deliver := range e.hints {
			deliver()
		}
		e.hints = nil
	}
	if !final && e.rng.Float64() < e.failureRate {
		return nil, &client.QuorumError{Message: "R-value unsatisfied: 1/2"}
	}
	if e.triggerBug("forgets a key", .03) {
		for i := range e.replicas {
			delete(e.replicas[i], key)
		}
	}
	if final && e.triggerBug("fails the final reads", .1) {
		e.unreadable[key] = true
	}
	if final && e.unreadable[key] {
		return nil, &client.QuorumError{Message: "R-value unsatisfied: 2/3"}
	}
	count := map[string]int{"1": 1, "all": simReplicas}[opts.R]
	if count == 0 {
		count = 2
	}
	asked := append([]int{e.replica}, e.otherReplicas()...)
	if count == 2 && e.triggerBug("serves a quorum read from one replica", .2) {
		asked, count = asked[simReplicas-1:], 1
	}
	if count == 2 && opts.PR != "" && e.triggerBug("reports not found too early", .05) {
		return nil, &client.NotFoundError{Key: key}
	}
	var seen *simObject
	for _, i := range asked[:count] {
		if o := e.replicas[i][key]; o != nil {
			seen = merge(seen, o)
		}
	}
	if seen != nil && (final || opts.ReadRepair == "before" && e.bug != "skips the repair before responding") {
		for _, i := range asked[:count] {
			e.replicas[i][key] = merge(e.replicas[i][key], seen)
		}
	} else if e.bug == "skips the repair before responding" {
		e.bugTriggered++
	}
	if final && e.bug == "endpoints disagree" && e.replica == 1 && seen != nil && key.Key[2]%2 == 0 {
		e.bugTriggered++
		seen = nil
	}
	return e.buildResponse(key, seen)
}

// buildResponse converts the merged object into the result of Get.
func (e simEndpoint) buildResponse(key client.Key, seen *simObject) (*client.Object, error) {
	if seen == nil || len(seen.values) == 0 {
		return nil, &client.NotFoundError{Key: key}
	}
	context, err := json.Marshal(seen.clock)
	if err != nil {
		panic(err)
	}
	values := slices.Clone(seen.values)
	if isLastWriteWins(key.Bucket) {
		newest := slices.MaxFunc(values, func(a, b simValue) int { return a.at.Compare(b.at) })
		values = []simValue{newest}
	}
	if e.triggerBug("returns an unwritten value", .01) {
		values = append(values, simValue{7, 7, time.Now(), client.Value{Body: []byte(`["9.9"]`), Meta: map[string]string{idMetaKey: "9.9"}}})
	}
	if old := e.lastReturned[key]; len(old) > 0 && e.triggerBug("resurrects a value", .2) {
		if !seen.has(old[0]) {
			values = append(values, old[0])
		}
	}
	e.lastReturned[key] = seen.values
	obj := &client.Object{Context: string(context), Siblings: len(values) > 1}
	for _, v := range values {
		w := v.value
		w.VTag = fmt.Sprintf("%d-%d", v.actor, v.n)
		w.Body = bytes.Clone(w.Body)
		obj.Values = append(obj.Values, w)
	}
	return obj, nil
}

func newTestRand(seed uint64) *rand.Rand { return rand.New(rand.NewPCG(seed, 1)) }
