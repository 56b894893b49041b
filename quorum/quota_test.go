package quorum

import (
	"context"
	"math/rand/v2"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"
)

// strictQuota is a Quota that fails the test if more memory is released than was reserved.
type strictQuota struct {
	mu         sync.Mutex
	left, size int64
	t          testing.TB
}

func (r *strictQuota) Take(n int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n <= 0 {
		r.t.Errorf("%d bytes are taken", n)
	}
	if n > r.left {
		return false
	}
	r.left -= n
	return true
}

func (r *strictQuota) Give(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left += n; n <= 0 || r.left > r.size {
		r.t.Errorf("%d bytes are given back, and then there are %d of %d", n, r.left, r.size)
	}
}

// Objects of different sizes arrive early, late or never, callers cancel, and the quota may be too
// small. Every read must release exactly the memory that it has reserved.
func TestQuotaIsReleasedExactlyOnce(t *testing.T) {
	full, succeeded := 0, 0
	for seed := range uint64(1000) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			for i, n := range owners {
				if rnd.IntN(5) > 0 && i < 3 {
					n.seed(testKey, newObject(uint64(50+rnd.IntN(3)), strings.Repeat("x", rnd.IntN(3*smallObjectBytes))))
				}
				if rnd.IntN(8) == 0 {
					n.store.readErr = refusedError(Corrupt)
				}
				for _, l := range n.links {
					l.delay, l.unresponsive = time.Duration(rnd.IntN(4)*rnd.IntN(500))*time.Millisecond, rnd.IntN(10) == 0
				}
			}
			space := &strictQuota{size: int64(1+rnd.IntN(6)) * smallObjectBytes, t: t}
			space.left = space.size
			o := sloppyOptions(3)
			o.R, o.RepairBefore, o.Timeout = Level(1+rnd.IntN(3)), rnd.IntN(2) == 0, time.Duration(100+rnd.IntN(2000))*time.Millisecond
			ctx, cancel := context.WithTimeout(context.Background(), time.Duration(50+rnd.IntN(3000))*time.Millisecond)
			defer cancel()
			_, err := owners[rnd.IntN(4)].coordinator.Get(ctx, GetRequest{Key: testKey, Room: space, Options: o})
			switch err {
			case ErrQuotaExceeded:
				full++
			case nil:
				succeeded++
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			if space.left != space.size {
				t.Errorf("seed %d: %d bytes are missing (%v)", seed, space.size-space.left, err)
			}
		})
	}
	if full < 20 || succeeded < 200 {
		t.Errorf("too few cases: %d reads exceeded the quota, and %d succeeded", full, succeeded)
	}
}

func TestRepairsAreBoundedInMemory(t *testing.T) {
	for others, repairs := range map[int64]uint64{0: 2, 1: 0} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			n, o := c.nodes[0], strictOptions(3)
			n.seed(testKey, newObject(9, strings.Repeat("v", 2*smallObjectBytes)))
			n.coordinator.cfg.MaxFollowUpBytes, o.R = smallObjectBytes, LevelAll
			n.coordinator.followUpBytes.Store(others)
			if got, err := n.coordinator.Get(t.Context(), GetRequest{Key: testKey, Options: o}); err != nil || got.Object.Missing() {
				t.Fatalf("nothing was read: %v", err)
			}
			time.Sleep(time.Minute)
			if sent, kept := n.coordinator.Stats().ReadRepairs, n.coordinator.followUpBytes.Load(); sent != repairs || kept != others {
				t.Errorf("with %d bytes in use: %d repairs, %d bytes kept", others, sent, kept)
			}
		})
	}
}

// singleQuota is a Quota that allows one reservation of any size.
type singleQuota struct{ used atomic.Int64 }

func (r *singleQuota) Take(n int64) bool { return r.used.CompareAndSwap(0, n) }
func (r *singleQuota) Give(n int64)      { r.used.Add(-n) }

// An object may exceed a memory limit if it is the only object there. It must remain allowed when a
// merge makes it grow.
func TestOversizedObjectMayGrow(t *testing.T) {
	for _, r := range []Level{LevelAll, LevelQuorum} { // the last reply arrives before or after the response
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			n, o := owners[0], strictOptions(3)
			for i, delay := range []time.Duration{0, 100 * time.Millisecond, 400 * time.Millisecond} {
				owners[i].seed(testKey, newObject(uint64(9+i), strings.Repeat("v", 2*smallObjectBytes)))
				n.links[owners[i].index].delay = delay
			}
			n.coordinator.cfg.MaxFollowUpBytes, o.R = smallObjectBytes, r
			if _, err := n.coordinator.Get(t.Context(), GetRequest{Key: testKey, Room: new(singleQuota), Options: o}); err != nil {
				t.Errorf("r=%d: %v", r, err)
			}
			time.Sleep(time.Minute)
			if got, kept := len(n.object(testKey).Siblings), n.coordinator.followUpBytes.Load(); got != 3 || kept != 0 {
				t.Errorf("r=%d: %d values after the repair, %d bytes kept", r, got, kept)
			}
		})
	}
}

func TestReadOfDeleteUsesQuota(t *testing.T) {
	for size, want := range map[int64]error{smallObjectBytes: ErrQuotaExceeded, 2 * smallObjectBytes: nil} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			n, space := c.nodes[0], &strictQuota{left: size, size: size, t: t}
			n.seed(testKey, newObject(9, strings.Repeat("v", 2*smallObjectBytes)))
			_, err := n.coordinator.Delete(t.Context(), DeleteRequest{Key: testKey, Room: space, Options: strictOptions(3)})
			if err != want || space.left != size {
				t.Errorf("with %d bytes: %v, and %d are left", size, err, space.left)
			}
		})
	}
}

// Clients retry their puts when memory is short, so the read before a retry must not retain a large
// object.
func TestReachabilityCheckRetainsNoLargeObject(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.links[1].delay, n.links[2].delay = 100*time.Millisecond, 100*time.Millisecond
		n.seed(testKey, newObject(9, strings.Repeat("v", 2*smallObjectBytes)))
		c.nodes[1].seed(testKey, newObject(10, strings.Repeat("w", 2*smallObjectBytes)))
		value := weak.Make(&n.object(testKey).Siblings[0].Value[0])
		r, done := newPutRequest("v", strictOptions(3), nil), make(chan error)
		r.Attempt = 2
		go func() {
			_, err := n.coordinator.Put(t.Context(), r)
			done <- err
		}()
		synctest.Wait()
		n.store.mu.Lock()
		clear(n.store.records)
		n.store.mu.Unlock()
		if runtime.GC(); value.Value() != nil {
			t.Error("the object is in memory while the probe waits for the other replicas")
		}
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
}
