package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

// A put on an owner is assigned exactly one dot by that owner, reaches all owners, and returns a
// correct receipt.
func TestPutOwner(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		res, err := c.nodes[0].put("v", strictOptions(3))
		if err != nil || joinValues(res.Object) != "v" {
			t.Fatalf("put: %v, %v", res, err)
		}
		synctest.Wait()
		for i, n := range c.nodes {
			if !n.object(testKey).Equal(res.Object) {
				t.Errorf("node %d has %v", i, n.object(testKey))
			}
		}
		if c.nodes[0].store.mints != 1 || c.nodes[1].store.mints+c.nodes[2].store.mints != 0 {
			t.Error("the dot was assigned by another node, or twice")
		}
		want := Receipt{Replicas: 2, Primaries: 2, Durable: 2, N: 3, Ring: 7}
		if res.Receipt != want {
			t.Errorf("receipt %+v, want %+v", res.Receipt, want)
		}
	})
}

// The local fsync runs in parallel with the writes to the other owners.
func TestPutParallel(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		for _, n := range c.nodes {
			n.store.fsync = 10 * time.Millisecond
		}
		c.nodes[0].links[1].delay, c.nodes[0].links[2].delay = time.Millisecond, time.Millisecond
		start := time.Now()
		o := strictOptions(3)
		o.W = LevelAll
		if _, err := c.nodes[0].put("v", o); err != nil {
			t.Fatal(err)
		}
		if elapsed := time.Since(start); elapsed != 11*time.Millisecond {
			t.Errorf("took %v", elapsed)
		}
	})
}

// Dynamo §4.5: a put takes as long as the slowest of the W fastest replicas. A slower replica gets
// the write after the response.
func TestPaperWritesWaitForWReplicasOnly(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.nodes[0].links[1].delay, c.nodes[0].links[2].delay = 3*time.Millisecond, 800*time.Millisecond
		start := time.Now()
		res, err := c.nodes[0].put("v", strictOptions(3))
		if err != nil || time.Since(start) != 3*time.Millisecond {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		if !c.nodes[2].object(testKey).Missing() {
			t.Fatal("the slow replica has it already")
		}
		if s := c.nodes[0].coordinator.Stats(); s.Open != 1 || s.InFlight != 0 {
			t.Fatalf("%+v", s)
		}
		c.nodes[0].coordinator.Close()
		if !c.nodes[2].object(testKey).Equal(res.Object) {
			t.Error("the slow replica never got it, or Close did not wait")
		}
		if s := c.nodes[0].coordinator.Stats(); s.LateVotes != 1 || s.Open != 0 {
			t.Errorf("%+v", s)
		}
	})
}

// A put times out at its deadline, and its replication continues.
func TestPutTimeout(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.nodes[0].links[1].delay, c.nodes[0].links[2].unresponsive = 700*time.Millisecond, true
		o := strictOptions(3)
		o.W, o.Timeout = LevelAll, 500*time.Millisecond
		start := time.Now()
		res, err := c.nodes[0].put("v", o)
		if !errors.Is(err, ErrTimeout) || time.Since(start) != o.Timeout {
			t.Fatalf("%v after %v", err, time.Since(start))
		}
		if res.Receipt.Replicas != 1 || res.Receipt.Durable != 1 {
			t.Errorf("receipt %+v", res.Receipt)
		}
		c.nodes[0].coordinator.Close()
		if c.nodes[1].object(testKey).Missing() {
			t.Error("the slow replica did not get the write")
		}
		if s := c.nodes[0].coordinator.Stats(); s.Timeouts != 1 || s.LateVotes != 1 || s.LateFailures != 1 {
			t.Errorf("%+v", s)
		}
	})
}

func TestZeroTimeout(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := strictOptions(3)
		o.Timeout = 0
		n := c.nodes[0]
		res, err := n.put("v", o)
		if !errors.Is(err, ErrTimeout) || n.store.mints != 0 || res.Receipt != (Receipt{N: 3, Ring: 7}) {
			t.Errorf("put: %+v, %v, %d dots", res, err, n.store.mints)
		}
		if _, err = n.get(o); !errors.Is(err, ErrTimeout) || n.links[0].calls.Load() != 0 {
			t.Errorf("get: %v", err)
		}
		if _, err = n.coordinator.Delete(context.Background(), DeleteRequest{Key: testKey, Options: o}); !errors.Is(err, ErrTimeout) {
			t.Errorf("delete: %v", err)
		}
	})
}

// A quorum fails immediately if the cluster is too small for it. Otherwise the error reports how
// many replicas were reached.
func TestPutUnsatisfied(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.links[2].cut = true
		n.store.fsync, n.links[1].delay = 5*time.Millisecond, 7*time.Millisecond
		o := strictOptions(3)
		o.PW = LevelAll
		start := time.Now()
		_, err := n.put("v", o)
		e := wantUnsatisfied(t, err, "PW", 2, 3)
		if elapsed := time.Since(start); elapsed != 7*time.Millisecond {
			t.Errorf("took %v, want the put to wait for the other replicas after the refusal", elapsed)
		}
		if !e.Written || e.Receipt.Replicas != 2 || len(e.Causes) != 1 {
			t.Errorf("%+v", e)
		}
		// The put waits for the other replicas only for failureGracePeriod.
		n.links[1].unresponsive = true
		start = time.Now()
		_, err = n.put("w", o)
		wantUnsatisfied(t, err, "PW", 1, 3)
		if elapsed := time.Since(start); elapsed != failureGracePeriod {
			t.Errorf("took %v", elapsed)
		}
	})
	runCluster(t, 1, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		if _, err := n.put("v", strictOptions(3)); err != nil {
			t.Fatalf("symbolic levels must use the effective N: %v", err)
		}
		o := strictOptions(3)
		o.W = 3
		_, err := n.put("w", o)
		if e := wantUnsatisfied(t, err, "W", 1, 3); e.Written || n.store.mints != 1 {
			t.Errorf("%+v, %d dots", e, n.store.mints)
		}
		o.W = 4
		_, err = n.put("w", o)
		if e, ok := errors.AsType[*LevelError](err); !ok || e.Level != "W" || e.Value != 4 || e.N != 3 {
			t.Errorf("w=4: %v", err)
		}
		o = strictOptions(3)
		o.R = 2
		_, err = n.get(o)
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}

// A put with w=0 still waits for one replica to store the write.
func TestPutZero(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.store.fsync = 5 * time.Millisecond
		n.links[1].delay, n.links[2].delay = time.Second, time.Second
		o := strictOptions(3)
		o.W, o.DW = 0, 0
		start := time.Now()
		res, err := n.put("v", o)
		if err != nil || time.Since(start) != 5*time.Millisecond || res.Receipt.Durable != 1 {
			t.Errorf("%v after %v: %+v", err, time.Since(start), res.Receipt)
		}
	})
}

// A store that acknowledges from the page cache counts as a replica, but not as durable.
func TestPutVolatile(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.nodes[0].store.volatile = true
		o := strictOptions(3)
		o.W = LevelAll
		res, err := c.nodes[0].put("v", o)
		if err != nil || res.Receipt.Replicas != 3 || res.Receipt.Durable != 2 {
			t.Errorf("%+v, %v", res.Receipt, err)
		}
	})
}

// A local commit that fails after the object was sent costs only the local vote.
func TestPutCommitFails(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.store.failCommit = refusedError(StorageDown)
		res, err := n.put("v", strictOptions(3))
		if err != nil || res.Receipt.Replicas != 2 || joinValues(res.Object) != "v" {
			t.Errorf("%+v, %v", res, err)
		}
		o := strictOptions(3)
		o.W = LevelAll
		_, err = n.put("w", o)
		if e := wantUnsatisfied(t, err, "W", 2, 3); !e.Written {
			t.Error("written, but not said")
		}
		if s := n.coordinator.Stats(); s.Forwarded != 0 {
			t.Error("a write was forwarded after its dot was assigned")
		}
	})
}

// A write is still replicated after its client has cancelled.
func TestPutCancelled(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		n := c.nodes[0]
		n.store.fsync = 20 * time.Millisecond
		n.links[1].delay, n.links[2].delay = 20*time.Millisecond, 20*time.Millisecond
		ctx, cancel := context.WithCancel(context.Background())
		time.AfterFunc(time.Millisecond, cancel)
		_, err := n.coordinator.Put(ctx, newPutRequest("v", strictOptions(3), nil))
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
		n.coordinator.Close()
		for i, n := range c.nodes {
			if n.object(testKey).Missing() {
				t.Errorf("node %d lacks the write", i)
			}
		}
		ctx, cancel = context.WithTimeout(context.Background(), time.Millisecond)
		defer cancel()
		if _, err = c.nodes[1].coordinator.Put(ctx, newPutRequest("v", strictOptions(3), nil)); err != nil {
			t.Error(err)
		}
		c.nodes[1].store.fsync = time.Second
		o := strictOptions(3)
		o.W = LevelAll
		if _, err = c.nodes[1].coordinator.Put(ctx, newPutRequest("v", o, nil)); !errors.Is(err, ErrTimeout) {
			t.Errorf("a context's deadline: %v", err)
		}
	})
}

// With last write wins, a put replaces the values on the coordinator's replica.
func TestPutLossy(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		o := strictOptions(3)
		o.Lossy = true
		for _, v := range []string{"a", "b"} {
			res, err := c.nodes[0].put(v, o)
			if err != nil || joinValues(res.Object) != v || !res.Receipt.Lossy {
				t.Errorf("%s: %+v, %v", v, res, err)
			}
		}
	})
}

// A permanent refusal is returned to the client, and no other node is tried.
func TestPutTooLarge(t *testing.T) {
	for _, reason := range []Reason{TooLarge, TooManySiblings} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			owners := c.preferenceList(testKey)
			owners[0].store.writeErr = refusedError(reason)
			for _, n := range []*testNode{owners[0], owners[3]} {
				_, err := n.put("v", strictOptions(3))
				if e, ok := errors.AsType[*RefusedError](err); !ok || e.Reason != reason {
					t.Errorf("%v", err)
				}
			}
			if s := owners[3].coordinator.Stats(); s.Forwarded != 1 {
				t.Errorf("%+v", s)
			}
		})
	}
}

// A retry with the same request id on the same node is not assigned a second dot.
func TestPutRetriedID(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		r := newPutRequest("v", strictOptions(3), nil)
		for range 2 {
			if _, err := c.nodes[0].coordinator.Put(context.Background(), r); err != nil {
				t.Fatal(err)
			}
		}
		if o := c.nodes[2].object(testKey); len(o.Siblings) != 1 || c.nodes[0].store.mints != 1 {
			t.Errorf("%v", o)
		}
	})
}
