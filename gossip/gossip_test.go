package gossip

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/hostaddr"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/ring"
)

// mapStore is an in-memory Store. Like a disk, it outlives the nodes that use it.
type mapStore struct {
	mu   sync.Mutex
	docs map[string][]byte
}

func newStore() *mapStore { return &mapStore{docs: map[string][]byte{}} }

func (s *mapStore) Save(name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.docs[name] = slices.Clone(data)
	return nil
}

func (s *mapStore) Load(name string) ([]byte, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	data, ok := s.docs[name]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return slices.Clone(data), nil
}

// setDocument is a grow-only set of words, encoded with spaces between them.
type setDocument struct {
	mu    sync.Mutex
	words []string // sorted
}

func (d *setDocument) Encode() ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return []byte(strings.Join(d.words, " ")), nil
}

func (d *setDocument) Digest() uint64 {
	h := fnv.New64a()
	b, _ := d.Encode()
	h.Write(b)
	return h.Sum64()
}

func (d *setDocument) Merge(b []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.words = slices.Compact(slices.Sorted(slices.Values(append(d.words, strings.Fields(string(b))...))))
	return nil
}

func (d *setDocument) has(word string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Contains(d.words, word)
}

// testCluster is a set of nodes that share one ring and one network.
type testCluster struct {
	t       testing.TB
	uuid    string
	network func(host string) transport.Network
	roster  []ring.Member
	nodes   []*testNode
	disks   []*mapStore
	words   []*setDocument
	seeds   []string // used by all members that are started afterwards
	lookup  hostaddr.Lookup
}

// testNode is a running node. Its store and document belong to the testCluster, so that they
// survive a restart.
type testNode struct {
	*Gossip
	wire        *transport.Transport
	storageDown atomic.Bool
	hangs       atomic.Bool // makes every call hang until its deadline
	hanging     atomic.Int64
	changes     atomic.Int64
	served      [256]atomic.Int64 // requests served, by kind
	conflicts   chan string
}

// newCluster returns a cluster of n members with the addresses 10.0.prefix.i:7000. It starts none
// of them.
func newCluster(t testing.TB, network func(host string) transport.Network, prefix, n int) *testCluster {
	c := &testCluster{t: t, uuid: fmt.Sprintf("cluster-%d", prefix), network: network}
	for i := range n {
		c.roster = append(c.roster, ring.Member{
			UUID: fmt.Sprintf("uuid-%d-%d", prefix, i), Name: fmt.Sprintf("n%d", i),
			HTTP: fmt.Sprintf("10.0.%d.%d:8080", prefix, i+1), Peer: fmt.Sprintf("10.0.%d.%d:7000", prefix, i+1),
			Weight: 1, Status: ring.StatusMember,
		})
		c.nodes = append(c.nodes, nil)
		c.disks = append(c.disks, newStore())
		c.words = append(c.words, &setDocument{})
	}
	return c
}

func newMemnetCluster(t testing.TB, n *memnet.Net, prefix, nodes int) *testCluster {
	return newCluster(t, func(host string) transport.Network { return n.Host(host) }, prefix, nodes)
}

// startAt starts member i at addr, even if another node with its UUID is running.
func (c *testCluster) startAt(i int, addr string) *testNode {
	c.t.Helper()
	m := &testNode{conflicts: make(chan string, 100)}
	host, _, err := net.SplitHostPort(addr)
	if err != nil {
		c.t.Fatal(err)
	}
	m.wire, err = transport.New(transport.Config{
		Network: c.network(host), Listen: addr, Node: c.roster[i].UUID, Cluster: c.uuid,
		Open: func(k transport.Kind) bool { return cluster.Kind(k) == cluster.KindHello }, Handler: m.handleRequest,
	})
	if err != nil {
		c.t.Fatal(err)
	}
	addr = m.wire.Addr().String() // with the actual port
	m.Gossip, err = New(Config{
		Self:    cluster.Node{UUID: c.roster[i].UUID, Name: c.roster[i].Name, HTTP: c.roster[i].HTTP, Peer: addr},
		Cluster: c.uuid, Roster: c.roster, RingVersion: func() uint64 { return 1 },
		Seeds: c.seeds, Lookup: c.lookup, Wire: m.wire.Gossip(), Store: c.disks[i], Call: m.callAddr,
		Documents:   map[string]Document{"words": c.words[i]},
		StorageDown: m.storageDown.Load, Changed: func() { m.changes.Add(1) }, Conflict: func(addr string) { m.conflicts <- addr },
	})
	if err != nil {
		c.t.Fatal(err)
	}
	m.wire.Start()
	if err := m.Start(); err != nil {
		c.t.Fatal(err)
	}
	return m
}

func (c *testCluster) start(i int) { c.nodes[i] = c.startAt(i, c.roster[i].Peer) }

func (c *testCluster) startAll() {
	for i := range c.nodes {
		c.start(i)
	}
}

func (m *testNode) stop(t testing.TB) {
	t.Helper()
	for range 2 { // Close may be called twice
		if err := m.Gossip.Close(); err != nil {
			t.Error(err)
		}
	}
	if err := m.wire.Close(); err != nil {
		t.Error(err)
	}
}

// kill stops member i without announcing its departure.
func (c *testCluster) kill(i int) {
	c.nodes[i].stop(c.t)
	c.nodes[i] = nil
}

// killAll kills all nodes, and gives memberlist's goroutines time to exit. A synctest bubble stops
// its clock when its function returns, and reports any remaining goroutine as a leak.
func (c *testCluster) killAll() {
	for i, m := range c.nodes {
		if m != nil {
			c.kill(i)
		}
	}
	time.Sleep(20 * time.Second)
}

func (m *testNode) handleRequest(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
	m.served[req.Kind].Add(1)
	data, err := m.Serve(cluster.Kind(req.Kind), req.Payload)
	if err != nil {
		reply(transport.Response{Status: transport.StatusError, Payload: []byte(err.Error())})
		return
	}
	reply(transport.Response{Payload: data})
}

func (m *testNode) callAddr(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return nil, errors.New("a call without a deadline")
	}
	if m.hangs.Load() {
		m.hanging.Add(1)
		<-ctx.Done()
		return nil, ctx.Err()
	}
	type result struct {
		resp transport.Response
		err  error
	}
	done := make(chan result, 1)
	m.wire.Call(addr, transport.Request{Kind: transport.Kind(kind), Timeout: time.Until(deadline), Payload: payload},
		func(resp transport.Response, err error) { done <- result{resp, err} })
	r := <-done
	switch {
	case errors.Is(r.err, transport.ErrDuplicateNode):
		return nil, fmt.Errorf("%w (at %s)", cluster.ErrDuplicate, addr)
	case r.err == nil && r.resp.Status != transport.StatusOK:
		return nil, errors.New(string(r.resp.Payload))
	}
	return r.resp.Payload, r.err
}

// aliveAt returns the members that member i considers alive, as a string of their indices.
func (c *testCluster) aliveAt(i int) string {
	var alive string
	for j, m := range c.roster {
		for _, p := range c.nodes[i].Peers() {
			if p.UUID == m.UUID && p.Alive {
				alive += fmt.Sprint(j)
			}
		}
	}
	return alive
}

// waitForAlive fails the test unless aliveAt equals want on all running nodes within the limit. It
// returns how long that took.
func (c *testCluster) waitForAlive(limit time.Duration, want string) time.Duration {
	c.t.Helper()
	return c.eventually(limit, "see "+want, func(i int) bool { return c.aliveAt(i) == want })
}

// eventually fails the test unless ok is true for all running nodes within the limit. It returns
// how long that took.
func (c *testCluster) eventually(limit time.Duration, what string, ok func(i int) bool) time.Duration {
	c.t.Helper()
	start := time.Now()
	for {
		missing := -1
		for i, m := range c.nodes {
			if m != nil && !ok(i) {
				missing = i
			}
		}
		switch took := time.Since(start); {
		case missing < 0:
			c.t.Logf("all %s after %v", what, took)
			return took
		case took > limit:
			c.t.Fatalf("after %v member %d does not %s; it sees %s alive", limit, missing, what, c.aliveAt(missing))
		}
		time.Sleep(100 * time.Millisecond)
	}
}

// spreadTimeout limits a wait whose speed is not under test. A broadcast goes to random members and can miss one, which then
// learns the news from memberlist's exchange of the full state, every 30 seconds.
const spreadTimeout = 3 * time.Minute

// runWithNetwork runs f in a synctest bubble, with an in-memory network that has a latency of one
// millisecond.
func runWithNetwork(t *testing.T, f func(t *testing.T, n *memnet.Net)) {
	synctest.Test(t, func(t *testing.T) {
		f(t, memnet.New(memnet.Config{Seed: 1, Link: memnet.Link{Delay: time.Millisecond}}))
	})
}

func TestGossipDetectsFailureAndReturn(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		c.kill(1)
		// The limit covers the wait for a probe (one of two peers per second), the direct and
		// indirect probes, and six probe intervals of suspicion.
		c.waitForAlive(15*time.Second, "02")
		if c.nodes[0].changes.Load() < 2 {
			t.Error("Changed was not called")
		}
		c.start(1)
		c.waitForAlive(10*time.Second, "012")
	})
}

func TestGossipLeave(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		if err := c.nodes[2].Leave(2 * time.Second); err != nil {
			t.Error(err)
		}
		left := c.nodes[2]
		c.kill(2)
		c.waitForAlive(2*time.Second, "01")
		if err := left.Leave(time.Second); err != nil {
			t.Errorf("Leave after Close: %v", err)
		}
		c.start(2)
		c.waitForAlive(10*time.Second, "012")
	})
}

// The ring gains a member that memberlist already knows, and then loses a member.
func TestGossipFollowsRosterChanges(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 4)
		defer c.killAll()
		all := c.roster
		c.roster = all[:3]
		for i := range 3 {
			c.start(i)
		}
		c.waitForAlive(5*time.Second, "012")
		c.roster = all
		c.start(3) // The new member has the new ring before the others.
		time.Sleep(5 * time.Second)
		for i := range 3 {
			if got := c.aliveAt(i); got != "012" {
				t.Errorf("member %d sees %s with a ring of three", i, got)
			}
			c.nodes[i].SetRoster(all)
			if got := c.aliveAt(i); got != "0123" {
				t.Errorf("member %d sees %s with the new ring", i, got)
			}
		}
		for _, m := range c.nodes {
			m.SetRoster(all[1:])
		}
		c.waitForAlive(time.Second, "123")
		time.Sleep(time.Minute)
		c.waitForAlive(time.Second, "123")
		c.nodes[1].SetRoster(all)
		c.eventually(10*time.Second, "see all again", func(i int) bool { return i != 1 || c.aliveAt(i) == "0123" })
	})
}

// A member may return at a new address, either before or after the other members have detected its
// failure. No node may mistake it for a duplicate.
func TestGossipMemberChangesAddress(t *testing.T) {
	for _, downtime := range []time.Duration{0, time.Minute} {
		t.Run(downtime.String(), func(t *testing.T) {
			runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
				c := newMemnetCluster(t, n, 0, 3)
				defer c.killAll()
				c.startAll()
				c.waitForAlive(spreadTimeout, "012")
				c.kill(1)
				time.Sleep(downtime)
				const addr = "10.0.0.77:7000"
				c.nodes[1] = c.startAt(1, addr)
				c.eventually(20*time.Second, "see the member at its new address", func(i int) bool {
					p := c.nodes[i].Peers()[1]
					return c.aliveAt(i) == "012" && p.Peer == addr
				})
				time.Sleep(time.Minute)
				c.waitForAlive(0, "012")
				for i, m := range c.nodes {
					if len(m.conflicts) > 0 {
						t.Errorf("member %d reports a duplicate", i)
					}
				}
				// The new address survives a restart of another member while the moved member is
				// down.
				c.kill(1)
				c.kill(0)
				c.start(0)
				if p := c.nodes[0].Peers()[1]; p.Peer != addr {
					t.Errorf("after a restart its address is %s, want %s", p.Peer, addr)
				}
			})
		})
	}
}

func TestGossipDetectsDuplicateUUID(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		duplicate := c.startAt(1, "10.0.0.77:7000")
		defer duplicate.stop(t)
		select {
		case addr := <-duplicate.conflicts:
			if addr != c.roster[1].Peer {
				t.Errorf("the duplicate is reported at %s", addr)
			}
		case <-time.After(time.Minute):
			t.Error("a second process with the same uuid was not detected")
		}
	})
}

// memberlist alone does not recover from a long network partition.
func TestGossipRecoversFromLongPartition(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 5)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "01234")
		left, right := []string{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, []string{"10.0.0.4", "10.0.0.5"}
		n.Partition(left, right)
		c.words[0].Merge([]byte("left"))
		c.words[4].Merge([]byte("right"))
		c.nodes[0].Publish()
		c.nodes[4].Publish()
		time.Sleep(10 * time.Minute)
		for i, want := range []string{"012", "012", "012", "34", "34"} {
			if got := c.aliveAt(i); got != want {
				t.Errorf("during the partition, member %d sees %s, want %s", i, got, want)
			}
		}
		if c.words[0].has("right") || !c.words[1].has("left") {
			t.Error("documents crossed the partition, or did not spread on one side")
		}
		n.HealAll()
		c.waitForAlive(30*time.Second, "01234")
		c.eventually(30*time.Second, "have both changes", func(i int) bool { return c.words[i].has("left") && c.words[i].has("right") })
	})
}

// First all nodes restart at once, so that only the saved state remains. Then one node restarts so
// quickly that the others detect no failure.
func TestGossipRestarts(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 5)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "01234")
		time.Sleep(time.Minute)
		for i := range c.nodes {
			c.kill(i)
		}
		c.startAll()
		c.waitForAlive(spreadTimeout, "01234")
		incarnation := func(i int) uint32 {
			peers := c.nodes[i].Peers()
			return peers[slices.IndexFunc(peers, func(p Peer) bool { return p.UUID == c.nodes[3].cfg.Self.UUID })].Life
		}
		before := incarnation(0)
		c.kill(3)
		c.start(3)
		c.waitForAlive(spreadTimeout, "01234")
		c.eventually(spreadTimeout, "see the new incarnation", func(i int) bool { return i == 3 || before != 0 && incarnation(i) != before })
		time.Sleep(time.Minute)
		c.waitForAlive(0, "01234")
	})
}

// All nodes restart at new addresses, so only the seeds are still correct.
func TestGossipUsesSeedsAfterAllMembersMove(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		for i := range c.nodes {
			c.kill(i)
		}
		c.seeds = []string{"10.0.9.1:7000"}
		for i := range c.nodes {
			c.nodes[i] = c.startAt(i, fmt.Sprintf("10.0.9.%d:7000", i+1))
		}
		c.waitForAlive(30*time.Second, "012")
	})
}

// No member is declared dead when 30% of the packets are lost, because indirect and TCP probes
// compensate.
func TestGossipLossyNetwork(t *testing.T) {
	longtest.Heavy(t)
	synctest.Test(t, func(t *testing.T) {
		n := memnet.New(memnet.Config{Seed: 7, Link: memnet.Link{Delay: 5 * time.Millisecond, Jitter: 50 * time.Millisecond, Drop: 0.3, Duplicate: 0.1}})
		c := newMemnetCluster(t, n, 0, 5)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "01234")
		for range 3 * 60 {
			time.Sleep(time.Second)
			c.waitForAlive(0, "01234")
		}
	})
}

func TestGossipDocumentPushed(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		c.words[0].Merge([]byte("apple"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := len(c.nodes[0].Broadcast(ctx, "words", []byte("apple"))); got != 2 {
			t.Errorf("Broadcast reached %d, want 2", got)
		}
		if !c.words[1].has("apple") || !c.words[2].has("apple") {
			t.Error("the change is not there when Broadcast returns")
		}
		time.Sleep(time.Minute)
		for i, m := range c.nodes {
			// A few unnecessary pulls are allowed while the digests propagate.
			if pulls := m.served[cluster.KindDocument].Load(); pulls > 4 {
				t.Errorf("member %d was asked %d times for a document that all have", i, pulls)
			}
		}
	})
}

// A series of changes on different members is spread by pushes alone, because pulling whole
// documents would cost more with each change. A lost push is still repaired by a pull.
func TestGossipSeriesOfChangesNeedsFewPulls(t *testing.T) {
	longtest.Heavy(t)
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		const changes = 300
		change := func(i int) string {
			word := fmt.Sprintf("w%04d", i)
			c.words[i%3].Merge([]byte(word))
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			c.nodes[i%3].Broadcast(ctx, "words", []byte(word))
			return word
		}
		pulls := func() (sum int64) {
			for _, m := range c.nodes {
				sum += m.served[cluster.KindDocument].Load()
			}
			return sum
		}
		for i := range changes {
			change(i)
			time.Sleep(50 * time.Millisecond)
		}
		if got := pulls(); got > 6 {
			t.Errorf("%d whole documents were sent for %d changes", got, changes)
		}
		n.Cut("10.0.0.1", "10.0.0.3")
		lost := change(3 * changes)
		n.HealAll()
		if c.words[2].has(lost) {
			t.Fatal("the push was not lost")
		}
		for i := range changes {
			change(3*changes + 1 + i)
			time.Sleep(50 * time.Millisecond)
		}
		if !c.words[2].has(lost) {
			t.Error("while changes come, a lost one is never fetched")
		}
		if got := pulls(); got > 30 {
			t.Errorf("%d whole documents were sent for a lost change", got)
		}
	})
}

func TestGossipDocumentPulled(t *testing.T) {
	longtest.Heavy(t)
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		n.Cut("10.0.0.1", "10.0.0.3") // one direction only, and too short for failure detection
		c.words[0].Merge([]byte("apple"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := len(c.nodes[0].Broadcast(ctx, "words", []byte("apple"))); got != 1 {
			t.Errorf("Broadcast reached %d, want 1", got)
		}
		// Member 2 pulls from member 1, because the link from member 0 is still cut.
		c.eventually(10*time.Second, "have the change", func(i int) bool { return c.words[i].has("apple") })
		n.HealAll()
		c.waitForAlive(20*time.Second, "012")
		// After concurrent changes, each member pulls from the other, and then the pulls stop.
		c.words[0].Merge([]byte("pear"))
		c.words[2].Merge([]byte("plum"))
		c.nodes[0].Publish()
		c.nodes[2].Publish()
		c.eventually(15*time.Second, "have both", func(i int) bool { return c.words[i].has("pear") && c.words[i].has("plum") })
		time.Sleep(30 * time.Second)
		var before, after int64
		for _, m := range c.nodes {
			before += m.served[cluster.KindDocument].Load()
		}
		time.Sleep(10 * time.Minute)
		for _, m := range c.nodes {
			after += m.served[cluster.KindDocument].Load()
		}
		if after != before {
			t.Errorf("%d pulls of documents that are the same", after-before)
		}
	})
}

// A document can still be pulled after merges have made it larger than the limit for a single
// change.
func TestGossipLargeDocumentPulled(t *testing.T) {
	longtest.Heavy(t)
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 2)
		defer c.killAll()
		long := strings.Repeat("x", 9<<20)
		c.words[0].Merge([]byte(long))
		c.startAll()
		c.eventually(30*time.Second, "have the document", func(i int) bool { return c.words[i].has(long) })
	})
}

// While a member lags behind, the other members do not repeatedly pull its old document.
func TestGossipDoesNotPullFromLaggingMember(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		c.nodes[2].hangs.Store(true)
		c.words[0].Merge([]byte("apple"))
		c.nodes[0].Publish()
		time.Sleep(5 * time.Minute)
		if c.words[2].has("apple") || !c.words[1].has("apple") {
			t.Fatal("the test does not test what it should")
		}
		if got := c.nodes[2].served[cluster.KindDocument].Load(); got > 4 {
			t.Errorf("it was asked %d times", got)
		}
		c.nodes[2].hangs.Store(false)
		c.eventually(20*time.Second, "have the change", func(i int) bool { return c.words[i].has("apple") })
	})
}

// A pull that hangs must not delay updates of Peers.
func TestGossipPeersDoNotWaitForPulls(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 4)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "0123")
		c.nodes[0].hangs.Store(true)
		c.words[1].Merge([]byte("apple"))
		c.nodes[1].Publish()
		time.Sleep(3 * time.Second)
		if c.nodes[0].hanging.Load() == 0 {
			t.Fatal("no pull was tried")
		}
		c.nodes[1].storageDown.Store(true)
		c.nodes[1].Publish()
		time.Sleep(1500 * time.Millisecond) // shorter than the pull's timeout
		if !c.nodes[0].Peers()[1].StorageDown {
			t.Error("an update of Peers waits for a pull")
		}
	})
}

func TestGossipStorageDown(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		c.nodes[1].storageDown.Store(true)
		c.nodes[1].Publish()
		c.eventually(5*time.Second, "know that the store is down", func(i int) bool {
			p := c.nodes[i].Peers()
			return p[1].StorageDown && !p[0].StorageDown && !p[2].StorageDown
		})
	})
}

// An unrelated Publish captures a short read-only period, which ends before the node polls its
// store.
func TestGossipCorrectsAnOutdatedStorageState(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		c.startAll()
		c.waitForAlive(spreadTimeout, "012")
		c.nodes[1].storageDown.Store(true)
		c.nodes[1].Publish()
		c.eventually(5*time.Second, "know that the store is down", func(i int) bool { return c.nodes[i].Peers()[1].StorageDown })
		c.nodes[1].storageDown.Store(false)
		c.nodes[1].PublishStorage()
		c.eventually(5*time.Second, "know that the store is up", func(i int) bool { return !c.nodes[i].Peers()[1].StorageDown })
	})
}

// Two clusters on one network stay separate, even when a node of one cluster takes over an address
// of the other.
func TestGossipClustersStayApart(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		a, b := newMemnetCluster(t, n, 0, 3), newMemnetCluster(t, n, 1, 3)
		defer b.killAll()
		defer a.killAll()
		a.startAll()
		b.startAll()
		a.waitForAlive(5*time.Second, "012")
		b.waitForAlive(5*time.Second, "012")
		b.words[0].Merge([]byte("b"))
		a.kill(2)
		b.kill(2)
		b.nodes[2] = b.startAt(2, a.roster[2].Peer)
		a.waitForAlive(15*time.Second, "01")
		b.waitForAlive(20*time.Second, "012")
		time.Sleep(2 * time.Minute)
		a.waitForAlive(0, "01")
		b.waitForAlive(0, "012")
		if got := a.nodes[0].lifecycle.list.NumMembers(); got != 2 {
			t.Errorf("memberlist has %d members of a, want 2", got)
		}
		for i, m := range a.nodes {
			if m != nil && (len(m.Peers()) != 3 || a.words[i].has("b")) {
				t.Errorf("member %d of a has heard of b: %v", i, m.Peers())
			}
		}
	})
}

// Peers lists only the ring's members, even if memberlist knows another node of the same cluster.
func TestGossipIgnoresNonMembers(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 3)
		defer c.killAll()
		small := newMemnetCluster(t, n, 0, 2) // the same cluster with an older ring
		defer small.killAll()
		c.start(2)
		small.startAll()
		small.eventually(20*time.Second, "see each other", func(i int) bool { return small.aliveAt(i) == "01" })
		time.Sleep(20 * time.Second)
		if got := small.nodes[0].Peers(); len(got) != 2 {
			t.Errorf("%v are members, want two", got)
		}
	})
}

func TestNewRefusesLongMetadata(t *testing.T) {
	cfg := Config{
		Self:        cluster.Node{UUID: "u", Name: strings.Repeat("n", 64), HTTP: "h:1", Peer: "h:2"},
		RingVersion: func() uint64 { return 1 }, StorageDown: func() bool { return false }, Store: newStore(),
		Documents: map[string]Document{"words": &setDocument{}},
	}
	if _, err := New(cfg); err != nil {
		t.Fatalf("a long name: %v", err)
	}
	cfg.Self.HTTP, cfg.Self.Peer = strings.Repeat("h", 250)+":1", strings.Repeat("p", 250)+":1"
	_, err := New(cfg)
	if err == nil || !strings.Contains(err.Error(), "the node's addresses need") || !strings.Contains(err.Error(), "the limit is 512") {
		t.Errorf("New: %v", err)
	}
}

// NodeMeta must fit for any later digests, ring version and store state, because memberlist panics
// otherwise.
func TestMetadataNeverGrowsTooLong(t *testing.T) {
	for n := 300; n < 520; n++ {
		g, err := New(Config{
			// JSON escapes each of these as six bytes.
			Self:        cluster.Node{UUID: "u", Name: "n", HTTP: strings.Repeat("<", n/6), Peer: "h:2"},
			RingVersion: func() uint64 { return 1<<64 - 1 }, StorageDown: func() bool { return true }, Store: newStore(),
			Documents: map[string]Document{"ring": fullDigest{}, "props": fullDigest{}},
		})
		if err != nil {
			continue
		}
		if got := len((*delegate)(g).NodeMeta(512)); got > 512 {
			t.Fatalf("New took an address of %d that makes metadata of %d bytes", n, got)
		}
	}
}

type fullDigest struct{}

func (fullDigest) Digest() uint64          { return 1<<64 - 1 }
func (fullDigest) Encode() ([]byte, error) { return nil, nil }
func (fullDigest) Merge([]byte) error      { return nil }

func TestStartNeedsReachableAddress(t *testing.T) {
	for _, c := range []struct{ addr, want string }{
		{"0.0.0.0:7000", "that other nodes can reach"},
		{"[::]:7000", "that other nodes can reach"},
		{":7000", "that other nodes can reach"},
		{"10.0.0.1:0", "that other nodes can reach"},
		{"10.0.0.1", "missing port"},
	} {
		g, err := New(Config{
			Self:        cluster.Node{UUID: "u", Peer: c.addr},
			RingVersion: func() uint64 { return 1 }, StorageDown: func() bool { return false }, Store: newStore(),
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := g.Start(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("Start at %s: %v, want %q", c.addr, err, c.want)
		}
		if err := errors.Join(g.Leave(time.Second), g.Close(), g.Close()); err != nil {
			t.Error(err)
		}
		if err := g.Start(); err == nil {
			t.Error("Start after Close")
		}
	}
}

func TestResolve(t *testing.T) {
	for addr, want := range map[string]string{
		"10.0.0.1:7000": "10.0.0.1:7000", "[fd00::1]:7000": "[fd00::1]:7000", "[::ffff:10.0.0.1]:7000": "10.0.0.1:7000",
	} {
		if got, err := Resolve(t.Context(), addr); err != nil || got.String() != want {
			t.Errorf("resolve(%s) = %v, %v; want %s", addr, got, err, want)
		}
	}
}

func TestGossipServe(t *testing.T) {
	words := &setDocument{words: []string{"a"}}
	g := &Gossip{cfg: Config{Documents: map[string]Document{"words": words}}.WithDefaults(), wakePeers: make(chan struct{}, 1)}
	for _, c := range []struct {
		kind          cluster.Kind
		payload, want string // want is the response, or "error: " and part of the error
	}{
		{cluster.KindDocument, "words", "a"},
		{cluster.KindDocument, "nothing", `error: unknown metadata document "nothing"`},
		{cluster.KindDocumentPush, `{"Document":"words","Delta":"Yg=="}`, ""},
		{cluster.KindDocument, "words", "a b"},
		{cluster.KindDocumentPush, `{"Document":"nothing"}`, `error: unknown metadata document "nothing"`},
		{cluster.KindDocumentPush, `?`, "error: malformed metadata change"},
		{cluster.KindDocumentPush, strings.Repeat(" ", maxRequestBytes+1), "error: but the limit is"},
		{cluster.KindHello, "{}", "error: unknown request kind"},
	} {
		got, err := g.Serve(c.kind, []byte(c.payload))
		want, fails := strings.CutPrefix(c.want, "error: ")
		if (err != nil) != fails || err == nil && string(got) != want || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("Serve(%d, %.40q) = %q, %v; want %q", c.kind, c.payload, got, err, c.want)
		}
	}
}

type unreadableStore struct{ Store }

func (unreadableStore) Load(string) ([]byte, error) { return nil, syscall.EIO }

func TestUnreadableRosterFailsTheStart(t *testing.T) {
	_, err := New(Config{
		Self: cluster.Node{UUID: "a", Peer: "10.0.0.1:7000"}, Roster: []ring.Member{{UUID: "a"}},
		RingVersion: func() uint64 { return 1 }, StorageDown: func() bool { return false }, Store: unreadableStore{},
	})
	if !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the read", err)
	}
}

func TestCorruptRosterIsIgnored(t *testing.T) {
	store := newStore()
	store.docs[rosterFile] = []byte("?")
	g, err := New(Config{
		Self: cluster.Node{UUID: "a", Peer: "10.0.0.1:7000"}, Roster: []ring.Member{{UUID: "a"}, {UUID: "b", Peer: "10.0.0.2:7000"}},
		RingVersion: func() uint64 { return 1 }, StorageDown: func() bool { return false }, Store: store,
	})
	if err != nil {
		t.Fatal(err)
	}
	if p := g.Peers()[1]; p.Peer != "10.0.0.2:7000" || p.Alive {
		t.Errorf("got %+v, want what the ring document says", p)
	}
}

func TestGossipSockets(t *testing.T) {
	c := newCluster(t, func(string) transport.Network { return transport.TCP() }, 0, 3)
	for i := range c.nodes {
		// Each node knows only the addresses of the earlier nodes, which learn its address through
		// gossip.
		c.nodes[i] = c.startAt(i, "127.0.0.1:0")
		c.roster = slices.Clone(c.roster)
		c.roster[i].Peer = c.nodes[i].wire.Addr().String()
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	await := func(what string, done func() bool) {
		for !done() {
			if timeutil.Sleep(ctx, 20*time.Millisecond) != nil {
				t.Fatalf("%s; the nodes see %s, %s, %s", what, c.aliveAt(0), c.aliveAt(1), c.aliveAt(2))
			}
		}
	}
	await("a node is not up", func() bool { return c.aliveAt(0) == "012" && c.aliveAt(1) == "012" && c.aliveAt(2) == "012" })
	c.words[0].Merge([]byte("apple"))
	// If the machine stalls, a connection attempt can time out, or a node can count as down for a moment.
	await("no broadcast reached both peers", func() bool { return len(c.nodes[0].Broadcast(ctx, "words", []byte("apple"))) == 2 })
	if !c.words[2].has("apple") {
		t.Error("a peer acknowledged the broadcast without merging it")
	}
	for i := range c.nodes {
		c.kill(i)
	}
}

func FuzzGossipServe(f *testing.F) {
	f.Add(uint8(cluster.KindDocument), []byte("words"))
	f.Add(uint8(cluster.KindDocumentPush), []byte(`{"Document":"words","Delta":"YXBwbGU="}`))
	f.Add(uint8(cluster.KindDocumentPush), []byte(`{"Document":1}`))
	f.Fuzz(func(t *testing.T, kind uint8, payload []byte) {
		words := &setDocument{}
		g := &Gossip{cfg: Config{Documents: map[string]Document{"words": words}}.WithDefaults(), wakePeers: make(chan struct{}, 1)}
		_, err := g.Serve(cluster.Kind(kind), payload)
		if err != nil && len(words.words) > 0 {
			t.Error("a refused change was merged")
		}
	})
}

func FuzzMetadata(f *testing.F) {
	f.Add(metadata{Name: "n", HTTP: "h:1", Peer: "p:1", RingVersion: 1, Digests: map[string]string{"ring": "ff"}}.encode())
	f.Add([]byte(`{"g":{"a":null}}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMetadata(b)
		if err == nil && len(b) > 512 {
			t.Errorf("took %d bytes", len(b))
		}
		if err == nil {
			again, err := decodeMetadata(m.encode())
			if err == nil && string(again.encode()) != string(m.encode()) {
				t.Errorf("%+v became %+v", m, again)
			}
		}
	})
}
