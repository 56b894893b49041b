package gossip

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/rpc"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/ring"
)

var errInjected = errors.New("injected failure")

// faultyDocument is a setDocument whose merges can fail.
type faultyDocument struct {
	setDocument
	mergeErr error
}

func (d *faultyDocument) Merge(b []byte) error {
	if d.mergeErr != nil {
		return d.mergeErr
	}
	return d.setDocument.Merge(b)
}

// steppedNode is a Gossip without memberlist and without loops, whose steps a test takes one by one.
type steppedNode struct {
	*Gossip
	words, other faultyDocument
	callErr      error // the error of every request to this node
}

// newSteppedNodes returns three members that see each other as up. The UUID of each member is also
// its address.
func newSteppedNodes(t *testing.T) (a, b, c *steppedNode) {
	roster := []ring.Member{{UUID: "a", Peer: "a"}, {UUID: "b", Peer: "b"}, {UUID: "c", Peer: "c"}}
	nodes := map[string]*steppedNode{}
	call := func(_ context.Context, addr string, kind cluster.Kind, payload []byte) ([]byte, error) {
		if err := nodes[addr].callErr; err != nil {
			return nil, err
		}
		return nodes[addr].Serve(kind, payload)
	}

	for _, m := range roster {
		n := &steppedNode{}
		g, err := New(Config{
			Self: cluster.Node{UUID: m.UUID, Peer: m.Peer}, Roster: roster, Store: newStore(), Call: call,
			Documents:   map[string]Document{"words": &n.words, "other": &n.other},
			RingVersion: func() uint64 { return 1 },
			StorageDown: func() bool { return false },
		})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(g.stop)

		n.Gossip = g
		nodes[m.UUID] = n
	}

	for _, from := range nodes {
		for _, to := range nodes {
			from.announceTo(to)
		}
	}
	return nodes["a"], nodes["b"], nodes["c"]
}

// announcement returns the node as memberlist would report it to the other members.
func (n *steppedNode) announcement() *memberlist.Node {
	return &memberlist.Node{Name: n.cfg.Self.UUID, Meta: (*delegate)(n.Gossip).NodeMeta(memberlist.MetaMaxSize)}
}

func (n *steppedNode) announceTo(to *steppedNode) {
	(*delegate)(to.Gossip).NotifyUpdate(n.announcement())
	to.rebuildPeers()
}

// publishTo announces the node's metadata only if the node has asked for that, as syncLoop does.
func (n *steppedNode) publishTo(to *steppedNode) {
	if n.needsPublish.Swap(false) {
		n.announceTo(to)
	}
}

// In each case, c can learn of the change only from the digest that b announces.
func TestEveryChangeOfADocumentIsAnnounced(t *testing.T) {
	for name, change := range map[string]func(ctx context.Context, a, b *steppedNode){
		"fetched": func(_ context.Context, a, b *steppedNode) {
			a.words.words = []string{"news"}
			a.announceTo(b)
			b.pullDocuments()
		},
		"received": func(ctx context.Context, a, _ *steppedNode) {
			a.words.words = []string{"news"}
			a.Broadcast(ctx, "words", []byte("news"))
		},
		"broadcast": func(ctx context.Context, _, b *steppedNode) {
			b.words.words = []string{"news"}
			b.Broadcast(ctx, "words", []byte("news"))
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, c := newSteppedNodes(t)
			c.callErr = errInjected
			change(t.Context(), a, b)

			b.publishTo(c)
			c.pullDocuments()
			if !c.words.has("news") {
				t.Error("the change has not reached the third member")
			}
		})
	}
}

func TestFailedFetchIsRepeated(t *testing.T) {
	for name, fault := range map[string]struct{ call, merge error }{
		"request": {call: errInjected},
		"merge":   {merge: errInjected},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, _ := newSteppedNodes(t)
			a.words.words = []string{"news"}
			a.announceTo(b)

			a.callErr = fault.call
			b.words.mergeErr = fault.merge
			b.pullDocuments()

			a.callErr = nil
			b.words.mergeErr = nil
			b.pullDocuments()
			if !b.words.has("news") {
				t.Error("the document was not fetched again")
			}
		})
	}
}

// The two documents of c have the same digest, which must not make one of them count as known.
func TestEachDocumentIsFetchedDespiteAnUnreachableMember(t *testing.T) {
	a, b, c := newSteppedNodes(t)
	a.words.words = []string{"unreachable"}
	a.callErr = errInjected
	a.announceTo(b)

	c.words.words = []string{"news"}
	c.other.words = []string{"news"}
	c.announceTo(b)

	b.pullDocuments()
	if !b.words.has("news") || !b.other.has("news") {
		t.Errorf("the documents are %q and %q, want the news in both", b.words.words, b.other.words)
	}
}

func TestPushesPostponeAFetchOnlyForALimitedTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, c := newSteppedNodes(t)
		a.words.words = []string{"missed"}
		a.announceTo(b)

		for start := time.Now(); time.Since(start) <= b.cfg.PullEvery; time.Sleep(time.Second) {
			c.Broadcast(t.Context(), "words", fmt.Append(nil, time.Since(start)))
			a.announceTo(b)

			isDue := time.Since(start) == b.cfg.PullEvery
			isPostponed := b.pullDocuments()
			if isFetched := b.words.has("missed"); isFetched != isDue || isPostponed == isDue {
				t.Fatalf("after %v: fetched=%t, postponed=%t", time.Since(start), isFetched, isPostponed)
			}
		}
	})
}

func TestBroadcastCountsOnlyMembersThatHaveStoredTheChange(t *testing.T) {
	for name, fault := range map[string]struct{ call, merge error }{
		"request": {call: errInjected},
		"merge":   {merge: errInjected},
	} {
		t.Run(name, func(t *testing.T) {
			a, b, c := newSteppedNodes(t)
			b.callErr = fault.call
			b.words.mergeErr = fault.merge

			if reached := len(a.Broadcast(t.Context(), "words", []byte("news"))); reached != 1 || !c.words.has("news") {
				t.Errorf("the change has reached %d members, want only the third member", reached)
			}
		})
	}
}

// No member announces anything after the first attempts, so only the timer can cause another fetch.
func TestFetchIsRepeatedInAQuietCluster(t *testing.T) {
	runWithNetwork(t, func(t *testing.T, n *memnet.Net) {
		c := newMemnetCluster(t, n, 0, 2)
		c.startAll()
		defer c.killAll()
		c.waitForAlive(spreadTimeout, "01")

		c.nodes[1].hangs.Store(true)
		if err := c.words[0].Merge([]byte("news")); err != nil {
			t.Fatal(err)
		}
		c.nodes[0].Publish()
		time.Sleep(4 * pullTimeout)

		c.nodes[1].hangs.Store(false)
		c.eventually(spreadTimeout, "have the news", func(i int) bool { return c.words[i].has("news") })
	})
}

func TestPushIsNotAcknowledgedBeforeGossipStarts(t *testing.T) {
	a, _, _ := newSteppedNodes(t)
	member := ring.Member{UUID: "b", Name: "b", Weight: 1, Status: ring.StatusMember}
	r, err := ring.New(ring.Document{Cluster: "c", Version: 1, Partitions: 1, N: 1, Tokens: 1, Members: []ring.Member{member}})
	if err != nil {
		t.Fatal(err)
	}

	for want, g := range map[string]*Gossip{"saved": nil, "b": a.Gossip} {
		server := rpc.NewServer(rpc.ServerConfig{View: func() *cluster.View { return &cluster.View{Ring: r} }})
		Register(server, func() *Gossip { return g }, func(string) ([]byte, error) { return []byte("saved"), nil })
		call := func(kind cluster.Kind, payload string) transport.Response {
			done := make(chan transport.Response, 1)
			request := transport.Request{Kind: transport.Kind(kind), Ring: 1, Timeout: time.Hour, Payload: []byte(payload)}
			server.Serve(transport.Peer{Node: "b", Member: true}, request, func(r transport.Response) { done <- r })
			return <-done
		}

		hasStarted := g != nil
		push := call(cluster.KindDocumentPush, `{"Document":"words","Delta":"Yg=="}`)
		if isAcknowledged := push.Status == transport.StatusOK; isAcknowledged != hasStarted {
			t.Errorf("started=%t: the push has the status %d (%s)", hasStarted, push.Status, push.Payload)
		}
		if got := call(cluster.KindDocument, "words").Payload; string(got) != want {
			t.Errorf("started=%t: the document is %q, want %q", hasStarted, got, want)
		}
		server.Wait()
	}
}
