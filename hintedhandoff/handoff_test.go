package hintedhandoff

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// Hints wait for their owner, and are delivered when the owner comes back (Dynamo §4.6).
func TestHintsAreDeliveredWhenOwnerReturns(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.dead["a"] = true
		names := w.hintsFor("a", 700, 10)
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(time.Second)
		for i := range 60 { // every write adds hints
			names = w.hintsFor("a", 700+10*(i+1), 10)
			advanceTime(time.Minute)
		}
		if w.calls != 0 || w.pending() != 1300 {
			t.Fatalf("%d calls while the owner was away, %d hints left", w.calls, w.pending())
		}
		if st := h.Status(); len(st) != 1 || st[0].Hints != 1300 || st[0].Failures != 0 ||
			!reflect.DeepEqual(st[0].Waiting, []string{"a"}) {
			t.Errorf("%+v", st)
		}
		if w.scannedHints > 700+256 {
			t.Errorf("the hints of an absent owner were read again and again: %d of them", w.scannedHints)
		}
		w.locked(func() { delete(w.dead, "a") })
		h.Wake()
		w.awaitDelivery(time.Second)
		for _, name := range names {
			if w.replicas["a"][name].Missing() {
				t.Fatalf("%q is not at its owner", name)
			}
		}
		if s := h.Stats(); s.Delivered != 1300 || s.Retargeted != 0 || s.Failures != 0 {
			t.Errorf("%+v", s)
		}
		if st := h.Status(); len(st) != 0 {
			t.Errorf("nothing is stored: %+v", st)
		}
	})
}

func TestHintsAreDeliveredAfterRestart(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 300, 10)
		w.hintsFor("b", 300, 10)
		_, stop := startHandoff(t, w.config())
		w.awaitDelivery(time.Second)
		stop()
	})
}

func TestLateHintsAreNoticed(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		_, stop := startHandoff(t, w.config())
		defer stop()
		for range 20 {
			advanceTime(2 * time.Second)
			w.hintsFor("a", 3, 10)
			w.awaitDelivery(8 * time.Second)
		}
		if w.scans > 20*5 {
			t.Errorf("%d scans for 20 hints", w.scans)
		}
	})
}

func TestHintThatChangesInFlightIsKept(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		name := w.hintsFor("a", 1, 10)[0]
		newer := blindWrite(99, 20)
		first := true
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			if first {
				first = false
				w.storeHint("a", name, newer)
			}
			return -1, nil
		}
		h, stop := startHandoff(t, w.config())
		defer stop()
		w.awaitDelivery(10 * time.Second)
		if !w.has("a", name, newer) {
			t.Error("the value that came during the delivery is lost")
		}
		if s := h.Stats(); s.Changed != 1 || s.Delivered != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestNothingIsDroppedUnacknowledged(t *testing.T) {
	for name, network := range map[string]func(context.Context, string, []cluster.Item) (int, error){
		"refused":    func(context.Context, string, []cluster.Item) (int, error) { return 0, errGone },
		"ack lost":   func(context.Context, string, []cluster.Item) (int, error) { return -1, errGone },
		"none taken": func(context.Context, string, []cluster.Item) (int, error) { return 0, errPartial },
		"no word":    func(context.Context, string, []cluster.Item) (int, error) { return 0, nil },
		"never ending": func(ctx context.Context, _ string, _ []cluster.Item) (int, error) {
			<-ctx.Done()
			return 0,
				ctx.Err()
		},
	} {
		withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
			w.hintsFor("a", 300, 10)
			w.network = network
			h, stop := startHandoff(t, w.config())
			advanceTime(time.Hour)
			st := h.Status()
			if w.pending() != 300 || len(st) != 1 {
				t.Fatalf("%s: %d of 300 hints are left", name, w.pending())
			}
			if name != "never ending" && (st[0].Failures < 50 || st[0].LastError == "" ||
				st[0].LastFailed.IsZero() || st[0].NextTry.IsZero()) {
				t.Errorf("%s: %+v", name, st)
			}
			if w.calls > 5*60*2 {
				t.Errorf("%s: %d calls in an hour", name, w.calls)
			}
			stop()
		})
	}
}

func TestRejectedPartOfPageIsRetried(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 600, 10)
		w.network = func(_ context.Context, _ string, items []cluster.Item) (int, error) {
			time.Sleep(time.Millisecond)
			if len(items) > 10 {
				return len(items) / 2, errPartial
			}
			return -1, nil
		}
		_, stop := startHandoff(t, w.config())
		defer stop()
		w.awaitDelivery(2 * time.Minute)
	})
}

// So many hints are always refused that a pass stops among them. The hints after them must still be
// delivered.
func TestRefusedHintsDoNotBlockOthers(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsFor("a", 3000, 10)
		w.refuse = map[string]bool{}
		for _, name := range names {
			w.refuse[name] = w.ring.Partition(name) < 10
		}
		_, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(10 * time.Minute)
		for _, name := range names {
			if _, left := w.hints["a"][name]; left != w.refuse[name] {
				t.Fatalf("partition %d: left is %v", w.ring.Partition(name), left)
			}
		}
	})
}

// The hints for a removed member go to all owners of their keys. If one owner is down, the hints
// are kept for it, but the other owners receive them at once.
func TestRemovedOwner(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsFor("a", 400, 10)
		w.dead["a"] = true
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(10 * time.Second)
		w.locked(func() {
			w.dead["c"] = true
			w.ring = ringOf(t, 2, 3, "self", "b", "c", "d")
		})
		h.Wake()
		advanceTime(5 * time.Minute)
		waiting := 0
		for _, name := range names {
			p := w.ring.Partition(name)
			here := !w.hints["a"][name].Missing()
			c, _ := w.ring.Index("c")
			if here != w.ring.Owns(c, p, 0) {
				t.Fatalf("partition %d: left is %v", p, here)
			}
			for _, m := range w.ring.Preference(p)[:3] {
				if member := w.ring.Members()[m].UUID; member != "c" && w.replicas[member][name].Missing() {
					t.Fatalf("%s lacks a hint of partition %d", member, p)
				}
			}
			if here {
				waiting++
			}
		}
		if st := h.Status(); waiting == 0 || waiting == 400 || !reflect.DeepEqual(st[0].Waiting, []string{"c"}) {
			t.Fatalf("%d of 400 wait, %+v", waiting, st)
		}
		calls := w.calls
		advanceTime(time.Hour)
		if w.calls != calls {
			t.Errorf("%d calls while everything waited for a member that is away", w.calls-calls)
		}
		w.locked(func() { delete(w.dead, "c") })
		w.awaitDelivery(10 * time.Second)
		if s := h.Stats(); s.Retargeted != 400 {
			t.Errorf("%+v", s)
		}
	})
}

// An unreadable hint is reported and blocks no other hint. It is deleted once anti-entropy can
// deliver its write.
func TestUnreadableHint(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := w.hintsFor("a", 600, 10)
		want := map[string]bool{}
		for _, i := range []int{0, 300, 301} {
			w.corrupt[names[i]] = true
			want[fmt.Sprint("a/", w.ring.Partition(names[i]))] = true
		}
		w.dead["a"] = true
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(time.Hour)
		for at := range want {
			if w.missed[at] == 0 {
				t.Errorf("missed %v, want %v", w.missed, want)
			}
		}
		if st := h.Status(); w.pending() != 600 || len(w.missed) != len(want) || st[0].Unreadable != 3 ||
			h.Stats().Unreadable != 0 {
			t.Errorf("%d hints left, missed %v: %+v %+v", w.pending(), w.missed, st, h.Stats())
		}
		// A later write replaces one unreadable hint, which is then delivered.
		w.locked(func() { delete(w.corrupt, names[300]); delete(w.dead, "a") })
		h.Wake()
		w.awaitDelivery(time.Minute)
		if w.replicas["a"][names[300]].Missing() {
			t.Error("a hint that was replaced did not go home")
		}
		if s := h.Stats(); s.Unreadable != 2 || s.Delivered != 598 || s.Failures != 0 {
			t.Errorf("%+v", s)
		}
		// Corrupt another hint, this time for an owner that is up.
		w.locked(func() { w.corrupt[names[5]] = true; w.missed = map[string]int{} })
		w.storeHint("a", names[5], blindWrite(5, 5))
		w.awaitDelivery(time.Minute)
		if len(w.missed) != 1 {
			t.Errorf("one more damaged hint: missed %v", w.missed)
		}
	})
}

// An owner that goes down repeatedly receives its hints during the moments when it is up.
func TestFlappingOwner(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 2000, 10)
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			time.Sleep(10 * time.Millisecond)
			return -1, nil
		}
		h, stop := startHandoff(t, w.config())
		defer stop()
		for i := 0; w.pending() > 0; i++ {
			if i > 200 {
				t.Fatalf("%d hints are left after 200 returns", w.pending())
			}
			w.locked(func() { w.dead["a"] = !w.dead["a"] })
			h.Wake()
			advanceTime(15 * time.Millisecond)
		}
	})
}

// An owner that appears to be up but does not respond is retried less and less often, until gossip
// reports its return.
func TestBackoff(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 10, 10)
		var tries []time.Duration
		start := time.Now()
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			tries = append(tries, time.Since(start))
			return 0, errGone
		}
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(30 * time.Minute)
		if n := len(tries); n < 20 || n > 60 {
			t.Errorf("%d tries in 30 min", n)
		}
		if gap := tries[1] - tries[0]; gap > time.Second {
			t.Errorf("the first pause is %v", gap)
		}
		if h.Stats().Failures != uint64(len(tries)) {
			t.Errorf("%d tries, %+v", len(tries), h.Stats())
		}
		w.locked(func() { w.network, w.dead["a"] = nil, true })
		h.Wake()
		advanceTime(time.Second)
		w.locked(func() { delete(w.dead, "a") })
		h.Wake()
		w.awaitDelivery(100 * time.Millisecond)
	})
}

// Concurrent passes respect the configured limit, every owner is served, and a slow owner does not
// delay the others.
func TestOwnersAreServedConcurrently(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		names := []string{"self"}
		for i := range 12 {
			names = append(names, fmt.Sprintf("m%02d", i))
		}
		w.ring = ringOf(t, 1, 3, names...)
		for _, name := range names[1:] {
			w.hintsFor(name, 520, 10)
		}
		w.network = func(ctx context.Context, member string, _ []cluster.Item) (int, error) {
			if member == "m00" || member == "m01" || member == "m02" {
				select {
				case <-time.After(20 * time.Second):
				case <-ctx.Done():
				}
				return -1, ctx.Err()
			}
			time.Sleep(50 * time.Millisecond)
			return -1, nil
		}
		_, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(10 * time.Second)
		if w.pending() != 3*520 {
			t.Errorf("%d hints left, want those of the three slow owners", w.pending())
		}
		w.awaitDelivery(2 * time.Minute)
		if w.peakMembers > 4 || w.peak["m05"] > 3 || w.peak["m00"] != 3 {
			t.Errorf("%d owners at once, calls to one: %v", w.peakMembers, w.peak)
		}
	})
}

func TestLongPassYieldsToOtherOwners(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 60, 200<<10) // each hint fills a page
		w.network = func(ctx context.Context, member string, _ []cluster.Item) (int, error) {
			if member == "a" {
				time.Sleep(5 * time.Second)
			}
			return -1, nil
		}
		cfg := w.config()
		cfg.Owners, cfg.Pipeline = 1, 1
		_, stop := startHandoff(t, cfg)
		defer stop()
		advanceTime(time.Second)
		w.hintsFor("b", 10, 10)
		advanceTime(maxPassTime + 6*time.Second)
		if left := len(w.hints["b"]); left > 0 {
			t.Errorf("%d hints of the other owner wait", left)
		}
		w.awaitDelivery(10 * time.Minute)
	})
}

func TestDropFails(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 10, 10)
		w.dropErr = errors.New("the store is fenced")
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(time.Minute)
		if st := h.Status(); w.pending() != 10 || st[0].LastError != "the store is fenced" {
			t.Errorf("%d left, %+v", w.pending(), st)
		}
		w.locked(func() { w.dropErr = nil })
		w.awaitDelivery(2 * time.Minute)
	})
}

func TestNoRingYet(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 10, 10)
		cfg, known := w.config(), atomic.Bool{}
		cfg.View = func() *cluster.View {
			if !known.Load() {
				return nil
			}
			return w.View()
		}
		h, stop := startHandoff(t, cfg)
		defer stop()
		advanceTime(time.Minute)
		known.Store(true)
		h.Wake()
		w.awaitDelivery(time.Second)
		if err := h.Run(t.Context()); err == nil {
			t.Error("it runs a second time")
		}
	})
}

// If an owner does not respond, a pass reads only a few pages, however many hints there are.
func TestFailingPassStopsEarly(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 3000, 10)
		w.network = func(context.Context, string, []cluster.Item) (int, error) { return 0, errGone }
		h, stop := startHandoff(t, w.config())
		defer stop()
		advanceTime(5 * time.Minute)
		if n := int(h.Stats().Failures); n < 5 || w.scannedHints > n*(maxRejectedPages+3)*257 {
			t.Errorf("%d hints were read in %d passes", w.scannedHints, n)
		}
	})
}

// ringChangingSender is a Sender that changes the ring after its first response.
type ringChangingSender struct {
	*fakeCluster
	to *ring.Ring
}

func (s *ringChangingSender) Send(ctx context.Context, member string, items []cluster.Item) ([]bool, error) {
	acked, err := s.fakeCluster.Send(ctx, member, items)
	s.locked(func() { s.ring = s.to })
	return acked, err
}

// The owner acknowledges the hints and is then removed, so the hints must also go to the keys' new
// owners.
func TestRingChangesBeforeTheDrop(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 100, 10)
		cfg := w.config()
		cfg.Sender = &ringChangingSender{w, ringOf(t, 2, 3, "self", "b", "c", "d")}
		h, stop := startHandoff(t, cfg)
		defer stop()
		w.awaitDelivery(10 * time.Second) // Drop checks that the owners have them
		if s := h.Stats(); s.Retargeted != 100 {
			t.Errorf("%+v", s)
		}
	})
}

func TestLargeHintsAreSentOneAtATime(t *testing.T) {
	withFakeCluster(t, func(t *testing.T, w *fakeCluster) {
		w.hintsFor("a", 3, maxPipelinedBytes+1)
		var inFlight atomic.Int32
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			if n := inFlight.Add(1); n > 1 {
				t.Errorf("%d large hints are in flight", n)
			}
			defer inFlight.Add(-1)
			time.Sleep(time.Second)
			return -1, nil
		}

		_, stop := startHandoff(t, w.config())
		defer stop()
		w.awaitDelivery(time.Minute)
	})
}
