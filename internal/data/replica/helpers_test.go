package replica

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// fakeStore implements Store with the functions in its fields.
type fakeStore struct {
	Store // nil, so that any other method panics

	get     func(storage.Key) (vclock.Object, error)
	cached  func(storage.Key) (vclock.Object, bool) // nil means that nothing is cached
	digest  uint64                                  // the cached digest of every key
	put     func(storage.Put)
	merge   func(storage.Merge)
	applied func(storage.Key, vclock.RequestID, vclock.Object) bool
}

func (s fakeStore) Get(k storage.Key) (vclock.Object, error)     { return s.get(k) }
func (s fakeStore) CachedDigest(storage.Key) (uint64, bool)      { return s.digest, s.digest != 0 }
func (s fakeStore) CachedStub(storage.Key) (vclock.Object, bool) { return vclock.Object{}, false }
func (s fakeStore) GetCached(k storage.Key) (o vclock.Object, ok bool) {
	if s.cached != nil {
		return s.cached(k)
	}
	return o, false
}
func (s fakeStore) Applied(k storage.Key, id vclock.RequestID, o vclock.Object) bool {
	return s.applied(k, id, o)
}

func (s fakeStore) MayHaveForgotten(storage.Key, int64) bool                          { return false }
func (s fakeStore) AppliedRecently(storage.Key, vclock.RequestID, vclock.Object) bool { return false }

func (s fakeStore) GetMany(keys []storage.Key, _ int64, visit func(int, vclock.Object)) error {
	for i, k := range keys {
		o, err := s.get(k)
		if err != nil {
			return err
		}
		visit(i, o)
	}
	return nil
}

func (s fakeStore) Put(p storage.Put)     { s.put(p) }
func (s fakeStore) Merge(m storage.Merge) { s.merge(m) }

// failingStore returns a store whose operations all fail with err.
func failingStore(err error) fakeStore {
	return fakeStore{
		get:   func(storage.Key) (vclock.Object, error) { return vclock.Object{}, err },
		put:   func(p storage.Put) { p.Done(vclock.Object{}, err) },
		merge: func(m storage.Merge) { m.Done(err) },
	}
}

// fakeCoordinator runs forwarded puts.
type fakeCoordinator func(context.Context, quorum.PutRequest, bool) (quorum.PutResult, error)

func (c fakeCoordinator) Coordinate(ctx context.Context, r quorum.PutRequest, asFallback bool) (quorum.PutResult, error) {
	return c(ctx, r, asFallback)
}

// testRing has three members, two owners per key, and version 1.
func testRing(t testing.TB) *ring.Ring {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 8, N: 2, Tokens: 16}
	for _, name := range []string{"a", "b", "c"} {
		d.Members = append(d.Members, ring.Member{UUID: name, Name: name, Weight: 1, Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// findTarget returns a target that the member owns, or one that it does not own.
func findTarget(r *ring.Ring, member int, owned bool) quorum.Target {
	for i := byte(0); ; i++ {
		name := ring.Key{Bucket: "b", Key: string([]byte{'k', '0' + i})}.Name()
		if p := r.Partition(name); r.Owns(member, p, 2) == owned {
			return quorum.Target{Name: name, Partition: p, N: 2, Ring: r.Version()}
		}
	}
}

// nodePair connects a client node to a server, which is member 0 of the ring.
type nodePair struct {
	t      *testing.T
	ring   *ring.Ring
	target quorum.Target // a key that the server owns
	view   *quorum.View  // the server's view, which a test may replace before the first request

	local  *Local
	server *Server
	net    *memnet.Net
	from   *transport.Transport
	to     *transport.Transport
	remote *Remote
}

const (
	fromAddr = "10.0.0.1:7000"
	toAddr   = "10.0.0.2:7000"
)

type nodePairConfig struct {
	store        Store
	noFsync      bool // the store does not fsync
	isRecovering func(uint16) bool
	coordinator  Coordinator
	from, to     func(*transport.Config)
	handler      transport.Handler // replaces the server if set
}

func (c *nodePairConfig) recoveringFunc() func(uint16) bool {
	if c.isRecovering != nil {
		return c.isRecovering
	}
	return func(uint16) bool { return false }
}

func newNodePair(t *testing.T, cfg nodePairConfig) *nodePair {
	r := testRing(t)
	p := &nodePair{t: t, ring: r, target: findTarget(r, 0, true),
		net: memnet.New(memnet.Config{Link: memnet.Link{Delay: time.Millisecond}})}
	p.local = NewLocal(cfg.store, !cfg.noFsync, cfg.recoveringFunc())
	p.view = &quorum.View{View: cluster.View{Ring: r}, Local: p.local}
	p.server = NewServer(p.local, cfg.coordinator, func() *quorum.View { return p.view })
	if cfg.handler == nil {
		cfg.handler = func(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
			p.server.Serve(context.Background(), "", req, reply)
		}
	}
	start := func(host, addr, node string, handler transport.Handler,
		change func(*transport.Config)) *transport.Transport {
		c := transport.Config{Network: p.net.Host(host), Listen: addr, Node: node, Cluster: "c", Handler: handler}
		if change != nil {
			change(&c)
		}
		tr, err := transport.New(c)
		if err != nil {
			t.Fatal(err)
		}
		tr.Start()
		return tr
	}
	p.from = start("10.0.0.1", fromAddr, "x", nil, cfg.from)
	p.to = start("10.0.0.2", toAddr, r.Members()[0].UUID, cfg.handler, cfg.to)
	p.remote = NewRemote(p.from, r.Members()[0].UUID, toAddr, NewBreaker(BreakerConfig{}))
	return p
}

func (p *nodePair) close() {
	for _, tr := range []*transport.Transport{p.from, p.to} {
		if err := tr.Close(); err != nil {
			p.t.Error(err)
		}
	}
	p.server.Close()
	p.local.Close()
}

// expectOneCall returns a callback, and a function that waits for the callback and fails the test
// if it is called more than once.
func expectOneCall[T any](t *testing.T) (done func(T), wait func() T) {
	t.Helper()
	var mu sync.Mutex
	var got []T
	called := make(chan struct{}, 16)
	done = func(v T) {
		mu.Lock()
		got = append(got, v)
		mu.Unlock()
		called <- struct{}{}
	}
	return done, func() T {
		t.Helper()
		<-called // synctest reports a deadlock if the call never comes
		synctest.Wait()
		time.Sleep(time.Minute)
		mu.Lock()
		defer mu.Unlock()
		if len(got) != 1 {
			t.Errorf("Done was called %d times", len(got))
		}
		return got[0]
	}
}

const budget = 2 * time.Second

func (p *nodePair) read(r quorum.Replica, target quorum.Target, digest bool) quorum.ReadReply {
	p.t.Helper()
	done, wait := expectOneCall[quorum.ReadReply](p.t)
	r.Read(quorum.Read{Target: target, Digest: digest, Budget: budget, Done: done})
	return wait()
}

func (p *nodePair) merge(r quorum.Replica, target quorum.Target, o vclock.Object) quorum.WriteReply {
	p.t.Helper()
	done, wait := expectOneCall[quorum.WriteReply](p.t)
	r.Merge(quorum.Merge{Target: target, Object: o, Budget: budget, Done: done})
	return wait()
}

type putOutcome struct {
	result quorum.PutResult
	err    error
}

func (p *nodePair) forward(r quorum.Replica, version uint64, req quorum.PutRequest) putOutcome {
	p.t.Helper()
	done, wait := expectOneCall[putOutcome](p.t)
	r.Forward(quorum.Forward{Request: req, Ring: version, Budget: budget,
		Done: func(res quorum.PutResult, err error) { done(putOutcome{res, err}) }})
	return wait()
}

// sendRaw sends an arbitrary payload to the server and returns the response.
func (p *nodePair) sendRaw(kind transport.Kind, version uint64, payload []byte) transport.Response {
	p.t.Helper()
	done, wait := expectOneCall[transport.Response](p.t)
	p.from.Call(toAddr, transport.Request{Kind: kind, Ring: version, Timeout: budget, Payload: payload},
		func(resp transport.Response, err error) {
			if err != nil {
				p.t.Error(err)
			}
			done(resp)
		})
	return wait()
}

// refusalReason returns the reason of a RefusedError, and fails the test for any other error.
func (p *nodePair) refusalReason(err error) quorum.Reason {
	p.t.Helper()
	e, ok := err.(*quorum.RefusedError)
	if !ok {
		p.t.Errorf("error %#v is not a refusal", err)
		return 0
	}
	if e.Text == "" {
		p.t.Error("a refusal without a text")
	}
	return e.Reason
}

// runWithPair runs a test with a nodePair under synctest.
func runWithPair(t *testing.T, cfg func(t *testing.T) nodePairConfig, test func(t *testing.T, p *nodePair)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		p := newNodePair(t, cfg(t))
		defer p.close()
		test(t, p)
	})
}

func (p *nodePair) waitUntilIdle() {
	time.Sleep(time.Second)
	synctest.Wait()
}

// newObject returns an object with the values as siblings.
func newObject(values ...string) vclock.Object { return newObjectBy(7, values...) }

// newObjectBy is like newObject, but the dots come from the given actor run.
func newObjectBy(run uint64, values ...string) vclock.Object {
	ids := vclock.NewActors(run)
	var r vclock.Record
	for _, v := range values {
		r = r.Put(vclock.Write{Value: []byte(v), ContentType: "text/plain", Time: 5}, ids)
	}
	return r.Object
}

func tombstone(over vclock.Object) vclock.Object {
	r := vclock.Record{Object: over}
	return r.Put(vclock.Write{Context: over.Clock, Deleted: true}, vclock.NewActors(9)).Object
}

// forbiddenStore returns a store that fails the test if it is used.
func forbiddenStore(t *testing.T) fakeStore {
	return fakeStore{
		get:   func(storage.Key) (vclock.Object, error) { t.Error("the store was read"); return vclock.Object{}, nil },
		put:   func(storage.Put) { t.Error("the store was written") },
		merge: func(storage.Merge) { t.Error("the store was written") },
	}
}

func forbiddenCoordinator(t *testing.T) Coordinator {
	return fakeCoordinator(func(context.Context, quorum.PutRequest, bool) (quorum.PutResult, error) {
		t.Error("a put was coordinated")
		return quorum.PutResult{}, nil
	})
}

func forbiddenConfig(t *testing.T) nodePairConfig {
	return nodePairConfig{store: forbiddenStore(t), coordinator: forbiddenCoordinator(t)}
}

func openStore(t *testing.T, d storage.Durability) *storage.Store {
	t.Helper()
	s, err := storage.Open(storage.Config{Dir: t.TempDir(), Durability: d, MemTableBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// mergePayload returns a merge request as its receiver gets it.
func mergePayload(t quorum.Target, o vclock.Object) []byte {
	return transport.Join(encodeMerge(t, o, o.Size()))
}
