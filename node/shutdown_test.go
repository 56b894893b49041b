package node

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/httpserver"
	"cartwheel/quorum"
)

// hangingReplica is a replica that never responds, like one whose disk hangs.
type hangingReplica struct{}

func (hangingReplica) Read(quorum.Read)       {}
func (hangingReplica) Merge(quorum.Merge)     {}
func (hangingReplica) Forward(quorum.Forward) {}

func TestShutdownRespondsToAllRequests(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		n := nodes[0]
		view := *n.View()
		view.Replicas = slices.Clone(view.Replicas)
		for i := range view.Replicas {
			if i != view.Self {
				view.Replicas[i] = hangingReplica{}
			}
		}
		n.view.Store(&view)
		var wg sync.WaitGroup
		var responded atomic.Int32
		for i := range 20 {
			wg.Go(func() {
				method := []string{"GET", "PUT", "DELETE"}[i%3]
				resp, err := n.request(method, "/buckets/b/keys/slow?r=all&w=all&timeout=60000", "v", "Content-Type", "text/plain")
				if err != nil || resp.status != http.StatusServiceUnavailable {
					t.Errorf("a request in flight got %v, %v; want 503", resp, err)
				}
				responded.Add(1)
			})
		}
		// A client that never sends the rest of its request must not delay the shutdown for long.
		half, err := env.net.Host("10.0.9.8").Dial(t.Context(), n.Self().HTTP)
		if err != nil {
			t.Fatal(err)
		}
		defer half.Close()
		if _, err := half.Write([]byte("PUT /buckets/b/keys/k HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\nhalf")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(500 * time.Millisecond)
		if responded.Load() != 0 {
			t.Fatal("the requests do not wait")
		}
		soon, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if n.repair.grace.Wait(soon) == nil {
			t.Error("reaping would not wait for the requests")
		}
		start := time.Now()
		n.stop()
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("the stop took %v", took)
		}
		wg.Wait()
		if _, err := n.request("GET", "/ping", ""); err == nil {
			t.Error("a stopped node still responds")
		}
	})
}

// A client that stops reading normally gets a minute for each part of the response, but a node that
// is shutting down does not wait that long.
//
//test:heavy
func TestStopDoesNotWaitForStalledReaders(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n := env.startCluster(1)[0]
		var lines strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%04d%s","value":"v"}`+"\n", i, strings.Repeat("k", 4000))
		}
		n.want(http.StatusOK, "POST", "/buckets/b/batch", lines.String(), "Content-Type", "application/x-ndjson")
		for _, path := range []string{"/buckets/b/keys?keys=stream", "/buckets/b/keys?keys=true"} {
			conn, err := env.net.Host("10.0.9.8").Dial(t.Context(), n.Self().HTTP)
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: a\r\n\r\n", path); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		start := time.Now()
		n.stop()
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestCloseWaitsForRunningHandlers(t *testing.T) {
	for name, begin := range map[string]func(m *testNode, slow func()){
		"a client's request": func(m *testNode, slow func()) {
			m.http = httpserver.New(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { slow() }), httpserver.Config{Logger: m.log})
			time.AfterFunc(time.Second, func() { m.request("GET", "/", "") })
		},
		"a member's request": func(m *testNode, slow func()) {
			const kind = 250
			rpc.Raw(kind, rpc.NoObjects).Handle(m.endpoints, func(context.Context, string, []byte) ([]byte, error) {
				slow()
				return nil, nil
			})
			m.endpoints.Serve(transport.Peer{}, transport.Request{Kind: kind}, func(transport.Response) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				n, err := New(env.config("n1", 1, 1))
				if err != nil {
					t.Fatal(err)
				}
				var begun, ended atomic.Bool
				begin(&testNode{Node: n, env: env}, func() {
					begun.Store(true)
					time.Sleep(30 * time.Second) // longer than shutdownTimeout
					ended.Store(true)
				})
				ctx, cancel := context.WithCancel(t.Context())
				time.AfterFunc(2*time.Second, cancel)
				if err := n.Run(ctx); err != nil {
					t.Error(err)
				}
				if !begun.Load() || !ended.Load() {
					t.Errorf("handler started: %v, finished: %v", begun.Load(), ended.Load())
				}
			})
		})
	}
}

func TestStopUnderLoad(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		var wg sync.WaitGroup
		var mu sync.Mutex
		var acked []string
		responded := uint64(0)
		for c := range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					key := fmt.Sprintf("%d-%d", c, i)
					resp, err := nodes[0].request("PUT", "/buckets/b/keys/"+key, key, "Content-Type", "text/plain")
					if err != nil {
						// The node has stopped accepting requests. The counts below verify that it
						// did not start this one.
						return
					}
					if resp.status != http.StatusNoContent && resp.status != http.StatusServiceUnavailable {
						t.Errorf("unexpected response %v", resp)
					}
					mu.Lock()
					responded++
					if resp.status == http.StatusNoContent {
						acked = append(acked, key)
					}
					mu.Unlock()
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		nodes[0].stop()
		wg.Wait()
		if len(acked) == 0 {
			t.Error("nothing was acknowledged")
		}
		if begun := nodes[0].Coordinator().Stats().Puts; responded < begun {
			t.Errorf("%d requests were started, but only %d got a response", begun, responded)
		}
		for _, key := range acked {
			nodes[1].get(key, key)
		}
	})
}

func TestCloseTwiceAndRunOnce(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		n, err := New(env.config("n1", 1, 1))
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := n.Close(); err != nil {
				t.Error(err)
			}
		}
		if err := n.Run(t.Context()); err == nil {
			t.Error("a closed node runs")
		}
		m := env.startCluster(1)[0]
		if err := m.Run(t.Context()); err == nil {
			t.Error("a node runs twice")
		}
		m.put("k", "v")
		m.stop()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestFailedStartReleasesEverything(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		good := env.config("n1", 1, 1)
		for what, sabotage := range map[string]func(*Config) (undo func()){
			"http address in use": func(c *Config) func() {
				ln, err := c.Network.Listen(c.HTTP)
				if err != nil {
					t.Fatal(err)
				}
				return func() { ln.Close() }
			},
			"peer address in use": func(c *Config) func() {
				ln, err := c.Network.Listen(c.Peer)
				if err != nil {
					t.Fatal(err)
				}
				return func() { ln.Close() }
			},
			"storage settings": func(c *Config) func() {
				old := c.Storage.MaxSiblings
				c.Storage.MaxSiblings = -1
				return func() { c.Storage.MaxSiblings = old }
			},
			"corrupt properties": func(c *Config) func() {
				file := filepath.Join(c.DataDir, props.SnapshotFile)
				if err := os.WriteFile(file, []byte("?"), 0o600); err != nil {
					t.Fatal(err)
				}
				return func() { os.Remove(file) }
			},
			"corrupt ring": func(c *Config) func() {
				file := filepath.Join(c.DataDir, "ring.json")
				if err := os.WriteFile(file, []byte("?"), 0o600); err != nil {
					t.Fatal(err)
				}
				return func() { os.Remove(file) }
			},
		} {
			n, err := New(good) // creates the data directory
			if err != nil {
				t.Fatalf("before %s: %v", what, err)
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			bad := good
			undo := sabotage(&bad)
			n, err = New(bad)
			if err == nil {
				t.Errorf("%s: the start succeeded", what)
				n.Close()
			}
			undo()
		}
		env.start(good)
	})
}
