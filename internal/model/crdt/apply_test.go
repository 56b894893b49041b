package crdt

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestRemovalWithoutContextNeedsTheItem(t *testing.T) {
	r := newReplica(t, Map, 1)
	r.wantRejected(ErrNotPresent, "not_present: the field 'a_set' does not exist", `{"remove":"a_set"}`)
	r.apply(`{"update":{"m_map":{"update":{"s_set":{"add":"xy"}}}}}`)
	r.wantRejected(ErrNotPresent, "the element 'x' of field 'm_map' > 's_set' does not exist",
		`{"update":{"n_counter":1,"m_map":{"update":{"s_set":{"remove_all":["xy","x"]}}}}}`)
	r.apply(`{"remove":"a_set"}`, withContext(r.clock()))
	r.wantValue(`{"m_map":{"s_set":["xy"]}}`)
}

func TestConcurrentRemovalKeepsOnlyTheUnseenUpdate(t *testing.T) {
	for name, c := range map[string]struct {
		typ                          Type
		first, removal, update, want string
	}{
		"an add wins":       {Set, `{"add":"a"}`, `{"remove":"a"}`, `{"add":"a"}`, `["a"]`},
		"deleted counter":   {Counter, `1000`, deleteKey, `1`, `1`},
		"deleted set":       {Set, `{"add":"a"}`, deleteKey, `{"add":"b"}`, `["b"]`},
		"deleted gset":      {GSet, `{"add":"a"}`, deleteKey, `{"add":"b"}`, `["b"]`},
		"a sketch is whole": {HLL, `{"add":"a"}`, deleteKey, `{"add":"b"}`, `2`},
		"counter field":     {Map, `{"update":{"n_counter":5}}`, `{"remove":"n_counter"}`, `{"update":{"n_counter":2}}`, `{"n_counter":2}`},
		"an enable wins":    {Map, `{"update":{"f_flag":"enable"}}`, `{"update":{"f_flag":"disable"}}`, `{"update":{"f_flag":"enable"}}`, `{"f_flag":true}`},
		"emptied set field": {Map, `{"update":{"s_set":{"add_all":["a","b"]}}}`, `{"remove":"s_set"}`, `{"update":{"s_set":{"remove":"a"}}}`, `{"s_set":[]}`},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := newReplicas(t, c.typ)
			a.apply(c.first)
			b.merge(a)
			read := withContext(a.clock())
			a.apply(c.update)
			b.apply(c.removal, read)
			b.merge(a)
			b.wantValue(c.want)

			// The removal arrives after the update.
			if c.typ == HLL {
				a.wantRejected(ErrOldContext, "nothing was changed", c.removal, read)
			} else {
				a.apply(c.removal, read)
			}
			a.wantValue(c.want)
		})
	}
}

func TestDeleteLeavesATombstoneWithItsState(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"a"}`)
	b.merge(a)
	a.apply(`{}`)
	b.apply(deleteKey, withContext(b.clock()), withExpiry(time.Hour))
	if s := b.record.Object.Siblings[0]; !s.Deleted || s.Value != nil || s.Expiry != 0 || s.RequestID != (vclock.RequestID{}) {
		t.Errorf("the sibling is %+v", s)
	}
	stored, err := vclock.DecodeObject(b.record.Object.Append(nil))
	if err != nil {
		t.Fatal(err)
	}
	a.mergeObject(stored)
	a.wantValue(`[]`)
	if a.apply(deleteKey); a.record.Object.Lives(a.now, false) {
		t.Error("the second delete has left a live sibling")
	}
}

func TestShouldReadFirst(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"a"}`, withExpiry(time.Hour))
	b.apply(`{"add":"b"}`)
	ttl := withExpiry(2 * time.Hour)
	for name, c := range map[string]struct {
		u              *Update
		want, required bool
	}{
		"an add":                       {u: newUpdate(t, Set, `{"add":"x"}`, ttl)},
		"an add with a context":        {u: newUpdate(t, Set, `{"add":"x"}`, ttl, withContext(b.clock()))},
		"a known context":              {u: newUpdate(t, Set, `{"remove":"x"}`, ttl, withContext(a.clock()))},
		"a context that is ahead":      {u: newUpdate(t, Set, `{"remove":"x"}`, ttl, withContext(b.clock())), want: true},
		"a remove without a context":   {u: newUpdate(t, Set, `{"remove":"x"}`, ttl), want: true, required: true},
		"a delete without a context":   {u: newUpdate(t, Set, deleteKey), want: true, required: true},
		"a delete with a context":      {u: newUpdate(t, Set, deleteKey, withContext(a.clock()))},
		"an add that keeps the expiry": {u: newUpdate(t, Set, `{"add":"x"}`), want: true},
	} {
		if got := c.u.ShouldReadFirst(a.record.Object); got != c.want || c.u.RequiresRead() != c.required {
			t.Errorf("%s: ShouldReadFirst is %t, and RequiresRead is %t", name, got, c.u.RequiresRead())
		}
	}
}

func TestSizeLimit(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.maxBytes = 3000
	a.apply(addAll(0, 100))
	a.wantRejected(ErrTooLarge, "exceeds the limit of 3000", addAll(100, 200))
	// Concurrent adds take the set beyond the limit. It cannot grow then, but it can shrink.
	b.apply(addAll(100, 200))
	a.merge(b)
	a.wantRejected(ErrTooLarge, "nothing was changed", `{"add":"x"}`)
	a.apply(`{"remove":"element-00000000"}`)
	a.apply(`{"remove":"element-00000001"}`, withContext(a.clock()))
	a.apply(deleteKey)
	a.wantValue(missing)
}

func TestRemovalOfOperationsThatTheReplicaLacksIsRefused(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add":"x"}`)
	b.apply(`{"add":"y"}`)
	ahead := withContext(a.clock().Join(b.clock()))

	for _, b.reach = range []Reach{SomeOperations, AllAcknowledged} {
		b.wantRejected(ErrBehind, "read the key again", `{"remove":"x"}`, ahead)
		b.wantRejected(ErrBehind, "read the key again", deleteKey, ahead)
	}
	b.apply(`{"add":"z"}`, ahead)

	// If no member has the operations, they have been reaped.
	b.reach = AllOperations
	b.apply(`{"remove":"y"}`, ahead)
	b.wantValue(`["z"]`)
	if s := b.state(); len(s.deferred) > 0 || !s.clock.Equal(b.clock()) {
		t.Errorf("the context has left a trace: %+v", s)
	}
}

func TestRemovalThatAnEarlierReleaseHasDeferredWaitsForItsOperations(t *testing.T) {
	a, b, _ := newReplicas(t, Set)
	a.apply(`{"add_all":["x","y"]}`)
	x := newUpdate(t, Set, `{"remove":"x"}`).removals[0].path
	stored := state{typ: Set, deferred: []deferredRemoval{{x, a.clock()[0], startTime.UnixMilli()}}}
	b.put(stored.asTombstone(0))

	b.at(365 * 24 * time.Hour).apply(`{}`)
	b.merge(a)
	b.wantValue(`["y"]`)

	if b.apply(`{"add":"x"}`); len(b.state().deferred) != 0 {
		t.Errorf("the removal is still deferred: %v", b.state().deferred)
	}
	b.wantValue(`["x","y"]`)
}

func TestForeignSiblings(t *testing.T) {
	set := newReplica(t, Set, 9)
	set.apply(`{"add":"a"}`)
	for name, c := range map[string]struct {
		write vclock.Write
		text  string
	}{
		"a plain value": {vclock.Write{ContentType: "text/plain", Value: []byte("5")}, "the content type 'text/plain'"},
		"another type":  {vclock.Write{ContentType: Set.ContentType(), Value: set.read().Encode()}, "'application/riak_set'"},
		"a wrong label": {vclock.Write{ContentType: Counter.ContentType(), Value: set.read().Encode()}, "cannot be decoded"},
		"no state":      {vclock.Write{ContentType: Counter.ContentType(), Value: []byte("5")}, "cannot be decoded"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newReplica(t, Counter, 1)
			r.apply(`5`)
			unaware := withContext(r.clock())
			r.put(c.write)
			if _, err := Read(Counter, r.record.Object, r.now); !errors.Is(err, ErrWrongType) {
				t.Errorf("Read: %v", err)
			}
			r.wantRejected(ErrWrongType, c.text, `1`)
			r.wantRejected(ErrWrongType, c.text, deleteKey, unaware)
			r.apply(deleteKey, withContext(r.clock()))
			r.wantValue(missing)
			r.put(c.write)
			r.apply(deleteKey)
			r.apply(`1`)
			// An expired value does no harm, although the counter was written during its life.
			c.write.Expiry = r.now.UnixMilli() + 1000
			r.put(c.write)
			r.now = r.now.Add(time.Second)
			r.apply(`1`)
			r.wantValue(`2`)
		})
	}
}

// A tombstone has no value, so it cannot be the wrong type of value.
func TestForeignTombstonesAreIgnored(t *testing.T) {
	for _, contentType := range []string{"", Set.ContentType()} {
		r := newReplica(t, Counter, 1)
		r.apply(`1000`)
		r.put(vclock.Write{Deleted: true, TakeLocal: true, ContentType: contentType})
		r.wantValue(missing)
		r.apply(`1`)
		r.wantValue(`1`)
	}
}

// In an ordinary bucket, a client can GET the state of a counter and PUT it under any key.
func TestCopiedState(t *testing.T) {
	original, other, third := newReplicas(t, Counter)
	original.apply(`5`, withID(1))
	copied := vclock.Write{ContentType: Counter.ContentType(), Value: original.read().Encode(), TakeLocal: true}
	other.put(copied)
	other.wantValue(`5`)
	third.merge(other)
	other.apply(`1`, withID(1)) // The copy does not inherit the request ids.
	third.apply(`10`)
	other.merge(third)
	other.wantValue(`16`)

	original.apply(`100`)
	original.put(copied)
	original.apply(`1`)
	original.wantValue(`6`)
}

// A state that covers the next dot of the replica would swallow the operation.
func TestStateFromTheFuture(t *testing.T) {
	ahead, r := newReplica(t, Counter, 1), newReplica(t, Counter, 1)
	for range 5 {
		ahead.apply(`1`)
	}
	r.put(vclock.Write{ContentType: Counter.ContentType(), Value: ahead.read().Encode()})
	r.wantRejected(ErrWrongType, "operations which have not happened", `1`)
}

func TestAsOperationRebuildsTheValue(t *testing.T) {
	for _, typ := range allTypes {
		rebuilt := 0
		for seed := range 4 {
			m := newModel(t, typ, seed, map[string]int{})
			m.run()
			for _, o := range m.messages {
				source := &testReplica{t: t, typ: typ, record: vclock.Record{Object: o}, now: startTime}
				if !source.read().Exists() {
					continue
				}
				op, err := source.read().AsOperation()
				if err != nil {
					t.Fatal(err)
				}
				r := newReplica(t, typ, 1)
				if _, err := r.applyUpdate(&Update{Operation: op}); err != nil {
					t.Fatal(err)
				}
				r.wantValue(jsonOf(source.read()))
				rebuilt++
			}
		}
		if rebuilt == 0 {
			t.Errorf("no %s had a value", typ)
		}
	}
}

func TestRegisterKeepsTheLatestText(t *testing.T) {
	assign := func(text string) string { return fmt.Sprintf(`{"update":{"r_register":%q}}`, text) }
	a, b, c := newReplicas(t, Map)
	a.apply(assign("y"))
	b.apply(assign("x"))
	b.merge(a)
	b.wantValue(`{"r_register":"y"}`) // The times are equal.
	c.now = c.now.Add(time.Second)
	c.apply(assign("b"))
	b.merge(c)
	b.wantValue(`{"r_register":"b"}`)
	b.apply(assign("a")) // The clock of this replica is behind.
	c.merge(b)
	c.wantValue(`{"r_register":"a"}`)
}
