package storage

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestRecentWritesMatchOnlyIdenticalWrites(t *testing.T) {
	k, ids, start := key("k"), vclock.NewActors(1), time.Now()
	first := vclock.Write{RequestID: vclock.RequestID{1}, Value: []byte("a"), Time: (&vclock.HybridClock{Wall: func() time.Time { return start }}).Now(0)}
	before := vclock.Record{}.Put(first, ids)
	replacedAfter := func(d time.Duration) vclock.Object {
		clock := vclock.HybridClock{Wall: func() time.Time { return start.Add(d) }}
		return before.Put(vclock.Write{TakeLocal: true, Time: clock.Now(0)}, ids).Object
	}
	now, r := replacedAfter(time.Second), newRecentWrites(2)
	r.recordReplaced(k, before.Object.Siblings, before.Object)
	r.recordReplaced(k, before.Object.Siblings, replacedAfter(2*retryWindow))
	if r.wasReplaced(k, &first, now) {
		t.Error("a write is remembered that is still there, or was old when it was replaced")
	}
	r.recordReplaced(k, before.Object.Siblings, now)
	if !r.wasReplaced(k, &first, now) || r.wasReplaced(key("other"), &first, now) || r.wasReplaced(k, &first, vclock.Record{}.Put(vclock.Write{}, ids).Object) {
		t.Error("the write must be known, of its key and record alone")
	}
	for what, change := range map[string]func(*vclock.Write){
		"id":       func(w *vclock.Write) { w.RequestID[0]++ },
		"value":    func(w *vclock.Write) { w.Value = []byte("b") },
		"type":     func(w *vclock.Write) { w.ContentType = "text/plain" },
		"metadata": func(w *vclock.Write) { w.Meta = []vclock.Pair{{Name: "a"}} },
		"kind":     func(w *vclock.Write) { w.Deleted = true },
	} {
		other := first
		if change(&other); r.wasReplaced(k, &other, now) {
			t.Errorf("a write with another %s passes for a retry", what)
		}
	}
	for i, name := range []string{"a", "b", "c", "d"} {
		if r.recordReplaced(key(name), before.Object.Siblings, now); r.wasReplaced(k, &first, now) != (i < 3) {
			t.Errorf("after %d more writes in generations of 2 it is known: %v", i+1, i == 3)
		}
	}
}

func TestRecentWritesDropOnlyProvenCopies(t *testing.T) {
	k := key("k")
	store := func(run uint64, value string, at vclock.Time) vclock.Record {
		w := vclock.Write{RequestID: vclock.RequestID{1}, Value: []byte(value), Time: at}
		return vclock.Record{}.Put(w, vclock.NewActors(run))
	}
	late := store(1, "milk", 1).Object
	retry := store(2, "milk", 2)
	siblings := retry.Object.Siblings

	marked := retry.Put(vclock.Write{TakeLocal: true, Time: 3}, vclock.NewActors(3)).Object
	forgetful := vclock.Object{Clock: marked.Clock.Unmarked(), Siblings: marked.Siblings}
	rewritten := vclock.Record{}.Put(vclock.Write{Time: 3}, vclock.NewActors(4)).Object

	r := newRecentWrites(8)
	check := func(rule string, local, incoming vclock.Object, wantDrop bool) {
		merged, _ := vclock.Merge(local, incoming)
		if got := r.withoutLateCopies(k, local, incoming, merged); got.Equal(merged) == wantDrop {
			t.Errorf("%s: the merge has %d siblings", rule, len(got.Siblings))
		}
	}

	r.recordReplaced(k, siblings, forgetful)
	check("the write has vanished without a marker", forgetful, late, false)
	r.recordReplacedBy(nil, k, siblings, forgetful)
	check("the put has not read the write", forgetful, late, false)
	r.recordReplacedBy(retry.Object.Context(), k, siblings, forgetful)
	check("a put has replaced the write", forgetful, late, true)

	r = newRecentWrites(8)
	r.recordReplaced(k, siblings, marked)
	check("a marker has shown the replacement", forgetful, late, true)
	r.recordReplaced(k, siblings, forgetful)
	check("a stale replica has sent the write again", forgetful, late, true)
	check("another write has the same id", forgetful, store(1, "tea", 1).Object, false)
	check("the key has been reaped since", rewritten, late, false)

	// A new write with the same id takes the place of the remembered one, even without a proof.
	for _, value := range []string{"milk", "tea"} {
		again := store(5, value, 4)
		now := again.Put(vclock.Write{TakeLocal: true, Unmarked: true, Time: 5}, vclock.NewActors(6)).Object
		r.recordReplaced(k, again.Object.Siblings, now)
		if !r.wasReplaced(k, &vclock.Write{RequestID: vclock.RequestID{1}, Value: []byte(value)}, now) {
			t.Errorf("the new write of %s is not remembered", value)
		}
	}
}

func TestRecentWritesSpendNoMemoryOnOtherSiblings(t *testing.T) {
	k := key("k")
	actors := vclock.NewActors(1)
	withoutID := vclock.Record{}.Put(vclock.Write{}, actors)
	withID := withoutID.Put(vclock.Write{TakeLocal: true, RequestID: vclock.RequestID{1}}, actors)
	marked := withID.Put(vclock.Write{TakeLocal: true}, actors).Object

	r := newRecentWrites(8)
	r.recordReplaced(k, withoutID.Object.Siblings, marked)
	r.recordReplacedBy(marked.Clock, k, withoutID.Object.Siblings, marked)
	r.recordReplaced(k, withID.Object.Siblings, vclock.Object{})
	r.recordReplacedBy(marked.Clock, k, withID.Object.Siblings, marked) // recordReplaced handles this case.
	if len(r.younger) > 0 {
		t.Errorf("%d writes are remembered", len(r.younger))
	}
}

func TestRecentWritesRememberAnOldRetry(t *testing.T) {
	actors := vclock.NewActors(1)
	retry := vclock.Write{RequestID: vclock.RequestID{1}, Time: 1}.Retried()
	before := vclock.Record{}.Put(retry, actors)
	now := before.Put(vclock.Write{TakeLocal: true, Time: vclock.TimeOf(time.Unix(3600, 0))}, actors).Object

	r := newRecentWrites(8)
	r.recordReplaced(key("k"), before.Object.Siblings, now)
	if !r.wasReplaced(key("k"), &retry, now) {
		t.Error("the retry is not remembered")
	}
}
