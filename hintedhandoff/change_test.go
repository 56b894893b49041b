package hintedhandoff

import (
	"slices"
	"testing"
	"time"

	"cartwheel/ring"
)

// next gives the world the ring that follows.
func (w *world) next(h *Handoff, to ring.Document) ring.Document {
	w.t.Helper()
	r, err := ring.New(to)
	if err != nil {
		w.t.Fatal(err)
	}
	w.locked(func() { w.ring = r })
	h.Wake()
	return to
}

// a leaves and is away: its hints wait for it, as it may come back and is still an owner. When it is given up, they go to
// the present and the next owners.
func TestOwnerIsGivenUpWhileItLeaves(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		names := w.hintsFor("a", 300, 10)
		w.dead["a"] = true
		h, stop := run(t, w.config())
		defer stop()
		doc, err := w.ring.Document().Begin(ring.Change{Leave: []string{"a"}})
		if err != nil {
			t.Fatal(err)
		}
		w.next(h, doc)
		settle(time.Minute)
		if w.pending() != 300 || w.calls != 0 {
			t.Errorf("%d of 300 hints are left, %d calls", w.pending(), w.calls)
		}
		if doc, err = doc.GiveUp("a"); err != nil {
			t.Fatal(err)
		}
		w.next(h, doc)
		w.drained(10 * time.Second)
		for _, name := range names {
			p := w.ring.Partition(name)
			for _, m := range append(w.ring.Also().Owners(p, 3), w.ring.Preference(p)[:3]...) {
				if member := w.ring.Members()[m]; !member.Dead && w.copies[member.UUID][name].Missing() {
					t.Fatalf("%s lacks a hint of partition %d", member.Name, p)
				}
			}
		}
	})
}

// Who has left the ring still delivers the hints that it keeps, for present members and for former ones.
func TestHolderHasLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.hintsFor("a", 100, 10)
		w.hintsFor("b", 100, 10)
		w.dead["a"], w.dead["b"] = true, true
		h, stop := run(t, w.config())
		defer stop()
		doc, err := w.ring.Document().Begin(ring.Change{Leave: []string{"self", "a"}})
		if err != nil {
			t.Fatal(err)
		}
		for open := true; open && doc.Stage != ring.StageNone; {
			w.next(h, doc)
			settle(time.Minute)
			doc, open = doc.Advance()
		}
		w.next(h, doc)
		settle(time.Minute)
		// The other three own everything now, so what a lacks goes to b as well.
		for _, s := range h.Status() {
			if !slices.Equal(s.Waiting, []string{"b"}) {
				t.Errorf("the hints for %s wait for %v, and only b is away", s.Owner, s.Waiting)
			}
		}
		w.locked(func() { delete(w.dead, "b") })
		w.drained(10 * time.Second)
	})
}

// e is to replace a, the only owner. If the change is cancelled, e goes with all that it has.
func TestHintsOutliveAJoiner(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.ring = ringOf(t, 1, 1, "self", "a")
		w.hintsFor("a", 20, 10)
		w.dead["a"] = true
		h, stop := run(t, w.config())
		defer stop()
		e := ring.Member{UUID: "e", Name: "e", Weight: 1, Tokens: "a"}
		doc, err := w.ring.Document().Begin(ring.Change{Dead: []string{"a"}, Join: []ring.Member{e}})
		if err != nil {
			t.Fatal(err)
		}
		w.next(h, doc)
		settle(time.Minute)
		if w.pending() != 20 || len(w.copies["e"]) != 20 || w.calls != 1 {
			t.Errorf("%d of 20 hints are left, and the joiner has %d after %d calls", w.pending(), len(w.copies["e"]), w.calls)
		}
		doc, _ = doc.Advance()
		w.next(h, doc)
		w.drained(time.Minute)
	})
}
