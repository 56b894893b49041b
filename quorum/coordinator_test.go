package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// Every request fails with ErrNotReady while the node has no ring.
func TestNotReady(t *testing.T) {
	for _, v := range []*View{nil, {View: cluster.View{Self: -1}}} {
		c := New(Config{}, func() *View { return v })
		ctx := context.Background()
		if _, err := c.Get(ctx, GetRequest{Key: testKey, Options: strictOptions(3)}); !errors.Is(err, ErrNotReady) {
			t.Error(err)
		}
		o := strictOptions(3)
		o.Lossy = true
		if res, err := c.Put(ctx, newPutRequest("v", o, nil)); !errors.Is(err, ErrNotReady) || res.Receipt != (Receipt{}) {
			t.Error(res, err)
		}
		if _, err := c.Delete(ctx, DeleteRequest{Key: testKey, Options: strictOptions(3)}); !errors.Is(err, ErrNotReady) {
			t.Error(err)
		}
		if _, err := c.Explain(ctx, testKey, 3); !errors.Is(err, ErrNotReady) {
			t.Error(err)
		}
		c.Close()
	}
}

// Exactly the requests beyond MaxInFlight are rejected, and without delay.
func TestOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, Config{MaxInFlight: 2})
		n := c.nodes[0]
		n.links[1].delay, n.links[2].delay = time.Second, time.Second
		results := make(chan error, 2)
		for range 2 {
			go func() {
				_, err := n.put("v", strictOptions(3))
				results <- err
			}()
		}
		synctest.Wait()
		if _, err := n.get(strictOptions(3)); !errors.Is(err, ErrOverloaded) {
			t.Error(err)
		}
		for range 2 {
			if err := <-results; err != nil {
				t.Error(err)
			}
		}
		if _, err := n.get(strictOptions(3)); err != nil {
			t.Error(err)
		}
		if s := n.coordinator.Stats(); s.Overloaded != 1 || s.InFlight != 0 {
			t.Errorf("%+v", s)
		}
		c.close()
	})
}

// Close waits for open requests, rejects new ones, and aborts after DrainTimeout.
func TestClose(t *testing.T) {
	for _, wait := range []time.Duration{10 * time.Second, time.Second} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 3, Config{DrainTimeout: wait})
			n := c.nodes[0]
			n.links[1].delay, n.links[2].delay = 2*time.Second, 2*time.Second
			result := make(chan error, 1)
			go func() {
				_, err := n.put("v", strictOptions(3))
				result <- err
			}()
			synctest.Wait()
			start := time.Now()
			second := make(chan time.Duration, 1)
			go func() {
				n.coordinator.Close()
				second <- time.Since(start)
			}()
			n.coordinator.Close()
			n.coordinator.Close()
			elapsed, want := time.Since(start), min(wait, 2*time.Second)
			if elapsed != want || <-second != want {
				t.Errorf("took %v, want %v", elapsed, want)
			}
			if err := <-result; (wait > 2*time.Second) != (err == nil) || err != nil && !errors.Is(err, ErrClosed) {
				t.Errorf("drain %v: %v", wait, err)
			}
			if _, err := n.put("w", strictOptions(3)); !errors.Is(err, ErrClosed) {
				t.Error(err)
			}
			time.Sleep(2 * time.Second)
		})
	}
}

// Explain returns each owner's object or error, in preference order.
func TestExplain(t *testing.T) {
	runCluster(t, 5, 3, func(t *testing.T, c *testCluster) {
		owners := c.preferenceList(testKey)
		a, b := newObject(9, "a"), newObject(10, "b")
		owners[0].seed(testKey, a)
		owners[2].seed(testKey, b)
		owners[1].store.readErr = refusedError(Corrupt)
		n := owners[4]
		n.links[owners[2].index].delay = time.Second
		replicas, err := n.coordinator.Explain(context.Background(), testKey, 3)
		if err != nil || len(replicas) != 3 {
			t.Fatalf("%v, %v", replicas, err)
		}
		for i, o := range owners[:3] {
			if replicas[i].Member != o.index {
				t.Errorf("replica %d belongs to member %d", i, replicas[i].Member)
			}
		}
		if !replicas[0].Object.Equal(a) || replicas[1].Err == nil || !replicas[2].Object.Equal(b) {
			t.Errorf("%+v", replicas)
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Millisecond)
		defer cancel()
		if _, err = n.coordinator.Explain(ctx, testKey, 3); !errors.Is(err, ErrTimeout) {
			t.Error(err)
		}
		time.Sleep(time.Second)
		if s := n.coordinator.Stats(); s.ReadRepairs != 0 {
			t.Error("Explain repaired")
		}
	})
}
