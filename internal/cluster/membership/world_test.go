package membership

// sleep-ok: a world is always inside a bubble.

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

// mapStore is a Store in memory. It outlives the nodes that use it, like a disk.
type mapStore struct {
	mu   sync.Mutex
	docs map[string][]byte
	fail error             // of the next saves
	told func(name string) // of each save, if set
}

func newStore() *mapStore { return &mapStore{docs: map[string][]byte{}} }

func (s *mapStore) Save(name string, data []byte) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fail != nil {
		return s.fail
	}
	s.docs[name] = slices.Clone(data)
	if s.told != nil {
		s.told(name)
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

// world is a network of forming nodes in one bubble, by address.
type world struct {
	t     *testing.T
	rng   *rand.Rand // under mu
	mu    sync.Mutex
	nodes map[string]*formNode
	ends  sync.WaitGroup // of late and duplicated messages

	drop, duplicate float64       // per message
	delay           time.Duration // up to; later messages may overtake
	cut             map[[2]string]bool
	formed          chan string              // addresses of nodes that have just saved a ring
	adopted         map[string]ring.Document // by uuid: every ring that a disk has ever held

	// joined goes on with a node that has its ring, nil if the test ends there. refuses is asked before a Changer is.
	joined  func(ctx context.Context, n *formNode, c *Chain) error
	refuses func(from *formNode, by *Chain, kind cluster.Kind) error
}

// formNode is a machine: its store survives what its process does not.
type formNode struct {
	uuid, addr string
	store      *mapStore
	former     *Former // nil while it is down
	changer    *Changer
	life       uint64
	stop       context.CancelFunc
	done       chan struct{}
	doc        ring.Document
	err        error
}

func newWorld(t *testing.T, seed uint64) *world {
	return &world{
		t: t, rng: rand.New(rand.NewPCG(seed, 1)), nodes: map[string]*formNode{},
		cut: map[[2]string]bool{}, formed: make(chan string, 100), adopted: map[string]ring.Document{},
	}
}

func selfAt(i int) cluster.Node {
	return cluster.Node{UUID: fmt.Sprintf("uuid-%02d", i), Name: fmt.Sprintf("n%d", i), HTTP: fmt.Sprintf("10.0.0.%d:8080", i), Peer: fmt.Sprintf("10.0.0.%d:7000", i), Weight: 1}
}

// config is that of node i, which is told to join the first three.
func (w *world) config(n *formNode, i, expect int) FormConfig {
	var seeds []string
	if expect > 1 {
		for j := 1; j <= 3; j++ {
			seeds = append(seeds, selfAt(j).Peer)
		}
	}
	return FormConfig{
		Self: selfAt(i), Life: n.life, Seeds: seeds, Expect: expect, Partitions: 16, N: 3, Tokens: 8, Store: n.store,
		Call: func(ctx context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
			return w.call(ctx, n, addr, kind, payload)
		},
		Lookup: lookup,
	}
}

// lookup knows no names.
func lookup(_ context.Context, host string) ([]netip.Addr, error) {
	return nil, &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
}

// start runs node i, as a new process on the store that it had before.
func (w *world) start(i, expect int) *formNode {
	w.mu.Lock()
	self := selfAt(i)
	n := w.nodes[self.Peer]
	if n == nil {
		n = &formNode{uuid: self.UUID, addr: self.Peer, store: newStore()}
		n.store.told = func(name string) {
			if name == RingFile {
				w.formed <- n.addr
			}
		}
		w.nodes[self.Peer] = n
	}
	n.life = w.rng.Uint64()
	w.mu.Unlock()
	return w.run(n, w.config(n, i, expect))
}

func (w *world) run(n *formNode, cfg FormConfig) *formNode {
	f, err := NewFormer(cfg)
	if err != nil {
		w.t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	w.mu.Lock()
	defer w.mu.Unlock()
	n.former, n.changer, n.stop, n.done, n.doc, n.err = f, nil, stop, make(chan struct{}), ring.Document{}, nil
	go func(done chan struct{}) {
		defer close(done)
		doc, err := f.Run(ctx)
		if err == nil && w.joined != nil {
			err = w.joined(ctx, n, f.Chain())
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		if n.former == f {
			n.doc, n.err = doc, err
		}
	}(n.done)
	return n
}

// crash ends a process. What its requests in flight still do at other nodes is theirs.
func (w *world) crash(n *formNode) {
	w.mu.Lock()
	n.former = nil
	n.stop()
	done := n.done
	w.mu.Unlock()
	<-done
}

func (w *world) close() {
	for _, n := range w.nodes { // nobody else changes the map by now
		if n.former != nil {
			w.crash(n)
		}
	}
	w.ends.Wait()
}

// fate draws what happens to one message.
func (w *world) fate(from, to string) (lost, twice bool, after, again time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	late := func() time.Duration { return time.Duration(w.rng.Int64N(int64(w.delay) + 1)) }
	return w.cut[[2]string{from, to}] || w.rng.Float64() < w.drop, w.rng.Float64() < w.duplicate, late(), late()
}

// call carries a request and its answer. Whatever comes after the caller has given up is
// still delivered.
func (w *world) call(ctx context.Context, from *formNode, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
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
		var f *Former
		if to != nil {
			f = to.former
		}
		w.mu.Unlock()
		if f == nil {
			return
		}
		data, err := w.serve(from, to, f, kind, slices.Clone(payload))
		lost, _, back, _ := w.fate(addr, from.addr)
		time.Sleep(back)
		w.mu.Lock()
		alive := to.former == f // an answer of a process that has died meanwhile is lost
		w.mu.Unlock()
		if alive && !lost {
			responses <- result{data, err}
		}
	}
	lost, twice, after, again := w.fate(from.addr, addr)
	if !lost {
		w.ends.Go(func() { deliver(after) })
	}
	if twice {
		w.ends.Go(func() { deliver(again) })
	}
	select {
	case r := <-responses:
		return r.data, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// serve does what package node does with a request.
func (w *world) serve(from, to *formNode, f *Former, kind cluster.Kind, payload []byte) ([]byte, error) {
	w.mu.Lock()
	c := to.changer
	w.mu.Unlock()
	switch {
	case w.joined == nil || kind == cluster.KindHello || kind == cluster.KindForm:
		return f.Serve(kind, payload)
	case c == nil:
		return nil, errors.New("no ring yet")
	}
	if err := w.refuses(from, c.cfg.Chain, kind); err != nil {
		return nil, err
	}
	return c.Serve(from.uuid, kind, payload)
}

// outcome returns what n's Run has returned; zero if nothing yet.
func (w *world) outcome(n *formNode) (ring.Document, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return n.doc, n.err
}

// check fails the test if any two rings that were ever on a disk share a member.
func (w *world) check() {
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
					w.t.Fatalf("two first rings have %s: %s of %s and %s of %s", m.UUID, da.Cluster, a, db.Cluster, b)
				}
			}
		}
	}
}

// isolate cuts, or heals, all links of a node.
func (w *world) isolate(addr string, nodes int, cut bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for i := 1; i <= nodes; i++ {
		w.cut[[2]string{addr, selfAt(i).Peer}] = cut
		w.cut[[2]string{selfAt(i).Peer, addr}] = cut
	}
}

// judge fails the test unless exactly one ring of the expected number came out, all of its
// members have it, and everybody else knows that it has none.
func (w *world) judge(expect int) {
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
			w.t.Logf("%s: ring %.8s err %v, waits for: %s", n.uuid, n.doc.Cluster, n.err, n.former.Waiting())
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
