package crdt

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/vclock"
)

var histories = flag.Int("histories", 12, "the number of random histories for each data type")

// Request number n increments by 4^n and has at most three attempts, so each base-4 digit of a counter shows how often
// one request has counted.
const (
	modelRequests = 30
	modelAttempts = 3
	modelSteps    = 70
	modelOwners   = 3 // The replica after the owners is a fallback node.
)

// model runs one random history of a key. After each step, it compares the replica that has changed with the oracle.
type model struct {
	t   testing.TB
	rng *rand.Rand
	oracle
	expiryRNG *rand.Rand
	sign      int64 // of all increments
	forgetful bool  // days pass, so that the ledgers lose their entries
	expiring  bool  // each update renews the value for an hour, and such times pass
	lapsing   bool  // in an expiring history, half of the updates have no expiry time
	steady    bool  // no client deletes the value, clears its expiry time or retries
	isReaping bool  // the next delete must remove everything
	replicas  []*testReplica
	requests  []*oracleRequest
	contexts  []vclock.Clock  // every clock that a client could have read
	messages  []vclock.Object // every object that could still be in flight
	log       []string
	events    map[string]int
}

func newModel(t testing.TB, typ Type, seed int, events map[string]int) *model {
	m := &model{t: t, rng: rand.New(rand.NewPCG(uint64(seed), uint64(typ))), oracle: oracle{typ: typ}, sign: int64(1 - seed%2*2), events: events}
	m.expiryRNG = rand.New(rand.NewPCG(uint64(seed), 0))
	m.contexts, m.log = []vclock.Clock{nil}, []string{fmt.Sprintf("%s, seed %d", typ, seed)}
	for range modelOwners + 1 {
		m.replicas = append(m.replicas, newReplica(t, typ, m.rng.Uint64()))
	}
	return m
}

func (m *model) record(event, format string, args ...any) {
	m.events[event]++
	m.log = append(m.log, event+": "+fmt.Sprintf(format, args...))
}

func (m *model) fail(format string, args ...any) {
	m.t.Helper()
	m.t.Fatalf("%s\n%s", fmt.Sprintf(format, args...), strings.Join(m.log, "\n"))
}

// pickRecent returns a random item, and prefers the last few.
func pickRecent[T any](rng *rand.Rand, list []T) T {
	if rng.IntN(3) > 0 {
		list = list[max(0, len(list)-4):]
	}
	return list[rng.IntN(len(list))]
}

func (m *model) run() {
	for range modelSteps {
		m.step()
	}
	m.converge()
}

func (m *model) step() {
	i := m.rng.IntN(len(m.replicas))
	// The clocks of the replicas drift apart, and are sometimes equal.
	m.replicas[i].now = m.replicas[i].now.Add(time.Duration(m.rng.IntN(3)) * time.Millisecond)
	if m.expiring && m.expiryRNG.IntN(5) == 0 {
		m.advance("pause", time.Duration(1+m.expiryRNG.IntN(2))*25*time.Minute)
	}

	switch n := m.rng.IntN(100); {
	case n < 38 && len(m.requests) < modelRequests:
		m.send(i, m.newRequest(m.rng.IntN(7) == 0 && !m.steady), m.rng.IntN(4) > 0)
	case n < 56 && len(m.requests) > 0 && !m.steady:
		if r := pickRecent(m.rng, m.requests); len(r.attempts) < modelAttempts {
			m.send(i, r, m.rng.IntN(4) > 0)
		}
	case n < 76:
		m.deliver(i, m.replicas[m.rng.IntN(len(m.replicas))].record.Object)
	case n < 88 && len(m.messages) > 0:
		m.deliver(i, pickRecent(m.rng, m.messages))
	case n < 92:
		m.record("restart", "replica %d", i)
		m.replicas[i].restart(m.rng.Uint64())
	case n < 96:
		m.handOff()
	case n < 97 && !m.steady:
		m.deleteAndReap()
	case m.forgetful:
		m.advance("day", ledgerAge+time.Second)
	}
}

// advance lets time pass at all replicas.
func (m *model) advance(event string, d time.Duration) {
	m.record(event, "all clocks advance by %v", d)
	for _, r := range m.replicas {
		r.now = r.now.Add(d)
	}
	if m.expiring {
		m.now = m.replicas[0].now.UnixMilli()
	}
}

// survey lets replica i merge the records of all replicas.
func (m *model) survey(i int) {
	m.record("survey", "replica %d", i)
	for _, r := range m.replicas {
		m.deliver(i, r.record.Object)
	}
}

func (m *model) newRequest(isDelete bool) *oracleRequest {
	r := &oracleRequest{id: requestID(len(m.requests)), amount: m.sign << (2 * len(m.requests))}
	if m.requests = append(m.requests, r); isDelete {
		r.removals = []oracleRemoval{{}}
	} else {
		r.body = r.generate(m.rng, "", m.typ.String())
	}
	return r
}

// send lets replica i apply an attempt of the request.
func (m *model) send(i int, r *oracleRequest, hasContext bool) {
	replica := m.replicas[i]
	isConnected := m.expiryRNG.IntN(6) == 0
	replica.reach = SomeOperations
	if isConnected {
		m.survey(i)
		replica.reach = AllOperations
	}

	u, before := newUpdate(m.t, m.typ, r.body), replica.clock()
	u.RequestID, u.Retry = r.id, len(r.attempts) > 0
	u.Expiry = m.chooseExpiry(replica.now)
	a := &oracleAttempt{request: r, context: before, replaced: before, hasContext: hasContext, expiry: u.Expiry}
	valueBefore, isSurveyDue := replica.read(), isSurveyDue(replica.record.Object, replica.now)
	if hasContext {
		// A quorum read joins the clocks of several replicas.
		if a.context = pickRecent(m.rng, m.contexts); m.rng.IntN(3) == 0 {
			a.context = a.context.Join(pickRecent(m.rng, m.contexts))
		}
		withContext(a.context)(u)
	}

	// The oracle does not know which totals a replica cannot split.
	if !hasContext && m.typ != HLL && !m.forgetful && !m.isReaping && m.expiryRNG.IntN(2) == 0 {
		a.context = pickRecent(m.expiryRNG, m.contexts)
		withReadContext(a.context)(u)
		m.events["read context"]++
	}
	m.record("request", "replica %d, request %d, %s, context %t %v", i, slices.Index(m.requests, r), r.body, hasContext, a.context)
	known := slices.ContainsFunc(r.attempts, func(a *oracleAttempt) bool { return before.Covers(a.dot) })
	lacksItem := !hasContext && !u.HasReadContext && m.lacksItem(before, r, seenAttempts)
	applied, err := replica.applyUpdate(u)
	switch {
	case known && !applied && err == nil:
		m.record("retry", "recognized")
		return
	case known && !m.forgetful:
		m.fail("a retry was not recognized: %v", err)
	case errors.Is(err, ErrNotPresent) && !hasContext && m.lacksItem(before, r, allAttempts):
		m.record("not present", "%v", err)
		return
	case errors.Is(err, ErrBehind) && !isConnected && len(r.removals) > 0 && !before.Descends(a.context):
		m.record("behind", "%v", err)
		return
	case errors.Is(err, ErrOldContext) && hasContext && m.mayKeepTotal(before, a.context):
		m.record("old context", "%v", err)
		return
	case applied && hasContext && r.body == "" && m.keepsSketch(before, a.context):
		m.fail("the delete has kept a sketch that its context covers in part")
	case lacksItem || !applied || err != nil:
		m.fail("applied is %t and the error is %v, but the oracle says that an item is absent: %t", applied, err, lacksItem)
	}
	sibling, _ := replica.record.Object.Winner()
	a.dot, a.time, a.sketch = sibling.Dot, sibling.Time, append(sketchElements(m.liveWrites(before, seenAttempts)[""]), r.elements...)
	a.validUntil = cmp.Or(u.Expiry, sibling.Expiry)
	r.attempts, m.attempts = append(r.attempts, a), append(m.attempts, a)
	m.record(fmt.Sprint("attempt ", len(r.attempts)), "dot %v, time %d, expiry %d, valid until %d", a.dot, a.time.Wall().UnixMilli(), a.expiry, a.validUntil)
	if len(r.removals) > 0 && !before.Descends(a.context) {
		m.events["reaped context"]++
	}
	mustDiscard := isConnected && (isSurveyDue || !valueBefore.Exists())
	if siblings := replica.record.Object.Siblings; len(siblings) > 1 && mustDiscard {
		m.fail("%d siblings remain although all replicas have replied", len(siblings))
	}
	m.events["dormant"] += len(replica.record.Object.Siblings) - 1
	m.events["deferred"] += len(replica.state().deferred)
	m.checkUpdatedExpiry(u, valueBefore, replica.read())
	m.check(i)
}

// chooseExpiry returns the expiry of an update. Only the times of an expiring history pass.
func (m *model) chooseExpiry(now time.Time) int64 {
	if m.lapsing && m.expiryRNG.IntN(2) == 0 {
		return 0
	}
	if m.expiring {
		return now.Add(time.Hour).UnixMilli()
	}

	switch n := m.expiryRNG.IntN(20); {
	case n == 0 && !m.steady:
		return Never
	case n < 4:
		return now.AddDate(1+n, 0, 0).UnixMilli()
	}
	return 0
}

// mayKeepTotal reports whether a replica with the clock has a reason to refuse a removal with the context.
func (m *model) mayKeepTotal(clock, context vclock.Clock) bool {
	hasLaterWrite := slices.ContainsFunc(m.attempts, func(a *oracleAttempt) bool {
		return len(a.request.writes) > 0 && clock.Covers(a.dot) && !context.Covers(a.dot)
	})
	return hasLaterWrite && (m.typ == HLL || m.forgetful && m.typ.HasIncrements())
}

// checkUpdatedExpiry checks that an update has set, cleared or kept the expiry time of its replica's value.
func (m *model) checkUpdatedExpiry(u *Update, before, after Value) {
	want := u.Expiry
	switch {
	case !after.Exists():
		return
	case u.IsDelete(), u.Expiry == 0 && before.Exists():
		want = before.Expiry
		m.events["expiry kept"] += int(min(want, 1))
	case u.Expiry == Never:
		want = 0
	}

	if after.Expiry != want {
		m.fail("the update has changed the expiry time from %d to %d, want %d", before.Expiry, after.Expiry, want)
	}
}

// checkExpiry checks that the value of replica i expires at a time that a client has asked for, and that it does not
// lose its expiry time unless a client has cleared that time or has deleted the value.
func (m *model) checkExpiry(i int) {
	r := m.replicas[i]
	value := r.read()
	if !value.Exists() {
		return
	}

	var asked []int64
	mayBeEndless := m.forgetful || m.lapsing || m.events["correction"] > 0 // All three leave dots that no ledger explains.
	for _, a := range m.attempts {
		if !r.clock().Covers(a.dot) {
			continue
		}
		isDelete := a.request.body == ""
		mayBeEndless = mayBeEndless || isDelete || a.expiry == Never
		if !isDelete && a.expiry != 0 {
			asked = append(asked, a.expiry)
		}
	}

	isListedForever := r.record.Object.Lives(r.now.AddDate(100, 0, 0), false)
	switch {
	case value.Expiry == 0 && len(asked) > 0 && !mayBeEndless:
		m.fail("replica %d has lost the expiry times %v", i, asked)
	case value.Expiry != 0 && (!slices.Contains(asked, value.Expiry) || isListedForever):
		m.fail("replica %d has the expiry time %d, and clients have asked for %v; listed forever: %t", i, value.Expiry, asked, isListedForever)
	}
}

func (m *model) deliver(i int, o vclock.Object) {
	m.record("merge", "replica %d receives %v", i, o.Clock)
	if m.replicas[i].mergeObject(o) {
		m.record("correction", "%v", m.replicas[i].clock())
	}
	m.check(i)
}

// handOff delivers the hint of the fallback node to one owner, and drops it.
func (m *model) handOff() {
	fallback := m.replicas[modelOwners]
	m.deliver(m.rng.IntN(modelOwners), fallback.record.Object)
	m.record("handoff", "the fallback node drops its record")
	fallback.record = vclock.Record{}
}

// converge exchanges objects until the owners are equal. Corrections must not keep them apart for good.
func (m *model) converge() {
	m.handOff()
	owners := m.replicas[:modelOwners]
	for round := 0; slices.ContainsFunc(owners, func(r *testReplica) bool { return !r.record.Object.Equal(owners[0].record.Object) }); round++ {
		if round == 4 {
			m.fail("the replicas do not converge")
		}
		for i := range owners {
			m.deliver(i, owners[(i+modelOwners-1)%modelOwners].record.Object)
		}
	}
}

// deleteAndReap deletes the key, and lets some owners reap the tombstone. Reaping requires that all owners have only
// tombstones, and that no hint or message is left.
func (m *model) deleteAndReap() {
	if len(m.requests) == modelRequests {
		return
	}
	m.converge()
	m.isReaping = true
	m.send(m.rng.IntN(modelOwners), m.newRequest(true), false)
	m.isReaping = false
	m.converge()
	if m.replicas[0].record.Object.Lives(m.replicas[0].now, false) {
		m.fail("a delete that has seen everything has left a live sibling")
	}
	m.messages = nil
	allReap := m.rng.IntN(2) == 0
	for i, r := range m.replicas[:modelOwners] {
		if allReap || m.rng.IntN(2) == 0 {
			m.record("reap", "replica %d", i)
			r.record = vclock.Record{}
		}
	}
}

func (m *model) check(i int) {
	r := m.replicas[i]
	m.contexts, m.messages = append(m.contexts, r.clock()), append(m.messages, r.record.Object)
	m.checkExpiry(i)
	text := jsonOf(r.read())
	d := json.NewDecoder(strings.NewReader(text))
	d.UseNumber()
	var got any
	if err := d.Decode(&got); err != nil {
		m.fail("replica %d shows %s: %v", i, text, err)
	}
	if clock := r.clock(); m.forgetful || m.lapsing || m.hasCopies(clock) {
		m.checkBounds(i, got)
	} else if want := m.value(clock); !reflect.DeepEqual(got, want) {
		m.fail("replica %d shows\n%v, want\n%v", i, got, want)
	}
}

// checkBounds checks that the value of replica i has every request of which no attempt was removed, and has no request of
// which all attempts were removed. Counters must follow the first bound exactly, unless the ledgers have lost entries.
func (m *model) checkBounds(i int, value any) {
	clock, shown := m.replicas[i].clock(), map[string]any{}
	flatten(shown, "", value)
	least, most := m.liveWrites(clock, allAttempts), m.liveWrites(clock, seenAttempts)
	for item := range least {
		if shown[item] == nil {
			m.fail("replica %d has lost %q: %v", i, item, value)
		}
	}
	for item := range most {
		if shown[item] == nil {
			m.events["copy removed"]++
		}
	}
	for item, got := range shown {
		if isLeftByACopy := strings.Contains(item, "/=") && least[item] == nil; isLeftByACopy && !m.mayKeepCopy(most[item]) {
			m.fail("replica %d keeps %q, although a copy of its add was removed", i, item)
		}
		if most[item] == nil || !m.isWithinBounds(clock, got, least[item], most[item]) {
			m.fail("replica %d shows %v for %q: %v", i, got, item, value)
		}
	}
}

// mayKeepCopy reports whether the given adds of an element may stay although their other copies were removed. They may if the
// ledgers can have forgotten those copies, or if one of them has replaced another request's add.
func (m *model) mayKeepCopy(adds []liveWrite) bool {
	return m.forgetful || m.expiring || slices.ContainsFunc(adds, func(w liveWrite) bool {
		return slices.ContainsFunc(m.attempts, func(other *oracleAttempt) bool {
			addsToo := slices.ContainsFunc(other.request.writes, func(v oracleWrite) bool { return v.item == w.item })
			return addsToo && other.request != w.request && w.replaced.Covers(other.dot)
		})
	})
}

// flatten adds a decoded value and everything in it to items, under the oracle's names.
func flatten(items map[string]any, item string, value any) {
	switch value := value.(type) {
	case nil:
		return
	case map[string]any:
		for name, field := range value {
			flatten(items, item+"/"+name, field)
		}
	case []any:
		for _, element := range value {
			items[item+"/="+element.(string)] = struct{}{}
		}
	}
	items[item] = value
}

// isWithinBounds reports whether an item may have the value got, given the writes that must count and those that may count.
func (m *model) isWithinBounds(clock vclock.Clock, got any, least, most []liveWrite) bool {
	enables := func(w liveWrite) bool { return w.text == "enable" }
	switch got := got.(type) {
	case bool:
		return got && slices.ContainsFunc(most, enables) || !got && !slices.ContainsFunc(least, enables)
	case string:
		return slices.ContainsFunc(most, func(w liveWrite) bool {
			return w.text == got && !slices.ContainsFunc(least, func(v liveWrite) bool { return v.time > w.time && v.request != w.request && !m.isOverwritten(clock, v) })
		})
	case json.Number:
		n, _ := got.Int64()
		if m.typ != HLL {
			return m.isCountWithinBounds(n*m.sign, least, most)
		}
		added := map[string]bool{}
		for _, w := range least {
			added[w.request.elements[0]] = true
		}
		return len(added) <= int(n) && int(n) <= len(sketchElements(most))
	}
	return true
}

// isCountWithinBounds checks each digit of a counter. Once the ledger has lost entries, a duplicate or removed increment may
// count, but never more often than it was applied. No increment may be lost.
func (m *model) isCountWithinBounds(total int64, least, most []liveWrite) bool {
	for n, r := range m.requests {
		count, want := int(total>>(2*n)&3), 0
		if slices.ContainsFunc(least, func(w liveWrite) bool { return w.request == r }) {
			want = 1
		}
		mayCount := m.forgetful || m.lapsing && slices.ContainsFunc(most, func(w liveWrite) bool { return w.request == r })
		if count < want || count > want && !mayCount || count > len(r.attempts) {
			return false
		}
		m.events["excess"] += count - want
	}
	return total >= 0 && (len(least) > 0 || m.forgetful || m.lapsing)
}

func wantEvents(t *testing.T, events map[string]int, names ...string) {
	t.Helper()
	t.Log(events)
	for _, name := range names {
		if events[name] == 0 {
			t.Errorf("no history had the event %q", name)
		}
	}
}

func TestReplicasShowTheOperationsThatTheirClocksCover(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range *histories {
				newModel(t, typ, seed, events).run()
			}
		})
	}
	wantEvents(t, events, "attempt 2", "attempt 3", "retry", "correction", "behind", "reaped context", "read context", "not present", "restart", "handoff", "reap", "copy removed",
		"old context", "expiry kept")
}

func TestValueKeepsItsExpiryThroughMerges(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range *histories {
				m := newModel(t, typ, seed, events)
				m.steady = true
				m.run()
			}
		})
	}
	wantEvents(t, events, "expiry kept", "handoff", "restart")
}

func TestNoOperationIsLostWhenLedgersForgetOrValuesExpire(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range 2 * *histories {
				m := newModel(t, typ, seed/2, events)
				m.forgetful, m.expiring = true, seed%2 == 1
				m.run()
			}
		})
	}
	wantEvents(t, events, "day", "excess", "correction", "copy removed")
}

// The oracle is exact here: a value has every operation since its latest gap, and none from before.
func TestRenewedValueKeepsTheOperationsOfAllReplicas(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range *histories {
				m := newModel(t, typ, seed, events)
				m.steady, m.expiring = true, true
				m.run()
			}
		})
	}
	wantEvents(t, events, "pause", "survey", "dormant", "deferred", "handoff", "restart")
}

// Expired content returns only through a renewal. An update without an expiry time renews nothing, even if its replica
// has missed the time. The oracle gives bounds here, because such an update may or may not take the time of the others.
func TestExpiredContentReturnsOnlyThroughARenewal(t *testing.T) {
	events := map[string]int{}
	for _, typ := range allTypes {
		t.Run(typ.String(), func(t *testing.T) {
			for seed := range 2 * *histories {
				m := newModel(t, typ, seed, events)
				m.steady, m.expiring, m.lapsing = true, true, true
				m.run()
			}
		})
	}
	wantEvents(t, events, "pause", "survey", "dormant", "expiry kept", "handoff")
}

// reachableStates returns the encoded states that occur in one random history since its last reaping.
func reachableStates(t testing.TB, typ Type, seed int) (states [][]byte) {
	m := newModel(t, typ, seed, map[string]int{})
	m.run()
	seen := map[vclock.Dot]bool{}
	for _, o := range m.messages {
		for _, s := range o.Siblings {
			if !seen[s.Dot] {
				seen[s.Dot], states = true, append(states, encodedState(&s))
			}
		}
	}
	return states
}

func mustDecode(t testing.TB, typ Type, encoded []byte) *state {
	t.Helper()
	s, err := decodeState(encoded, typ, allSections)
	if err != nil {
		t.Fatalf("%x: %v", encoded, err)
	}
	return s
}

func TestJoinLawsAndRoundTripsOnReachableStates(t *testing.T) {
	settled := func(s *state) *state { s.settle(); return s }
	for _, typ := range allTypes {
		for seed := range max(1, *histories/10) {
			states, rng := reachableStates(t, typ, seed), rand.New(rand.NewPCG(uint64(seed), 0))
			for _, encoded := range states {
				pick := func() *state { return mustDecode(t, typ, states[rng.IntN(len(states))]) }
				a, b, c := mustDecode(t, typ, encoded), pick(), pick()
				all := join(join(a, b), c).encode()
				for law, sides := range map[string][2][]byte{
					"round trip":           {a.encode(), encoded},
					"round trip of a join": {mustDecode(t, typ, all).encode(), all},
					"idempotence":          {join(a, a).encode(), encoded},
					"commutativity":        {join(a, b).encode(), join(b, a).encode()},
					"associativity":        {join(a, join(b, c)).encode(), all},
					"settling early": {
						[]byte(jsonOf(Value{Type: typ, state: settled(join(settled(join(a, b)), c))})),
						[]byte(jsonOf(Value{Type: typ, state: settled(join(a, join(b, c)))})),
					},
				} {
					if !bytes.Equal(sides[0], sides[1]) {
						t.Fatalf("%s, seed %d: %s fails:\n%q\n%q", typ, seed, law, sides[0], sides[1])
					}
				}
			}
		}
	}
}
