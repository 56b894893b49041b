package quorum

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// seedAll stores objects[i] on node i, and skips zero objects.
func (c *testCluster) seedAll(objects ...vclock.Object) {
	for i, o := range objects {
		if !o.Missing() {
			c.nodes[i].seed(testKey, o)
		}
	}
}

// A read contacts exactly R owners: one for the object, and the others for digests.
func TestGetAsksOnlyR(t *testing.T) {
	o := newObject(9, "v")
	for r, want := range map[Level][2]int32{1: {1, 0}, 2: {2, 1}, 3: {3, 2}, 0: {1, 0}} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			c.seedAll(o, o, o)
			opt := strictOptions(3)
			opt.R = r
			res, err := c.nodes[0].get(opt)
			if err != nil || joinValues(res.Object) != "v" {
				t.Fatalf("r=%d: %+v, %v", r, res, err)
			}
			synctest.Wait()
			var reads, digests int32
			for _, l := range c.nodes[0].links {
				reads, digests = reads+l.reads.Load(), digests+l.digests.Load()
			}
			if got := [2]int32{reads, digests}; got != want {
				t.Errorf("r=%d: %d reads, %d digests, want %v", r, reads, digests, want)
			}
			if c.nodes[0].links[0].reads.Load() != 1 || c.nodes[0].links[0].digests.Load() != 0 {
				t.Errorf("r=%d: the full object was not read locally", r)
			}
			if s := c.nodes[0].coordinator.Stats(); s.Mismatches+s.ReadRepairs != 0 {
				t.Errorf("r=%d: %+v", r, s)
			}
			n := int(max(r, 1))
			if res.Receipt != (Receipt{Replicas: n, Primaries: n, N: 3, Ring: 7}) {
				t.Errorf("r=%d: receipt %+v", r, res.Receipt)
			}
		})
	}
}

// A read that needs an unresponsive owner times out at its deadline.
func TestGetTimeout(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.nodes[0].links[2].unresponsive = true
		o := strictOptions(3)
		o.R, o.Timeout = LevelAll, 500*time.Millisecond
		start := time.Now()
		res, err := c.nodes[0].get(o)
		if !errors.Is(err, ErrTimeout) || time.Since(start) != o.Timeout || res.Receipt.Replicas != 2 {
			t.Errorf("%+v, %v after %v", res, err, time.Since(start))
		}
	})
}

// The error for a failed quorum reports how many replicas were reached.
func TestGetUnsatisfied(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.links[2].cut = true
		n.links[1].delay = 5 * time.Millisecond
		o := strictOptions(3)
		o.PR = LevelAll
		_, err := n.get(o)
		if e := wantUnsatisfied(t, err, "PR", 2, 3); e.Receipt.Replicas != 2 || len(e.Causes) != 1 {
			t.Errorf("%+v", e)
		}
		n.links[1].cut = true
		o.PR = LevelQuorum
		_, err = n.get(o)
		wantUnsatisfied(t, err, "PR", 1, 2)
		o.PR = 1
		_, err = n.get(o)
		wantUnsatisfied(t, err, "R", 1, 2)
		o.PR, o.R, o.NodeConfirms = 0, 1, 2
		_, err = n.get(o)
		wantUnsatisfied(t, err, "node_confirms", 1, 2)
		o.PR, o.NodeConfirms = 1, 0
		if _, err = n.get(o); err != nil {
			t.Error(err)
		}
	})
}

// With notfound_ok=false, replicas that lack the key do not hide a replica that has it.
func TestGetNotFoundNotOK(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.seedAll(vclock.Object{}, vclock.Object{}, newObject(9, "v"))
		o := strictOptions(3)
		o.R, o.NotFoundOK = 1, false
		res, err := c.nodes[0].get(o)
		if err != nil || joinValues(res.Object) != "v" {
			t.Errorf("%q, %v", joinValues(res.Object), err)
		}
		synctest.Wait()
		if c.nodes[0].object(testKey).Missing() || c.nodes[1].object(testKey).Missing() {
			t.Error("not repaired")
		}
	})
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.seedAll(vclock.Object{}, vclock.Object{}, newObject(9, "v"))
		o := strictOptions(3)
		o.NotFoundOK = false
		_, err := c.nodes[0].get(o)
		wantUnsatisfied(t, err, "R", 1, 2)
		synctest.Wait()
		if res, err := c.nodes[0].get(o); err != nil || joinValues(res.Object) != "v" {
			t.Errorf("after the repair: %q, %v", joinValues(res.Object), err)
		}
	})
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := strictOptions(3)
		o.R, o.NotFoundOK, o.BasicQuorum = 1, false, true
		res, err := c.nodes[0].get(o)
		if err != nil || !res.Object.Missing() || res.Receipt.Replicas != 2 {
			t.Errorf("basic quorum: %+v, %v", res, err)
		}
		o.BasicQuorum = false
		if res, err = c.nodes[0].get(o); err != nil || !res.Object.Missing() || res.Receipt.Replicas != 3 {
			t.Errorf("all: %+v, %v", res, err)
		}
		c.nodes[2].store.readErr = refusedError(Corrupt)
		_, err = c.nodes[0].get(o)
		wantUnsatisfied(t, err, "R", 0, 1)
	})
}

// A read whose client has cancelled still completes and performs read repair.
func TestGetCancelled(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.seedAll(newObject(9, "v"))
		c.nodes[0].links[1].delay = 10 * time.Millisecond
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(time.Millisecond, cancel)
		_, err := c.nodes[0].coordinator.Get(ctx, GetRequest{Key: testKey, Options: strictOptions(3)})
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		if _, err = c.nodes[0].coordinator.Get(ctx, GetRequest{Key: testKey, Options: strictOptions(3)}); !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		time.Sleep(20 * time.Millisecond)
		if s := c.nodes[0].coordinator.Stats(); s.ReadRepairs != 1 || s.InFlight != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// A write is reported as applied if one of the queried replicas has applied it. No additional
// replica is queried.
func TestGetReportsAppliedWrite(t *testing.T) {
	id := vclock.RequestID{1}
	for _, o := range []vclock.Object{{}, newObject(9, "v")} {
		for who := range 3 {
			runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
				c.seedAll(o, o, o)
				c.nodes[who].store.applied = id
				for r := Level(1); r <= 3; r++ {
					req := GetRequest{Key: testKey, RequestID: id, Options: strictOptions(3)}
					req.R = r
					res, err := c.nodes[0].coordinator.Get(t.Context(), req)
					if want := who < int(r); err != nil || res.Did != want {
						t.Errorf("node %d knows it, r=%d: %v, %v", who, r, res.Did, err)
					}
					req.RequestID = vclock.RequestID{2}
					if res, err := c.nodes[0].coordinator.Get(t.Context(), req); err != nil || res.Did {
						t.Errorf("another write: %v, %v", res.Did, err)
					}
				}
			})
		}
	}
}

// testQuota is a Quota with an adjustable limit.
type testQuota struct{ used, limit atomic.Int64 }

func (r *testQuota) Take(n int64) bool {
	if r.used.Add(n) > r.limit.Load() {
		r.used.Add(-n)
		return false
	}
	return true
}

func (r *testQuota) Give(n int64) { r.used.Add(-n) }

// Reads of large objects that wait for slow replicas stay within the quota. Further reads of large
// objects fail immediately, reads of small objects are unaffected, and all memory is released.
func TestGetIsBoundedInMemory(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		const size = 300 << 10
		n, small := c.nodes[0], ring.Key{Type: testKey.Type, Bucket: testKey.Bucket, Key: "small"}
		for _, m := range c.nodes {
			m.seed(testKey, newObject(9, strings.Repeat("v", size)))
			m.seed(small, newObject(9, "v"))
		}
		for _, l := range n.links[1:] {
			l.delay = 100 * time.Millisecond
		}
		r := new(testQuota)
		r.limit.Store(3*size + 1)
		get := func(key ring.Key) error {
			res, err := n.coordinator.Get(t.Context(), GetRequest{Key: key, Room: r, Options: strictOptions(3)})
			if err == nil && res.Object.Missing() {
				t.Error("nothing was found")
			}
			return err
		}
		first := make(chan error, 3)
		for range cap(first) {
			go func() { first <- get(testKey) }()
		}
		synctest.Wait()
		if used := r.used.Load(); used != 3*size {
			t.Errorf("%d bytes are held", used)
		}
		begun := time.Now()
		if err := get(testKey); err != ErrQuotaExceeded || time.Since(begun) > 50*time.Millisecond {
			t.Errorf("a further read: %v after %v", err, time.Since(begun))
		}
		if err := get(small); err != nil {
			t.Error(err)
		}
		for range cap(first) {
			if err := <-first; err != nil {
				t.Error(err)
			}
		}
		if err := get(testKey); err != nil {
			t.Errorf("later: %v", err)
		}
		synctest.Wait()
		if used := r.used.Load(); used != 0 {
			t.Errorf("%d bytes were never released", used)
		}
	})
}

// A replica reports a write as applied along with its digest, but becomes unresponsive before it
// sends its object. The other replicas complete the read without the write. Reporting the write as
// applied would acknowledge data that is on only one disk.
func TestGetIgnoresAppliedWriteOfUnmergedReplica(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		id, old := vclock.RequestID{1}, newObject(9, "old")
		c.seedAll(old, overwrite(old, 8, "new"), old)
		c.nodes[1].store.applied = id
		links := c.nodes[0].links
		links[1].delay, links[2].delay = 10*time.Millisecond, 30*time.Millisecond
		time.AfterFunc(5*time.Millisecond, func() { c.makeUnresponsive(c.nodes[1]) })
		res, err := c.nodes[0].coordinator.Get(t.Context(), GetRequest{Key: testKey, RequestID: id, Options: strictOptions(3)})
		if err != nil || !res.Object.Equal(old) || res.Did {
			t.Errorf("%+v, %v", res, err)
		}
	})
}
