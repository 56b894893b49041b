package client_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/client"
)

var key = client.Key{Bucket: "b", Key: "k"}

// requestLog records the node and the request id of each request, except for probes.
type requestLog struct {
	mu    sync.Mutex
	nodes []string
	ids   []string
}

func (l *requestLog) add(node string, r *http.Request) {
	if r.URL.Path == "/ping" {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.nodes = append(l.nodes, node)
	l.ids = append(l.ids, r.Header.Get("X-Cartwheel-Request-Id"))
}

// drain returns the recorded node names, separated by spaces, and the request ids. It then clears
// the log.
func (l *requestLog) drain() (nodes string, ids []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	nodes, ids = strings.Join(l.nodes, " "), l.ids
	l.nodes, l.ids = nil, nil
	return nodes, ids
}

// replyHandler logs each request, and responds with the given status and body.
func replyHandler(l *requestLog, node string, status int, body string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		l.add(node, r)
		_, _ = io.Copy(io.Discard, r.Body)
		setErrorCode(w, body)
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// abortHandler logs each request, and drops the connection without a response.
func abortHandler(l *requestLog, node string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		l.add(node, r)
		_, _ = io.Copy(io.Discard, r.Body)
		panic(http.ErrAbortHandler)
	}
}

// hangHandler logs each request, and never responds.
func hangHandler(l *requestLog, node string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		l.add(node, r)
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	}
}

// withCluster runs f in a synctest bubble, with a client whose endpoints are the given fake nodes
// in the order of their names. A nil node refuses connections.
func withCluster(t *testing.T, cfg client.Config, nodes map[string]func(*requestLog) http.HandlerFunc, f func(t *testing.T, c *client.Client, l *requestLog)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		var (
			network pipeNet
			l       requestLog
		)
		for name, h := range nodes {
			cfg.Endpoints = append(cfg.Endpoints, "http://"+name+":1")
			if h != nil {
				defer network.serve(name+":1", h(&l))()
			}
		}
		slices.Sort(cfg.Endpoints)
		var closeIdle func()
		cfg.HTTPClient, closeIdle = network.client()
		defer closeIdle()
		c, err := client.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		f(t, c, &l)
	})
}

// statusNode returns a constructor for named nodes that always respond with the given status and
// body.
func statusNode(code int, body string) func(node string) func(*requestLog) http.HandlerFunc {
	return func(node string) func(*requestLog) http.HandlerFunc {
		return func(l *requestLog) http.HandlerFunc { return replyHandler(l, node, code, body) }
	}
}

func TestRetryPolicy(t *testing.T) {

	ok, busy, unmet, late := statusNode(204, ""), statusNode(503, "overloaded\n"), statusNode(503, "PW-value unsatisfied: 1/2\n"), statusNode(503, "request timed out\n")
	bad, gateway := statusNode(400, "no\n"), statusNode(502, "")
	broken := func(n string) func(*requestLog) http.HandlerFunc {
		return func(l *requestLog) http.HandlerFunc { return abortHandler(l, n) }
	}
	for _, tc := range []struct {
		name    string
		retries int
		nodes   nodes
		seen    string // the nodes that received the put, in order
		want    string // a substring of the error; empty if the put succeeds
	}{
		{"the first endpoint responds", 0, nodes{"a": ok("a"), "b": ok("b")}, "a", ""},
		{"a refused connection fails over", 0, nodes{"a": nil, "b": ok("b")}, "b", ""},
		{"a broken connection fails over", 0, nodes{"a": broken("a"), "b": ok("b")}, "a b", ""},
		{"a gateway's failure counts as a broken connection", 0, nodes{"a": gateway("a"), "b": ok("b")}, "a b", ""},
		{"an overloaded node fails over", 0, nodes{"a": busy("a"), "b": nil, "c": ok("c")}, "a c", ""},
		{"a missed quorum fails over", 0, nodes{"a": unmet("a"), "b": ok("b")}, "a b", ""},
		{"a missed quorum is tried once per endpoint", 0, nodes{"a": unmet("a"), "b": unmet("b")}, "a b", "PW-value"},
		{"a missed quorum is not retried at the only endpoint", 0, nodes{"a": unmet("a")}, "a", "PW-value"},
		{"a 503 takes precedence over a refused connection", 0, nodes{"a": unmet("a"), "b": nil}, "a", "PW-value"},
		{"a timeout is final", 0, nodes{"a": late("a"), "b": ok("b")}, "a", "timed out"},
		{"a 400 is final", 0, nodes{"a": bad("a"), "b": ok("b")}, "a", "400"},
		{"three retries at the only endpoint", 0, nodes{"a": broken("a")}, "a a a a", "may or may not"},
		{"no retries", -1, nodes{"a": broken("a"), "b": ok("b")}, "a", "may or may not"},
		{"an unsent write is not indeterminate", 0, nodes{"a": nil, "b": nil}, "", "no endpoint answered"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			withCluster(t, client.Config{Retries: tc.retries}, tc.nodes, func(t *testing.T, c *client.Client, l *requestLog) {
				_, err := c.Put(t.Context(), key, client.Value{Body: []byte("v")}, client.PutOptions{})
				if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
					t.Errorf("got error %v, want one with %q", err, tc.want)
				}
				seen, ids := l.drain()
				if seen != tc.seen {
					t.Errorf("the put was seen by %q, want %q", seen, tc.seen)
				}
				if slices.Sort(ids); len(slices.Compact(ids)) > 1 {
					t.Errorf("attempts of one put had different request ids: %q", ids)
				}
				if _, ok := errors.AsType[*client.IndeterminateError](err); ok != strings.Contains(tc.want, "may or may not") {
					t.Errorf("indeterminate: %t for %v", ok, err)
				}
			})
		})
	}
}

func TestPutsHaveDifferentRequestIDs(t *testing.T) {
	withCluster(t, client.Config{}, map[string]func(*requestLog) http.HandlerFunc{"a": statusNode(204, "")("a")}, func(t *testing.T, c *client.Client, l *requestLog) {
		for range 3 {
			_, _ = c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
			_, _ = c.Delete(t.Context(), key, client.DeleteOptions{Context: "c"})
		}
		_, ids := l.drain()
		if slices.Sort(ids); len(slices.Compact(ids)) != 6 || len(ids[0]) != 32 {
			t.Errorf("six writes had the ids %q", ids)
		}
	})
}

func TestIndeterminateWriteCanBeRetriedWithSameID(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") }}
	withCluster(t, client.Config{Retries: -1}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		indeterminate, ok := errors.AsType[*client.IndeterminateError](err)
		if !ok || !errors.Is(err, client.ErrUnreachable) {
			t.Fatalf("got %v", err)
		}
		_, _ = c.Put(t.Context(), key, client.Value{}, client.PutOptions{RequestID: indeterminate.RequestID})
		if _, ids := l.drain(); len(ids) != 2 || ids[0] != ids[1] || ids[0] == "" {
			t.Errorf("ids %q", ids)
		}
		if _, err := c.Get(t.Context(), key, client.GetOptions{}); errors.As(err, &indeterminate) || !errors.Is(err, client.ErrUnreachable) {
			t.Errorf("a read is never indeterminate: %v", err)
		}
	})
}

type transportFunc func(*http.Request) (*http.Response, error)

func (f transportFunc) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// Only a failure to connect proves that a write was not stored.
func TestWhichTransportErrorsAreIndeterminate(t *testing.T) {
	reset := errors.New("connection reset by peer")
	for name, tc := range map[string]struct {
		err   error
		doubt bool
	}{
		"refused":    {&net.OpError{Op: "dial", Err: errors.New("connection refused")}, false},
		"no name":    {&net.OpError{Op: "dial", Err: &net.DNSError{Err: "no such host"}}, false},
		"read":       {&net.OpError{Op: "read", Err: reset}, true},
		"write":      {&net.OpError{Op: "write", Err: reset}, true},
		"closed":     {io.ErrUnexpectedEOF, true},
		"handshake":  {errors.New("tls: bad certificate"), true},
		"timed out":  {context.DeadlineExceeded, true},
		"sent twice": {errors.Join(&net.OpError{Op: "write", Err: reset}, io.EOF), true},
	} {
		c := newClient(t, client.Config{Retries: -1, HTTPClient: &http.Client{
			Transport: transportFunc(func(*http.Request) (*http.Response, error) { return nil, tc.err }),
		}})
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		if _, indeterminate := errors.AsType[*client.IndeterminateError](err); indeterminate != tc.doubt || !errors.Is(err, tc.err) {
			t.Errorf("%s: indeterminate %t, want %t (%v)", name, indeterminate, tc.doubt, err)
		}
	}
}

// A delete without a context succeeds if its first attempt may have been executed, and the retry
// finds a tombstone.
func TestRetriedDeleteFindsItsOwnTombstone(t *testing.T) {
	tombstone := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			l.add("b", r)
			w.Header().Set("X-Riak-Vclock", "c")
			w.Header().Set("X-Riak-Deleted", "true")
			w.WriteHeader(404)
			_, _ = io.WriteString(w, "not found\n")
		}
	}
	for _, first := range []func(*requestLog) http.HandlerFunc{
		func(l *requestLog) http.HandlerFunc { return abortHandler(l, "a") },
		statusNode(503, "W-value unsatisfied: 1/2\n")("a"),
		nil,
	} {
		withCluster(t, client.Config{}, map[string]func(*requestLog) http.HandlerFunc{"a": first, "b": tombstone}, func(t *testing.T, c *client.Client, l *requestLog) {
			_, err := c.Delete(t.Context(), key, client.DeleteOptions{RequestID: client.NewRequestID()})
			if seen, _ := l.drain(); seen == "a b" && err != nil {
				t.Errorf("after an indeterminate attempt: %v, want success", err)
			} else if seen == "b" && !errors.Is(err, client.ErrNotFound) {
				t.Errorf("after a refused connection: %v, want not found", err)
			}
		})
	}
}

func TestRoundRobinSkipsEndpointInCooldown(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{
		"a": statusNode(204, "")("a"),
		"b": func(l *requestLog) http.HandlerFunc { return abortHandler(l, "b") },
		"c": statusNode(204, "")("c"),
	}
	withCluster(t, client.Config{Cooldown: 10 * time.Second}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		puts := func(n int) string {
			for range n {
				if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
					t.Errorf("put: %v", err)
				}
			}
			nodes, _ := l.drain()
			return nodes
		}
		if got := puts(6); got != "a b c a c a c" {
			t.Errorf("during the cooldown of b: %s", got)
		}
		time.Sleep(9 * time.Second)
		if got := puts(2); strings.Contains(got, "b") {
			t.Errorf("after 9 s b should still be in its cooldown: %s", got)
		}
		time.Sleep(2 * time.Second)
		for range 3 {
			if got := puts(3); strings.Contains(got, "b") {
				t.Errorf("b has passed no probe, but got a call: %s", got)
			}
			time.Sleep(11 * time.Second)
		}
	})
}

// If all endpoints are in their cooldown, the client tries them anyway.
func TestEndpointsInCooldownAreLastResort(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": nil, "b": nil}
	withCluster(t, client.Config{Retries: -1, Cooldown: time.Hour}, nodes, func(t *testing.T, c *client.Client, _ *requestLog) {
		for range 5 {
			if _, err := c.Get(t.Context(), key, client.GetOptions{}); !errors.Is(err, client.ErrUnreachable) {
				t.Fatalf("got %v", err)
			}
		}
	})
}

func TestHangingEndpointTimesOutAndFailsOver(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{
		"a": slowNode(time.Hour, 204, "a", new(sync.Map)), // responds to probes
		"b": statusNode(204, "")("b"),
	}
	withCluster(t, client.Config{Timeout: 4 * time.Second}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
		start := time.Now()
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		seen, ids := l.drain()
		// The first attempt lasts for the timeout plus the grace period of two seconds.
		if took := time.Since(start); err != nil || seen != "a b" || took != 6*time.Second {
			t.Errorf("seen by %q after %v, error %v", seen, took, err)
		}
		if ids[0] != ids[1] {
			t.Errorf("ids differ: %q", ids)
		}
	})
}

func TestBackoffGrowsAndIsBounded(t *testing.T) {
	nodes := map[string]func(*requestLog) http.HandlerFunc{"a": nil}
	withCluster(t, client.Config{Retries: 20}, nodes, func(t *testing.T, c *client.Client, _ *requestLog) {
		start := time.Now()
		_, _ = c.Get(t.Context(), key, client.GetOptions{})
		// The delays double from 50 ms up to 1 s, and jitter shortens each by up to half.
		if took := time.Since(start); took < 8*time.Second || took > 18*time.Second {
			t.Errorf("20 retries took %v", took)
		}
	})
}

func TestContextCancelsCall(t *testing.T) {
	hang := map[string]func(*requestLog) http.HandlerFunc{"a": func(l *requestLog) http.HandlerFunc { return hangHandler(l, "a") }}
	refuse := map[string]func(*requestLog) http.HandlerFunc{"a": nil}
	for name, nodes := range map[string]map[string]func(*requestLog) http.HandlerFunc{"in flight": hang, "between attempts": refuse} {
		withCluster(t, client.Config{Retries: 1000}, nodes, func(t *testing.T, c *client.Client, l *requestLog) {
			ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
			defer cancel()
			start := time.Now()
			_, err := c.Put(ctx, key, client.Value{}, client.PutOptions{})
			_, indeterminate := errors.AsType[*client.IndeterminateError](err)
			if took := time.Since(start); took != 3*time.Second || !errors.Is(err, context.DeadlineExceeded) || indeterminate != (name == "in flight") {
				t.Errorf("%s: %v after %v", name, err, took)
			}
			canceled, cancelNow := context.WithCancel(t.Context())
			cancelNow()
			l.drain()
			_, err = c.Put(canceled, key, client.Value{}, client.PutOptions{})
			if _, indeterminate := errors.AsType[*client.IndeterminateError](err); !errors.Is(err, context.Canceled) || indeterminate {
				t.Errorf("%s: canceled before the start: %v", name, err)
			}
			if seen, _ := l.drain(); seen != "" {
				t.Errorf("%s: a canceled put was sent to %s", name, seen)
			}
		})
	}
}

func TestDeadlineIsSentToServer(t *testing.T) {
	var got string
	node := func(*requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			got = r.URL.Query().Get("timeout")
			w.WriteHeader(204)
		}
	}
	withCluster(t, client.Config{Timeout: 9 * time.Second}, map[string]func(*requestLog) http.HandlerFunc{"a": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		for _, tc := range []struct {
			deadline, option time.Duration
			want             string
		}{
			{0, 0, "9000"}, {2 * time.Second, 0, "2000"}, {0, 500 * time.Millisecond, "500"}, {time.Second, 20 * time.Second, "1000"},
			{0, 20 * time.Second, "20000"}, {0, time.Microsecond, "1"},
		} {
			ctx, cancel := t.Context(), context.CancelFunc(func() {})
			if tc.deadline != 0 {
				ctx, cancel = context.WithTimeout(ctx, tc.deadline)
			}
			_, err := c.Put(ctx, key, client.Value{}, client.PutOptions{Quorum: client.Quorum{Timeout: tc.option}})
			if cancel(); err != nil || got != tc.want {
				t.Errorf("deadline %v, option %v: timeout=%s, want %s (%v)", tc.deadline, tc.option, got, tc.want, err)
			}
		}
	})
}

// Many goroutines make calls, and some of the calls time out. synctest fails the test if a
// goroutine leaks.
func TestConcurrentCallsLeakNoGoroutines(t *testing.T) {
	node := func(l *requestLog) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				<-r.Context().Done()
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(204)
		}
	}
	withCluster(t, client.Config{}, map[string]func(*requestLog) http.HandlerFunc{"a": node, "b": node}, func(t *testing.T, c *client.Client, _ *requestLog) {
		var wg sync.WaitGroup
		for i := range 64 {
			wg.Go(func() {
				for range 5 {
					if _, err := c.Put(t.Context(), client.Key{Bucket: "b", Key: fmt.Sprint(i)}, client.Value{Body: []byte("v")}, client.PutOptions{}); err != nil {
						t.Errorf("put: %v", err)
					}
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
				defer cancel()
				if _, err := c.Get(ctx, key, client.GetOptions{}); !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("get: %v", err)
				}
			})
		}
		wg.Wait()
		c.Close()
		c.Close()
	})
}

func BenchmarkClient(b *testing.B) {
	value := make([]byte, 1024)
	c := serve(b, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-Riak-Vclock", "Y29udGV4dA==")
		w.Header().Set("X-Cartwheel-Receipt", "replicas=2 primaries=2 fallbacks=0 durable=2 n=3 ring=17")
		if r.Method == http.MethodPost {
			_, _ = io.Copy(io.Discard, r.Body)
			w.WriteHeader(204)
			return
		}
		_, _ = w.Write(value)
	})
	b.Run("put/bytes=1024", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := c.Put(b.Context(), key, client.Value{Body: value}, client.PutOptions{}); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("get/bytes=1024", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := c.Get(b.Context(), key, client.GetOptions{}); err != nil {
				b.Fatal(err)
			}
		}
	})
}
