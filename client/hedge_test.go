package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
)

// slowNode returns a node that responds with the status code after d, and responds to probes
// immediately. If the request is canceled first, the node stores its name in canceled.
func slowNode(d time.Duration, code int, node string, canceled *sync.Map) func(*requestLog) http.HandlerFunc {
	return func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path == "/ping" {
				return
			}
			l.add(node, r)
			_, _ = io.Copy(io.Discard, r.Body)
			select {
			case <-time.After(d):
				w.WriteHeader(code)
				_, _ = io.WriteString(w, node)
			case <-r.Context().Done():
				canceled.Store(node, true)
			}
		}
	}
}

func TestHedgedReads(t *testing.T) {

	const ms = time.Millisecond
	broken := func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") }
	for _, tc := range []struct {
		name string
		// the behaviour of nodes a and b; a nil node refuses connections
		a, b  func(canceled *sync.Map) func(*requestLog) http.HandlerFunc
		seen  string
		value string // the node whose response is used; empty if the read fails
		took  time.Duration
		off   string // the node whose request is canceled
	}{
		{"the first is fast",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(19*ms, 200, "a", canceled)
			},
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc { return slowNode(0, 200, "b", canceled) }, "a", "a", 19 * ms, ""},
		{"the second overtakes",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(time.Hour, 200, "a", canceled)
			},
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc { return slowNode(5*ms, 200, "b", canceled) }, "a b", "b", 25 * ms, "a"},
		{"the first responds after the hedge was sent",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(30*ms, 200, "a", canceled)
			},
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(time.Hour, 200, "b", canceled)
			}, "a b", "a", 30 * ms, "b"},
		{"not found is final",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(time.Hour, 200, "a", canceled)
			},
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc { return slowNode(5*ms, 404, "b", canceled) }, "a b", "", 25 * ms, "a"},
		{"a missed quorum is not final",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(50*ms, 200, "a", canceled)
			},
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc { return slowNode(5*ms, 503, "b", canceled) }, "a b", "a", 50 * ms, ""},
		{"the first connection breaks before the hedge",
			func(*sync.Map) func(*requestLog) http.HandlerFunc { return broken },
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc { return slowNode(5*ms, 200, "b", canceled) }, "a b", "b", 5 * ms, ""},
		{"the second refuses",
			func(canceled *sync.Map) func(*requestLog) http.HandlerFunc {
				return slowNode(50*ms, 200, "a", canceled)
			},
			func(*sync.Map) func(*requestLog) http.HandlerFunc { return nil }, "a", "a", 50 * ms, ""},
	} {
		var canceled sync.Map
		withCluster(t, client.Config{HedgeAfter: 20 * ms, Retries: 1}, nodes{"a": tc.a(&canceled), "b": tc.b(&canceled)}, func(t *testing.T, c *client.Client, l *requestLog) {
			start := time.Now()
			obj, err := c.Get(t.Context(), key, client.GetOptions{})
			var value string
			if err == nil {
				value = string(obj.Values[0].Body)
			}
			took := time.Since(start)
			time.Sleep(time.Millisecond)
			seen, _ := l.drain()
			if seen != tc.seen || value != tc.value || took != tc.took {
				t.Errorf("%s: seen by %q, got %q after %v (%v)", tc.name, seen, value, took, err)
			}
			if _, ok := canceled.Load(tc.off); ok != (tc.off != "") {
				t.Errorf("%s: the request to %q was canceled: %t", tc.name, tc.off, ok)
			}
		})
	}
}

// If both hedged requests fail, the read moves to a third endpoint. Without one, the node's 503
// takes precedence over a broken connection.
func TestHedgedReadFailsOver(t *testing.T) {
	const ms = time.Millisecond
	var canceled sync.Map
	slowlyBroken := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			l.add("a", r)
			<-time.After(50 * ms)
			panic(http.ErrAbortHandler)
		}
	}
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(50*ms, 503, "a", &canceled), "b": slowNode(5*ms, 503, "b", &canceled), "c": slowNode(0, 200, "c", &canceled)}
	withCluster(t, client.Config{HedgeAfter: 20 * ms}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		if _, err := c.Get(t.Context(), key, client.GetOptions{}); err != nil {
			t.Error(err)
		}
		if seen, _ := l.drain(); seen != "a b c" {
			t.Errorf("seen by %s", seen)
		}
	})
	delete(nodes, "c")
	nodes["a"] = slowlyBroken
	withCluster(t, client.Config{HedgeAfter: 20 * ms}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		_, err := c.Get(t.Context(), key, client.GetOptions{})
		if _, ok := errors.AsType[*client.QuorumError](err); !ok {
			t.Error(err)
		}
		if seen, _ := l.drain(); seen != "a b" || c.Health()[0].Failures != 1 {
			t.Errorf("seen by %s, health %+v", seen, c.Health())
		}
	})
}

// Only reads are hedged, and only to a healthy endpoint.
func TestOnlyReadsAreHedgedToHealthyEndpoints(t *testing.T) {
	var canceled sync.Map
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(time.Second, 204, "a", &canceled), "b": slowNode(time.Second, 204, "b", &canceled)}
	cfg := client.Config{HedgeAfter: time.Millisecond}
	withCluster(t, cfg, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		_, _ = c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		_, _ = c.Delete(t.Context(), key, client.DeleteOptions{Context: "c"})
		_ = c.SetProperties(t.Context(), client.Bucket{Name: "b"}, nil)
		if seen, _ := l.drain(); len(strings.Fields(seen)) != 3 {
			t.Errorf("seen by %s", seen)
		}
	})
	nodes["b"] = nil
	withCluster(t, cfg, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		for range 3 { // these reads find that b refuses connections
			_, _ = c.Get(t.Context(), key, client.GetOptions{})
		}
		start := time.Now()
		_, err := c.Get(t.Context(), key, client.GetOptions{})
		if h := c.Health(); err != nil || time.Since(start) != time.Second || h[1].RestsUntil.IsZero() {
			t.Errorf("%v after %v, health %+v", err, time.Since(start), h)
		}
	})
	withCluster(t, cfg, map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(time.Second, 200, "a", &canceled)}, func(t *testing.T, c *client.Client, _ *requestLog) {
		if _, err := c.Get(t.Context(), key, client.GetOptions{}); err != nil {
			t.Errorf("one endpoint: %v", err)
		}
	})
}

func TestHedgedReadsEndWithTheirContext(t *testing.T) {
	var canceled sync.Map
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(time.Hour, 200, "a", &canceled), "b": slowNode(time.Hour, 200, "b", &canceled)}
	withCluster(t, client.Config{HedgeAfter: time.Millisecond}, nodes, func(t *testing.T, c *client.Client, _ *requestLog) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		start := time.Now()
		_, err := c.Get(ctx, key, client.GetOptions{})
		if !errors.Is(err, context.DeadlineExceeded) || time.Since(start) != time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		for _, h := range c.Health() {
			if h.Failures != 0 {
				t.Errorf("an endpoint is blamed for the caller's deadline: %+v", h)
			}
		}
	})
}

// An endpoint that is repeatedly overtaken enters a cooldown. Otherwise, every second read would
// pay the hedging delay.
func TestOvertakenEndpointEntersCooldown(t *testing.T) {
	var canceled sync.Map
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(time.Hour, 200, "a", &canceled), "b": slowNode(0, 200, "b", &canceled)}
	withCluster(t, client.Config{HedgeAfter: 10 * time.Millisecond, Cooldown: time.Minute}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		for range 30 {
			if _, err := c.Get(t.Context(), key, client.GetOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		seen, _ := l.drain()
		if n := strings.Count(seen, "a"); n != 3 {
			t.Errorf("a received %d requests: %s", n, seen)
		}
	})
}

// When a cooldown ends, probes test the endpoint, and calls use other endpoints.
func TestProbesTestEndpointAfterCooldown(t *testing.T) {
	var canceled sync.Map
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": slowNode(time.Hour, 204, "a", &canceled), "b": slowNode(0, 204, "b", &canceled)}
	withCluster(t, client.Config{Timeout: time.Second, Cooldown: 10 * time.Second}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		put := func() { _, _ = c.Put(t.Context(), key, client.Value{}, client.PutOptions{}) }
		put() // a hangs, and b stores the value
		if h := c.Health(); h[0].Failures != 1 || h[0].URL != "http://a:1" || time.Until(h[0].RestsUntil) != 10*time.Second || h[1].Failures != 0 {
			t.Errorf("health %+v", h)
		}
		time.Sleep(11 * time.Second)
		l.drain()
		var wg sync.WaitGroup
		for range 10 {
			wg.Go(put)
		}
		wg.Wait()
		if seen, _ := l.drain(); strings.Count(seen, "a") != 0 || strings.Count(seen, "b") != 10 {
			t.Errorf("seen by %s", seen)
		}
		time.Sleep(2 * time.Second)
		if h := c.Health()[0]; !h.RestsUntil.IsZero() {
			t.Errorf("a has passed its probes, but its health is %+v", h)
		}
	})
}

// A node that is starting or stopping responds quickly, but will reject requests for a while.
func TestNotReadyNodeEntersCooldown(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{
		"a": statusNode(503, "this node is not ready: it has not joined a cluster yet; wait until /readyz returns 200\n")("a"), "b": statusNode(204, "")("b"),
	}
	withCluster(t, client.Config{}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		for range 5 {
			if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
				t.Fatal(err)
			}
		}
		if seen, _ := l.drain(); seen != "a b b b b b" {
			t.Errorf("seen by %s", seen)
		}
	})
}
