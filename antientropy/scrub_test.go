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

// fakeDisk is a ScrubDisk with one corrupt hint.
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

// largeDisk is a ScrubDisk whose tables have 960 MiB in each step.
type largeDisk struct{ fakeDisk }

func (*largeDisk) Tables(_ context.Context, _, _ int, wait func(int) error) (_, _ int, err error) {
	for i := 0; i < 960 && err == nil; i++ {
		err = wait(1 << 20)
	}
	return 0, 0, err
}

func TestRoutineScrubIsSlowWhateverTheThrottleAllows(t *testing.T) {
	for isForced, want := range map[bool]time.Duration{false: 10 * time.Second, true: 0} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 1, 1)
			c.buildTrees()
			c.start()
			defer c.shutdown()

			s, start := NewScrubber(c.nodes[0].manager(), new(largeDisk), ScrubState{}), time.Now()
			err := s.scrubPartition(t.Context(), &Round{Forced: isForced}, 1)
			if took := time.Since(start).Round(time.Second); err != nil || took != want {
				t.Errorf("Forced is %v: the step took %v, with the error %v", isForced, took, err)
			}
		})
	}
}

// A scrub reads every record once per ScrubEvery, even if the node restarts between all of its
// steps.
func TestScrub(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 8)
		c.config.ScrubEvery = time.Hour
		n, disk := c.nodes[0], new(fakeDisk)
		n.resetManager()
		for i := range 100 {
			c.putOnAllOwners(nameOf("b", i), "v")
		}
		c.buildTrees()
		n.store.midScan = func() {
			if _, counted := n.manager().MisplacedRecords(); !counted {
				t.Error("the count of misplaced records is incomplete during a scrub")
			}
		}
		c.start()
		defer c.shutdown()
		runProcess := func(force bool) ScrubStatus {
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
			runProcess(false)
		}
		if r := disk.saved.Last; !slices.Equal(disk.parts, []int{0, 1, 2, 3, 4, 5, 6, 7}) || r.Records != 101 || r.DamagedRecords != 1 {
			t.Errorf("steps %v, %+v", disk.parts, r)
		}
		disk.err = errors.New("no file descriptor")
		if st := runProcess(true); st.Err == nil || st.Round.Done != 0 {
			t.Errorf("with a failing disk: %+v", st)
		}
		disk.err = nil
		if st := runProcess(false); !st.Last.Forced || st.Round.Forced || st.Last.Records != 101 {
			t.Errorf("the forced round did not resume after a restart: %+v", st)
		}
	})
}

func TestScrubResumesWhenTheStoreAcceptsWritesAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 8)
		c.buildTrees()
		m := c.nodes[0].manager()
		thaw := time.Now().Add(10 * time.Second)
		m.cfg.Fenced = func() error {
			if time.Now().Before(thaw) {
				return errors.New("the disk hangs")
			}
			return nil
		}
		c.start()
		defer c.shutdown()

		s := NewScrubber(m, new(fakeDisk), ScrubState{Round: Round{Forced: true}})
		ctx, cancel := context.WithDeadline(t.Context(), thaw.Add(3*time.Second))
		defer cancel()
		var running sync.WaitGroup
		running.Go(func() { s.Run(ctx) })

		synctest.Wait()
		if s.Status().Err == nil {
			t.Error("the scrub does not report the hang")
		}

		running.Wait()
		if st := s.Status(); st.Err != nil || !st.Last.Forced {
			t.Errorf("the round has not finished after the hang: %+v", st)
		}
	})
}
