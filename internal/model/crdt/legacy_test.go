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
	tombstone, err := CancelLegacyCounter(counter, &del, r.isDiskFull)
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
		if err := b.tryDeleteLegacy(a.clock()); !errors.Is(err, ErrBehind) {
			a.t.Errorf("the delete has returned %v", err)
		}
		wantMerged(a, b, `1100`)
	})
	start("the context is ahead of a full disk", func(a, b *testReplica, _ vclock.Clock) {
		a.apply(`100`)
		b.isDiskFull = true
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
