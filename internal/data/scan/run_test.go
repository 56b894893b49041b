package scan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/coverage"
	"cartwheel/ring"
)

// newFilledCluster returns a cluster of three members with n keys in bucket b.
func newFilledCluster(t testing.TB, n int) *fakeCluster {
	c := newCluster(t, 3, 16, 3)
	for i := range n {
		c.put(ring.Key{Bucket: "b", Key: fmt.Sprintf("key-%05d", i)}, 0, true)
	}
	return c
}

// queries has one query for each kind of listing.
var queries = map[string]Query{
	"sequential": {Bucket: "b"}, "sorted": {Bucket: "b", Sorted: true}, "buckets": {}, "sorted buckets": {Sorted: true},
}

func TestListingStopsOnVisitorErrorOrCancellation(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for name, q := range queries {
			c := newFilledCluster(t, 3000)
			co := c.newCoordinator()
			enough := errors.New("enough")
			if err := co.List(context.Background(), q, func([]string) error { return enough }); err != enough {
				t.Errorf("%s: an error of the visitor: %v", name, err)
			}
			ctx, cancel := context.WithCancel(context.Background())
			c.intercept = func(context.Context, int, request) error { cancel(); return nil }
			if err := co.List(ctx, q, func([]string) error { return nil }); !errors.Is(err, context.Canceled) {
				t.Errorf("%s: cancelled: %v", name, err)
			}
			err := co.List(ctx, q, func([]string) error { t.Error("visited"); return nil })
			if !errors.Is(err, context.Canceled) {
				t.Errorf("%s: cancelled before: %v", name, err)
			}
		}
	})
}

func TestListNeedsARing(t *testing.T) {
	t.Parallel()
	co := New(Config{View: func() *cluster.View { return nil }})
	for name, q := range queries {
		if _, err := list(co, q); !errors.Is(err, ErrNoRing) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if _, err := co.Count(context.Background(), Query{Bucket: "b"}); !errors.Is(err, ErrNoRing) {
		t.Errorf("count: %v", err)
	}
}

// Close aborts listings that are waiting for a page, and waits for them to return.
func TestCloseAbortsListings(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFilledCluster(t, 100)
		c.intercept = func(ctx context.Context, _ int, _ request) error { <-ctx.Done(); return ctx.Err() }
		c.config.PageTimeout = time.Hour
		co := c.newCoordinator()
		var ended atomic.Int32
		for _, q := range queries {
			go func() {
				if _, err := list(co, q); !errors.Is(err, ErrClosed) {
					t.Errorf("%+v: %v", q, err)
				}
				ended.Add(1)
			}()
		}
		synctest.Wait()
		co.Close()
		synctest.Wait()
		if n := ended.Load(); n != int32(len(queries)) {
			t.Errorf("%d listings have ended", n)
		}
		co.Close()
		if _, err := list(co, Query{Bucket: "b"}); !errors.Is(err, ErrClosed) {
			t.Errorf("after Close: %v", err)
		}
	})
}

// While a visitor blocks, each member builds at most one more page.
func TestSlowVisitorsSlowTheScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, q := range map[string]Query{"sequential": {Bucket: "b"}, "sorted": {Bucket: "b", Sorted: true}} {
			c := newFilledCluster(t, 5000)
			c.config.PageBytes = minPageBytes
			co := c.newCoordinator()
			visits := 0
			err := co.List(context.Background(), q, func([]string) error {
				before := c.requestCount()
				time.Sleep(time.Second)
				synctest.Wait()
				if visits++; visits > 1 && c.requestCount()-before > len(c.members) {
					t.Errorf("%s: %d pages were fetched under one visit", name, c.requestCount()-before)
				}
				return nil
			})
			if err != nil || visits < 3 {
				t.Errorf("%s: %d visits, %v", name, visits, err)
			}
		}
	})
}

// A listing abandons an unresponsive member after PageTimeout. It retries a busy member for up to
// busyTimeout.
func TestUnresponsiveAndBusyMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newFilledCluster(t, 500)
		c.intercept = func(ctx context.Context, m int, _ request) error {
			if m == 1 {
				<-ctx.Done()
				return ctx.Err()
			}
			return nil
		}
		start := time.Now()
		checkListing(t, c, c.newCoordinator(), Query{Bucket: "b"})
		if took := time.Since(start); took != 10*time.Second { // PageTimeout for List, and again for Count
			t.Errorf("an unresponsive member delayed the listings by %v", took)
		}
	})
	synctest.Test(t, func(t *testing.T) {
		c := newFilledCluster(t, 500)
		c.server.MaxConcurrent, c.server.MaxWaiting = 1, 1
		co := c.newCoordinator()
		held := make(chan struct{})
		c.members[1].store.blocked = held
		var listing sync.WaitGroup
		var ended atomic.Int32
		for range 4 {
			listing.Go(func() {
				if got, err := list(co, Query{Bucket: "b"}); err != nil || len(got) != 500 {
					t.Errorf("%d names, %v", len(got), err)
				}
				ended.Add(1)
			})
		}
		// One page is being built and one request is queued. Two requests are rejected and retried.
		time.Sleep(3 * time.Second)
		if n := ended.Load(); n > 0 {
			t.Errorf("%d listings finished without the busy member", n)
		}
		close(held)
		listing.Wait()
	})
}

func TestIncompleteError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 16, 1)
		c.down[1] = true
		var lost []uint16
		for p := range uint16(16) {
			if c.ring.Preference(p)[0] == 1 {
				lost = append(lost, p)
			}
		}
		for name, q := range queries {
			got, err := list(c.newCoordinator(), q)
			var incompleteErr *IncompleteError
			if !errors.As(err, &incompleteErr) || !slices.Equal(incompleteErr.Gaps.Partitions(), lost) || incompleteErr.Total != 16 || len(got) > 0 {
				t.Errorf("%s: %v, %d names; want partitions %v", name, err, len(got), lost)
				continue
			}
			if !strings.Contains(err.Error(), formatRanges(lost)) || !strings.Contains(err.Error(), "member n1 is down") {
				t.Errorf("%s: %v", name, err)
			}
		}
		gap := coverage.Of([]int{0, 1, 2}).Without(0, "b").Without(1, "a")
		e := &IncompleteError{coverage.Gaps{9: gap, 3: gap, 5: gap, 4: gap}, 16}
		if want := "partitions 3-5, 9 (of 16) cannot be listed completely at the moment: a; b; a complete list needs 2 owners of each partition"; e.Error() != want {
			t.Errorf("%v, want %s", e, want)
		}
	})
}

// A limit or a prefix avoids a full scan, and a listing of buckets does not walk over their keys.
func TestListingAvoidsFullScans(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newFilledCluster(t, 20_000)
		for i := range 100 {
			c.put(ring.Key{Bucket: fmt.Sprint("other", i), Key: "k"}, 0, true)
		}
		co := c.newCoordinator()
		looked := func() (n int) {
			for _, m := range c.members {
				n += m.store.visited
			}
			return n
		}
		for name, v := range map[string]struct {
			q    Query
			most int
		}{
			"buckets": {Query{}, 1500},
			"limit":   {Query{Bucket: "b", Limit: 50, Start: "key-1"}, 4000},
			"prefix":  {Query{Bucket: "b", Prefix: "key-1234"}, 200},
		} {
			before := looked()
			got, err := list(co, v.q)
			if err != nil || len(got) == 0 {
				t.Errorf("%s: %d names, %v", name, len(got), err)
			}
			if n := looked() - before; n > v.most {
				t.Errorf("%s: %d records looked at for %d names, want at most %d", name, n, len(got), v.most)
			}
		}
	})
}

// A page of buckets reads a bounded number of records for each length of names, however many buckets follow it.
func TestPageOfBucketsSkipsLaterBuckets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const buckets = 9000
		c := newCluster(t, 3, 16, 1)
		for i := range buckets {
			c.put(ring.Key{Bucket: fmt.Sprintf("%020d", i) + strings.Repeat("x", i%3), Key: "k"}, 0, true)
		}
		co := c.newCoordinator()
		for _, start := range []int{0, buckets / 3, buckets - 10} {
			q := Query{Start: fmt.Sprintf("%020d", start), Limit: 20}
			got, err := list(co, q)
			if err != nil || !slices.Equal(got, c.oracle(q)) {
				t.Errorf("the page at %d is %q, %v", start, got, err)
			}
			read := 0
			for _, m := range c.members {
				read, m.store.read = read+m.store.read, 0
			}
			if read > buckets/2 {
				t.Errorf("the page at %d has read %d of %d records", start, read, buckets)
			}
		}
	})
}

// Skipping never loses a bucket, whatever the lengths and bytes of the names, and even if a member fails.
func TestPagesOfManyBucketsMatchOracle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for seed := range uint64(20) {
			rnd := rand.New(rand.NewPCG(seed, 5))
			c := newCluster(t, 3, 8, 3)
			for range 400 {
				c.put(ring.Key{Bucket: randomName(rnd, 5) + strings.Repeat("\xff", 125*rnd.IntN(2)), Key: randomName(rnd, 2)}, 0, rnd.IntN(4) > 0)
			}
			c.smallPages(rnd)
			c.config.SortBytes = 4000
			failing := rnd.IntN(20)
			c.intercept = func(_ context.Context, member int, _ request) error {
				if member == 0 && c.requestCount() > failing {
					return errors.New("connection reset")
				}
				return nil
			}
			checkListing(t, c, c.newCoordinator(), Query{Start: randomName(rnd, 2), Limit: rnd.IntN(30), Sorted: true})
		}
	})
}
