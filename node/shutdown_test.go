package node_test

import (
	"context"
	"fmt"
	"log/slog"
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
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/quorum"
)

// hangingReplica is a replica that never responds, like one whose disk hangs.
type hangingReplica struct{}

func (hangingReplica) Read(quorum.Read)       {}
func (hangingReplica) Merge(quorum.Merge)     {}
func (hangingReplica) Forward(quorum.Forward) {}

func TestShutdownRespondsToAllRequests(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		n := nodes[0]
		view := *n.View()
		view.Replicas = slices.Clone(view.Replicas)
		for i := range view.Replicas {
			if i != view.Self {
				view.Replicas[i] = hangingReplica{}
			}
		}
		n.ViewPointer().Store(&view)
		var wg sync.WaitGroup
		var responded atomic.Int32
		for i := range 20 {
			wg.Go(func() {
				method := []string{"GET", "PUT", "DELETE"}[i%3]
				resp, err := n.Request(method, "/buckets/b/keys/slow?r=all&w=all&timeout=60000", "v", "Content-Type", "text/plain")
				if err != nil || resp.Status != http.StatusServiceUnavailable {
					t.Errorf("a request in flight got %v, %v; want 503", resp, err)
				}
				responded.Add(1)
			})
		}
		// A client that never sends the rest of its request must not delay the shutdown for long.
		half, err := env.Net.Host("10.0.9.8").Dial(t.Context(), n.Self().HTTP)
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
		if n.Grace.Wait(soon) == nil {
			t.Error("reaping would not wait for the requests")
		}
		start := time.Now()
		n.Stop()
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("the stop took %v", took)
		}
		wg.Wait()
		if _, err := n.Request("GET", "/ping", ""); err == nil {
			t.Error("a stopped node still responds")
		}
	})
}

// A client that stops reading normally gets a minute for each part of the response, but a node that
// is shutting down does not wait that long.
func TestStopDoesNotWaitForStalledReaders(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1)[0]
		var lines strings.Builder
		for i := range 1000 {
			fmt.Fprintf(&lines, `{"op":"put","key":"%04d%s","value":"v"}`+"\n", i, strings.Repeat("k", 4000))
		}
		n.Want(http.StatusOK, "POST", "/buckets/b/batch", lines.String(), "Content-Type", "application/x-ndjson")
		for _, path := range []string{"/buckets/b/keys?keys=stream", "/buckets/b/keys?keys=true"} {
			conn, err := env.Net.Host("10.0.9.8").Dial(t.Context(), n.Self().HTTP)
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
		n.Stop()
		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("the stop took %v", took)
		}
	})
}

func TestCloseWaitsForRunningHandlers(t *testing.T) {
	for name, begin := range map[string]func(m *nodetest.Node, slow func()){
		"a client's request": func(m *nodetest.Node, slow func()) {
			m.SetHTTPServer(httpserver.New(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { slow() }), httpserver.Config{Logger: slog.New(slog.DiscardHandler)}))
			time.AfterFunc(time.Second, func() { m.Request("GET", "/", "") })
		},
		"a member's request": func(m *nodetest.Node, slow func()) {
			const kind = 250
			rpc.Raw(kind, rpc.NoObjects).Handle(m.Endpoints(), func(context.Context, string, []byte) ([]byte, error) {
				slow()
				return nil, nil
			})
			m.Endpoints().Serve(transport.Peer{}, transport.Request{Kind: kind}, func(transport.Response) {})
		},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				n, err := node.New(env.Config("n1", 1, 1))
				if err != nil {
					t.Fatal(err)
				}
				var begun, ended atomic.Bool
				begin(&nodetest.Node{Node: n, Env: env}, func() {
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
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		var wg sync.WaitGroup
		var mu sync.Mutex
		var acked []string
		responded := uint64(0)
		for c := range 8 {
			wg.Go(func() {
				for i := 0; ; i++ {
					key := fmt.Sprintf("%d-%d", c, i)
					resp, err := nodes[0].Request("PUT", "/buckets/b/keys/"+key, key, "Content-Type", "text/plain")
					if err != nil {
						// The node has stopped accepting requests. The counts below verify that it
						// did not start this one.
						return
					}
					if resp.Status != http.StatusNoContent && resp.Status != http.StatusServiceUnavailable {
						t.Errorf("unexpected response %v", resp)
					}
					mu.Lock()
					responded++
					if resp.Status == http.StatusNoContent {
						acked = append(acked, key)
					}
					mu.Unlock()
				}
			})
		}
		time.Sleep(100 * time.Millisecond)
		nodes[0].Stop()
		wg.Wait()
		if len(acked) == 0 {
			t.Error("nothing was acknowledged")
		}
		if begun := nodes[0].Coordinator().Stats().Puts; responded < begun {
			t.Errorf("%d requests were started, but only %d got a response", begun, responded)
		}
		for _, key := range acked {
			nodes[1].Get(key, key)
		}
	})
}

func TestCloseTwiceAndRunOnce(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n, err := node.New(env.Config("n1", 1, 1))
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
		m := env.StartCluster(1)[0]
		if err := m.Run(t.Context()); err == nil {
			t.Error("a node runs twice")
		}
		m.Put("k", "v")
		m.Stop()
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestFailedStartReleasesEverything(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		good := env.Config("n1", 1, 1)
		for what, sabotage := range map[string]func(*node.Config) (undo func()){
			"http address in use": func(c *node.Config) func() {
				ln, err := c.Network.Listen(c.HTTP)
				if err != nil {
					t.Fatal(err)
				}
				return func() { ln.Close() }
			},
			"peer address in use": func(c *node.Config) func() {
				ln, err := c.Network.Listen(c.Peer)
				if err != nil {
					t.Fatal(err)
				}
				return func() { ln.Close() }
			},
			"storage settings": func(c *node.Config) func() {
				old := c.Storage.MaxSiblings
				c.Storage.MaxSiblings = -1
				return func() { c.Storage.MaxSiblings = old }
			},
			"corrupt properties": func(c *node.Config) func() {
				file := filepath.Join(c.DataDir, props.SnapshotFile)
				if err := os.WriteFile(file, []byte("?"), 0o600); err != nil {
					t.Fatal(err)
				}
				return func() { os.Remove(file) }
			},
			"corrupt ring": func(c *node.Config) func() {
				file := filepath.Join(c.DataDir, "ring.json")
				if err := os.WriteFile(file, []byte("?"), 0o600); err != nil {
					t.Fatal(err)
				}
				return func() { os.Remove(file) }
			},
		} {
			n, err := node.New(good) // creates the data directory
			if err != nil {
				t.Fatalf("before %s: %v", what, err)
			}
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
			bad := good
			undo := sabotage(&bad)
			n, err = node.New(bad)
			if err == nil {
				t.Errorf("%s: the start succeeded", what)
				n.Close()
			}
			undo()
		}
		env.Start(good)
	})
}
