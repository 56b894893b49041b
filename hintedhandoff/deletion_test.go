package hintedhandoff

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// formerOwner is in no ring, so its hints go to all owners of their keys.
const formerOwner = "former"

var errDisk = errors.New("the disk has failed")

func (w *fakeCluster) hintsForFormerOwner(count int) (names []string) {
	for i := range count {
		w.storeHint(formerOwner, nameOf(i), blindWrite(1, 10))
		names = append(names, nameOf(i))
	}
	return names
}

// runFor runs a Handoff for some time, and then stops it, so that a test needs no locks.
func (w *fakeCluster) runFor(d time.Duration, cfg Config) *Handoff {
	h, stop := startHandoff(w.t, cfg)
	advanceTime(d)
	stop()
	advanceTime(time.Second) // The store finishes any deletions.
	return h
}

// wantHints fails the test unless exactly the named hints are stored for the owner.
func (w *fakeCluster) wantHints(owner string, want ...string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()

	got := slices.Sorted(maps.Keys(w.hints[owner]))
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		w.t.Errorf("the hints for %s are %q, want %q", owner, got, want)
	}
}

func TestHintIsKeptIfItsLocalMergeFails(t *testing.T) {
	for failing := range 3 {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			w.ring = ringOf(t, 1, 3, "self", "a", "b")
			names := w.hintsForFormerOwner(3)
			cfg := w.config()
			merge := cfg.Merge
			cfg.Merge = func(partition uint16, name string, o vclock.Object, done func(error)) {
				if partition != w.ring.Partition(name) {
					t.Errorf("%q is merged into partition %d", name, partition)
				}
				if name == names[failing] {
					done(errDisk) // This result overtakes those of the earlier merges.
					return
				}
				merge(partition, name, o, done)
			}

			status := w.runFor(time.Second, cfg).Status()
			w.wantHints(formerOwner, names[failing])
			if len(status) != 1 || status[0].LastError != errDisk.Error() {
				t.Errorf("the status does not report the failed merge: %+v", status)
			}

			w.runFor(time.Second, w.config())
			w.wantHints(formerOwner)
		})
	}
}

func TestHintIsKeptIfNodeStopsBeforeLocalMergeIsDurable(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.ring = ringOf(t, 1, 1, "self")
		names := w.hintsForFormerOwner(2)
		cfg := w.config()
		cfg.Merge = func(uint16, string, vclock.Object, func(error)) {}

		w.runFor(time.Minute, cfg)
		w.wantHints(formerOwner, names...)
	})
}

// Each member owns a different subset of the page, so its acknowledgements have other positions.
func TestHintIsKeptUntilEveryRecipientAcknowledgesIt(t *testing.T) {
	for _, failure := range []error{errGone, errPartial, nil} {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			names := w.hintsForFormerOwner(20)
			w.network = func(_ context.Context, member string, _ []cluster.Item) (int, error) {
				if member == "b" {
					return 0, failure
				}
				return -1, nil
			}

			w.runFor(time.Second, w.config())
			b, _ := w.ring.Index("b")
			isDelivered := func(name string) bool { return !w.ring.Owns(b, w.ring.Partition(name), 0) }
			w.wantHints(formerOwner, slices.DeleteFunc(names, isDelivered)...)
		})
	}
}

// fixedAcks is a Sender that delivers all hints, but always returns the same acknowledgements.
type fixedAcks struct {
	cluster.Sender
	acked []bool
}

func (s fixedAcks) Send(ctx context.Context, member string, items []cluster.Item) ([]bool, error) {
	_, err := s.Sender.Send(ctx, member, items)
	return s.acked, err
}

func TestMissingAcknowledgementsDeleteNoHint(t *testing.T) {
	for _, acked := range [][]bool{nil, {true}} {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			w.hintsFor("a", 3, 10)
			cfg := w.config()
			cfg.Sender = fixedAcks{w, acked}

			w.runFor(backoffMin/4, cfg)
			if want := 3 - len(acked); w.pending() != want {
				t.Errorf("%d hints are left after the acknowledgements %v, want %d", w.pending(), acked, want)
			}
		})
	}
}

func TestHintReachesAllOwnersForItsBucketsNVal(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsForFormerOwner(10)
		cfg := w.config()
		cfg.N = func(string) int { return 5 }

		w.runFor(time.Second, cfg)
		w.wantHints(formerOwner)
		for _, member := range w.ring.Members() {
			if got := len(w.replicas[member.UUID]); got != len(names) {
				t.Errorf("%s has %d of %d keys", member.Name, got, len(names))
			}
		}
	})
}

func TestHintGoesToAllOwnersIfItsMemberNoLongerOwnsTheKey(t *testing.T) {
	view := &cluster.View{Ring: ringOf(t, 1, 3, "self", "a", "b", "c", "d")}
	preference := view.Ring.Preference(0)

	for n := 1; n < len(preference); n++ {
		got := hintRecipients(view, view.UUID(preference[n]), 0, n)
		if !slices.Equal(got, preference[:n]) {
			t.Errorf("with n_val %d, the hint goes to %v, want %v", n, got, preference[:n])
		}
	}
}

func TestHintForJoiningOwnerIsDeletedAfterDelivery(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		joiner := ring.Member{UUID: "e", Name: "e", Weight: 1}
		doc, err := w.ring.Document().Begin(ring.Change{Join: []ring.Member{joiner}})
		if err != nil {
			t.Fatal(err)
		}
		w.switchRing(New(w.config()), doc)
		w.hintsFor("e", 3, 10)

		w.runFor(time.Second, w.config())
		w.wantHints("e")
	})
}

func TestHintsWithoutRecipientsAreKept(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.ring = ringOf(t, 1, 1, "self", "a")
		names := w.hintsFor("a", 2, 10)
		w.corrupt[names[0]] = true

		doc := w.ring.Document()
		a, _ := w.ring.Index("a")
		doc.Members[a].Dead = true
		w.switchRing(New(w.config()), doc)

		w.runFor(time.Minute, w.config())
		w.wantHints("a", names...)
	})
}

func TestUnreadableHintIsKeptUntilEveryRecipientIsUp(t *testing.T) {
	owners := []string{"a", "b", "c"}
	for _, down := range owners {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			w.ring = ringOf(t, 1, 3, owners...)
			name := w.hintsForFormerOwner(1)[0]
			w.corrupt[name] = true
			w.dead[down] = true

			_, stop := startHandoff(t, w.config())
			defer stop()
			advanceTime(time.Minute)
			w.wantHints(formerOwner, name)

			w.locked(func() { clear(w.dead) })
			w.awaitDelivery(10 * time.Second)
			for _, owner := range owners {
				if w.missed[fmt.Sprint(owner, "/", w.ring.Partition(name))] == 0 {
					t.Errorf("anti-entropy was not told that %s has missed a write", owner)
				}
			}
		})
	}
}

// hookedStore calls a function before each scan, which fails if the function returns an error.
type hookedStore struct {
	Store
	beforeScan func() error
}

func (s hookedStore) Scan(owner string, partition uint16, name string, visit func(Hint) bool) error {
	if err := s.beforeScan(); err != nil {
		return err
	}
	return s.Store.Scan(owner, partition, name, visit)
}

// A hint that arrives after its key's tombstone has been reaped would resurrect the value.
func TestReapingWaitsForHintsInFlight(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 1, 10)
		cfg := w.config()
		cfg.Grace = new(cluster.Grace)
		mayReap := func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			return cfg.Grace.Wait(ctx) == nil
		}

		cfg.Store = hookedStore{w, func() error {
			if mayReap() {
				t.Error("tombstones may be reaped while a hint is being read")
			}
			return nil
		}}
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			if mayReap() {
				t.Error("tombstones may be reaped while a hint is being sent")
			}
			return -1, nil
		}

		w.runFor(3*time.Second, cfg)
		w.wantHints("a")
		if !mayReap() {
			t.Error("reaping still waits after the pass")
		}
	})
}

func TestFailedScanIsReportedAndRetried(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 3, 10)
		var scans atomic.Int32
		cfg := w.config()
		cfg.Store = hookedStore{w, func() error {
			if scans.Add(1) == 1 {
				return errDisk
			}
			return nil
		}}

		stats := w.runFor(time.Second, cfg).Stats()
		if stats.Failures != 1 || stats.Delivered != 3 {
			t.Errorf("got %+v, want one failure and three deliveries", stats)
		}
	})
}

// Member a is a current owner for the cluster's N, but only a next owner for the bucket's n_val of 1.
func TestHintIsKeptWhileItsBucketHasOnlyANextOwner(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.ring = ringOf(t, 1, 3, "a", "b")
		name := w.keyOwnedBy("b")
		w.storeHint("b", name, blindWrite(1, 10))
		cfg := w.config()
		cfg.N = func(string) int { return 1 }

		doc, err := w.ring.Document().Begin(ring.Change{Dead: []string{"b"}})
		if err != nil {
			t.Fatal(err)
		}
		w.switchRing(New(cfg), doc)

		w.runFor(time.Second, cfg)
		w.wantHints("b", name)
	})
}
