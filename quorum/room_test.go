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

// sleep-ok: every test here runs in a bubble, by this package's own helper.

// strictRoom is a Room that refuses to get back what was not taken.
type strictRoom struct {
	mu         sync.Mutex
	left, size int64
	t          testing.TB
}

func (r *strictRoom) Take(n int64) bool {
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

func (r *strictRoom) Give(n int64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.left += n; n <= 0 || r.left > r.size {
		r.t.Errorf("%d bytes are given back, and then there are %d of %d", n, r.left, r.size)
	}
}

// Copies of different sizes come early, late or never, callers leave, and there may be too little room: in the end all
// of it is there again, and never more.
func TestRoomIsGivenBackOnce(t *testing.T) {
	full, whole := 0, 0
	for seed := range uint64(1000) {
		rnd := rand.New(rand.NewPCG(seed, 2))
		bubble(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			for i, n := range owners {
				if rnd.IntN(5) > 0 && i < 3 {
					n.plant(testKey, made(uint64(50+rnd.IntN(3)), strings.Repeat("x", rnd.IntN(3*smallObjectBytes))))
				}
				if rnd.IntN(8) == 0 {
					n.store.readErr = refuse(Corrupt)
				}
				for _, l := range n.links {
					l.delay, l.silent = time.Duration(rnd.IntN(4)*rnd.IntN(500))*time.Millisecond, rnd.IntN(10) == 0
				}
			}
			space := &strictRoom{size: int64(1+rnd.IntN(6)) * smallObjectBytes, t: t}
			space.left = space.size
			o := sloppy(3)
			o.R, o.RepairBefore, o.Timeout = Level(1+rnd.IntN(3)), rnd.IntN(2) == 0, time.Duration(100+rnd.IntN(2000))*time.Millisecond
			ctx, cancel := context.WithTimeout(context.Background(), time.Duration(50+rnd.IntN(3000))*time.Millisecond)
			defer cancel()
			_, err := owners[rnd.IntN(4)].coordinator.Get(ctx, GetRequest{Key: testKey, Room: space, Options: o})
			switch err {
			case ErrQuotaExceeded:
				full++
			case nil:
				whole++
			}
			time.Sleep(time.Minute)
			synctest.Wait()
			if space.left != space.size {
				t.Errorf("seed %d: %d bytes are missing (%v)", seed, space.size-space.left, err)
			}
		})
	}
	if full < 20 || whole < 200 {
		t.Errorf("%d reads found no room, %d were answered: too few", full, whole)
	}
}

func TestRepairsAreBoundedInMemory(t *testing.T) {
	for others, repairs := range map[int64]uint64{0: 2, 1: 0} {
		bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
			n, o := c.nodes[0], defaults(3)
			n.plant(testKey, made(9, strings.Repeat("v", 2*smallObjectBytes)))
			n.coordinator.cfg.MaxFollowUpBytes, o.R = smallObjectBytes, LevelAll
			n.coordinator.followUpBytes.Store(others)
			if got, err := n.coordinator.Get(t.Context(), GetRequest{Key: testKey, Options: o}); err != nil || got.Object.Missing() {
				t.Fatalf("nothing was read: %v", err)
			}
			time.Sleep(time.Minute)
			if sent, kept := n.coordinator.Stats().ReadRepairs, n.coordinator.followUpBytes.Load(); sent != repairs || kept != others {
				t.Errorf("beside %d bytes: %d repairs, %d bytes kept", others, sent, kept)
			}
		})
	}
}

// loneRoom has room for one taker, of any size.
type loneRoom struct{ used atomic.Int64 }

func (r *loneRoom) Take(n int64) bool { return r.used.CompareAndSwap(0, n) }
func (r *loneRoom) Give(n int64)      { r.used.Add(-n) }

// An object may be larger than its budget while it is alone there. It still is alone when a further copy makes it grow.
func TestObjectThatGrowsIsStillAlone(t *testing.T) {
	for _, r := range []Level{LevelAll, LevelQuorum} { // the last copy comes before the answer, or after it
		bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
			owners := c.owners(testKey)
			n, o := owners[0], defaults(3)
			for i, delay := range []time.Duration{0, 100 * time.Millisecond, 400 * time.Millisecond} {
				owners[i].plant(testKey, made(uint64(9+i), strings.Repeat("v", 2*smallObjectBytes)))
				n.links[owners[i].index].delay = delay
			}
			n.coordinator.cfg.MaxFollowUpBytes, o.R = smallObjectBytes, r
			if _, err := n.coordinator.Get(t.Context(), GetRequest{Key: testKey, Room: new(loneRoom), Options: o}); err != nil {
				t.Errorf("r=%d: %v", r, err)
			}
			time.Sleep(time.Minute)
			if got, kept := len(n.object(testKey).Siblings), n.coordinator.followUpBytes.Load(); got != 3 || kept != 0 {
				t.Errorf("r=%d: %d values after the repair, %d bytes kept", r, got, kept)
			}
		})
	}
}

func TestReadOfADeleteTakesRoom(t *testing.T) {
	for size, want := range map[int64]error{smallObjectBytes: ErrQuotaExceeded, 2 * smallObjectBytes: nil} {
		bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
			n, space := c.nodes[0], &strictRoom{left: size, size: size, t: t}
			n.plant(testKey, made(9, strings.Repeat("v", 2*smallObjectBytes)))
			_, err := n.coordinator.Delete(t.Context(), DeleteRequest{Key: testKey, Room: space, Options: defaults(3)})
			if err != want || space.left != size {
				t.Errorf("with %d bytes: %v, and %d are left", size, err, space.left)
			}
		})
	}
}

// Clients repeat their puts when memory is short. The read before such a put needs votes, and no object.
func TestProbeKeepsNoLargeObject(t *testing.T) {
	bubble(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.links[1].delay, n.links[2].delay = 100*time.Millisecond, 100*time.Millisecond
		n.plant(testKey, made(9, strings.Repeat("v", 2*smallObjectBytes)))
		c.nodes[1].plant(testKey, made(10, strings.Repeat("w", 2*smallObjectBytes)))
		value := weak.Make(&n.object(testKey).Siblings[0].Value[0])
		r, done := putOf("v", defaults(3), nil), make(chan error)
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
