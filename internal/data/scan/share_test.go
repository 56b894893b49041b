package scan

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

func TestShareOfLimit(t *testing.T) {
	for _, c := range []struct {
		limit    int
		fraction float64
		mode     mode
		want     int
	}{
		{1, 0.01, keysSorted, 1},
		{10, 0.001, keysSorted, 3},
		{100, 0.5, keysSorted, 73},
		{1200, 0.25, keysSorted, 363},
		{1000, 1, keysSorted, 1000},
		{1000, 0.01, keysWithVersions, 68},
		{1000, 0.25, keysWithVersions, 1000},
	} {
		if got := shareOfLimit(c.limit, c.fraction, c.mode); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestShareOfPartition(t *testing.T) {
	for _, c := range []struct{ maxNames, partitions, want int }{{0, 8, 0}, {10, 256, 1}, {900, 100, 13}, {10, 1, 10}} {
		if got := namesPerWalk(c.maxNames, c.partitions); got != c.want {
			t.Errorf("%+v: got %d", c, got)
		}
	}
}

func TestShareOfStreamCompletesOnce(t *testing.T) {
	s := stream{shareLeft: 5}
	for page, wantLeft := range []int{2, 0, 0} {
		if isComplete := s.spendShare(3); s.shareLeft != wantLeft || isComplete != (page == 1) {
			t.Errorf("page %d: %d names are left, and isComplete is %t", page, s.shareLeft, isComplete)
		}
	}
}

func numberedKey(i int) ring.Key { return ring.Key{Bucket: "b", Key: fmt.Sprintf("%036d", i)} }

// countRoundTrips runs a listing that must reach its limit, and returns the number of consecutive
// page requests for which it has waited. It needs a fake clock.
func (c *fakeCluster) countRoundTrips(t *testing.T, q Query) int {
	t.Helper()
	c.intercept = func(ctx context.Context, _ int, _ request) error {
		select {
		case <-time.After(time.Second):
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}

	start := time.Now()
	if got, err := list(c.newCoordinator(), q); err != nil || len(got) != q.Limit {
		t.Fatalf("%+v: %d names, %v", q, len(got), err)
	}
	return int(time.Since(start) / time.Second)
}

// A page takes one round trip, in which each member builds one page from few records.
func TestSharesNeedOneRoundTripAndFewRecords(t *testing.T) {
	longtest.Heavy(t)
	const partitions, lists = 256, 20
	synctest.Test(t, func(t *testing.T) {
		for _, members := range []int{1, 3, 9} {
			c := newCluster(t, members, partitions, 3)
			for i := range 5000 {
				c.put(numberedKey(i), 0, true)
			}

			for _, limit := range []int{10, 100, 1000} {
				c.calls = nil
				var trips, read, seeks int
				for i := range lists {
					trips += c.countRoundTrips(t, Query{Bucket: "b", Start: numberedKey(i * 150).Key, Limit: limit})
				}
				for _, m := range c.members {
					read += m.store.read
					seeks += m.store.seeks
					m.store.read, m.store.seeks = 0, 0
				}

				t.Logf("%d members, %d lists of %d keys: %d round trips and %d requests; each list has %d records and %d seeks",
					members, lists, limit, trips, c.requestCount(), read/lists, seeks/lists)
				if trips != lists || c.requestCount() > lists*max(1, members-2) {
					t.Error("want one round trip, and one request to each of as few members as have all partitions")
				}
				if read/lists > 2*(partitions+limit) || seeks/lists > 3*partitions {
					t.Error("the members have read too much")
				}
			}
		}
	})
}

// Streams that use up their shares resume together, so their round trips do not add up.
func TestSharesThatAreTooSmallAddOneRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 8, 8, 8) // Each member lists one partition.
		for i := range 8000 {
			k := numberedKey(i)
			if isCrowded := c.ring.Partition(k.Name()) < 3; isCrowded || i > 4000 {
				c.put(k, 0, true)
			}
		}

		if trips := c.countRoundTrips(t, Query{Bucket: "b", Limit: 1200}); trips != 2 {
			t.Errorf("%d round trips, want 2", trips)
		}
	})
}

// On a slow disk, the first seeks use up the time of a page. A small share must still be complete,
// whereas a large one must end early.
func TestSharesAfterTheDeadline(t *testing.T) {
	const partitions = 64
	c := newCluster(t, 1, partitions, 1)
	for i := range 2000 {
		c.put(numberedKey(i), 0, true)
	}
	req := request{mode: keysSorted, bucket: "b", pageBytes: maxPageBytes}
	for p := range uint16(partitions) {
		req.partitions = append(req.partitions, p)
	}

	for share, wantComplete := range map[int]bool{20: true, 60: true, 1000: false} {
		req.maxNames = share
		noTime := budget{records: 1 << 20, bytesRead: 1 << 30}
		resp, err := buildPage(&req, &fakeWalker{s: c.members[0].store}, noTime)
		if isComplete := int(resp.count) == share; err != nil || isComplete != wantComplete {
			t.Errorf("%d of %d names, %v", resp.count, share, err)
		}
	}
}

// skewedHistory writes runs of keys that crowd into few partitions, or that are nearly all deleted.
// With isSloppy, each write reaches only a quorum of owners and fallbacks. It returns the live keys.
func (c *fakeCluster) skewedHistory(rnd *rand.Rand, isSloppy bool) (keys []string) {
	for run := range 4 {
		usedPartitions := []int{1, 2, c.ring.Partitions()}[rnd.IntN(3)]
		livePercent := []int{5, 100, 100}[rnd.IntN(3)]
		padding := strings.Repeat("x", rnd.IntN(2)*200)

		for i, left := 0, rnd.IntN(100); left > 0; i++ {
			k := ring.Key{Bucket: "b", Key: fmt.Sprintf("%d-%05d%s", run, i, padding)}
			if int(c.ring.Partition(k.Name())) >= usedPartitions {
				continue
			}
			left--

			isLive := rnd.IntN(100) < livePercent
			if isLive {
				keys = append(keys, k.Key)
			}
			if isSloppy {
				c.sloppyWrite(rnd, record{name: k.Name(), live: true, version: 1}, 10)
				c.sloppyWrite(rnd, record{name: k.Name(), live: isLive, version: 2}, 10)
			} else {
				c.put(k, 0, isLive)
			}
		}
	}
	return keys
}

// Every page is complete and sorted, whatever the skew, the hints and N are. If N allows it, one
// member also fails every second request for its records.
func TestSharesKeepSkewedPagesComplete(t *testing.T) {
	longtest.Heavy(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var resumed, failed, hinted atomic.Int64
		for seed := range longtest.Sample[uint64](25, 100) {
			rnd := rand.New(rand.NewPCG(seed, 6))
			n := 1 + rnd.IntN(5)
			c := newCluster(t, n+rnd.IntN(5), 4<<rnd.IntN(4), n)
			c.useStates = true
			keys := c.skewedHistory(rnd, seed%2 == 0)
			if rnd.IntN(4) == 0 {
				c.smallPages(rnd)
			}

			limit, victim := 10+rnd.IntN(150), rnd.IntN(len(c.members))
			var victimCalls atomic.Int64
			c.intercept = func(_ context.Context, m int, req request) error {
				switch {
				case req.hintsFor != "":
					hinted.Add(1)
				case n > 1 && m == victim && victimCalls.Add(1)%2 == 0:
					failed.Add(1)
					return errors.New("connection reset")
				case req.from != "" && req.maxNames == limit:
					resumed.Add(1)
				}
				return nil
			}

			co := c.newCoordinator()
			for q := (Query{Bucket: "b", Limit: limit}); ; {
				got, err := list(co, q)
				if want := selected(keys, q); err != nil || !slices.Equal(got, want) {
					t.Fatalf("seed %d: %+v: %v\n got %.7q\nwant %.7q", seed, q, err, got, want)
				}
				if len(got) < limit {
					break
				}
				q.Start = got[limit-1] + "\x00"
			}
		}

		t.Logf("%d requests beyond a share, %d failures, %d requests for hints", resumed.Load(), failed.Load(), hinted.Load())
		if min(resumed.Load(), failed.Load(), hinted.Load()) < 30 {
			t.Error("the seeds do not cover all cases")
		}
	})
}
