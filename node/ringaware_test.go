package node_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/client"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

func TestClientHashAgreesWithRing(t *testing.T) {
	for _, partitions := range []int{16, 1 << 16} {
		r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: partitions, N: 1, Tokens: 1,
			Members: []ring.Member{{UUID: "u", Name: "n1", HTTP: "a:1", Peer: "a:2", Weight: 1, Status: ring.StatusMember}}})
		nodetest.Must(t, err)
		var routes client.Routes
		for p := range partitions {
			routes.Owners = append(routes.Owners, []int{p})
		}
		for length := range 300 { // The lengths cover every branch of the hash, and prefixes of two bytes.
			text := strings.Repeat("a\xff\x00é7", 50)[:length]
			for _, k := range []client.Key{{Bucket: "b", Key: text}, {Type: "default", Bucket: text, Key: "k"}, {Type: text, Bucket: "b"}} {
				got, want := routes.AppendCoordinators(nil, k, 1, client.ReadRequest)[0], r.Partition(ring.Key(k).Name())
				if got != int(want) {
					t.Fatalf("%q: the client chooses partition %d of %d, but the ring %d", k, got, partitions, want)
				}
			}
		}
	}
}

// awareClient is a ring-aware client of a test cluster, whose connections a test can watch and divert.
type awareClient struct {
	*client.Client
	env *nodetest.Env

	mu      sync.Mutex
	divert  map[string]string // from the address that is dialed to the address that is reached
	written map[string]string // by the address that was reached
}

type watchedConn struct {
	net.Conn
	c    *awareClient
	addr string
}

func (w watchedConn) Write(b []byte) (int, error) {
	w.c.mu.Lock()
	w.c.written[w.addr] += string(b)
	w.c.mu.Unlock()
	return w.Conn.Write(b)
}

// newAwareClient returns a client on the given host, which is closed when the test ends.
func newAwareClient(env *nodetest.Env, host string, cfg client.Config, divert map[string]string) *awareClient {
	c := &awareClient{env: env, divert: divert, written: map[string]string{}}
	transport := &http.Transport{DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
		c.mu.Lock()
		if to, ok := c.divert[addr]; ok {
			addr = to
		}
		c.mu.Unlock()
		conn, err := env.Net.Host(host).Dial(ctx, addr)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn, c, addr}, nil
	}}
	cfg.RingAware, cfg.HTTPClient = true, &http.Client{Transport: transport}
	var err error
	c.Client, err = client.New(cfg)
	nodetest.Must(env.T, err)
	env.T.Cleanup(func() { c.Close(); transport.CloseIdleConnections() })
	return c
}

// takeWritten returns and forgets everything that the client has sent, by address.
func (c *awareClient) takeWritten() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	written := c.written
	c.written = map[string]string{}
	return written
}

// putAll writes 80 keys, and returns the time that the writes took.
func (c *awareClient) putAll(bucket client.Bucket) time.Duration {
	c.env.T.Helper()
	return c.putAllWith(bucket, client.PutOptions{})
}

func (c *awareClient) putAllWith(bucket client.Bucket, opts client.PutOptions) time.Duration {
	c.env.T.Helper()
	start := time.Now()
	for _, key := range nodetest.NumberedKeys("k", 80) {
		_, err := c.Put(c.env.T.Context(), bucket.Key(key), client.Value{Body: []byte("v")}, opts)
		nodetest.Must(c.env.T, err)
	}
	return time.Since(start)
}

// learn makes the client refresh its routing table if that is due, and learn the bucket's n_val.
func (c *awareClient) learn(bucket client.Bucket) {
	c.env.T.Helper()
	for range 2 {
		_, err := c.Put(c.env.T.Context(), bucket.Key("first"), emptyValue, client.PutOptions{})
		nodetest.Must(c.env.T, err)
		time.Sleep(1100 * time.Millisecond)
	}
}

// forwardedDuring returns the number of writes that the nodes forward while do runs.
func forwardedDuring(nodes []*nodetest.Node, do func()) (n int) {
	for _, m := range nodes {
		n -= int(m.Coordinator().Stats().Forwarded)
	}
	do()
	for _, m := range nodes {
		n += int(m.Coordinator().Stats().Forwarded)
	}
	return n
}

func TestRingAwareClient(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow, and the client has its own tests of routing")
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5)
		env.AwaitInSync(nodes)
		c := newAwareClient(env, "10.0.9.1", client.Config{Endpoints: []string{"10.0.0.1:80"}}, nil)
		checkOwnerHeader(t, nodes)
		checkRequestsReachOwners(t, c, nodes)
		checkUnreachableAddresses(t, env, nodes)
		checkForeignCluster(t, env)
		checkOlderNodes(t, env)
		checkDeadOwner(t, c, nodes)
		checkStaleRing(t, c, nodes)
	})
}

func checkOwnerHeader(t *testing.T, nodes []*nodetest.Node) {
	nodes[0].SetProps(204, "narrow", `{"n_val":1}`)
	nodes[0].Env.AwaitMetadata(nodes)
	for bucket, n := range map[string]int{"b": 3, "narrow": 1} {
		order := nodes[0].Env.InPreferenceOrder(nodes, bucket, "h")
		for i, m := range order {
			want, path := "", "/buckets/"+bucket+"/keys/h"
			if i >= n {
				want = order[0].Self().HTTP
			}
			// This connection is kept open, so the request takes the HTTP fast path.
			fast := fastPathHeader(m.Env, m, path)
			if got := m.Want(404, "GET", path, "").Header.Get("X-Cartwheel-Owner"); got != want || fast.Get("X-Cartwheel-Owner") != want {
				t.Errorf("bucket %s, node %d of the preference list: the owner is %q, and %q on the fast path; want %q",
					bucket, i, got, fast.Get("X-Cartwheel-Owner"), want)
			}
		}
	}
}

// fastPathHeader returns the response header for a GET without "Connection: close", which the HTTP fast path serves.
func fastPathHeader(env *nodetest.Env, m *nodetest.Node, path string) http.Header {
	transport := env.HTTP.Transport.(*http.Transport).Clone()
	transport.DisableKeepAlives = false
	defer transport.CloseIdleConnections()
	resp, err := (&http.Client{Transport: transport}).Get("http://" + m.Self().HTTP + path)
	nodetest.Must(env.T, err)
	nodetest.Must(env.T, resp.Body.Close())
	return resp.Header
}

func checkRequestsReachOwners(t *testing.T, c *awareClient, nodes []*nodetest.Node) {
	for _, bucket := range []client.Bucket{{Name: "b"}, {Name: "narrow"}} {
		c.learn(bucket)
		c.takeWritten()
		if n := forwardedDuring(nodes, func() { c.putAll(bucket) }); n != 0 {
			t.Errorf("the nodes forwarded %d writes to the bucket %v", n, bucket)
		}
		// With only 16 partitions, a node may be the first owner of none.
		if written := c.takeWritten(); bucket.Name != "narrow" && len(written) != len(nodes) {
			t.Errorf("the writes to the bucket %v reached %d nodes", bucket, len(written))
		}
	}
	linearizable := client.Bucket{Type: "consistent", Name: "b"}
	c.learn(linearizable)
	for _, name := range nodetest.NumberedKeys("k", 10) {
		counter, register := client.Key{Type: "default", Bucket: "counted", Key: name}, linearizable.Key(name)
		for key, write := range map[client.Key]func() error{
			counter:  func() error { _, err := c.Increment(t.Context(), counter, 1, client.ApplyOptions{}); return err },
			register: func() error { _, err := c.Put(t.Context(), register, emptyValue, client.PutOptions{}); return err },
		} {
			c.takeWritten()
			nodetest.Must(t, write())
			first := nodes[nodetest.PreferenceIndices(nodes, ring.Key(key))[0]]
			if !strings.Contains(c.takeWritten()[first.Self().HTTP], "/"+name+"?") {
				t.Errorf("the write of %v did not go to its first owner", key)
			}
		}
	}
	bucket, groups := client.Bucket{Name: "b"}, map[string][]client.BatchOp{}
	for _, key := range nodetest.NumberedKeys("batch", 80) {
		to := c.Coordinator(bucket.Key(key))
		groups[to] = append(groups[to], client.BatchOp{Kind: client.BatchPut, Key: key, Value: emptyValue})
	}
	if n := forwardedDuring(nodes, func() {
		for _, ops := range groups {
			_, err := c.BatchDo(t.Context(), bucket, ops, client.BatchOptions{})
			nodetest.Must(t, err)
		}
	}); n != 0 || len(groups) != len(nodes) {
		t.Errorf("the nodes forwarded %d writes of %d batches", n, len(groups))
	}
}

// The client reaches only its endpoint, and its packets to the members are dropped, as behind NAT.
func checkUnreachableAddresses(t *testing.T, env *nodetest.Env, nodes []*nodetest.Node) {
	for _, m := range nodes[1:] {
		env.Net.Cut("10.0.9.2", m.Host())
	}
	c := newAwareClient(env, "10.0.9.2", client.Config{Endpoints: []string{"proxy:80"}, Retries: -1},
		map[string]string{"proxy:80": "10.0.0.1:80", "10.0.0.1:80": "10.0.0.2:80"})
	defer c.Close()
	for _, pause := range []time.Duration{0, 5 * time.Second, 30 * time.Second} {
		time.Sleep(pause)
		if took := c.putAll(client.Bucket{Name: fmt.Sprint("nat", pause)}); took > 500*time.Millisecond {
			t.Errorf("after %v, the writes took %v of simulated time", pause, took)
		}
	}
}

// The address of n2 leads to another cluster from the start, and the address of n3 does so after the client has used n3.
func checkForeignCluster(t *testing.T, env *nodetest.Env) {
	const foreignAddr = "10.0.0.77:80"
	cfg := env.Config("n2", 77, 1)
	cfg.DataDir += "-foreign"
	foreign := env.Start(cfg)
	defer foreign.Stop()
	env.Await("the other cluster", func() bool { return foreign.Ready() == nil })
	c := newAwareClient(env, "10.0.9.3", client.Config{Endpoints: []string{"10.0.0.1:80"}, Retries: -1}, map[string]string{"10.0.0.2:80": foreignAddr})
	defer c.Close()
	bucket := client.Bucket{Name: "private"}
	c.learn(bucket)
	c.putAll(bucket)
	c.mu.Lock()
	c.divert["10.0.0.3:80"] = foreignAddr
	c.mu.Unlock()
	env.Net.Reset("10.0.9.3", "10.0.0.3")
	time.Sleep(10 * time.Millisecond)
	c.putAll(bucket)
	sent := c.takeWritten()[foreignAddr]
	if requests := strings.Count(sent, " HTTP/1.1\r\n"); requests != 2 || strings.Count(sent, "GET /cluster/identity ") != requests {
		t.Errorf("the other cluster should have received two requests for its identity, but received:\n%s", sent)
	}
}

// An older node has no routing table, and the client asks it only once in a while.
func checkOlderNodes(t *testing.T, env *nodetest.Env) {
	listener, err := env.Net.Host("10.0.0.88").Listen("10.0.0.88:80")
	nodetest.Must(t, err)
	older := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Cartwheel-Receipt", "n=3 ring=1")
		w.WriteHeader(map[string]int{"GET": 404, "POST": 204}[r.Method])
	})}
	var serving sync.WaitGroup
	serving.Go(func() { _ = older.Serve(listener) })
	defer serving.Wait()
	defer older.Close()
	c := newAwareClient(env, "10.0.9.4", client.Config{Endpoints: []string{"10.0.0.88:80"}, Retries: -1}, nil)
	defer c.Close()
	c.learn(client.Bucket{Name: "b"})
	c.putAll(client.Bucket{Name: "b"})
	if n := strings.Count(c.takeWritten()["10.0.0.88:80"], "GET /cluster/routes"); n != 1 {
		t.Errorf("the client requested the routing table %d times", n)
	}
}

// n5 first loses its responses, and then stops and returns. No write that is safe to repeat early waits for it, and each write is stored once.
func checkDeadOwner(t *testing.T, c *awareClient, nodes []*nodetest.Node) {
	env, bucket := c.env, client.Bucket{Name: "dead"}
	c.learn(bucket)
	env.Net.Cut("10.0.0.5", "10.0.9.1")
	if took := c.putAllWith(bucket, client.PutOptions{AddSibling: true}); took > time.Second {
		t.Errorf("with an unresponsive owner, the writes took %v of simulated time, want no wait for a timeout", took)
	}
	for _, key := range nodetest.NumberedKeys("k", 80) {
		if obj, err := c.Get(t.Context(), bucket.Key(key), client.GetOptions{Quorum: client.Quorum{R: "all"}, Resolve: client.ResolveSiblings}); err != nil || obj.Siblings {
			t.Errorf("%s: got %+v, %v; want one value", key, obj, err)
		}
	}
	env.Net.HealAll()
	noRetries := newAwareClient(env, "10.0.9.5", client.Config{Endpoints: []string{"10.0.0.1:80"}, Retries: -1}, nil)
	defer noRetries.Close()
	noRetries.learn(bucket)
	nodes[4].Stop()
	time.Sleep(10 * time.Millisecond)
	noRetries.putAll(client.Bucket{Name: "stopped"}) // A refused connection does not use up the only attempt.
	env.Restart(nodes, 4)
	env.Await("n5 to return", func() bool { return nodetest.AllConnected(nodes) })
	time.Sleep(30 * time.Second)
	env.Await("the client to probe n5 and to use it again", func() bool {
		c.learn(bucket)
		c.takeWritten()
		c.putAll(bucket)
		return strings.Contains(c.takeWritten()["10.0.0.5:80"], "POST ")
	})
}

// A node joins right after a refresh, so only the receipts can show the client that its table is stale.
func checkStaleRing(t *testing.T, c *awareClient, nodes []*nodetest.Node) {
	env, bucket := c.env, client.Bucket{Name: "b"}
	time.Sleep(30 * time.Second)
	c.learn(bucket)
	refreshedAt := time.Now()
	nodes = append(slices.Clone(nodes), env.StartJoiner("n6", 6))
	env.AwaitSettled(nodes...)
	c.putAll(bucket)
	c.learn(bucket)
	c.takeWritten()
	forwarded := forwardedDuring(nodes, func() { c.putAll(bucket) })
	if took := time.Since(refreshedAt); took > 27*time.Second {
		t.Fatalf("the join took %v, so a periodic refresh could have updated the table", took)
	}
	if forwarded != 0 || c.takeWritten()["10.0.0.6:80"] == "" {
		t.Errorf("after the join, the nodes forwarded %d writes, or n6 received none", forwarded)
	}
}

// The clients have a table that is only a second old when quorums become local.
func TestOutdatedTableKeepsRequestsInTheirZone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		zones := []string{"east", "east", "west", "west"}
		nodes := env.StartCluster(4, func(c *node.Config) { c.Zone, zones = zones[0], zones[1:] })
		env.AwaitInSync(nodes)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":4}`)
		env.AwaitMetadata(nodes)
		bucket := client.Bucket{Name: "b"}
		var clients []*awareClient
		var keys []client.Key
		for range 2 {
			c := newAwareClient(env, "10.0.9.1", client.Config{Endpoints: []string{nodes[0].Self().HTTP}, Retries: -1}, nil)
			c.learn(bucket)
			names := nodetest.NumberedKeys("new", 100)
			i := slices.IndexFunc(names, func(name string) bool { return c.Coordinator(bucket.Key(name)) == nodes[2].Config.Name })
			if i < 0 {
				t.Fatal("the client routes no key to the other zone")
			}
			clients, keys = append(clients, c), append(keys, bucket.Key(names[i]))
		}
		nodes[2].SetProps(http.StatusNoContent, "b", `{"r":"local_quorum","w":"local_quorum"}`)
		env.AwaitMetadata(nodes)
		env.CutApart(nodes[:2], nodes[2:]) // The clients still reach both zones.
		_, err := clients[0].Put(t.Context(), keys[0], client.Value{Body: []byte("v")}, client.PutOptions{})
		nodetest.Must(t, err)
		nodes[0].Get(keys[0].Key, "v")
		_, err = clients[1].Get(t.Context(), keys[0], client.GetOptions{})
		nodetest.Must(t, err)
	})
}

func TestRoutedHeaderBelowV1(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const path, routed = "/v1/buckets/b/keys/k", "X-Cartwheel-Routed"
		m := env.StartCluster(2, func(c *node.Config) { c.Zone = c.Name })[0]
		m.Want(204, "PUT", path, "v", routed, "true")

		m.SetProps(204, "b", `{"r":"local_quorum","w":"local_quorum"}`)
		if refusal := m.Want(503, "PUT", path, "v", routed, "true"); refusal.Header.Get(routed) == "" {
			t.Errorf("the refusal lacks the header %s", routed)
		}
	})
}
