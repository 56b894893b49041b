package hintedhandoff

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

func majority(_ string, owners int) int { return owners/2 + 1 }

func TestPlanOfCopies(t *testing.T) {
	all := func(_ string, owners int) int { return owners }
	one := func(string, int) int { return 1 }
	replaceN1 := func(d *ring.Document) {
		d.N = 3
		d.Stage, d.Members[0].Status, d.Members[3].Status = ring.StageCopying, ring.StatusLeaving, ring.StatusJoining
	}

	retireEast := func(d *ring.Document) {
		d.Stage, d.Members[0].Status, d.Members[1].Status = ring.StageCopying, ring.StatusLeaving, ring.StatusLeaving
	}
	switched := func(d *ring.Document) { retireEast(d); d.Stage = ring.StageSwitching }
	moveN3 := func(d *ring.Document) {
		d.Stage, d.Members[2].Next = ring.StageCopying, ring.Place{Zone: "east", Weight: 1}
	}
	toTotalN := func(d *ring.Document) {
		d.Stage, d.Replication, d.NextReplication = ring.StageCopying, ring.Replication{N: 2, PerZone: true}, ring.Replication{N: 4}
	}

	// The members 0 and 1 are in one zone, and 2 and 3 in another. A higher index is nearer.
	for name, c := range map[string]struct {
		change   func(*ring.Document)
		owner    int
		w        func(string, int) int
		isLocal  bool
		isNext   bool
		down     []int
		missing  int
		wantUp   []int
		wantDown []int
	}{
		"majority":                         {w: majority, missing: 2, wantUp: []int{3, 2, 1}},
		"w=1":                              {w: one, missing: 0, wantUp: []int{3, 2, 1}},
		"an owner is down":                 {w: all, down: []int{2}, missing: 3, wantUp: []int{3, 1}, wantDown: []int{2}},
		"local writes":                     {w: majority, isLocal: true, down: []int{2}, missing: 1, wantUp: []int{1}},
		"force-removed owner":              {change: func(d *ring.Document) { replaceN1(d); d.Members[2].Dead = true }, w: all, missing: 1, wantUp: []int{1}},
		"beside a next owner":              {change: replaceN1, w: all, missing: 2, wantUp: []int{2, 1}},
		"for a next owner":                 {change: replaceN1, owner: 3, w: all},
		"next owners":                      {change: replaceN1, isNext: true, w: majority, missing: 2, wantUp: []int{3, 2, 1}},
		"one of the next owners":           {change: replaceN1, isNext: true, owner: 1, w: majority, missing: 1, wantUp: []int{3, 2}},
		"retiring zone":                    {change: retireEast, isNext: true, isLocal: true, w: majority, missing: 2, wantUp: []int{3, 2}},
		"switched zone":                    {change: switched, isNext: true, isLocal: true, w: majority, missing: 2, wantUp: []int{3, 2}},
		"former owners":                    {change: switched, w: majority, missing: 2, wantUp: []int{3, 2, 1}},
		"for a new owner after the switch": {change: func(d *ring.Document) { replaceN1(d); d.Stage = ring.StageSwitching }, isNext: true, owner: 3, w: all},
		"before a move":                    {change: moveN3, isLocal: true, w: all, missing: 1, wantUp: []int{1}},
		"after a move":                     {change: moveN3, isNext: true, isLocal: true, w: all, missing: 2, wantUp: []int{2, 1}},
		"next total N":                     {change: toTotalN, isNext: true, isLocal: true, w: majority, missing: 2, wantUp: []int{3, 2, 1}},
	} {
		d := documentOf(1, 4, "n1", "n2", "n3", "n4")
		for i := range d.Members {
			d.Members[i].Zone = []string{"east", "west"}[i/2]
		}
		if c.change != nil {
			c.change(&d)
		}
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(name, err)
		}

		view := &cluster.View{
			Ring: r, Self: -1, Alive: slices.Repeat([]bool{true}, 4),
			Answers:       func(m int) bool { return !slices.Contains(c.down, m) },
			RoundTrip:     func(m int) (time.Duration, time.Time) { return time.Duration(10 - m), time.Time{} },
			LocalNVals:    []int{d.N},
			IsLocalBucket: func(string) bool { return c.isLocal },
		}
		plan := planCopies(view, c.owner, cluster.Item{Name: nameOf(0), N: d.N}, c.w, c.isNext)
		if plan.missing != c.missing || !slices.Equal(plan.up, c.wantUp) || !slices.Equal(plan.down, c.wantDown) {
			t.Errorf("%s: the plan is %+v", name, plan)
		}
	}
}

// withThreeOwners runs f with one hint for a, whose key also belongs to b and c. W is a majority.
func withThreeOwners(t *testing.T, f func(t *testing.T, w *fakeCluster, cfg Config, name string)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newFakeCluster(t, ringOf(t, 1, 3, "a", "b", "c"))
		cfg := w.config()
		cfg.W = majority
		cfg.HasVersions = func(_ context.Context, owner string, items []cluster.Item) (has []bool, _ error) {
			w.mu.Lock()
			defer w.mu.Unlock()
			for _, item := range items {
				has = append(has, w.has(owner, item.Name, item.Object))
			}
			return has, nil
		}
		f(t, w, cfg, w.hintsFor("a", 1, 10)[0])
	})
}

func (w *fakeCluster) wantCopies(name string, want int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()

	copies := 0
	for _, replicas := range w.replicas {
		copies += len(replicas[name].Siblings)
	}
	if copies != want {
		w.t.Errorf("%d owners have the write, want %d", copies, want)
	}
}

func TestHintWaitsForWOwners(t *testing.T) {
	withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, name string) {
		w.dead["b"], w.dead["c"] = true, true
		h, stop := startHandoff(t, cfg)
		defer stop()

		advanceTime(time.Hour)
		w.wantCopies(name, 1)
		status := h.Status()
		if len(status) != 1 || !slices.Equal(status[0].Waiting, []string{"b", "c"}) || w.calls != 1 {
			t.Fatalf("after %d calls, the status is %+v", w.calls, status)
		}

		w.locked(func() { w.dead["c"] = false })
		w.awaitDelivery(10 * time.Second)
		w.wantCopies(name, 2)
	})
}

// The next owners may have copied the partition already, and lists after the switch read only them.
func TestLateHintReachesTheNextOwners(t *testing.T) {
	withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, name string) {
		d := documentOf(2, 3, "a", "b", "c")
		d.Stage, d.Members[0].Status = ring.StageCopying, ring.StatusLeaving
		r, err := ring.New(d)
		if err != nil {
			t.Fatal(err)
		}
		w.ring = r

		_, stop := startHandoff(t, cfg)
		defer stop()

		w.awaitDelivery(time.Second)
		w.wantCopies(name, 3)
	})
}

func TestOwnerThatHasTheWriteGetsNoObject(t *testing.T) {
	withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, name string) {
		w.store("b", name, w.hints["a"][name])
		w.store("c", name, w.hints["a"][name])
		_, stop := startHandoff(t, cfg)
		defer stop()

		w.awaitDelivery(time.Second)
		if w.calls != 1 {
			t.Errorf("the object was sent %d times", w.calls)
		}
	})
}

func TestAnotherOwnerReplacesOneThatFails(t *testing.T) {
	for _, failing := range []string{"b", "c"} {
		withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, name string) {
			hasVersions := cfg.HasVersions
			cfg.HasVersions = func(ctx context.Context, owner string, items []cluster.Item) ([]bool, error) {
				if owner == failing {
					return nil, errGone
				}
				return hasVersions(ctx, owner, items)
			}
			h, stop := startHandoff(t, cfg)
			defer stop()

			w.awaitDelivery(time.Second)
			w.wantCopies(name, 2)
			if failures := h.Stats().Failures; failures != 0 {
				t.Errorf("%d passes have failed", failures)
			}
		})
	}
}

func TestHintIsRetriedWhileTheOtherOwnersRefuseIt(t *testing.T) {
	withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, name string) {
		w.network = func(_ context.Context, member string, _ []cluster.Item) (int, error) {
			if member == "a" {
				return -1, nil
			}
			return 0, errPartial
		}
		_, stop := startHandoff(t, cfg)
		defer stop()

		advanceTime(time.Minute)
		if w.pending() != 1 {
			t.Fatal("the hint was deleted with one copy")
		}

		w.locked(func() { w.network = nil })
		w.awaitDelivery(2 * time.Minute)
		w.wantCopies(name, 2)
	})
}

// Sending these hints takes several passes, none of which sees all of them.
func TestManyKeptHintsAreNotSentForever(t *testing.T) {
	withThreeOwners(t, func(t *testing.T, w *fakeCluster, cfg Config, _ string) {
		const hints = 12
		w.hintsFor("a", hints, pageBytes)
		w.dead["b"], w.dead["c"] = true, true
		w.network = func(context.Context, string, []cluster.Item) (int, error) {
			time.Sleep(maxPassTime * 2 / 3)
			return -1, nil
		}
		_, stop := startHandoff(t, cfg)
		defer stop()

		advanceTime(time.Hour)
		w.locked(func() {
			if w.calls != hints {
				t.Errorf("%d hints were sent in %d calls", hints, w.calls)
			}
			w.dead["b"], w.network = false, nil
		})
		w.awaitDelivery(time.Minute)
	})
}
