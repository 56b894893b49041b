package hintedhandoff

import (
	"sync"
	"testing"
	"time"
)

// keyOwnedBy returns the name of a key whose first owner is the member.
func (w *fakeCluster) keyOwnedBy(member string) string {
	m, _ := w.ring.Index(member)
	for i := 0; ; i++ {
		if w.ring.Owns(m, w.ring.Partition(nameOf(i)), 1) {
			return nameOf(i)
		}
	}
}

// configWithEvent returns a Config whose store runs the event before its first scan.
func (w *fakeCluster) configWithEvent(event func()) Config {
	var once sync.Once
	cfg := w.config()
	cfg.Store = hookedStore{w, func() error {
		once.Do(event)
		return nil
	}}
	return cfg
}

func TestChangedHintOfFormerOwnerIsSentAgain(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		name := w.hintsForFormerOwner(1)[0]
		_, stop := startHandoff(t, w.config())
		defer stop()

		advanceTime(time.Microsecond) // The hint is in flight.
		w.storeHint(formerOwner, name, blindWrite(2, 10))
		w.awaitDelivery(10 * time.Second)
	})
}

func TestOwnerReceivesNewHintsWhileOlderOnesWaitForAnotherMember(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.ring = ringOf(t, 1, 1, "a", "b")
		moved := w.keyOwnedBy("b")
		w.storeHint("a", moved, blindWrite(1, 10))
		w.dead["b"] = true
		_, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(time.Minute)

		w.hintsFor("a", 1, 10)
		advanceTime(10 * time.Second)
		w.wantHints("a", moved)
	})
}

func TestRingChangeDuringAPassStrandsNoHint(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 2, pageBytes)
		w.dead["a"] = true
		withoutOwner := ringOf(t, 2, 3, "self", "b", "c", "d")
		removeOwner := func() {
			w.locked(func() { w.ring = withoutOwner })
			time.Sleep(5 * time.Second) // Run notices the new ring before the pass does.
		}

		w.runFor(time.Minute, w.configWithEvent(removeOwner))
		w.wantHints("a")
	})
}

// The first pass runs out of time between two hints, which wait for different members.
func TestInterruptedPassForgetsNoRecipient(t *testing.T) {
	for returning, absent := range map[string]string{"a": "b", "b": "a"} {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			w.ring = ringOf(t, 1, 1, "a", "b")
			for _, member := range []string{returning, absent} {
				w.storeHint(formerOwner, w.keyOwnedBy(member), blindWrite(1, pageBytes))
				w.dead[member] = true
			}
			_, stop := startHandoff(t, w.configWithEvent(func() { time.Sleep(maxPassTime) }))
			defer stop()
			advanceTime(2 * maxPassTime)

			w.locked(func() { delete(w.dead, returning) })
			advanceTime(10 * time.Second)
			w.wantHints(formerOwner, w.keyOwnedBy(absent))
		})
	}
}

func TestRefusedPageDoesNotBlockTheNextPage(t *testing.T) {
	for refused := range 2 {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			names := w.hintsFor("a", 2, pageBytes)
			w.refuse = map[string]bool{names[refused]: true}
			cfg := w.config()
			cfg.Pipeline = 1

			w.runFor(time.Second, cfg)
			w.wantHints("a", names[refused])
		})
	}
}

func TestHintsThatExceedAPageAreSentSeparately(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 2, pageBytes/2)

		w.runFor(time.Second, w.config())
		w.wantHints("a")
		if w.calls != 2 {
			t.Errorf("the hints were sent in %d messages, want 2", w.calls)
		}
	})
}
