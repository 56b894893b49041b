package hintedhandoff

import (
	"slices"
	"testing"
	"time"

	"cartwheel/ring"
)

// switchRing installs the next ring and wakes the Handoff.
func (w *fakeCluster) switchRing(h *Handoff, to ring.Document) ring.Document {
	w.t.Helper()
	r, err := ring.New(to)
	if err != nil {
		w.t.Fatal(err)
	}
	w.locked(func() { w.ring = r })
	h.Wake()
	return to
}

// The hints of a leaving owner wait while that owner is down, because it may come back. Once the
// owner is force-removed, its hints go to the current and the next owners.
func TestLeavingOwnerIsForceRemoved(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsFor("a", 300, 10)
		w.dead["a"] = true
		h, stop := startHandoff(t, w.config())
		defer stop()
		doc, err := w.ring.Document().Begin(ring.Change{Leave: []string{"a"}})
		if err != nil {
			t.Fatal(err)
		}
		w.switchRing(h, doc)
		advanceTime(time.Minute)
		if w.pending() != 300 || w.calls != 0 {
			t.Errorf("%d of 300 hints are left, %d calls", w.pending(), w.calls)
		}
		if doc, err = doc.GiveUp("a"); err != nil {
			t.Fatal(err)
		}
		w.switchRing(h, doc)
		w.awaitDelivery(10 * time.Second)
		for _, name := range names {
			p := w.ring.Partition(name)
			for _, m := range append(w.ring.Also().Owners(p, 3), w.ring.Preference(p)[:3]...) {
				if member := w.ring.Members()[m]; !member.Dead && w.replicas[member.UUID][name].Missing() {
					t.Fatalf("%s lacks a hint of partition %d", member.Name, p)
				}
			}
		}
	})
}

// A node that has left the ring still delivers its hints, both for current and for former members.
func TestFallbackDeliversAfterLeaving(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 100, 10)
		w.hintsFor("b", 100, 10)
		w.dead["a"], w.dead["b"] = true, true
		h, stop := startHandoff(t, w.config())
		defer stop()
		doc, err := w.ring.Document().Begin(ring.Change{Leave: []string{"self", "a"}})
		if err != nil {
			t.Fatal(err)
		}
		for open := true; open && doc.Stage != ring.StageNone; {
			w.switchRing(h, doc)
			advanceTime(time.Minute)
			doc, open = doc.Advance()
		}
		w.switchRing(h, doc)
		advanceTime(time.Minute)
		// The other three members now own every key, so the hints for a also go to b.
		for _, s := range h.Status() {
			if !slices.Equal(s.Waiting, []string{"b"}) {
				t.Errorf("the hints for %s wait for %v, and only b is away", s.Owner, s.Waiting)
			}
		}
		w.locked(func() { delete(w.dead, "b") })
		w.awaitDelivery(10 * time.Second)
	})
}

// Node e replaces a, the only owner. The hints must be kept, because cancelling the change would
// discard e and its data.
func TestHintsAreKeptUntilJoiningOwnerIsCommitted(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.ring = ringOf(t, 1, 1, "self", "a")
		w.hintsFor("a", 20, 10)
		w.dead["a"] = true
		h, stop := startHandoff(t, w.config())
		defer stop()
		e := ring.Member{UUID: "e", Name: "e", Weight: 1, Tokens: "a"}
		doc, err := w.ring.Document().Begin(ring.Change{Dead: []string{"a"}, Join: []ring.Member{e}})
		if err != nil {
			t.Fatal(err)
		}
		w.switchRing(h, doc)
		advanceTime(time.Minute)
		if w.pending() != 20 || len(w.replicas["e"]) != 20 || w.calls != 1 {
			t.Errorf("%d of 20 hints are left, and the joiner has %d after %d calls", w.pending(), len(w.replicas["e"]), w.calls)
		}
		doc, _ = doc.Advance()
		w.switchRing(h, doc)
		w.awaitDelivery(time.Minute)
	})
}
