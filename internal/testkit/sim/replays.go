package sim

import (
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

const (
	oldWritesPerKey = 3
	replayRounds    = 6
)

// replayedKind is a kind of key whose writes are replayed.
type replayedKind struct {
	name, props string
	isTyped     bool
	forgetsIn   int // the number of later writes after which the key has forgotten an id
	// old returns the nth of the writes that are replayed, and later returns a write that follows them all.
	old, later func(n int) (method, body string)
}

func putText(prefix string) func(int) (string, string) {
	return func(n int) (string, string) { return http.MethodPut, fmt.Sprintf(`"%s%d"`, prefix, n) }
}

// putOrDelete deletes the key in its second write, whose replay would delete a later value.
func putOrDelete(n int) (method, body string) {
	if n == 1 {
		return http.MethodDelete, ""
	}
	return putText("old")(n)
}

func increment(n int) (method, body string) { return http.MethodPost, fmt.Sprint(n + 1) }

// changeSet adds and removes elements. The later writes do the opposite, so each replay would show.
func changeSet(n int) (method, body string) {
	return http.MethodPost, []string{`{"add_all":["kept","gone"]}`, `{"remove":"kept"}`, `{"add":"gone"}`}[n]
}

func undoSetChanges(n int) (method, body string) {
	return http.MethodPost, []string{`{"remove":"gone"}`, `{"add":"kept"}`}[min(n, 1)]
}

var replayedKinds = []replayedKind{
	{name: "siblings", props: `"allow_mult":true`, forgetsIn: 120, old: putOrDelete, later: putText("later")},
	{name: "lww", props: `"allow_mult":false`, forgetsIn: 120, old: putOrDelete, later: putText("later")},
	{name: "linearizable", props: `"consistent":true`, forgetsIn: 130, old: putOrDelete, later: putText("later")},
	{name: "counter", props: `"datatype":"counter"`, isTyped: true, forgetsIn: 270, old: increment, later: increment},
	{name: "set", props: `"datatype":"set"`, isTyped: true, forgetsIn: 270, old: changeSet, later: undoSetChanges},
}

// replayedKey is a key with one client.
type replayedKey struct {
	replayedKind
	c         *Cluster
	rng       *rand.Rand
	oldWrites []oldWrite
	value     string // after the later writes
	replies   map[int]int
}

type oldWrite struct {
	method, body string
	id           http.Header
}

// checkReplays writes keys of every kind until they have forgotten their first writes. It then replays those writes at random
// times and nodes, during restarts and network partitions. No replay may change a key, and no fault is an excuse.
// It returns the number of replies for each status. All other faults must be healed.
func (c *Cluster) checkReplays(rng *rand.Rand) map[int]int {
	c.resetUnopposedClock()
	var keys []*replayedKey
	for _, kind := range replayedKinds {
		if !c.createBucketType("replayed-"+kind.name, `{"props":{`+kind.props+`}}`) {
			return nil
		}
		keys = append(keys, &replayedKey{replayedKind: kind, c: c, rng: rand.New(rand.NewPCG(rng.Uint64(), 0)), replies: map[int]int{}})
	}

	forEachKey := func(step func(*replayedKey)) {
		var clients sync.WaitGroup
		for _, k := range keys {
			clients.Go(func() { step(k) })
		}
		clients.Wait()
	}

	forEachKey((*replayedKey).fill)
	for range replayRounds {
		heal := c.disturbReplays(rng)
		forEachKey((*replayedKey).replay)
		heal()
	}
	c.waitFor("all nodes to be up", func() bool { return c.allMembersUp() && c.allRecovered() })
	forEachKey((*replayedKey).replay)

	replies := map[int]int{}
	for _, k := range keys {
		if final := k.read(); final != k.value {
			c.t.Errorf("a replay has changed the %s key from %s to %s; its old writes are %v", k.name, k.value, final, k.oldWrites)
		}
		for status, count := range k.replies {
			replies[status] += count
		}
	}
	return replies
}

// disturbReplays injects a random fault, and returns the function that ends it.
func (c *Cluster) disturbReplays(rng *rand.Rand) (heal func()) {
	machines := c.activeMachines()
	rng.Shuffle(len(machines), func(i, j int) { machines[i], machines[j] = machines[j], machines[i] })
	some := machines[:1+rng.IntN(len(machines))]

	switch rng.IntN(3) {
	case 0:
		c.isolateMachines(some...)
		return c.net.HealAll
	case 1:
		c.stopNode(some[0])
		return func() { c.startNode(some[0]) }
	}

	for _, i := range some {
		c.stopNode(i)
		c.startNode(i)
	}
	return func() {}
}

// fill sends the old writes, and then enough later ones.
func (k *replayedKey) fill() {
	var acknowledged []oldWrite
	for n := range oldWritesPerKey + k.forgetsIn {
		w := oldWrite{id: k.newID()}
		isOld := n < oldWritesPerKey
		if isOld {
			w.method, w.body = k.old(n)
		} else {
			w.method, w.body = k.later(n - oldWritesPerKey)
		}

		if status := k.send(w, 1).Status; status != http.StatusNoContent {
			k.c.t.Errorf("write %d of the %s key has got the status %d in a healthy cluster", n, k.name, status)
			break
		}
		if isOld {
			acknowledged = append(acknowledged, w)
		}
	}

	k.oldWrites, k.value = acknowledged, k.read()
}

// timedID returns a request id with the present time.
func (c *Cluster) timedID(serial uint64) string {
	var random vclock.RequestID
	binary.BigEndian.PutUint64(random[8:], serial)
	return fmt.Sprintf("%x", vclock.TimedRequestID(c.onNodeClocks(time.Now()), random))
}

// newID returns the header of a timed id, of a random id or of an idempotency key. An empty X-Cartwheel-Attempt asks for numbers.
func (k *replayedKey) newID() http.Header {
	random := (&kvClient{rng: k.rng}).randomRequestID()
	numbered := func(id vclock.RequestID) http.Header {
		return http.Header{"X-Cartwheel-Request-Id": {fmt.Sprintf("%x", id)}, "X-Cartwheel-Attempt": nil}
	}

	now := k.c.onNodeClocks(time.Now())
	switch k.rng.IntN(6) {
	case 0, 1:
		return numbered(vclock.TimedRequestID(now, random))
	case 2:
		clockError := time.Duration(k.rng.Int64N(int64(20 * time.Second)))
		return numbered(vclock.TimedRequestID(now.Add(clockError), random))
	case 3:
		return numbered(random)
	case 4:
		return http.Header{"X-Cartwheel-Request-Id": {fmt.Sprintf("%x", random)}}
	}
	return http.Header{"Idempotency-Key": {fmt.Sprintf("event-%x", random[:4])}}
}

func (k *replayedKey) replay() {
	for _, w := range k.oldWrites {
		time.Sleep(time.Duration(k.rng.Int64N(int64(2 * time.Second))))
		resp := k.send(w, 2)
		k.replies[resp.Status]++

		switch resp.Status {
		case 0, http.StatusNoContent, http.StatusConflict, http.StatusServiceUnavailable:
		default:
			k.c.t.Errorf("the replay of %v at the %s key has got %v", w, k.name, resp)
		}
	}
}

// send sends an attempt to a random node.
func (k *replayedKey) send(w oldWrite, attempt int) nodetest.Response {
	header := w.id.Clone()
	header.Set("Content-Type", "application/json")
	if _, isNumbered := w.id["X-Cartwheel-Attempt"]; isNumbered {
		header.Set("X-Cartwheel-Attempt", fmt.Sprint(attempt))
	}

	machines := k.c.activeMachines()
	return k.c.send(machines[k.rng.IntN(len(machines))], w.method, k.path()+"?timeout=3000", w.body, header)
}

func (k *replayedKey) path() string {
	if k.isTyped {
		return "/v1/types/replayed-" + k.name + "/buckets/b/datatypes/k"
	}
	return "/v1/types/replayed-" + k.name + "/buckets/b/keys/k"
}

// read returns the status and the value of the key, without its context.
func (k *replayedKey) read() (value string) {
	query := "?r=all&pr=all"
	if k.isTyped {
		query += "&include_context=false"
	} else if k.name == "linearizable" {
		query = ""
	}

	k.c.waitFor("a read of the replayed "+k.name+" key", func() bool {
		resp := k.c.send(k.c.activeMachines()[0], http.MethodGet, k.path()+query, "", nil)
		value = fmt.Sprint(resp.Status, " ", resp.Body)
		return resp.Status == http.StatusOK || resp.Status == http.StatusNotFound || resp.Status == http.StatusConflict
	})
	return value
}
