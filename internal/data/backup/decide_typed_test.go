package backup

import (
	"bytes"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/vclock"
)

// typedKey creates versions of a key with a data type.
type typedKey struct {
	versionMaker
	t   *testing.T
	typ crdt.Type
}

// update returns the result of an operation by a new actor. An empty operation is a delete.
func (k *typedKey) update(o vclock.Object, operation string) vclock.Object {
	return k.updateRecord(vclock.Record{Object: o}, nil, operation, 0).Object
}

func (k *typedKey) updateRecord(r vclock.Record, actors *vclock.Actors, operation string, expiry int64) vclock.Record {
	k.t.Helper()
	op, err := crdt.Delete(k.typ), error(nil)
	if operation != "" {
		if op, _, err = crdt.ParseOperation(k.typ, []byte(operation)); err != nil {
			k.t.Fatal(err)
		}
	}
	if k.time += 10; actors == nil {
		actors = vclock.NewActors(uint64(k.time))
	}
	r, _, err = crdt.Apply(r, &crdt.Update{Operation: op, Expiry: expiry, Precision: crdt.MaxPrecision},
		crdt.Replica{Actors: actors, Time: k.time, Now: now, MaxBytes: 1 << 20})
	if err != nil {
		k.t.Fatal(err)
	}
	return r
}

// format returns the value as JSON, "" if there is none, or the plain values.
func (k *typedKey) format(o vclock.Object) string {
	switch v, err := crdt.Read(k.typ, o, now); {
	case err != nil:
		return formatValues(o)
	case v.Exists():
		return string(v.AppendJSON(nil))
	}
	return ""
}

func newPolicy(flags string) *restorePolicy {
	p := &restorePolicy{
		revive: strings.Contains(flags, "revive"), foreign: strings.Contains(flags, "foreign"),
		backupEpoch: 1, currentEpoch: 1, now: now, randomID: rand.Uint64,
	}
	if strings.Contains(flags, "reaped") {
		p.currentEpoch++
	}
	return p
}

func (k *typedKey) restore(p *restorePolicy, saved, current vclock.Object) vclock.Object {
	o, _ := p.decideInBucket(saved, current, k.typ, false)
	return merged(current, o)
}

func TestDecideTyped(t *testing.T) {
	var none vclock.Object
	n, s := &typedKey{t: t, typ: crdt.Counter}, &typedKey{t: t, typ: crdt.Set}
	five, other := n.update(none, "5"), n.update(none, "100")
	seven, tomb, plainTomb := n.update(five, "2"), n.update(five, ""), n.put(five, "")
	huge := merged(n.update(none, strconv.Itoa(math.MaxInt64)), five)
	expired := n.updateRecord(vclock.Record{}, nil, "5", 1).Object
	// Each delete has missed one add and leaves a live sibling, but their join is empty.
	a, b := s.update(none, `{"add":"a"}`), s.update(none, `{"add":"b"}`)
	both := merged(a, b)
	emptyJoin := merged(s.deleteWithContext(both, a.Clock), s.deleteWithContext(both, b.Clock))
	for _, c := range []struct {
		key            *typedKey
		name, flags    string
		saved, present vclock.Object
		outcome        Outcome
		value          string
	}{
		{n, "lost", "", five, none, Restored, "5"},
		{n, "the same", "reaped revive", five, five, Unchanged, "5"},
		{n, "incremented", "reaped", five, seven, Unchanged, "7"},
		{n, "incremented", "reaped revive", five, seven, Rewritten, "7"},
		{n, "the same value in another state", "revive", five, n.update(seven, "-2"), Unchanged, "5"},
		{n, "rolled back", "reaped revive", seven, five, Restored, "7"},
		{n, "rolled back and incremented", "", seven, n.update(five, "10"), Restored, "17"},
		{n, "deleted", "reaped", five, tomb, Deleted, ""},
		{n, "deleted", "revive", five, tomb, Revived, "5"},
		{n, "deleted in an ordinary bucket", "", five, plainTomb, Deleted, ""},
		{n, "deleted in an ordinary bucket", "revive", five, plainTomb, Revived, "5"},
		{n, "replaced by a plain value", "revive", five, n.put(five, "text"), Rewritten, "text"},
		{n, "reaped", "reaped", five, none, Reaped, ""},
		{n, "reaped", "reaped revive", merged(seven, other), none, Revived, "107"},
		{n, "used again", "revive", five, n.update(tomb, "1"), Rewritten, "1"},
		{n, "reaped and used again", "reaped revive", five, other, Rewritten, "100"},
		{n, "reaped, used and deleted again", "reaped revive", five, n.update(other, ""), Revived, "5"},
		{n, "a lost delete", "reaped revive", tomb, five, Restored, ""},
		{n, "a reaped tombstone", "reaped revive", tomb, none, Unchanged, ""},
		{n, "expired", "reaped revive", expired, none, Unchanged, ""},
		{n, "beyond 64 bits", "reaped revive", huge, none, Reaped, ""},
		{n, "new", "foreign reaped", five, none, Restored, "5"},
		{n, "new", "foreign reaped revive", five, none, Revived, "5"},
		{n, "written first", "foreign reaped", five, other, Restored, "105"},
		{n, "deleted", "foreign reaped", five, tomb, Deleted, ""},
		{s, "an element removed", "", both, s.update(both, `{"remove":"a"}`), Unchanged, `["b"]`},
		{s, "emptied", "revive", a, s.update(a, `{"remove":"a"}`), Rewritten, `[]`},
		{s, "an empty join", "", both, emptyJoin, Deleted, ""},
		{s, "an empty join", "revive", both, emptyJoin, Revived, `["a","b"]`},
		{s, "a saved empty join", "reaped revive", emptyJoin, none, Unchanged, ""},
	} {
		p := newPolicy(c.flags)
		o, outcome := p.decideInBucket(c.saved, c.present, c.key.typ, false)
		after := merged(c.present, o)
		if got := c.key.format(after); outcome != c.outcome || got != c.value || !o.Missing() && !o.Equal(after) {
			t.Errorf("%s (%s): %s %q, sent %v; want %s %q and the join", c.name, c.flags, outcome, got, o, c.outcome, c.value)
		}
		again, outcome := p.decideInBucket(c.saved, after, c.key.typ, false)
		if !merged(after, again).Equal(after) || c.outcome == Revived && outcome != Unchanged {
			t.Errorf("%s (%s): the second restore is %s, or changes something", c.name, c.flags, outcome)
		}
	}
}

// deleteWithContext returns the result of a delete that has seen only the given context.
func (k *typedKey) deleteWithContext(o vclock.Object, context vclock.Clock) vclock.Object {
	k.time += 10
	r, _, err := crdt.Apply(vclock.Record{Object: o}, &crdt.Update{Operation: crdt.Delete(k.typ), Context: context, HasContext: true},
		crdt.Replica{Actors: vclock.NewActors(uint64(k.time)), Time: k.time, Now: now, MaxBytes: 1 << 20})
	if err != nil {
		k.t.Fatal(err)
	}
	return r.Object
}

func TestRevivedTypedValueCountsOnce(t *testing.T) {
	for typ, operation := range map[crdt.Type]string{
		crdt.Counter: "5", crdt.Set: `{"add_all":["a","b"]}`, crdt.GSet: `{"add":"a"}`, crdt.HLL: `{"add_all":["a","b"]}`,
		crdt.Map: `{"update":{"n_counter":-3,"f_flag":"disable","r_register":"x","m_map":{"update":{"n_counter":4,"s_set":{"add_all":[]}}}}}`,
	} {
		k, expiry := &typedKey{t: t, typ: typ}, now.UnixMilli()+5000
		saved := k.updateRecord(vclock.Record{}, nil, operation, expiry).Object
		want, tomb := k.format(saved), k.update(saved, "")
		for _, current := range []vclock.Object{tomb, {}} {
			p := newPolicy("reaped revive")
			one := k.restore(p, saved, current)
			if !current.Missing() {
				p.currentEpoch++ // Other keys are reaped between the two restores.
			}
			all := merged(one, k.restore(p, saved, current), tomb, saved)
			v, err := crdt.Read(typ, all, now)
			if got := k.format(all); err != nil || got != want || v.Expiry != expiry {
				t.Fatalf("%v: two restores, the tombstone and the old value make %s, which expires at %d (%v)", typ, got, v.Expiry, err)
			}
			if old, _ := crdt.Read(typ, saved, now); typ == crdt.HLL && !bytes.Equal(v.Sketch(), old.Sketch()) {
				t.Error("the revived sketch differs from the saved sketch")
			}
			// The ledger of the next tombstone must not cancel the next revival, whichever has the lower dot.
			next := k.update(one, "")
			p.currentEpoch, p.randomID = p.currentEpoch+1, func() uint64 { return math.MaxUint64 }
			for _, current := range []vclock.Object{next, {}} {
				if got := k.format(merged(k.restore(p, saved, current), next)); got != want {
					t.Errorf("%v: the second revival makes %q, want %s", typ, got, want)
				}
			}
		}
	}
}

func TestNewerBackupAfterRevivalCountsOnce(t *testing.T) {
	k, actors := &typedKey{t: t, typ: crdt.Counter}, vclock.NewActors(1)
	older := k.updateRecord(vclock.Record{}, actors, "5", 0)
	newer := k.updateRecord(older, actors, "2", 0)
	p := newPolicy("foreign revive")
	if got := k.format(k.restore(p, newer.Object, k.restore(p, older.Object, vclock.Object{}))); got != "7" {
		t.Errorf("the counter is %s, want 7", got)
	}
}

// A client's value is revived byte for byte, even if it has the content type of a data type.
func TestPlainValueWithTypedContentTypeIsRevivedUnchanged(t *testing.T) {
	k := &typedKey{t: t, typ: crdt.Counter}
	state := k.update(vclock.Object{}, "5").Siblings[0].Value
	for name, c := range map[string]struct {
		write  vclock.Write
		bucket crdt.Type
	}{
		"other bytes":                 {vclock.Write{Value: []byte("E\x01")}, crdt.Counter},
		"a state with a request ID":   {vclock.Write{Value: state, RequestID: vclock.NewRequestID()}, crdt.Counter},
		"a state with metadata":       {vclock.Write{Value: state, Meta: []vclock.Pair{{Name: "a", Value: "b"}}}, crdt.Counter},
		"a bucket without data types": {vclock.Write{Value: state}, crdt.None},
	} {
		c.write.ContentType = crdt.Counter.ContentType()
		saved := vclock.Record{}.Put(c.write, vclock.NewActors(1)).Object
		o, outcome := newPolicy("revive").decideInBucket(saved, k.put(saved, ""), c.bucket, false)
		if outcome != Revived || len(o.Siblings) != 1 || !bytes.Equal(o.Siblings[0].Value, c.write.Value) {
			t.Errorf("%s: %s %v", name, outcome, o)
		}
	}
}
