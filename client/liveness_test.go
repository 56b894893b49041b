package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

// unresponsiveNode returns a node that responds neither to requests nor to probes.
func unresponsiveNode(name string) func(*requestLog) http.HandlerFunc {
	return func(l *requestLog) http.HandlerFunc { return hangHandler(l, name) }
}

// healthyNode returns a node that responds successfully to each request of sampleCalls.
func healthyNode(name string) func(*requestLog) http.HandlerFunc {
	return func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			l.add(name, r)
			_, _ = io.Copy(io.Discard, r.Body)
			switch {
			case r.URL.Query().Has("keys"):
				_, _ = io.WriteString(w, `{"keys":[],"count":1}`)
			case strings.HasSuffix(r.URL.Path, "/batch"):
				_, _ = io.WriteString(w, `{"key":"0","status":204}`+"\n")
			case r.URL.Path == "/types":
				_, _ = io.WriteString(w, `{"types":["default"]}`)
			default:
				w.WriteHeader(http.StatusNoContent)
			}
		}
	}
}

// sampleCalls returns one call of each kind, by name.
func sampleCalls(c *client.Client) map[string]func(context.Context) error {
	bucket := client.Bucket{Name: "b"}
	return map[string]func(context.Context) error{
		"put": func(ctx context.Context) error {
			_, err := c.Put(ctx, key, client.Value{}, client.PutOptions{})
			return err
		},
		"get": func(ctx context.Context) error {
			_, err := c.Get(ctx, key, client.GetOptions{})
			return err
		},
		"count": func(ctx context.Context) error {
			_, err := c.Count(ctx, bucket, client.ListOptions{})
			return err
		},
		"page": func(ctx context.Context) error {
			_, err := c.KeysPage(ctx, bucket, client.ListOptions{})
			return err
		},
		"list": func(ctx context.Context) error {
			_, err := collect(c.Keys(ctx, bucket, client.ListOptions{}))
			return err
		},
		"batch": func(ctx context.Context) error {
			_, err := c.BatchDo(ctx, bucket, putOps(1), client.BatchOptions{})
			return err
		},
		"types": func(ctx context.Context) error {
			_, err := c.Types(ctx)
			return err
		},
	}
}

// nodes maps the name of each fake node to the constructor of its handler.
type nodes = map[string]func(*requestLog) http.HandlerFunc

// One of three nodes is unresponsive. That delays the first call by two seconds, and no later call.
func TestUnresponsiveNodeDelaysOnlyFirstCall(t *testing.T) {
	for name := range sampleCalls(nil) {
		withCluster(t, client.Config{}, nodes{"a": unresponsiveNode("a"), "b": healthyNode("b"), "c": healthyNode("c")}, func(t *testing.T, c *client.Client, l *requestLog) {
			call := sampleCalls(c)[name]
			for i := range 100 {
				start := time.Now()
				err := call(t.Context())
				want := time.Duration(0)
				if i == 0 {
					want = 2 * time.Second
				}
				if took := time.Since(start); err != nil || took != want {
					t.Errorf("%s %d: %v after %v, want %v", name, i, err, took, want)
				}
				time.Sleep(time.Second)
			}
			if seen, _ := l.drain(); strings.Count(seen, "a") != 1 {
				t.Errorf("%s: seen by %s", name, seen)
			}
		})
	}
}

// With GiveUpSilent, a call fails after two seconds for each unresponsive endpoint.
func TestGiveUpSilent(t *testing.T) {
	for name := range sampleCalls(nil) {
		for n, all := range map[time.Duration]nodes{1: {"a": unresponsiveNode("a")}, 2: {"a": unresponsiveNode("a"), "b": unresponsiveNode("b")}} {
			withCluster(t, client.Config{GiveUpSilent: true}, all, func(t *testing.T, c *client.Client, _ *requestLog) {
				start := time.Now()
				err := sampleCalls(c)[name](t.Context())
				if took := time.Since(start); !errors.Is(err, client.ErrUnreachable) || took != n*2*time.Second {
					t.Errorf("%s at %d unresponsive endpoints: %v after %v", name, n, err, took)
				}
			})
		}
	}
}

// If the deadline is shorter than the time needed to detect an unresponsive node, only the first
// call fails.
func TestUnresponsiveNodeFailsOneCallWithShortDeadline(t *testing.T) {
	for name := range sampleCalls(nil) {
		withCluster(t, client.Config{}, nodes{"a": unresponsiveNode("a"), "b": healthyNode("b"), "c": healthyNode("c")}, func(t *testing.T, c *client.Client, _ *requestLog) {
			call, failed := sampleCalls(c)[name], 0
			for range 200 {
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				if call(ctx) != nil {
					failed++
				}
				cancel()
				time.Sleep(100 * time.Millisecond)
			}
			if h := c.Health()[0]; failed != 1 || h.Failures == 0 || h.RestsUntil.IsZero() {
				t.Errorf("%s: %d calls failed; health %+v", name, failed, h)
			}
		})
	}
}

// A node that hangs on requests but responds to probes enters a cooldown after three missed
// deadlines.
func TestHangingNodeEntersCooldownAfterMissedDeadlines(t *testing.T) {
	withCluster(t, client.Config{Cooldown: time.Minute}, nodes{"a": slowNode(time.Hour, 204, "a", new(sync.Map)), "b": healthyNode("b")}, func(t *testing.T, c *client.Client, _ *requestLog) {
		failed := 0
		for range 60 {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			if _, err := c.Put(ctx, key, client.Value{}, client.PutOptions{}); err != nil {
				failed++
			}
			cancel()
			time.Sleep(10 * time.Millisecond)
		}
		if failed != 3 {
			t.Errorf("%d calls failed", failed)
		}
	})
}

// Concurrent writers keep their throughput despite an unresponsive node, and each waits for that
// node at most once.
func TestConcurrentWritersAvoidUnresponsiveNode(t *testing.T) {
	withCluster(t, client.Config{}, nodes{"a": unresponsiveNode("a"), "b": healthyNode("b"), "c": healthyNode("c")}, func(t *testing.T, c *client.Client, l *requestLog) {
		var (
			wg        sync.WaitGroup
			start     = time.Now()
			perSecond [10]atomic.Int64
			waited    atomic.Int64
		)
		for range 10 {
			wg.Go(func() {
				for {
					at := time.Now()
					_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
					second := int(time.Since(start).Seconds())
					if second >= len(perSecond) {
						return
					}
					if took := time.Since(at); err != nil || took > 2*time.Second {
						t.Errorf("%v after %v", err, took)
					} else if took > 0 {
						waited.Add(1)
					}
					perSecond[second].Add(1)
					time.Sleep(50 * time.Millisecond)
				}
			})
		}
		wg.Wait()
		for i := range perSecond {
			if n := perSecond[i].Load(); n == 0 || i > 2 && n < 190 {
				t.Errorf("second %d: %d writes", i, n)
			}
		}
		if seen, _ := l.drain(); int64(strings.Count(seen, "a")) != waited.Load() || waited.Load() > 10 {
			t.Errorf("%d writes waited, %d were sent to the unresponsive node", waited.Load(), strings.Count(seen, "a"))
		}
	})
}

// A slow node keeps its requests, because resending them would only add load.
func TestSlowNodeIsNotUnresponsive(t *testing.T) {
	var canceled sync.Map
	withCluster(t, client.Config{}, nodes{"a": slowNode(14*time.Second, 204, "a", &canceled), "b": healthyNode("b")}, func(t *testing.T, c *client.Client, l *requestLog) {
		start := time.Now()
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		if seen, _ := l.drain(); err != nil || seen != "a" || time.Since(start) != 14*time.Second {
			t.Errorf("a slow node: seen by %s, %v after %v", seen, err, time.Since(start))
		}
	})
	// This node is too overloaded to respond to probes, but it keeps responding to requests one at
	// a time.
	overloaded := func(l *requestLog) http.HandlerFunc {
		turn := make(chan struct{}, 1)
		return func(w http.ResponseWriter, r *http.Request) {
			l.add("a", r)
			_, _ = io.Copy(io.Discard, r.Body)
			if r.URL.Path == "/ping" {
				<-r.Context().Done()
				return
			}
			turn <- struct{}{}
			defer func() { <-turn }()
			<-time.After(300 * time.Millisecond)
			w.WriteHeader(http.StatusNoContent)
		}
	}
	withCluster(t, client.Config{}, nodes{"a": overloaded, "b": healthyNode("b")}, func(t *testing.T, c *client.Client, l *requestLog) {
		var wg sync.WaitGroup
		for range 60 { // half of the writes go to each node
			wg.Go(func() {
				if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if seen, _ := l.drain(); len(strings.Fields(seen)) != 60 {
			t.Errorf("60 writes were sent %d times", len(strings.Fields(seen)))
		}
	})
}

// If a node becomes unresponsive in the middle of a batch, the remaining operations move to another
// node.
func TestBatchFailsOverFromUnresponsiveNode(t *testing.T) {
	begins := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/batch") {
				_, _ = io.WriteString(w, `{"key":"0","status":204}`+"\n")
				_ = http.NewResponseController(w).Flush()
			}
			hangHandler(l, "a")(w, r)
		}
	}
	rest := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			l.add("b", r)
			_, _ = io.WriteString(w, `{"key":"1","status":204}`+"\n")
		}
	}
	withCluster(t, client.Config{}, nodes{"a": begins, "b": rest}, func(t *testing.T, c *client.Client, l *requestLog) {
		start := time.Now()
		_, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, putOps(2), client.BatchOptions{})
		if seen, _ := l.drain(); err != nil || seen != "a b" || time.Since(start).Round(time.Second) != 2*time.Second {
			t.Errorf("seen by %s, %v after %v", seen, err, time.Since(start))
		}
	})
}

// A probe detects that a node has recovered, so that no call has to wait for the node.
func TestUnresponsiveNodeRecovers(t *testing.T) {
	var back atomic.Bool
	a := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if back.Load() {
				healthyNode("a")(l)(w, r)
				return
			}
			hangHandler(l, "a")(w, r)
		}
	}
	withCluster(t, client.Config{}, nodes{"a": a, "b": healthyNode("b")}, func(t *testing.T, c *client.Client, l *requestLog) {
		put := func() {
			start := time.Now()
			if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil || time.Since(start) > 2*time.Second {
				t.Errorf("%v after %v", err, time.Since(start))
			}
			time.Sleep(time.Second)
		}
		for range 30 {
			put()
		}
		if seen, _ := l.drain(); strings.Count(seen, "a") != 1 {
			t.Errorf("while a is unresponsive: %s", seen)
		}
		back.Store(true)
		for range 10 {
			put()
		}
		if seen, _ := l.drain(); strings.Count(seen, "a") < 2 || c.Health()[0].Failures != 0 {
			t.Errorf("after a is back: %s, health %+v", seen, c.Health())
		}
	})
}

// If all nodes are unresponsive, the call waits for the last one. A short pause of the whole
// cluster therefore causes no failure.
func TestCallSurvivesPauseOfAllNodes(t *testing.T) {
	pause := func(name string) func(*requestLog) http.HandlerFunc {
		return func(l *requestLog) http.HandlerFunc {
			ends := time.Now().Add(10 * time.Second)
			return func(w http.ResponseWriter, r *http.Request) {
				<-time.After(time.Until(ends))
				healthyNode(name)(l)(w, r)
			}
		}
	}
	withCluster(t, client.Config{}, nodes{"a": pause("a"), "b": pause("b"), "c": pause("c")}, func(t *testing.T, c *client.Client, _ *requestLog) {
		start := time.Now()
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil || time.Since(start) != 10*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// A write that is aborted while it is still connecting is not indeterminate, and its error does not
// claim that the caller canceled it.
func TestAbortedDialIsNotIndeterminate(t *testing.T) {
	withCluster(t, client.Config{}, nodes{"a": healthyNode("a")}, func(t *testing.T, _ *client.Client, _ *requestLog) {
		dropped := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			select { // simulates a firewall that drops packets
			case <-ctx.Done():
			case <-time.After(3 * time.Second):
			}
			return nil, &net.OpError{Op: "dial", Err: errors.New("i/o timeout")}
		}}
		c := newClient(t, client.Config{Endpoints: []string{"a:1", "b:1"}, Retries: 1, HTTPClient: &http.Client{Transport: dropped}})
		start := time.Now()
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		_, indeterminate := errors.AsType[*client.IndeterminateError](err)
		if indeterminate || !errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.Canceled) || time.Since(start) != 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		time.Sleep(3 * time.Second) // the transport is still dialing
	})
}

// Abandoned lists, expired contexts and overtaken hedged reads leak neither goroutines, which
// synctest would detect, nor requests on a node.
func TestAbandonedCallsLeakNothing(t *testing.T) {
	var inFlight atomic.Int64
	node := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			inFlight.Add(1)
			defer inFlight.Add(-1)
			for i := 0; r.URL.Query().Get("keys") == "stream" && r.Context().Err() == nil; i++ {
				if _, err := fmt.Fprintf(w, `{"keys":["k%d"]}`, i); err != nil {
					return
				}
				_ = http.NewResponseController(w).Flush()
				<-time.After(time.Millisecond)
			}
			select {
			case <-r.Context().Done():
			case <-time.After(20 * time.Millisecond):
				w.WriteHeader(http.StatusNoContent)
			}
		}
	}
	withCluster(t, client.Config{HedgeAfter: 5 * time.Millisecond}, nodes{"a": node, "b": node, "c": unresponsiveNode("c")}, func(t *testing.T, c *client.Client, _ *requestLog) {
		for i := range 100 {
			for range c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{}) {
				break
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(i%30)*time.Millisecond)
			_, _ = c.Get(ctx, key, client.GetOptions{})
			cancel()
		}
		start := time.Now()
		c.Close()
		if took := time.Since(start); took != 0 {
			t.Errorf("Close took %v", took)
		}
		time.Sleep(100 * time.Millisecond)
		if n := inFlight.Load(); n != 0 {
			t.Errorf("%d requests are still in flight", n)
		}
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
			t.Errorf("after Close: %v", err)
		}
	})
}

// A custom HTTP client may limit its connections per host. If slow requests occupy all of them, the
// probe uses a separate connection, so the node does not appear unresponsive.
func TestProbeBypassesConnectionLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network pipeNet
		var l requestLog
		cfg := client.Config{Endpoints: []string{"http://a:1", "http://b:1"}}
		for _, node := range []string{"a", "b"} {
			defer network.serve(node+":1", func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/ping" {
					l.add(node, r)
					_, _ = io.Copy(io.Discard, r.Body)
					time.Sleep(5 * time.Second)
				}
				w.WriteHeader(http.StatusNoContent)
			})()
		}
		var closeIdle func()
		cfg.HTTPClient, closeIdle = network.client()
		defer closeIdle()
		cfg.HTTPClient.Transport.(*http.Transport).MaxConnsPerHost = 1
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
			t.Error(err)
		}
		if seen, _ := l.drain(); seen != "a" {
			t.Errorf("the write was sent to %s", seen)
		}
	})
}

// lateBody is a transport that returns its response only after the request was canceled. It counts
// the bodies that are still open.
type lateBody struct{ open atomic.Int32 }

func (l *lateBody) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	if r.URL.Path == "/ping" {
		return nil, r.Context().Err()
	}
	l.open.Add(1)
	return &http.Response{StatusCode: http.StatusOK, Body: l, Request: r}, nil
}

func (l *lateBody) Read([]byte) (int, error) { return 0, io.ErrUnexpectedEOF }
func (l *lateBody) Close() error             { l.open.Add(-1); return nil }

// The client closes a streamed response that arrives just after it has aborted the request.
func TestResponseAfterAbortIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var late lateBody
		c, err := client.New(client.Config{GiveUpSilent: true, HTTPClient: &http.Client{Transport: &late}})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := collect(c.Keys(t.Context(), client.Bucket{Name: "b"}, client.ListOptions{})); !errors.Is(err, client.ErrSilent) {
			t.Error(err)
		}
		if n := late.open.Load(); n != 0 {
			t.Errorf("%d response bodies were left open", n)
		}
	})
}
