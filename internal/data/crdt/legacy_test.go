package crdt

import (
	"errors"
	"testing"

	"cartwheel/vclock"
)

// deleteLegacy applies a plain delete to a legacy counter, as a store does.
func (r *testReplica) deleteLegacy(context vclock.Clock) {
	r.t.Helper()
	if err := r.tryDeleteLegacy(context); err != nil {
		r.t.Fatal(err)
	}
}

func (r *testReplica) tryDeleteLegacy(context vclock.Clock) error {
	r.t.Helper()
	counter, ok := LegacyCounter(r.record.Object)
	if !ok {
		r.t.Fatal("the object has no counter")
	}

	del := vclock.Write{Deleted: true, Context: context, Time: r.record.Object.LatestTime() + 1}
	tombstone, err := CancelLegacyCounter(counter, &del)
	if err != nil {
		return err
	}
	r.record = r.record.Put(del, r.actors).Put(tombstone, r.actors)

	if latest, _ := r.record.Object.Winner(); latest.ContentType != "" {
		r.t.Errorf("the latest sibling is not the plain tombstone: %+v", latest)
	}
	return nil
}

func TestLegacyDeleteRemovesWhatItHasRead(t *testing.T) {
	start := func(name string, test func(a, b *testReplica, read vclock.Clock)) {
		forBothOrders(t, name, Counter, func(a, b, _ *testReplica) {
			a.apply(`1000`)
			b.merge(a)
			test(a, b, a.clock())
		})
	}

	start("the increment has arrived, and many follow", func(a, b *testReplica, read vclock.Clock) {
		a.apply(`1`)
		b.merge(a)
		b.deleteLegacy(read)
		b.wantValue(`1`)

		a.fillLedger()
		wantMerged(a, b, `1`)
	})
	start("a second delete replaces the tombstones", func(a, b *testReplica, read vclock.Clock) {
		a.apply(`1`)
		b.deleteLegacy(read)
		b.deleteLegacy(b.clock())
		b.apply(`10`)
		wantMerged(a, b, `11`)
	})
	start("the context is ahead", func(a, b *testReplica, _ vclock.Clock) {
		a.apply(`100`)
		b.deleteLegacy(a.clock())
		a.apply(`1`)
		wantMerged(a, b, `1`)
	})
	start("an increment has two copies", func(a, b *testReplica, _ vclock.Clock) {
		a.apply(`5`, withID(1))
		b.apply(`5`, withID(1))
		b.deleteLegacy(b.clock())
		wantMerged(a, b, missing)
	})
	start("a later increment has two copies", func(a, b *testReplica, read vclock.Clock) {
		a.apply(`5`, withID(1))
		b.apply(`5`, withID(1))
		b.deleteLegacy(read)
		wantMerged(a, b, `5`)
	})
	start("the context is too old", func(a, b *testReplica, read vclock.Clock) {
		a.apply(`1`)
		a.fillLedger()
		if err := a.tryDeleteLegacy(read); !errors.Is(err, ErrOldContext) {
			a.t.Errorf("the delete has returned %v", err)
		}
		wantMerged(a, b, `1001`)
	})
}

func TestLegacyTombstoneIsBounded(t *testing.T) {
	r := newReplica(t, Counter, 1)
	large := state{typ: Counter}
	var unknown vclock.Clock
	for i := range uint64(maxCancellations + 1) {
		actor := vclock.Actor{Run: 10 + i, Epoch: 1}
		large.cancelled = append(large.cancelled, cancellation{actor: actor, first: 1, last: 1})
		unknown = append(unknown, vclock.Dot{Actor: actor, Counter: 1})
	}
	r.put(large.asTombstone(0))

	if err := r.tryDeleteLegacy(r.clock().Join(unknown)); !errors.Is(err, ErrBehind) {
		t.Errorf("a delete that defers too many removals has returned %v", err)
	}

	r.deleteLegacy(r.clock())
	if s := r.state(); len(s.cancelled) > maxCancellations || len(s.deferred) > maxDeferred {
		t.Errorf("the tombstone has %d cancellations and %d deferred removals", len(s.cancelled), len(s.deferred))
	}
}

func TestPlainValueIsNoLegacyCounter(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1`)
	b.put(vclock.Write{Value: []byte("text")})
	b.put(vclock.Write{Deleted: true})
	b.put(vclock.Write{ContentType: Counter.ContentType(), Value: []byte("text")})
	b.put(vclock.Write{ContentType: Counter.ContentType(), Value: a.read().Encode()})

	if counter, ok := LegacyCounter(b.record.Object); ok {
		t.Errorf("these siblings count as states: %+v", counter.Siblings)
	}
}

func TestSavedStateReplacesOnlyTheDeletesOfItsOwnIncrements(t *testing.T) {
	a, b, _ := newReplicas(t, Counter)
	a.apply(`1000`)
	b.apply(`5`)
	saved := a.read().Encode()
	read := a.clock()
	a.apply(`1`)
	a.deleteLegacy(read)

	for name, test := range map[string]struct {
		contentType string
		value       []byte
		siblings    int
	}{
		"the deleted counter": {Counter.ContentType(), saved, 2},
		"another counter":     {Counter.ContentType(), b.read().Encode(), 3},
		"no state":            {Counter.ContentType(), []byte("text"), 3},
		"another type":        {"text/plain", saved, 3},
	} {
		o := WithoutDeletesOf(a.record.Object, &vclock.Write{ContentType: test.contentType, Value: test.value})
		if len(o.Siblings) != test.siblings {
			t.Errorf("%s: %d siblings remain, want %d", name, len(o.Siblings), test.siblings)
		}
	}
	a.wantValue(`1`)
}
