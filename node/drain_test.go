package node_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// balancer is a round-robin load balancer. It uses the nodes whose last /readyz probe succeeded,
// and never retries a request.
type balancer struct {
	http  *http.Client
	nodes []string
	ready []atomic.Bool
	next  atomic.Uint32
}

func (b *balancer) probeNodes(ctx context.Context) {
	for ctx.Err() == nil {
		for i, n := range b.nodes {
			res, err := b.http.Get("http://" + n + "/readyz")
			if err == nil {
				_, _ = io.Copy(io.Discard, res.Body)
				_ = res.Body.Close()
			}
			b.ready[i].Store(err == nil && res.StatusCode == http.StatusOK)
		}
		time.Sleep(time.Second)
	}
}

func (b *balancer) put(key string) error {
	for range b.nodes {
		i := int(b.next.Add(1)) % len(b.nodes)
		if !b.ready[i].Load() {
			continue
		}
		// Use POST, because http.Transport may retry a PUT by itself.
		res, err := b.http.Post("http://"+b.nodes[i]+"/buckets/b/keys/"+key, "text/plain", strings.NewReader("v"))
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if body, _ := io.ReadAll(res.Body); res.StatusCode > 299 {
			return fmt.Errorf("%s: %d %s", b.nodes[i], res.StatusCode, body)
		}
		return nil
	}
	return fmt.Errorf("no node is ready")
}

// No write fails while the nodes behind a load balancer are restarted one at a time.
func TestRollingRestartBehindBalancer(t *testing.T) {
	longtest.LeaveToCheck(t, "TestDrain checks the drain of a single node")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		host := env.Net.Host("10.0.9.8")
		transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) }}
		defer transport.CloseIdleConnections()
		b := &balancer{http: &http.Client{Transport: transport}, ready: make([]atomic.Bool, len(nodes))}
		for _, n := range nodes {
			b.nodes = append(b.nodes, n.Self().HTTP)
		}
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		defer wg.Wait()
		defer cancel()
		wg.Go(func() { b.probeNodes(ctx) })
		time.Sleep(3 * time.Second)
		var written atomic.Int64
		for w := range 4 {
			wg.Go(func() {
				for i := 0; ctx.Err() == nil; i++ {
					if err := b.put(fmt.Sprintf("k%d-%d", w, i)); err != nil {
						t.Errorf("write %d was refused: %v", i, err)
						return
					}
					written.Add(1)
					time.Sleep(20 * time.Millisecond)
				}
			})
		}
		for i, n := range nodes {
			time.Sleep(3 * time.Second)
			start := time.Now()
			n.Stop()
			if took := time.Since(start); took < httpserver.DefaultDrain || took > httpserver.DefaultDrain+3*time.Second {
				t.Errorf("%s took %v to stop, want a little over %v", n.Config.Name, took, httpserver.DefaultDrain)
			}
			nodes[i] = env.Start(n.Config)
			env.Await("the node to be back", func() bool { return nodetest.AllConnected(nodes) })
		}
		time.Sleep(3 * time.Second)
		if written.Load() < 1000 {
			t.Errorf("only %d writes were made", written.Load())
		}
	})
}

// A draining node fails /readyz but keeps serving, and closes each connection after its response.
// Without a load balancer, a node stops at once.
func TestDrain(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		n := env.StartCluster(1, func(c *node.Config) { c.Drain = 10 * time.Second })[0]
		n.Cancel()
		time.Sleep(9 * time.Second)
		resp := n.Want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		if resp.Body != `{"error":"stopping"}`+"\n" {
			t.Errorf("/readyz returned %q", resp.Body)
		}
		n.Put("k", "v")
		n.Get("k", "v")
		conn, err := env.Net.Host("10.0.9.8").Dial(t.Context(), n.Self().HTTP)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		_, _ = io.WriteString(conn, "GET /livez HTTP/1.1\r\nHost: a\r\n\r\n")
		if raw, err := io.ReadAll(conn); err != nil || !strings.Contains(string(raw), "200 OK\r\n") || !strings.Contains(string(raw), "\r\nConnection: close\r\n") {
			t.Errorf("want a response that closes the connection, got %v, %q", err, raw)
		}
		time.Sleep(2 * time.Second)
		<-n.Exited
		n = env.Start(env.Config("n1", 1, 1))
		env.Await("the node to be back", func() bool { return n.Ready() == nil })
		n.Want(http.StatusOK, "GET", "/readyz", "")
		start := time.Now()
		n.Stop()
		if time.Since(start) > time.Second {
			t.Errorf("without a balancer the stop took %v", time.Since(start))
		}
	})
}

// A leaving member must turn its clients away before the other members reject it. Otherwise the
// outcome of their writes would be unknown.
func TestClientsOfAMemberThatLeaves(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4)
		leaver, written := nodes[3], []string{}
		client := make(chan struct{})
		go func() {
			defer close(client)
			for i := 0; ; i++ {
				key := fmt.Sprint("k", i)
				resp, err := leaver.Request("PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
				switch {
				case err != nil:
					return // The node has exited.
				case resp.Status == http.StatusNoContent:
					written = append(written, key)
				case resp.Body != "the node is shutting down\n":
					t.Errorf("write %d: %v", i, resp)
				}
				time.Sleep(20 * time.Millisecond)
			}
		}()
		time.Sleep(2 * time.Second)
		for range 2 { // Probe like a load balancer.
			leaver.Want(http.StatusOK, "GET", "/readyz", "")
		}
		if err := nodes[0].Reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{leaver.Self().UUID}}); err != nil {
			t.Fatal(err)
		}
		env.Await("the node to start draining", func() bool { return leaver.Drainer().IsDraining() })
		leaver.Want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		for range 40 { // The node keeps serving until the load balancer has noticed.
			leaver.Put("late", "v")
			time.Sleep(100 * time.Millisecond)
		}
		<-client
		env.AwaitSettled(nodes[:3]...)
		for _, key := range written {
			nodes[0].Get(key, "v")
		}
	})
}
