package scan

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
)

// If a member fails, or starts recovering a partition that it is listing, other owners continue at
// the same position.
func TestListingFailsOverToAnotherOwner(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lose := map[string]func(c *fakeCluster, q request) error{
			"lost": func(*fakeCluster, request) error { return errors.New("connection reset") },
			"first partition recovering": func(c *fakeCluster, q request) error {
				c.members[1].recovering[q.partitions[0]] = true
				return nil
			},
			"last partition recovering": func(c *fakeCluster, q request) error {
				c.members[1].recovering[q.partitions[len(q.partitions)-1]] = true
				return nil
			},
			"both partitions recovering": func(c *fakeCluster, q request) error {
				c.members[1].recovering[q.partitions[0]] = true
				c.members[1].recovering[q.partitions[len(q.partitions)-1]] = true
				return nil
			},
		}
		for name, how := range lose {
			middle := false
			for at := 1; at < 12; at++ {
				for _, q := range []Query{{Bucket: "b"}, {Bucket: "b", Sorted: true}} {
					c := newFilledCluster(t, 1000)
					c.config.PageBytes = minPageBytes
					calls := 0
					c.intercept = func(_ context.Context, m int, req request) error {
						if m != 1 {
							return nil
						}
						c.members[1].mu.Lock()
						defer c.members[1].mu.Unlock()
						if calls++; calls < at || name != "lost" && calls > at {
							return nil
						}
						middle = middle || req.from != "" && len(req.partitions) > 1
						return how(c, req)
					}
					checkListing(t, c, c.newCoordinator(), q)
					if calls < at && at < 6 {
						t.Errorf("%s: %+v: only %d calls", name, q, calls)
					}
					if t.Failed() {
						t.Fatalf("%s at call %d", name, at)
					}
				}
			}
			if !middle {
				t.Errorf("%s: never in the middle of a partition", name)
			}
		}
	})
}

// A member that takes over in the middle of a listing must also include all writes that were
// acknowledged before the listing started. Its first page therefore waits for its queued writes,
// and later pages do not.
func TestFirstPageWaitsForQueuedWrites(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for _, q := range []Query{{Bucket: "b"}, {Bucket: "b", Sorted: true}} {
			c := newFilledCluster(t, 1000)
			c.config.PageBytes = minPageBytes
			lost, moved, later := "", 0, 0
			calls := 0
			c.intercept = func(_ context.Context, m int, req request) error {
				c.mu.Lock()
				defer c.mu.Unlock()
				if m == 1 {
					if calls++; calls >= 3 && req.from != "" {
						lost = req.from
						return errors.New("connection reset")
					}
				}
				if m != 1 && lost != "" && req.from == lost {
					moved++
					if !req.firstPage {
						t.Errorf("%+v: member %d continues at %q without waiting for queued writes", q, m, lost)
					}
				}
				if !req.firstPage {
					later++
				}
				return nil
			}
			checkListing(t, c, c.newCoordinator(), q)
			if moved == 0 || later == 0 {
				t.Errorf("%+v: %d pages were moved in the middle, %d were not the first", q, moved, later)
			}
			for _, m := range c.members {
				if !slices.Contains(m.store.waitArgs, true) {
					t.Errorf("%+v: member %d never waited", q, m.index)
				}
			}
		}
	})
}

// Either another owner lists a corrupt record, or the error names its partition.
func TestCorruptRecordIsNeverSkipped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, q := range queries {
			for _, everywhere := range []bool{false, true} {
				c := newFilledCluster(t, 400)
				for _, m := range c.members {
					if everywhere || m.index == 1 {
						for p := range m.store.parts {
							m.store.parts[p][0].corrupt = true
						}
					}
				}
				co := c.newCoordinator()
				if !everywhere {
					checkListing(t, c, co, q)
					continue
				}
				_, err := list(co, q)
				var incompleteErr *IncompleteError
				if !errors.As(err, &incompleteErr) || !slices.ContainsFunc(incompleteErr.Reasons,
					func(w string) bool { return strings.Contains(w, "corrupt") }) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	})
}
