package cas

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/replica"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

const (
	oneWay      = time.Millisecond // the latency of a message
	roundTrip   = 2 * oneWay
	testTimeout = 3 * time.Second
)

var (
	testKey = ring.Key{Type: "consistent", Bucket: "b", Key: "k"}

	errReset   = errors.New("the connection was reset")
	errNoReply = errors.New("no reply has arrived in time")
)

// testCluster is a set of services on a simulated network. It runs in a synctest bubble.
type testCluster struct {
	t     *testing.T
	nodes []*testNode // by member index
	// byPreference has the nodes in the preference order of testKey in the first ring, so the first three own the key.
	byPreference []*testNode

	closed  chan struct{}
	network sync.WaitGroup

	mu     sync.Mutex
	faults func(message) fault // nil delivers every message
	sent   map[cluster.Kind]int
}

type testNode struct {
	*Service
	c      *testCluster
	index  int
	store  *memoryStore // nil if the node has a real store
	server *rpc.Server
	grace  cluster.Grace
	view   atomic.Pointer[quorum.View]

	clockOffset atomic.Int64
	busy        atomic.Bool // the node sends signs of life, whatever happens to its replies
	suspected   atomic.Bool // the circuit breakers of the other nodes are open for this node, but let calls through
}

type message struct {
	from, to *testNode
	kind     cluster.Kind
}

func (m message) involves(n *testNode) bool { return m.from == n || m.to == n }

// fault says what happens to a message. The zero fault delivers the message and its reply.
type fault struct {
	notSent     bool // the circuit breaker rejects the message
	dropRequest bool
	dropReply   bool
	reset       bool // the message is delivered, but the sender gets an error in place of the reply
	duplicate   bool // a peek, a prepare or an accept arrives twice
	delay       time.Duration
	replyDelay  time.Duration
	holdRequest chan struct{} // the message arrives when the channel is closed, even if the sender has given up
}

// runCluster runs a test on members with stores in memory.
func runCluster(t *testing.T, members int, test func(*testing.T, *testCluster)) {
	runClusterWithStores(t, members, func(*testing.T) Store { return newMemoryStore() }, test)
}

// runClusterWithStores runs a test, closes the cluster, and checks that the services have released everything.
func runClusterWithStores(t *testing.T, members int, open func(*testing.T) Store, test func(*testing.T, *testCluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := &testCluster{t: t, closed: make(chan struct{}), sent: map[cluster.Kind]int{}}
		doc := ring.Document{
			Cluster: "c", Version: 7, Parent: strings.Repeat("ab", 32), Partitions: 8, N: 3, Tokens: 16,
			ConsistentTypes: []ring.ConsistentType{{Name: testKey.Type, N: 3, Open: true}, {Name: "reserved", N: 3}},
		}
		for i := range members {
			doc.Members = append(doc.Members, ring.Member{
				UUID: fmt.Sprintf("%08x-0000-4000-8000-000000000000", i), Name: fmt.Sprint("n", i), Weight: 1, Status: ring.StatusMember,
			})
			c.addNode(open(t))
		}
		r := c.setRing(doc)
		for _, m := range r.Preference(r.Partition(testKey.Name())) {
			c.byPreference = append(c.byPreference, c.nodes[m])
		}
		defer c.close()
		test(t, c)
	})
}

func (c *testCluster) addNode(store Store) {
	n := &testNode{c: c, index: len(c.nodes)}
	n.store, _ = store.(*memoryStore)
	n.Service = New(Config{
		View: n.view.Load, Store: store, Call: n.call, Grace: &n.grace,
		Now: func() time.Time { return time.Now().Add(time.Duration(n.clockOffset.Load())) },
	})
	n.server = rpc.NewServer(rpc.ServerConfig{View: func() *cluster.View { return &n.view.Load().View }})
	n.Register(n.server)
	c.nodes = append(c.nodes, n)
}

// setRing gives all nodes a ring, in which all members are up.
func (c *testCluster) setRing(doc ring.Document) *ring.Ring {
	r, err := ring.New(doc)
	if err != nil {
		c.t.Fatal(err)
	}
	for _, n := range c.nodes {
		v := &quorum.View{View: cluster.View{Ring: r, Self: n.index, Alive: slices.Repeat([]bool{true}, len(c.nodes))}}
		if old := n.view.Load(); old != nil {
			v.Before = old.Ring
		}
		for _, to := range c.nodes {
			v.Replicas = append(v.Replicas, &fakePeer{from: n, to: to})
		}
		n.view.Store(v)
	}
	return r
}

// changeRing installs the next version of the ring.
func (c *testCluster) changeRing(change func(*ring.Document)) *ring.Ring {
	doc := c.nodes[0].view.Load().Ring.Document()
	doc.Version++
	change(&doc)
	return c.setRing(doc)
}

// reportDown makes gossip tell all nodes that the given nodes are down.
func (c *testCluster) reportDown(nodes ...*testNode) {
	for _, n := range c.nodes {
		v := *n.view.Load()
		v.Alive = slices.Clone(v.Alive)
		for _, down := range nodes {
			v.Alive[down.index] = false
		}
		n.view.Store(&v)
	}
}

func (c *testCluster) close() {
	for _, n := range c.nodes {
		n.Close()
	}
	close(c.closed)
	c.network.Wait()
	for _, n := range c.nodes {
		n.server.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		if n.grace.Wait(ctx) != nil {
			c.t.Errorf("n%d has leaked a hold of the grace period", n.index)
		}
		cancel()
		if m := &n.Service.mu; !n.open.IsIdle() || len(m.queues) != 0 || m.pending != 0 || m.pendingBytes != 0 || m.diskReads != 0 {
			c.t.Errorf("n%d still counts %d operations, %d queues, %d requests, %d bytes and %d disk reads",
				n.index, n.open.Count(), len(m.queues), m.pending, m.pendingBytes, m.diskReads)
		}
	}
}

// owners returns the owners of testKey in preference order.
func (c *testCluster) owners() (first, second, third *testNode) {
	return c.byPreference[0], c.byPreference[1], c.byPreference[2]
}

// setFaults sets the function that decides the fault of each message. Its calls do not overlap.
func (c *testCluster) setFaults(faults func(message) fault) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faults = faults
}

// setFault applies f to the messages that match, and delivers all others.
func (c *testCluster) setFault(f fault, matches func(message) bool) {
	c.setFaults(func(m message) fault {
		if matches(m) {
			return f
		}
		return fault{}
	})
}

// isolate applies f to all messages from or to the given nodes.
func (c *testCluster) isolate(f fault, nodes ...*testNode) {
	c.setFault(f, func(m message) bool { return slices.ContainsFunc(nodes, m.involves) })
}

// settle waits until all messages have arrived or timed out, and all rounds have ended.
func (c *testCluster) settle() {
	time.Sleep(2 * testTimeout)
	synctest.Wait()
}

func (c *testCluster) sentOf(kind cluster.Kind) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent[kind]
}

// changes returns how many records all stores have written.
func (c *testCluster) changes() (sum int) {
	for _, n := range c.nodes {
		n.store.with(func() { sum += n.store.changes })
	}
	return sum
}

// fakePeer is one node's client for another node.
type fakePeer struct {
	quorum.Replica // nil, because package cas sends only messages
	from, to       *testNode
}

func (p *fakePeer) Usable() bool    { return true }
func (p *fakePeer) Answering() bool { return !p.to.suspected.Load() }
func (p *fakePeer) Behind() bool    { return false }

func (p *fakePeer) Quiet() time.Duration {
	if p.to.busy.Load() {
		return 0
	}
	return time.Hour
}

func (p *fakePeer) Send(m replica.Message) {
	c, f := p.from.c, fault{}
	c.mu.Lock()
	if c.sent[m.Kind]++; c.faults != nil {
		f = c.faults(message{p.from, p.to, m.Kind})
	}
	c.mu.Unlock()
	if f.notSent {
		m.Done(nil, replica.ErrNotSent)
		return
	}
	replies := make(chan transport.Response, 2)
	if !f.dropRequest {
		c.network.Go(func() { p.deliver(m, f, replies) })
	}
	c.network.Go(func() {
		select {
		case response := <-replies:
			switch time.Sleep(oneWay + f.replyDelay); {
			case f.reset:
				m.Done(nil, errReset)
			case response.Status != transport.StatusOK:
				m.Done(nil, errors.New(string(response.Payload)))
			default:
				m.Done(response.Payload, nil)
			}
		case <-time.After(m.Budget):
			m.Done(nil, errNoReply)
		case <-c.closed:
			m.Done(nil, errReset)
		}
	})
}

func (p *fakePeer) deliver(m replica.Message, f fault, replies chan<- transport.Response) {
	if f.holdRequest != nil {
		select {
		case <-f.holdRequest:
		case <-p.from.c.closed:
			return
		}
	}
	serve := func(dropReply bool) {
		time.Sleep(oneWay + f.delay)
		request := transport.Request{Kind: transport.Kind(m.Kind), Ring: m.Ring, Timeout: m.Budget, Payload: m.Payload}
		p.to.server.Serve(transport.Peer{Node: p.from.uuid(), Member: true}, request, func(response transport.Response) {
			if !dropReply {
				replies <- response
			}
		})
	}
	serve(f.dropReply)

	// Paxos tolerates a duplicate of any vote request. A submitted request instead relies on the
	// transport, which never sends a request twice: a proposer that reports "not applied" cannot know
	// of a copy that is still on its way.
	if f.duplicate && m.Kind != cluster.KindSubmit {
		serve(true)
	}
}

func (n *testNode) uuid() string { return n.view.Load().UUID(n.index) }

// call implements cluster.Call.
func (n *testNode) call(_ context.Context, member string, kind cluster.Kind, payload []byte) (response []byte, err error) {
	v, done := n.view.Load(), make(chan struct{})
	to, _ := v.Ring.Index(member)
	v.Replicas[to].(Peer).Send(replica.Message{
		Kind: kind, Ring: v.Ring.Version(), Budget: time.Second, Payload: payload,
		Done: func(b []byte, e error) { response, err = b, e; close(done) },
	})
	<-done
	return response, err
}

// state returns the node's own state of testKey.
func (n *testNode) state() register.State {
	n.c.t.Helper()
	name := testKey.Name()
	result, err := n.cfg.Store.Peek(storage.Key{Partition: n.view.Load().Ring.Partition(name), Name: name})
	if err != nil {
		n.c.t.Fatal(err)
	}
	s, err := register.StateOf(result.Object)
	if err != nil {
		n.c.t.Fatal(err)
	}
	return s
}

var ifAbsent = register.Condition{Negated: true}

func ifVersion(version uint64) register.Condition {
	return register.Condition{Versions: []uint64{version}}
}

func get() Request { return Request{Key: testKey, Kind: register.Get, Timeout: testTimeout} }

func put(body string, conditions ...register.Condition) Request {
	return Request{Key: testKey, Kind: register.Put, Value: register.Value{Body: []byte(body)}, Conditions: conditions, Timeout: testTimeout}
}

func remove(conditions ...register.Condition) Request {
	return Request{Key: testKey, Kind: register.Delete, Conditions: conditions, Timeout: testTimeout}
}

// withID returns r as the given attempt of the request with the given id.
func withID(r Request, id byte, attempt int) Request {
	r.ID[len(r.ID)-1], r.Attempt = id, attempt
	return r
}

// outcome is the result of Service.Do, and the time that the call has taken.
type outcome struct {
	Response
	err  error
	took time.Duration
}

func (n *testNode) do(r Request) outcome {
	start := time.Now()
	response, err := n.Do(context.Background(), r)
	return outcome{response, err, time.Since(start)}
}

// start runs a request in the background, and returns when the request has to wait.
func (n *testNode) start(r Request) <-chan outcome {
	done := make(chan outcome, 1)
	go func() { done <- n.do(r) }()
	synctest.Wait()
	return done
}

// propose makes this node propose a request, whether or not it is the first owner.
func (n *testNode) propose(r register.Request) <-chan outcome {
	done := make(chan outcome, 1)
	n.enqueue(testKey, &pending{Request: r, deadline: time.Now().Add(testTimeout), done: func(r Response, err *UnavailableError) {
		if err != nil {
			done <- outcome{err: err}
		} else {
			done <- outcome{Response: r}
		}
	}})
	return done
}

func (o outcome) must(t *testing.T, want register.Outcome) outcome {
	t.Helper()
	if o.err != nil || o.Outcome != want {
		t.Fatalf("the outcome is %d with the error %v, want the outcome %d", o.Outcome, o.err, want)
	}
	return o
}

// mustRead checks the result of a read. The empty body stands for no value.
func (o outcome) mustRead(t *testing.T, want string) outcome {
	t.Helper()
	if got := bodyOf(o.must(t, register.Read).Value); got != want {
		t.Fatalf("read %q, want %q", got, want)
	}
	return o
}

const notApplied, unknown = false, true

func (o outcome) mustFail(t *testing.T, mayBeApplied bool) outcome {
	t.Helper()
	if e, ok := errors.AsType[*UnavailableError](o.err); !ok || e.MayBeApplied != mayBeApplied {
		t.Fatalf("the outcome is %d with the error %#v, want a failure with MayBeApplied=%t", o.Outcome, o.err, mayBeApplied)
	}
	return o
}

func (o outcome) mustWrap(t *testing.T, cause error) {
	t.Helper()
	if !errors.Is(o.err, cause) {
		t.Fatalf("the error is %v, want the cause %v", o.err, cause)
	}
}

func bodyOf(v *register.Value) string {
	if v == nil {
		return ""
	}
	return string(v.Body)
}
