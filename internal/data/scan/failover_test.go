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
				if !errors.As(err, &incompleteErr) || !slices.ContainsFunc(incompleteErr.Gaps.Reasons(),
					func(w string) bool { return strings.Contains(w, "corrupt") }) {
					t.Errorf("%s: %v", name, err)
				}
			}
		}
	})
}
