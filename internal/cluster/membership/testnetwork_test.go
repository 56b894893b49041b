package membership

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/ring"
)

// mapStore is an in-memory Store. Like a disk, it outlives the nodes that use it.
type mapStore struct {
	mu      sync.Mutex
	docs    map[string][]byte
	saveErr error             // if set, Save fails with this error
	onSave  func(name string) // if set, called after each save
}

func newStore() *mapStore { return &mapStore{docs: map[string][]byte{}} }

func (s *mapStore) Save(name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.saveErr != nil {
		return s.saveErr
	}
	s.docs[name] = slices.Clone(data)
	if s.onSave != nil {
		s.onSave(name)
	}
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

// testNetwork runs Bootstrappers on a simulated, unreliable network. It must be used inside a
// synctest bubble.
type testNetwork struct {
	t          *testing.T
	rng        *rand.Rand // guarded by mu
	mu         sync.Mutex
	nodes      map[string]*testNode
	background sync.WaitGroup // tracks message deliveries and other goroutines

	drop, duplicate float64       // probabilities per message
	delay           time.Duration // maximum delay; messages may be reordered
	cut             map[[2]string]bool
	ringSaved       chan string              // receives the address of each node that saves a ring
	adopted         map[string]ring.Document // the ring that each node has saved, by UUID

	// afterBootstrap, if set, runs a node once it has a ring. accessCheck is called before a
	// Reconfigurer serves a request.
	afterBootstrap func(ctx context.Context, n *testNode, c *Chain) error
	accessCheck    func(from *testNode, by *Chain, kind cluster.Kind) error
}

// testNode is a simulated machine. Its store survives a crash of its process.
type testNode struct {
	uuid, addr   string
	store        *mapStore
	bootstrapper *Bootstrapper // nil while the node is down
	reconfigurer *Reconfigurer
	incarnation  uint64
	ctx          context.Context // cancelled when the process crashes
	commands     sync.WaitGroup  // tracks the operator's commands that run in the process
	stop         context.CancelFunc
	done         chan struct{}
	doc          ring.Document
	err          error
}

func newTestNetwork(t *testing.T, seed uint64) *testNetwork {
	return &testNetwork{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), nodes: map[string]*testNode{},
		cut: map[[2]string]bool{}, ringSaved: make(chan string, 100), adopted: map[string]ring.Document{},
	}
}

func nodeIdentity(i int) cluster.Node {
	return cluster.Node{UUID: fmt.Sprintf("uuid-%02d", i), Name: fmt.Sprintf("n%d", i), HTTP: fmt.Sprintf("10.0.0.%d:8080", i), Peer: fmt.Sprintf("10.0.0.%d:7000", i), Weight: 1}
}

// config returns the configuration of node i. If expect is greater than 1, the seeds are the first
// three nodes.
func (w *testNetwork) config(n *testNode, i, expect int) BootstrapConfig {
	var seeds []string
	if expect > 1 {
		for j := 1; j <= 3; j++ {
			seeds = append(seeds, nodeIdentity(j).Peer)
		}
	}
	return BootstrapConfig{
		Self: nodeIdentity(i), Incarnation: n.incarnation, Seeds: seeds, Expect: expect, Partitions: 16, N: 3, Tokens: 8, Store: n.store,
		Call: func(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
			return w.call(ctx, n, addr, kind, payload)
		},
		Lookup: lookupNothing,
	}
}

// lookupNothing is a resolver that knows no names.
func lookupNothing(_ context.Context, host string) ([]netip.Addr, error) {
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// start starts a new process for node i, on the node's existing store if it has one.
func (w *testNetwork) start(i, expect int) *testNode {
	w.mu.Lock()
	self := nodeIdentity(i)
	n := w.nodes[self.Peer]
	if n == nil {
		n = &testNode{uuid: self.UUID, addr: self.Peer, store: newStore()}
		n.store.onSave = func(name string) {
			if name == RingFile {
				w.ringSaved <- n.addr
			}
		}
		w.nodes[self.Peer] = n
	}
	n.incarnation = w.rng.Uint64()
	w.mu.Unlock()
	return w.run(n, w.config(n, i, expect))
}

func (w *testNetwork) run(n *testNode, cfg BootstrapConfig) *testNode {
	f, err := NewBootstrapper(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	w.mu.Lock()
	defer w.mu.Unlock()
	n.bootstrapper, n.reconfigurer, n.stop, n.done, n.doc, n.err = f, nil, stop, make(chan struct{}), ring.Document{}, nil
	n.ctx = ctx
	go func(done chan struct{}) {
		defer close(done)
		doc, err := f.Run(ctx)
		if err == nil && w.afterBootstrap != nil {
			err = w.afterBootstrap(ctx, n, f.Chain())
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if n.bootstrapper == f {
			n.doc, n.err = doc, err
		}
	}(n.done)
	return n
}

// crash stops a node's process, and waits for its commands to end. Its requests in flight are
// still delivered.
func (w *testNetwork) crash(n *testNode) {
	w.mu.Lock()
	n.bootstrapper = nil
	n.stop()
	done := n.done
	w.mu.Unlock()
	<-done
	n.commands.Wait()
}

func (w *testNetwork) close() {
	for _, n := range w.nodes { // No other goroutine modifies the map at this point.
		if n.bootstrapper != nil {
			w.crash(n)
		}
	}
	w.background.Wait()
}

// drawFaults decides at random whether a message is lost or duplicated, and the delay of each copy.
func (w *testNetwork) drawFaults(from, to string) (lost, twice bool, after, again time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	late := func() time.Duration { return time.Duration(w.rng.Int64N(int64(w.delay) + 1)) }
	return w.cut[[2]string{from, to}] || w.rng.Float64() < w.drop, w.rng.Float64() < w.duplicate, late(), late()
}

// call delivers a request and its response. The request is still delivered if the caller times out
// first.
func (w *testNetwork) call(ctx context.Context, from *testNode, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
	if addr == from.addr {
		return nil, cluster.ErrSelf
	}
	type result struct {
		data []byte
		err  error
	}
	responses := make(chan result, 2)
	deliver := func(after time.Duration) {
		time.Sleep(after)
		w.mu.Lock()
		to := w.nodes[addr]
		var f *Bootstrapper
		if to != nil {
			f = to.bootstrapper
		}
		w.mu.Unlock()
		if f == nil {
			return
		}
		data, err := w.serve(from, to, f, kind, slices.Clone(payload))
		lost, _, back, _ := w.drawFaults(addr, from.addr)
		time.Sleep(back)
		w.mu.Lock()
		alive := to.bootstrapper == f // The response of a process that has crashed meanwhile is lost.
		w.mu.Unlock()
		if alive && !lost {
			responses <- result{data, err}
		}
	}
	lost, twice, after, again := w.drawFaults(from.addr, addr)
	if !lost {
		w.background.Go(func() { deliver(after) })
	}
	if twice {
		w.background.Go(func() { deliver(again) })
	}
	select {
	case r := <-responses:
		return r.data, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// serve routes a request as a real node does.
func (w *testNetwork) serve(from, to *testNode, f *Bootstrapper, kind cluster.Kind, payload []byte) ([]byte, error) {
	w.mu.Lock()
	c := to.reconfigurer
	w.mu.Unlock()
	switch {
	case w.afterBootstrap == nil || kind == cluster.KindHello || kind == cluster.KindBootstrap:
		return f.Serve(kind, payload)
	case c == nil:
		return nil, errors.New("no ring yet")
	}
	if err := w.accessCheck(from, c.cfg.Chain, kind); err != nil {
		return nil, err
	}
	return c.Serve(from.uuid, kind, payload)
}

// outcome returns the result of the node's process, or zero values if it is still running.
func (w *testNetwork) outcome(n *testNode) (ring.Document, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return n.doc, n.err
}

// checkRingsDisjoint fails the test if any two different saved rings share a member.
func (w *testNetwork) checkRingsDisjoint() {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		data, err := n.store.Load(RingFile)
		if err != nil {
			continue
		}
		doc, err := ring.DecodeDocument(data)
		if err != nil {
			w.t.Fatal(err)
		}
		if old, ok := w.adopted[n.uuid]; ok && old.Hash() != doc.Hash() {
			w.t.Fatalf("%s had ring %s and now has %s", n.uuid, old.Cluster, doc.Cluster)
		}
		w.adopted[n.uuid] = doc
	}
	for a, da := range w.adopted {
		for b, db := range w.adopted {
			if da.Hash() == db.Hash() {
				continue
			}
			for _, m := range da.Members {
				if isMember(&db, m.UUID) {
					w.t.Fatalf("two initial rings have %s: %s of %s and %s of %s", m.UUID, da.Cluster, a, db.Cluster, b)
				}
			}
		}
	}
}

// isolate cuts or restores all links of a node.
func (w *testNetwork) isolate(addr string, nodes int, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := 1; i <= nodes; i++ {
		w.cut[[2]string{addr, nodeIdentity(i).Peer}] = cut
		w.cut[[2]string{nodeIdentity(i).Peer, addr}] = cut
	}
}

// checkBootstrapped fails the test unless there is exactly one ring, which has the expected number
// of members. All its members must have the ring, and all other nodes must have exited with
// ErrNotMember.
func (w *testNetwork) checkBootstrapped(expect int) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	rings := map[string]ring.Document{}
	for _, n := range w.nodes {
		if n.err == nil && n.doc.Version != 0 {
			rings[n.doc.Hash()] = n.doc
		}
	}
	if len(rings) != 1 {
		for _, n := range w.nodes {
			w.t.Logf("%s: ring %.8s err %v, waits for: %s", n.uuid, n.doc.Cluster, n.err, n.bootstrapper.WaitReason())
		}
		w.t.Fatalf("%d rings came out, want 1", len(rings))
	}
	for _, doc := range rings {
		if len(doc.Members) != expect {
			w.t.Fatalf("the ring has %d members, want %d", len(doc.Members), expect)
		}
		for _, n := range w.nodes {
			if in := isMember(&doc, n.uuid); in && n.doc.Hash() != doc.Hash() || !in && !errors.Is(n.err, ErrNotMember) {
				w.t.Errorf("%s (member: %v): has ring %q, err %v", n.uuid, in, n.doc.Cluster, n.err)
			}
		}
	}
}
