package client_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/client"
)

const loadCalls = 2000

// delayFunc returns the extra latency of a request that a node receives when the fault has lasted for elapsed.
type delayFunc func(node string, r *http.Request, elapsed time.Duration) time.Duration

// loadResult counts the requests including probes, the numbered retries, and the calls that took longer than 3 ms and 20 ms.
type loadResult struct{ requests, retries, delayed, stalled atomic.Int64 }

// runLoad sends 200 calls per second to three nodes that respond in 2 ms. The fault begins after one second.
func runLoad(t *testing.T, cfg client.Config, receipt string, delay delayFunc, call func(context.Context, *client.Client) error) *loadResult {
	var result loadResult
	all := nodes{}
	for _, name := range []string{"a", "b", "c"} {
		all[name] = func(*requestLog) http.HandlerFunc {
			faultAt := time.Now().Add(time.Second)
			return func(w http.ResponseWriter, r *http.Request) {
				_, _ = io.Copy(io.Discard, r.Body)
				result.requests.Add(1)
				if r.Header.Get("X-Cartwheel-Attempt") == "2" {
					result.retries.Add(1)
				}
				wait := 2 * time.Millisecond
				if elapsed := time.Since(faultAt); elapsed >= 0 {
					wait += delay(name, r, elapsed)
				}
				select {
				case <-time.After(wait):
				case <-r.Context().Done():
				}
				w.Header().Set("X-Cartwheel-Receipt", receipt)
				w.WriteHeader(http.StatusNoContent)
			}
		}
	}
	withCluster(t, cfg, all, func(t *testing.T, c *client.Client, _ *requestLog) {
		var wg sync.WaitGroup
		for range loadCalls {
			wg.Go(func() {
				start := time.Now()
				if err := call(t.Context(), c); err != nil {
					t.Error(err)
				}
				if time.Since(start) > 3*time.Millisecond {
					result.delayed.Add(1)
				}
				if time.Since(start) > 20*time.Millisecond {
					result.stalled.Add(1)
				}
			})
			time.Sleep(5 * time.Millisecond)
		}
		wg.Wait()
	})
	return &result
}

// withContext makes a put safe for a speculative retry.
var withContext = client.PutOptions{Context: "c"}

func putWith(opts client.PutOptions) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		_, err := c.Put(ctx, key, client.Value{}, opts)
		return err
	}
}

func stutters(node string, _ *http.Request, elapsed time.Duration) time.Duration {
	if node != "a" {
		return 0
	}
	return max(400*time.Millisecond-elapsed%(500*time.Millisecond), 0)
}

func TestSpeculationHidesOneFailingNode(t *testing.T) {
	hangs := func(except string) delayFunc {
		return func(node string, r *http.Request, _ time.Duration) time.Duration {
			if node != "a" || r.URL.Path == except {
				return 0
			}
			return time.Hour
		}
	}
	for name, tc := range map[string]struct {
		delay      delayFunc
		maxDelayed int64
	}{"frozen": {hangs(""), 1}, "stuttering": {stutters, 1}, "slow disk": {hangs("/ping"), 8}} {
		r := runLoad(t, client.Config{}, "n=3", tc.delay, putWith(withContext))
		if delayed := r.delayed.Load(); r.stalled.Load() != 0 || delayed > tc.maxDelayed || r.retries.Load() != delayed {
			t.Errorf("%s: %d calls stalled, %d were delayed, and %d had numbered retries", name, r.stalled.Load(), delayed, r.retries.Load())
		}
	}
}

func TestUnsafeWritesOnlyAvoidASlowNode(t *testing.T) {
	for name, tc := range map[string]struct {
		receipt string
		opts    client.PutOptions
		retries int
	}{
		"no context":      {receipt: "n=3"},
		"last write wins": {receipt: "n=3 lossy=true", opts: withContext},
		"linearizable":    {receipt: "n=3 consistency=linearizable", opts: withContext},
		"zones":           {receipt: "n=3 zones=east:2", opts: withContext},
		"no receipt":      {opts: withContext},
		"conditional":     {receipt: "n=3", opts: client.PutOptions{Context: "c", Conditions: client.Conditions{IfMatch: "x"}}},
		"no retries":      {receipt: "n=3", opts: withContext, retries: -1},
	} {
		r := runLoad(t, client.Config{Retries: tc.retries}, tc.receipt, stutters, putWith(tc.opts))
		if r.retries.Load() != 0 || r.stalled.Load() != 1 {
			t.Errorf("%s: %d calls were retried and %d stalled, want 0 and 1", name, r.retries.Load(), r.stalled.Load())
		}
	}
}

func TestUnsafeWriteLeavesAFrozenNodeAfterTwoSeconds(t *testing.T) {
	frozen := func(node string, _ *http.Request, _ time.Duration) time.Duration {
		if node != "a" {
			return 0
		}
		return time.Hour
	}
	r := runLoad(t, client.Config{}, "n=3 lossy=true", frozen, func(ctx context.Context, c *client.Client) error {
		start := time.Now()
		err := putWith(withContext)(ctx, c)
		if wait := time.Since(start).Round(100 * time.Millisecond); wait != 0 && wait != 2*time.Second {
			t.Errorf("a write has failed over after %v", wait)
		}
		return err
	})
	if n := r.retries.Load(); n != 1 {
		t.Errorf("%d writes were retried, want 1", n)
	}
}

func TestSpeculationKeepsItsBudget(t *testing.T) {
	var count atomic.Int64
	for name, delay := range map[string]delayFunc{
		"overload": func(_ string, _ *http.Request, elapsed time.Duration) time.Duration {
			return 50*time.Millisecond + elapsed/50
		},
		"slow by nature": func(_ string, r *http.Request, _ time.Duration) time.Duration {
			if r.URL.Path != "/ping" && count.Add(1)%20 == 0 {
				return 50 * time.Millisecond
			}
			return 0
		},
	} {
		r := runLoad(t, client.Config{}, "n=3", delay, putWith(withContext))
		// The client starts with a budget for 20 retries and 20 probes.
		if extra := r.requests.Load() - loadCalls; extra > loadCalls/50+40 {
			t.Errorf("%s: %d calls caused %d extra requests", name, loadCalls, extra)
		}
	}
}

// A load balancer has forgotten all idle connections, and resets each of them when it is used.
func TestRetryUsesANewConnection(t *testing.T) {
	for _, size := range []int{1, 32 << 10} { // The larger request uses net/http.
		const idle = 8
		type usedKey struct{}
		var arrived sync.WaitGroup
		arrived.Add(idle)
		srv := httptest.NewUnstartedServer(asNode(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			if r.Context().Value(usedKey{}).(*atomic.Bool).Swap(true) {
				panic(http.ErrAbortHandler)
			}
			if strings.HasSuffix(r.URL.Path, "/fill") {
				arrived.Done()
				arrived.Wait()
			}
			w.WriteHeader(http.StatusNoContent)
		}))
		srv.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
			return context.WithValue(ctx, usedKey{}, new(atomic.Bool))
		}
		srv.Start()
		t.Cleanup(srv.Close)
		c := client.NewForSockets(t, client.Config{Endpoints: []string{srv.URL}, Retries: 1})
		put := func(name string) {
			if _, err := c.Put(t.Context(), client.Key{Bucket: "b", Key: name}, client.Value{Body: make([]byte, size)}, client.PutOptions{}); err != nil {
				t.Errorf("%d bytes: %v", size, err)
			}
		}
		var wg sync.WaitGroup
		for range idle {
			wg.Go(func() { put("fill") })
		}
		wg.Wait()
		put("k")
	}
}

func TestFailoverFromRestartingNodesDoesNotSleep(t *testing.T) {
	all := nodes{
		"a": nil,
		"b": func(l *requestLog) http.HandlerFunc { return abortHandler(l, "b") },
		"c": statusNode(503, "this node is not ready: starting\n")("c"),
		"d": statusNode(204, "")("d"),
	}
	withCluster(t, client.Config{}, all, func(t *testing.T, c *client.Client, _ *requestLog) {
		start := time.Now()
		if err := putWith(withContext)(t.Context(), c); err != nil || time.Since(start) != 0 {
			t.Errorf("the put took %v, with the error %v", time.Since(start), err)
		}
	})
}

func TestRefusedRetriesLeaveAnAbandonedWriteUnknown(t *testing.T) {
	var isFailing atomic.Bool
	numbers := make(chan string, 8)
	node := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if !isFailing.Load() || r.URL.Path == "/ping" {
				w.Header().Set("X-Cartwheel-Receipt", "n=3")
				w.WriteHeader(http.StatusNoContent)
				return
			}
			if numbers <- r.Header.Get("X-Cartwheel-Attempt"); len(numbers) == 1 {
				<-r.Context().Done()
			}
			setErrorCode(w, "this node is not ready")
			http.Error(w, "this node is not ready: starting", http.StatusServiceUnavailable)
		}
	}
	withCluster(t, client.Config{Retries: 1}, nodes{"a": node, "b": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		put := putWith(withContext)
		for range 16 {
			if err := put(t.Context(), c); err != nil {
				t.Fatal(err)
			}
		}
		isFailing.Store(true)
		err := put(t.Context(), c)
		if !errors.As(err, new(*client.IndeterminateError)) || !strings.Contains(err.Error(), "late") {
			t.Errorf("got %v, want an unknown outcome that names the late attempt", err)
		}
		if len(numbers) != 3 || <-numbers+<-numbers+<-numbers != "123" {
			t.Error("the attempts do not have the numbers 1, 2 and 3")
		}
	})
}
