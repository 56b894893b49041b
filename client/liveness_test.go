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

func silent(name string) func(*log) http.HandlerFunc {
	return func(l *log) http.HandlerFunc { return hangs(l, name) }
}

// well answers whatever the client may ask for.
func well(name string) func(*log) http.HandlerFunc {
	return func(l *log) http.HandlerFunc {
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

// calls are one of each kind of request.
func calls(c *client.Client) map[string]func(context.Context) error {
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
			_, err := c.BatchDo(ctx, bucket, puts(1), client.BatchOptions{})
			return err
		},
		"types": func(ctx context.Context) error {
			_, err := c.Types(ctx)
			return err
		},
	}
}

type nodes = map[string]func(*log) http.HandlerFunc

// One node of three says nothing. That costs the first call two seconds, and the others nothing.
func TestSilentNodeCostsOneCallTwoSeconds(t *testing.T) {
	for name := range calls(nil) {
		cluster(t, client.Config{}, nodes{"a": silent("a"), "b": well("b"), "c": well("c")}, func(t *testing.T, c *client.Client, l *log) {
			call := calls(c)[name]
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
				time.Sleep(time.Second) // sleep-ok: in the bubble of cluster
			}
			if seen, _ := l.take(); strings.Count(seen, "a") != 1 {
				t.Errorf("%s: seen by %s", name, seen)
			}
		})
	}
}

// People at a terminal do not wait for a minute.
func TestGiveUpSilent(t *testing.T) {
	for name := range calls(nil) {
		for n, all := range map[time.Duration]nodes{1: {"a": silent("a")}, 2: {"a": silent("a"), "b": silent("b")}} {
			cluster(t, client.Config{GiveUpSilent: true}, all, func(t *testing.T, c *client.Client, _ *log) {
				start := time.Now()
				err := calls(c)[name](t.Context())
				if took := time.Since(start); !errors.Is(err, client.ErrUnreachable) || took != n*2*time.Second {
					t.Errorf("%s at %d silent endpoints: %v after %v", name, n, err, took)
				}
			})
		}
	}
}

// With a deadline that is shorter than it takes to know, one call is lost, and no further one.
func TestSilentNodeAndDeadlines(t *testing.T) {
	for name := range calls(nil) {
		cluster(t, client.Config{}, nodes{"a": silent("a"), "b": well("b"), "c": well("c")}, func(t *testing.T, c *client.Client, _ *log) {
			call, failed := calls(c)[name], 0
			for range 200 {
				ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
				if call(ctx) != nil {
					failed++
				}
				cancel()
				time.Sleep(100 * time.Millisecond) // sleep-ok: in the bubble of cluster
			}
			if h := c.Health()[0]; failed != 1 || h.Failures == 0 || h.RestsUntil.IsZero() {
				t.Errorf("%s: %d calls failed; health %+v", name, failed, h)
			}
		})
	}
}

// A node that is stuck, but shows that it lives, loses three deadlines in a row before it is left alone.
func TestStuckNodeAndDeadlines(t *testing.T) {
	cluster(t, client.Config{Cooldown: time.Minute}, nodes{"a": takes(time.Hour, 204, "a", new(sync.Map)), "b": well("b")}, func(t *testing.T, c *client.Client, _ *log) {
		failed := 0
		for range 60 {
			ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
			if _, err := c.Put(ctx, key, client.Value{}, client.PutOptions{}); err != nil {
				failed++
			}
			cancel()
			time.Sleep(10 * time.Millisecond) // sleep-ok: in the bubble of cluster
		}
		if failed != 3 {
			t.Errorf("%d calls failed", failed)
		}
	})
}

// Writers go on beside a silent node: each waits for it once at most.
func TestWritersBesideASilentNode(t *testing.T) {
	cluster(t, client.Config{}, nodes{"a": silent("a"), "b": well("b"), "c": well("c")}, func(t *testing.T, c *client.Client, l *log) {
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
					time.Sleep(50 * time.Millisecond) // sleep-ok: in the bubble of cluster
				}
			})
		}
		wg.Wait()
		for i := range perSecond {
			if n := perSecond[i].Load(); n == 0 || i > 2 && n < 190 {
				t.Errorf("second %d: %d writes", i, n)
			}
		}
		if seen, _ := l.take(); int64(strings.Count(seen, "a")) != waited.Load() || waited.Load() > 10 {
			t.Errorf("%d writes waited, %d were sent to the silent node", waited.Load(), strings.Count(seen, "a"))
		}
	})
}

// A node that is slow, however slow, keeps its requests: sent again, they would only make more work.
func TestSlowNodeIsNotSilent(t *testing.T) {
	var off sync.Map
	cluster(t, client.Config{}, nodes{"a": takes(14*time.Second, 204, "a", &off), "b": well("b")}, func(t *testing.T, c *client.Client, l *log) {
		start := time.Now()
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		if seen, _ := l.take(); err != nil || seen != "a" || time.Since(start) != 14*time.Second {
			t.Errorf("it lives: seen by %s, %v after %v", seen, err, time.Since(start))
		}
	})
	// So crowded that a sign of life takes longer than anyone waits, but it answers one after the other.
	crowded := func(l *log) http.HandlerFunc {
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
	cluster(t, client.Config{}, nodes{"a": crowded, "b": well("b")}, func(t *testing.T, c *client.Client, l *log) {
		var wg sync.WaitGroup
		for range 60 { // half of them begin at each
			wg.Go(func() {
				if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
					t.Error(err)
				}
			})
		}
		wg.Wait()
		if seen, _ := l.take(); len(strings.Fields(seen)) != 60 {
			t.Errorf("60 writes were sent %d times", len(strings.Fields(seen)))
		}
	})
}

// A node that falls silent in the middle of a batch is left too, and the rest is carried out elsewhere.
func TestSilenceWithinABatch(t *testing.T) {
	begins := func(l *log) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/batch") {
				_, _ = io.WriteString(w, `{"key":"0","status":204}`+"\n")
				_ = http.NewResponseController(w).Flush()
			}
			hangs(l, "a")(w, r)
		}
	}
	rest := func(l *log) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			l.add("b", r)
			_, _ = io.WriteString(w, `{"key":"1","status":204}`+"\n")
		}
	}
	cluster(t, client.Config{}, nodes{"a": begins, "b": rest}, func(t *testing.T, c *client.Client, l *log) {
		start := time.Now()
		_, err := c.BatchDo(t.Context(), client.Bucket{Name: "b"}, puts(2), client.BatchOptions{})
		if seen, _ := l.take(); err != nil || seen != "a b" || time.Since(start).Round(time.Second) != 2*time.Second {
			t.Errorf("seen by %s, %v after %v", seen, err, time.Since(start))
		}
	})
}

// Nobody pays for finding out that a node is back.
func TestSilentNodeComesBack(t *testing.T) {
	var back atomic.Bool
	a := func(l *log) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if back.Load() {
				well("a")(l)(w, r)
				return
			}
			hangs(l, "a")(w, r)
		}
	}
	cluster(t, client.Config{}, nodes{"a": a, "b": well("b")}, func(t *testing.T, c *client.Client, l *log) {
		put := func() {
			start := time.Now()
			if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil || time.Since(start) > 2*time.Second {
				t.Errorf("%v after %v", err, time.Since(start))
			}
			time.Sleep(time.Second) // sleep-ok: in the bubble of cluster
		}
		for range 30 {
			put()
		}
		if seen, _ := l.take(); strings.Count(seen, "a") != 1 {
			t.Errorf("while a is silent: %s", seen)
		}
		back.Store(true)
		for range 10 {
			put()
		}
		if seen, _ := l.take(); strings.Count(seen, "a") < 2 || c.Health()[0].Failures != 0 {
			t.Errorf("after a is back: %s, health %+v", seen, c.Health())
		}
	})
}

// When all are silent there is nowhere to go: the last one is waited for, and a short pause of the whole
// cluster fails nothing.
func TestPauseOfAllNodes(t *testing.T) {
	pause := func(name string) func(*log) http.HandlerFunc {
		return func(l *log) http.HandlerFunc {
			ends := time.Now().Add(10 * time.Second)
			return func(w http.ResponseWriter, r *http.Request) {
				<-time.After(time.Until(ends))
				well(name)(l)(w, r)
			}
		}
	}
	cluster(t, client.Config{}, nodes{"a": pause("a"), "b": pause("b"), "c": pause("c")}, func(t *testing.T, c *client.Client, _ *log) {
		start := time.Now()
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil || time.Since(start) != 10*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

// What is left because its connection was never made is not in doubt, and the caller called nothing off.
func TestUnreachableHostLeavesNoDoubt(t *testing.T) {
	cluster(t, client.Config{}, nodes{"a": well("a")}, func(t *testing.T, _ *client.Client, _ *log) {
		dropped := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			select { // a firewall that drops
			case <-ctx.Done():
			case <-time.After(3 * time.Second):
			}
			return nil, &net.OpError{Op: "dial", Err: errors.New("i/o timeout")}
		}}
		c := newClient(t, client.Config{Endpoints: []string{"a:1", "b:1"}, Retries: 1, HTTPClient: &http.Client{Transport: dropped}})
		start := time.Now()
		_, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{})
		_, doubt := errors.AsType[*client.IndeterminateError](err)
		if doubt || !errors.Is(err, client.ErrUnreachable) || errors.Is(err, context.Canceled) || time.Since(start) != 5*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
		time.Sleep(3 * time.Second) // sleep-ok: in the bubble of cluster; the transport goes on dialing
	})
}

// Loops that are left, contexts that end and reads that lose leave nothing behind: the bubble ends only when
// no goroutine is left, and no node has a request then.
func TestNothingIsLeftBehind(t *testing.T) {
	var under atomic.Int64
	node := func(*log) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			under.Add(1)
			defer under.Add(-1)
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
	cluster(t, client.Config{HedgeAfter: 5 * time.Millisecond}, nodes{"a": node, "b": node, "c": silent("c")}, func(t *testing.T, c *client.Client, _ *log) {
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
		time.Sleep(100 * time.Millisecond) // sleep-ok: in the bubble of cluster
		if n := under.Load(); n != 0 {
			t.Errorf("%d requests are still under way", n)
		}
		if _, err := c.Put(t.Context(), key, client.Value{}, client.PutOptions{}); err != nil {
			t.Errorf("after Close: %v", err)
		}
	})
}

// An HTTP client of the caller's may have few connections to a node. When all of them wait for slow answers, the node
// is not silent: it is asked over one of its own.
func TestAllConnectionsWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network pipeNet
		var l log
		cfg := client.Config{Endpoints: []string{"http://a:1", "http://b:1"}}
		for _, node := range []string{"a", "b"} {
			defer network.serve(node+":1", func(w http.ResponseWriter, r *http.Request) {
				if r.URL.Path != "/ping" {
					l.add(node, r)
					_, _ = io.Copy(io.Discard, r.Body)
					time.Sleep(5 * time.Second) // sleep-ok: in a bubble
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
		if seen, _ := l.take(); seen != "a" {
			t.Errorf("the write was sent to %s", seen)
		}
	})
}

// lateBody is a transport whose answer begins when the request was called off.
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

// A list whose answer begins when its endpoint was given up is closed.
func TestAnswerAfterGivingUp(t *testing.T) {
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
			t.Errorf("%d answers were left open", n)
		}
	})
}
