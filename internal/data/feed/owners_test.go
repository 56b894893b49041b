package feed

import (
	"slices"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
	"cartwheel/storage"
)

func TestKeepsTooFewOwners(t *testing.T) {
	for _, test := range []struct {
		n, replaced, dead int
		want              bool
	}{
		{n: 1, replaced: 1}, {n: 2, replaced: 2},
		{n: 3, replaced: 1}, {n: 3, replaced: 2, want: true}, {n: 3, replaced: 3, want: true}, {n: 3, replaced: 1, dead: 1, want: true},
		{n: 4, replaced: 2}, {n: 4, replaced: 3, want: true},
		{n: 5, replaced: 2}, {n: 5, replaced: 3, want: true},
	} {
		// Every current member owns every partition now, and so does every next member afterwards.
		r := newRing(t, 3, []int{0, 1, 2, 3, 4, 5, 6, 7}[:test.n+test.replaced], func(d *ring.Document) {
			d.N, d.Stage = test.n, ring.StageCopying
			for i := range test.replaced {
				d.Members[i].Status = ring.StatusLeaving
				d.Members[test.n+i].Status = ring.StatusJoining
			}
			d.Members[test.n-1].Dead = test.dead > 0
		})
		if got := keepsTooFewOwners(r, 0, test.n); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

// changeOfOwners returns a ring in which every current member owns every partition, and so does every next member afterwards.
func changeOfOwners(t *testing.T, n, replaced int, stage ring.Stage) *ring.Ring {
	return newRing(t, 3, []int{0, 1, 2, 3, 4, 5, 6, 7}[:n+replaced], func(d *ring.Document) {
		d.N, d.Stage = n, stage
		for i := range replaced {
			d.Members[i].Status = ring.StatusLeaving
			d.Members[n+i].Status = ring.StatusJoining
		}
	})
}

func TestHasReadOnlyOwner(t *testing.T) {
	for _, test := range []struct {
		n        int
		readOnly []int
		want     bool
	}{
		{n: 3}, {n: 3, readOnly: []int{0}, want: true}, {n: 3, readOnly: []int{2}, want: true}, {n: 3, readOnly: []int{3}},
		{n: 2, readOnly: []int{1}},
	} {
		v := &cluster.View{Ring: changeOfOwners(t, test.n, 1, ring.StageCopying), ReadOnly: test.readOnly}
		if got := hasReadOnlyOwner(v, 0, test.n); got != test.want {
			t.Errorf("%+v: got %t", test, got)
		}
	}
}

func TestOwnersThatNeedHints(t *testing.T) {
	for _, test := range []struct {
		n, replaced, self int
		want              []int
	}{
		{n: 1, replaced: 1, self: 1, want: []int{0}}, {n: 1, replaced: 1, self: 0},
		{n: 2, replaced: 1, self: 2}, {n: 2, replaced: 2, self: 2, want: []int{0, 1}},
		{n: 3, replaced: 1, self: 3}, {n: 3, replaced: 2, self: 0},
		{n: 3, replaced: 2, self: 2, want: []int{0, 1}}, {n: 3, replaced: 2, self: 4, want: []int{0, 1}},
	} {
		for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
			v := &cluster.View{Ring: changeOfOwners(t, test.n, test.replaced, stage), Self: test.self}
			got := ownersThatNeedHints(v, ring.Key{Bucket: "b", Key: "k"}.Name(), test.n)
			if slices.Sort(got); !slices.Equal(got, test.want) {
				t.Errorf("%+v in the stage %v: got %v", test, stage, got)
			}
		}
	}
}

func TestRaiseHidesWrites(t *testing.T) {
	for change, want := range map[[2]int]bool{
		{1, 1}: false, {3, 1}: false, {2, 1}: false, {3, 5}: false, {3, 6}: false,
		{1, 2}: true, {1, 3}: true, {2, 3}: true, {3, 7}: true, {6, 7}: true,
	} {
		if got := raiseHidesWrites(change[0], change[1]); got != want {
			t.Errorf("from %d to %d: got %t, want %t", change[0], change[1], got, want)
		}
	}
}

// A cache needs the entry that the member logs when it delivers the hint.
func TestTheLogOfAMemberThatHasLeftStaysOpenForItsHints(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		hint, o := c.storageKey(testScope.Bucket, "k"), object(1, 1)
		hint.Hint = uuidOf(7)
		c.merge(storage.Merge{Key: hint, Object: o}, 2)
		w := c.watch("now").follow()
		c.setRing(newRing(t, 3, []int{0, 1, 2}, func(d *ring.Document) { d.Members[2].Status = ring.StatusLeft }))
		w.followFor(2 * pollWait)

		done := make(chan error, 1)
		c.nodes[2].store.Drop(storage.Drop{Key: hint, Digest: o.Digest(), LogsHint: true, Done: func(_ bool, err error) { done <- err }})
		must(t, <-done)
		w.followFor(2 * pollWait)
		if isClosed := w.state.cursor.find(idOf(uuidOf(2))).closed; w.events != 1 || !isClosed {
			t.Errorf("got %d events, and the log is closed: %t; want 1 and true", w.events, isClosed)
		}
	})
}

func TestACursorFromAnotherRingWithTheSameVersionIsGone(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		cursor := c.cursorOfNow()
		c.setRing(newRing(t, 2, []int{0, 1, 3}, nil))
		_, err := c.tryWatch(Options{Since: cursor})
		if gone, isGone := err.(*GoneError); !isGone || gone.Reason != rolledBackReason {
			t.Errorf("got the error %v, want a GoneError for a rollback", err)
		}
	})
}

func TestACursorFromALaterRingIsGoneOnlyIfNoMemberCanHaveThatRing(t *testing.T) {
	runCluster(t, func(t *testing.T, c *testCluster) {
		earlier, later := c.ring.Load(), newRing(t, 3, []int{0, 1, 2}, nil)
		c.setRing(later)
		cursor := c.cursorOfNow()
		laterView := c.nodes[2].cfg.View()
		time.Sleep(pollWait) // The members finish the polls of the closed watcher.
		c.setRing(earlier)
		wantGone := func(want bool) {
			t.Helper()
			_, err := c.tryWatch(Options{Since: cursor})
			if _, isGone := err.(*GoneError); err == nil || isGone != want {
				t.Errorf("got the error %v, want a GoneError: %t", err, want)
			}
		}

		wantGone(true)
		c.nodes[2].isDown.Store(true)
		wantGone(false)
		c.nodes[2].isDown.Store(false)
		c.nodes[2].cfg.View = func() *cluster.View { return laterView }
		wantGone(false)
	})
}
