package scan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// smallPages sets small limits, so that listings need many pages.
func (c *fakeCluster) smallPages(rnd *rand.Rand) {
	c.config.PageBytes = minPageBytes
	c.config.SortBytes = 1 + rnd.IntN(300)
	c.server.PageRecords = 1 + rnd.IntN(100)
	c.server.PageRead = int64(1 + rnd.IntN(2000))
}

// A listing returns exactly the stored names, for any query and any page size.
func TestListingMatchesOracle(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for seed := range longtest.Sample[uint64](15, 60) {
			rnd := rand.New(rand.NewPCG(seed, 1))
			c := newCluster(t, 1+rnd.IntN(5), 1<<rnd.IntN(6), 1+rnd.IntN(3))
			buckets := c.fill(rnd, rnd.IntN(1200))
			if rnd.IntN(3) > 0 {
				c.smallPages(rnd)
			}
			co := c.newCoordinator()
			for range 12 {
				checkListing(t, c, co, randomQuery(rnd, buckets))
			}
			if t.Failed() {
				t.Fatalf("seed %d", seed)
			}
		}
	})
}

// Members are down, recovering or corrupt, or fail during the listing. If each partition has one
// healthy owner, and half of its owners are up, the listing is complete and has no duplicates.
// Otherwise the error names the affected partitions, and all names that were visited exist.
func TestListUnderFaults(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		complete, incomplete, moved := 0, 0, 0
		for seed := range longtest.Sample[uint64](62, 250) {
			rnd := rand.New(rand.NewPCG(seed, 2))
			c := newCluster(t, 3+rnd.IntN(3), 1<<rnd.IntN(6), 1+rnd.IntN(3))
			buckets := c.fill(rnd, rnd.IntN(800))
			if rnd.IntN(3) > 0 {
				c.smallPages(rnd)
			}
			c.injectFaults(rnd)
			q := randomQuery(rnd, buckets)
			co := c.newCoordinator()
			got, err := list(co, q)
			want := c.oracle(q)
			if !q.Sorted && q.Limit == 0 {
				slices.Sort(got)
			}
			var incompleteErr *IncompleteError
			switch {
			case errors.As(err, &incompleteErr):
				incomplete++
				if err := c.checkPartial(got, q); err != nil {
					t.Errorf("seed %d: %+v: %v", seed, q, err)
				}
				for _, p := range incompleteErr.Gaps.Partitions() {
					if c.hasHealthyOwner(p) && c.isHalfUp(p) {
						t.Errorf("seed %d: %+v: partition %d has a healthy owner: %v", seed, q, p, err)
					}
				}
				if len(incompleteErr.Gaps.Reasons()) == 0 {
					t.Errorf("seed %d: no reason: %v", seed, err)
				}
			case err != nil:
				t.Errorf("seed %d: %+v: %v", seed, q, err)
			case !slices.Equal(got, want):
				t.Errorf("seed %d: %+v:\n got %d names %.1000q\nwant %d names %.1000q", seed, q, len(got), got,
					len(want), want)
			default:
				complete++
				if c.countFailovers() > 0 {
					moved++
				}
			}
			if t.Failed() {
				return
			}
		}
		t.Attr("listings", fmt.Sprintf("%d complete, %d of them with another owner, %d incomplete", complete, moved,
			incomplete))
		if complete < longtest.Sample(5, 50) || incomplete < longtest.Sample(2, 20) || moved < longtest.Sample(3, 30) {
			t.Errorf("%d complete, %d with another owner, %d incomplete: the faults do not cover all cases", complete,
				moved, incomplete)
		}
	})
}

// A partial listing never fails for lack of owners, and lacks keys only in the gaps that it reports.
func TestPartialListingReportsItsGaps(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		missing := 0
		for seed := range uint64(100) {
			rnd := rand.New(rand.NewPCG(seed, 4))
			c := newCluster(t, 3+rnd.IntN(3), 16, 1+rnd.IntN(3))
			c.useStates = true
			for i := range 50 {
				c.write(rnd, ring.Key{Bucket: "b", Key: fmt.Sprint(i)}, 1, true)
			}
			c.smallPages(rnd)
			c.injectFaults(rnd)
			gaps := coverage.Gaps{}
			got, err := list(c.newCoordinator(), Query{Bucket: "b", Sorted: true, Gaps: gaps})
			if err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			for i := range 50 {
				key := ring.Key{Bucket: "b", Key: fmt.Sprint(i)}
				if slices.Contains(got, key.Key) {
					continue
				}
				missing++
				if gaps[c.ring.Partition(key.Name())].Reason() == "" {
					t.Fatalf("seed %d: no gap explains the missing key %s", seed, key.Key)
				}
			}
		}
		if missing == 0 {
			t.Error("the faults have hidden no key")
		}
	})
}

// injectFaults gives the members random faults.
func (c *fakeCluster) injectFaults(rnd *rand.Rand) {
	for _, m := range c.members {
		switch rnd.IntN(8) {
		case 0:
			c.down[m.index] = true
		case 1, 2:
			for p := range c.ring.Partitions() {
				if rnd.IntN(4) == 0 {
					m.recovering[uint16(p)] = true
				}
			}
		case 3:
			for p, list := range m.store.parts {
				switch rnd.IntN(6) {
				case 0:
					list[rnd.IntN(len(list))].corrupt = true
				case 1:
					m.store.broken[p] = true
				}
			}
		}
	}
	// One member fails, and one starts recovering a partition, each after a random number of
	// requests.
	victim, dies := rnd.IntN(len(c.members)), rnd.IntN(12)
	recoverer, recoversAt := rnd.IntN(len(c.members)), rnd.IntN(12)
	calls := make([]int, len(c.members))
	c.intercept = func(_ context.Context, m int, _ request) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		calls[m]++
		if m == victim && calls[m] > dies {
			c.down[m] = true
			return errors.New("connection reset")
		}
		if m == recoverer && calls[m] == recoversAt {
			d := c.members[m]
			d.mu.Lock()
			d.recovering[uint16(rnd.IntN(c.ring.Partitions()))] = true
			d.mu.Unlock()
		}
		return nil
	}
}

// hasHealthyOwner reports whether some owner of the partition has had no fault so far.
func (c *fakeCluster) hasHealthyOwner(p uint16) bool {
	return slices.ContainsFunc(c.ring.Preference(p)[:c.ring.EffectiveN(0)], func(m int) bool {
		s := c.members[m].store
		return !c.down[m] && !c.members[m].isRecovering(p) && !s.broken[p] &&
			!slices.ContainsFunc(s.parts[p], func(r record) bool { return r.corrupt })
	})
}

// isHalfUp reports whether at least half of the partition's owners are up.
func (c *fakeCluster) isHalfUp(p uint16) bool {
	owners := c.ring.ReadOwners(p, 0)
	up := slices.DeleteFunc(slices.Clone(owners), func(m int) bool { return c.down[m] })
	return 2*len(up) >= len(owners)
}

// checkPartial checks that an incomplete listing contains only existing names, and no duplicates.
func (c *fakeCluster) checkPartial(got []string, q Query) error {
	q.Limit = 0
	want := c.oracle(q)
	sorted := slices.Sorted(slices.Values(got))
	if len(slices.Compact(sorted)) != len(got) {
		return errors.New("a name came twice")
	}
	for _, name := range got {
		if _, ok := slices.BinarySearch(want, name); !ok {
			return fmt.Errorf("%q is not there", name)
		}
	}
	return nil
}

// countFailovers counts how often a partition was requested from a different member than before.
func (c *fakeCluster) countFailovers() (n int) {
	asked := map[uint16]int{}
	for i, q := range c.calls {
		for _, p := range q.partitions {
			if m, ok := asked[p]; ok && m != c.callTargets[i] {
				n++
			}
			asked[p] = c.callTargets[i]
		}
	}
	return n
}
