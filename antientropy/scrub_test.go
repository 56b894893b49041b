package antientropy

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/vclock"
)

// fakeDisk has one damaged hint.
type fakeDisk struct {
	parts []int
	saved ScrubState
	err   error
}

func (d *fakeDisk) Tables(_ context.Context, part, _ int, _ func(int) error) (int, int, error) {
	d.parts = append(d.parts, part)
	return 0, 0, d.err
}

func (d *fakeDisk) Hints(partition uint16, visit func(string, vclock.Object, error) error) error {
	if partition != 1 {
		return nil
	}
	return visit("away", vclock.Object{}, errUnreadable)
}

func (d *fakeDisk) Save(st ScrubState) error { d.saved = st; return nil }

// Every record is read again once in ScrubEvery, also if no life lasts from one step to the next.
func TestScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 8)
		c.config.ScrubEvery = time.Hour
		n, disk := c.nodes[0], new(fakeDisk)
		n.renew()
		for i := range 100 {
			c.everywhere(nameOf("b", i), "v")
		}
		c.build()
		n.store.during = func() {
			if _, counted := n.manager().MisplacedRecords(); !counted {
				t.Error("a scrub holds up those who wait for the count of strays")
			}
		}
		c.start()
		defer c.halt()
		live := func(force bool) ScrubStatus {
			ctx, cancel := context.WithTimeout(t.Context(), 61*time.Second)
			defer cancel()
			s := NewScrubber(n.manager(), disk, disk.saved)
			var running sync.WaitGroup
			running.Go(func() { s.Run(ctx) })
			if synctest.Wait(); force && s.Force() != nil {
				t.Error("no round was forced")
			}
			running.Wait()
			return s.Status()
		}
		for range 60 {
			live(false)
		}
		if r := disk.saved.Last; !slices.Equal(disk.parts, []int{0, 1, 2, 3, 4, 5, 6, 7}) || r.Records != 101 || r.DamagedRecords != 1 {
			t.Errorf("steps %v, %+v", disk.parts, r)
		}
		disk.err = errors.New("no file descriptor")
		if st := live(true); st.Err == nil || st.Round.Done != 0 {
			t.Errorf("with a failing disk: %+v", st)
		}
		disk.err = nil
		if st := live(false); !st.Last.Forced || st.Round.Forced || st.Last.Records != 101 {
			t.Errorf("the forced round did not go on in the next life: %+v", st)
		}
	})
}
