package catchup

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// startGate returns a gate that runs until the test ends.
func startGate(t *testing.T, fetch Fetch) *Gate {
	g := New()
	var run sync.WaitGroup
	run.Go(func() { g.Run(t.Context(), fetch) })
	t.Cleanup(run.Wait)
	synctest.Wait()
	return g
}

func waitTime(g *Gate) time.Duration {
	start := time.Now()
	g.Wait()
	return time.Since(start)
}

func TestGateWaitsForTheFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGate(t, func(ctx context.Context, members map[string]string) {
			if members["up"] == "10.0.0.1:7000" {
				time.Sleep(30 * time.Millisecond)
				return
			}
			<-ctx.Done()
		})
		time.Sleep(time.Minute)
		if d := waitTime(g); d != 0 {
			t.Errorf("an open gate holds a request for %v", d)
		}
		g.Hold("up", "10.0.0.1:7000")
		if d := waitTime(g); d != 30*time.Millisecond {
			t.Errorf("a request waits for %v, and the fetch takes 30ms", d)
		}
		g.Hold("down", "10.0.0.2:7000")
		if d := waitTime(g); d != FetchTimeout {
			t.Errorf("a request waits for %v for a member that does not respond", d)
		}
		if d := waitTime(g); d != 0 {
			t.Errorf("the next request waits for %v", d)
		}
	})
}

// The test simulates a pause by moving the gate's clock forward, so no timer has fired when Wait
// runs.
func TestGateFetchesFromAllAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fetches := 0
		g := startGate(t, func(_ context.Context, members map[string]string) {
			if fetches++; members != nil {
				t.Errorf("fetched only from %v", members)
			}
		})
		g.mu.Lock()
		g.created = g.created.Add(-pauseThreshold)
		g.mu.Unlock()
		if g.Wait(); fetches != 1 {
			t.Errorf("the first request after a pause ran after %d fetches", fetches)
		}
	})
}

func TestGateIsOpenUnlessItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New()
		g.Hold("early", "10.0.0.1:7000")
		before := waitTime(g)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		fetched := false
		g.Run(ctx, func(_ context.Context, members map[string]string) { fetched = fetched || members["early"] != "" })
		g.Hold("late", "10.0.0.2:7000")
		if after := waitTime(g); before != 0 || after != 0 || !fetched {
			t.Errorf("requests wait for %v before Run and for %v after it; fetched from the early member: %v", before, after, fetched)
		}
	})
}
