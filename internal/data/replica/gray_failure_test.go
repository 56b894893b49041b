package replica

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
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

// memStore is an in-memory store that takes a millisecond per write.
type memStore struct {
	Store // nil, so that any other method panics

	mu      sync.Mutex
	actors  *vclock.Actors
	records map[storage.Key]vclock.Record
}

// memStore has no cache.
func (s *memStore) CachedDigest(storage.Key) (uint64, bool)      { return 0, false }
func (s *memStore) CachedStub(storage.Key) (vclock.Object, bool) { return vclock.Object{}, false }
func (s *memStore) GetCached(storage.Key) (vclock.Object, bool)  { return vclock.Object{}, false }

// Applied always returns false.
func (s *memStore) MayHaveForgotten(storage.Key, int64) bool                          { return false }
func (s *memStore) AppliedRecently(storage.Key, vclock.RequestID, vclock.Object) bool { return false }

func (s *memStore) Applied(storage.Key, vclock.RequestID, vclock.Object) bool { return false }

func (s *memStore) Get(k storage.Key) (vclock.Object, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.records[k].Object, nil
}

func (s *memStore) Put(p storage.Put) {
	s.mu.Lock()
	rec := s.records[p.Key].Put(p.Write, s.actors)
	s.records[p.Key] = rec
	s.mu.Unlock()
	p.Minted(rec.Object)
	time.AfterFunc(time.Millisecond, func() { p.Done(rec.Object, nil) })
}

func (s *memStore) Merge(m storage.Merge) {
	s.mu.Lock()
	rec, _ := s.records[m.Key].Merge(m.Object)
	s.records[m.Key] = rec
	s.mu.Unlock()
	time.AfterFunc(time.Millisecond, func() { m.Done(nil) })
}

// testCluster is a cluster of coordinators that use the real transport.
type testCluster struct {
	t       *testing.T
	net     *memnet.Net
	members []*testNode
}

type testNode struct {
	host        string
	transport   *transport.Transport
	coordinator *quorum.Coordinator
	server      *Server
	local       *Local
	store       *memStore
	breakers    []*Breaker
	view        *quorum.View
}

func newTestCluster(t *testing.T, size int) *testCluster {
	d := ring.Document{Cluster: "c", Version: 1, Partitions: 16, N: 3, Tokens: 16}
	for i := range size {
		d.Members = append(d.Members, ring.Member{UUID: fmt.Sprint("n", i), Name: fmt.Sprint("n", i), Weight: 1,
			Status: ring.StatusMember})
	}
	r, err := ring.New(d)
	if err != nil {
		t.Fatal(err)
	}
	s := &testCluster{t: t, net: memnet.New(memnet.Config{Link: memnet.Link{Delay: time.Millisecond}})}
	addr := func(i int) string { return fmt.Sprintf("10.0.0.%d:7000", i+1) }
	for i := range size {
		n := &testNode{host: fmt.Sprintf("10.0.0.%d", i+1), store: &memStore{
			actors: vclock.NewActors(uint64(i + 1)), records: map[storage.Key]vclock.Record{},
		}}
		n.local = NewLocal(n.store, true, func(uint16) bool { return false })
		n.view = &quorum.View{View: cluster.View{Ring: r, Self: i}, Local: n.local}
		n.coordinator = quorum.New(quorum.Config{}, func() *quorum.View { return n.view })
		n.server = NewServer(n.local, n.coordinator, func() *quorum.View { return n.view })
		n.transport, err = transport.New(transport.Config{
			Network: s.net.Host(n.host), Listen: addr(i), Node: fmt.Sprint("n", i), Cluster: "c",
			// Disable the transport's own failure detection, so that the breaker has to detect the
			// failure.
			Heartbeat: time.Hour,
			Handler: func(_ transport.Peer, req transport.Request, reply func(transport.Response)) {
				n.server.Serve(context.Background(), "", req, reply)
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		for j := range size {
			n.breakers = append(n.breakers, NewBreaker(BreakerConfig{}))
			n.view.Alive = append(n.view.Alive, true)
			if i == j {
				n.view.Replicas = append(n.view.Replicas, n.local)
			} else {
				n.view.Replicas = append(n.view.Replicas,
					NewRemote(n.transport, fmt.Sprint("n", j), addr(j), n.breakers[j]))
			}
		}
		n.transport.Start()
		s.members = append(s.members, n)
	}
	return s
}

func (s *testCluster) close() {
	for _, n := range s.members {
		n.coordinator.Close()
	}
	for _, n := range s.members {
		if err := n.transport.Close(); err != nil {
			s.t.Error(err)
		}
	}
	for _, n := range s.members {
		n.server.Close()
		n.local.Close()
	}
}

// runClients sends gets and puts through the first nodes of the cluster for the duration d. It
// returns the sorted latencies and the number of failed requests.
func (s *testCluster) runClients(seed uint64, nodes int, d time.Duration) (took []time.Duration, failed int) {
	var mu sync.Mutex
	var clients sync.WaitGroup
	until := time.Now().Add(d)
	for i := range 8 {
		clients.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			for time.Now().Before(until) {
				n := s.members[rnd.IntN(nodes)]
				key := ring.Key{Bucket: "b", Key: fmt.Sprint(rnd.IntN(100))}
				o := quorum.Options{N: 3, R: quorum.LevelQuorum, W: quorum.LevelQuorum, NotFoundOK: true,
					Sloppy: true, Lossy: true, Timeout: 10 * time.Second}
				start := time.Now()
				var err error
				if rnd.IntN(2) == 0 {
					_, err = n.coordinator.Get(context.Background(), quorum.GetRequest{Key: key, Options: o})
				} else {
					id := vclock.RequestID{byte(seed), byte(i), byte(rnd.Uint32()), byte(rnd.Uint32()),
						byte(rnd.Uint32())}
					_, err = n.coordinator.Put(context.Background(),
						quorum.PutRequest{Key: key, RequestID: id, Value: []byte("v"), Options: o})
				}
				mu.Lock()
				took = append(took, time.Since(start))
				if err != nil {
					failed++
				}
				mu.Unlock()
				time.Sleep(time.Duration(10+rnd.IntN(10)) * time.Millisecond)
			}
		})
	}
	clients.Wait()
	slices.Sort(took)
	return took, failed
}

func p99(took []time.Duration) time.Duration { return took[len(took)*99/100] }

// This is a gray failure: one of five nodes is paused, but its connections stay open and gossip
// reports it as up. Two seconds later, the p99 latency is at most three times the normal one. The
// node is used again soon after it resumes.
func TestPausedNodeBarelyAffectsLatency(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newTestCluster(t, 5)
		s.runClients(1, 4, time.Second/2) // warm up the connections and the latency estimates
		healthy, failed := s.runClients(2, 4, time.Second)
		s.net.Pause(s.members[4].host)
		first, failedFirst := s.runClients(3, 4, 2*time.Second)
		stopped, failedThen := s.runClients(4, 4, 2*time.Second)
		t.Logf("p99 of %d healthy %v, of %d in the first two seconds %v, of %d later %v, longest %v",
			len(healthy), p99(healthy), len(first), p99(first), len(stopped), p99(stopped), stopped[len(stopped)-1])
		if failed+failedFirst+failedThen != 0 {
			t.Errorf("%d, %d and %d requests failed", failed, failedFirst, failedThen)
		}
		if p99(stopped) > 3*p99(healthy) {
			t.Errorf("p99 %v, healthy %v", p99(stopped), p99(healthy))
		}
		for _, n := range s.members[:4] {
			if b := n.breakers[4].Stats(); b.State == "closed" || b.Opened == 0 {
				t.Errorf("node %s: %+v", n.host, b)
			}
			if st := n.coordinator.Stats(); st.HintsSent == 0 || st.HintsRefused > 0 {
				t.Errorf("node %s: %+v", n.host, st)
			}
		}
		s.net.Resume(s.members[4].host)
		s.runClients(5, 4, 3*time.Second)
		again, _ := s.runClients(6, 4, time.Second)
		for _, n := range s.members[:4] {
			if b := n.breakers[4].Stats(); b.State != "closed" {
				t.Errorf("after it resumed, node %s: %+v", n.host, b)
			}
		}
		if p99(again) > 3*p99(healthy) {
			t.Errorf("after it resumed: p99 %v, healthy %v", p99(again), p99(healthy))
		}
		s.close()
	})
}
