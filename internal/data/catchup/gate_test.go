package catchup

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// startGate returns a gate that runs until the test ends.
func startGate(t *testing.T, latestPause func() int64, fetch Fetch) *Gate {
	g := New(latestPause)
	var run sync.WaitGroup
	run.Go(func() { g.Run(t.Context(), fetch) })
	t.Cleanup(run.Wait)
	synctest.Wait()
	return g
}

func neverPaused() int64 { return 0 }

func waitTime(g *Gate) time.Duration {
	start := time.Now()
	g.Wait()
	return time.Since(start)
}

func TestGateWaitsForTheFetch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := startGate(t, neverPaused, func(ctx context.Context, members map[string]string) {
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

func TestGateFetchesFromAllAfterEachPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pauses, fetches atomic.Int64
		g := startGate(t, pauses.Load, func(_ context.Context, members map[string]string) {
			if members != nil {
				t.Errorf("fetched only from %v", members)
			}
			time.Sleep(30 * time.Millisecond)
			fetches.Add(1)
		})
		wantFetches := func(when string, want int64) {
			if got := fetches.Load(); got != want {
				t.Errorf("%s, %d fetches have finished, want %d", when, got, want)
			}
		}

		pauses.Add(1)
		g.Wait()
		wantFetches("at the first request after a pause", 1)
		g.Wait()
		wantFetches("at the second request", 1)

		pauses.Add(1)
		g.Wake()
		time.Sleep(10 * time.Millisecond)
		pauses.Add(1)
		time.Sleep(time.Second)
		wantFetches("after a pause without requests", 2)
		g.Wait()
		wantFetches("after a pause in the middle of a fetch", 3)
	})
}

func TestGateIsOpenUnlessItRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(neverPaused)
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

func TestGateFollowsItsWorker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(neverPaused)
		wantOpen := func(when string, want bool) {
			synctest.Wait()
			if g.isOpen() != want {
				t.Errorf("%s, isOpen is %v", when, !want)
			}
		}
		g.HoldUntilRun()
		wantOpen("before the start", false)

		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		result := make(chan error, 1)
		fetches := make(chan context.Context, 2)
		job := g.Worker(func(ctx context.Context, _ map[string]string) {
			fetches <- ctx
			time.Sleep(30 * time.Millisecond)
		})
		go func() { result <- job.Run(ctx) }()
		wantOpen("after the start", true)

		g.Hold("first", "10.0.0.1:7000")
		time.Sleep(40 * time.Millisecond)
		wantOpen("after a fetch that no request has waited for", true)
		if fetchCtx := <-fetches; fetchCtx.Err() == nil {
			t.Error("the context of a finished fetch has not been released")
		}

		g.Hold("second", "10.0.0.2:7000")
		wantOpen("during a fetch", false)
		g.Hold("third", "10.0.0.3:7000")
		stop()
		if d := waitTime(g); d != 30*time.Millisecond {
			t.Errorf("a request waits for %v, and the worker stops after 30ms", d)
		}
		wantOpen("after the stop", true)
		if err := <-result; err != nil {
			t.Error(err)
		}
	})
}
