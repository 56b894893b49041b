package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/data/props"
	"cartwheel/ring"
)

// following returns the ring after doc, in which n2 joins.
func following(doc ring.Document) ring.Document {
	next := doc
	next.Version, next.Parent = doc.Version+1, doc.Hash()
	next.Members = append([]ring.Member{}, doc.Members...)
	next.Members = append(next.Members, ring.Member{UUID: "00000000-0000-4000-8000-000000000002", Name: "n2", Peer: "10.0.0.2:7000", Weight: 1, Status: ring.StatusJoining})
	return next
}

// A request of a newer ring comes while another goroutine has taken that ring, and has not come to serve by it.
func TestRequestOfARingThatIsBeingTaken(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.cluster(1)[0]
		next := following(n.View().Ring.Document())
		if _, err := n.bootstrapper.Chain().Take(next); err != nil {
			t.Fatal(err)
		}
		if err := n.fetchRing(transport.Peer{Node: "n2", Addr: "10.0.0.2:7000"}, next.Version); err != nil {
			t.Fatal(err)
		}
		if v := n.View(); v.Ring.Version() != next.Version || v.Before == nil || len(n.gossip.Load().Peers()) != 2 {
			t.Errorf("the request is served by version %d, among %d members", v.Ring.Version(), len(n.gossip.Load().Peers()))
		}
	})
}

// Many requests of a ring that cannot be fetched wait together, and not one after the other.
func TestRingThatCannotBeFetched(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n := p.cluster(1)[0]
		began, ended := time.Now(), make(chan error)
		for range 100 {
			go func() { ended <- n.fetchRing(transport.Peer{Node: "n2", Addr: "10.0.0.2:7000"}, 9) }()
		}
		for range 100 {
			if err := <-ended; err == nil {
				t.Error("nobody has the ring")
			}
		}
		if took := time.Since(began); took > ringFetchTimeout+time.Second {
			t.Errorf("it took %v", took)
		}
	})
}

// The ring changes while a member is just starting.
func TestRingChangesDuringAStart(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		n, err := New(p.config("n1", 1, 1))
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		n.transport.Start()
		first, err := n.bootstrapper.Run(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if err := n.installRing(following(first)); err != nil {
			t.Fatal(err)
		}
		if err := n.joinCluster(context.Background(), first); err != nil {
			t.Fatal(err)
		}
		if v, peers := n.View(), n.gossip.Load().Peers(); v.Ring.Version() != first.Version+1 || len(peers) != 2 {
			t.Errorf("version %d of the ring, and %d members", v.Ring.Version(), len(peers))
		}
	})
}

// All nodes stop, in each stage of a change, and come back in another order at other addresses. The change goes on.
//
//test:heavy
func TestAllMoveWhileTheRingChanges(t *testing.T) {
	for version := uint64(2); version <= 5; version++ {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(3)
				for i := range 50 {
					nodes[0].put(fmt.Sprint("k", i), "v")
				}
				nodes = append(nodes, p.join("n4", 4))
				p.await("the change", func() bool { return nodes[1].ringVersion() >= version })
				rnd := rand.New(rand.NewPCG(version, 0))
				for _, i := range rnd.Perm(4) {
					nodes[i].stop()
				}
				for _, i := range rnd.Perm(4) {
					cfg := p.config(nodes[i].cfg.Name, 11+i, nodes[i].cfg.Expect)
					cfg.Join = []string{"10.0.0.11:7000", "10.0.0.12:7000"}
					nodes[i] = p.start(cfg)
				}
				p.settled(nodes...)
				for i := range 50 {
					nodes[i%4].get(fmt.Sprint("k", i), "v")
				}
			})
		})
	}
}

// A member that was only cut off is given up, or replaced, while clients write through it. What it has acknowledged is
// there, and it ends soon after it can hear of its fate.
//
//test:heavy
func TestGivenUpWhileItLives(t *testing.T) {
	for name, replaced := range map[string]bool{"given up": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(4)
				cut, others := nodes[3], nodes[:3]
				w := p.write(func() []*machine { return others })
				through := map[string]string{}
				client := make(chan struct{})
				go func() {
					defer close(client)
					for i := 0; ; i++ {
						key := fmt.Sprint("through-", i)
						a, err := cut.ask("PUT", "/buckets/b/keys/"+key+"?timeout=1000", "v", "Content-Type", "text/plain")
						if err != nil {
							return // it has ended
						}
						if a.status == http.StatusNoContent {
							through[key] = "v"
						}
						time.Sleep(50 * time.Millisecond)
					}
				}()
				time.Sleep(3 * time.Second)
				p.net.Partition([]string{"10.0.0.4"}, []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.5"})
				if replaced {
					nodes[3] = p.join("n4", 5, func(c *Config) { c.Replace, c.DataDir = "n4", c.DataDir+"-new" })
				} else {
					time.Sleep(time.Second)
					if err := nodes[0].reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{cut.self.UUID}}); err != nil {
						t.Fatal(err)
					}
					nodes = others
				}
				p.await("the change", func() bool {
					i, member := nodes[1].View().Ring.Index(cut.self.UUID)
					return !member || nodes[1].View().Ring.Members()[i].Dead
				})
				p.net.HealAll()
				healed := time.Now()
				<-cut.ended
				t.Logf("%d writes through it, and it ends %v after it is back: %v", len(through), time.Since(healed), cut.err)
				if !errors.Is(cut.err, membership.ErrRemoved) || time.Since(healed) > 30*time.Second {
					t.Errorf("it ends after %v: %v", time.Since(healed), cut.err)
				}
				cut.err = nil
				<-client
				p.settled(nodes...)
				w.nodes = func() []*machine { return nodes }
				w.end()
				for key, value := range through {
					nodes[0].get(key, value)
				}
			})
		})
	}
}

// A node that joins dies while it copies, or when reads ask it already, and is given up. Nothing is lost, also where there is
// one copy only.
func TestJoinerIsGivenUp(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		t.Run(string(stage), func(t *testing.T) {
			inPlace(t, func(t *testing.T, p *place) {
				nodes := p.cluster(3)
				nodes[0].setProps(http.StatusNoContent, "single", `{"n_val":1}`)
				keys := func(visit func(path string)) {
					for i := range 60 {
						visit(fmt.Sprintf("/buckets/%s/keys/k%d", []string{"b", "single"}[i%2], i))
					}
				}
				keys(func(path string) { nodes[0].want(http.StatusNoContent, "PUT", path, "v", "Content-Type", "text/plain") })
				joins := p.join("n4", 4)
				p.await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
				joins.stop()
				err := errors.New("not yet")
				for range 20 {
					if err = nodes[1].reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{joins.self.UUID}}); err == nil {
						break
					}
				}
				if err != nil {
					t.Fatal(err)
				}
				p.settled(nodes...)
				keys(func(path string) { nodes[2].want(http.StatusOK, "GET", path, "") })
			})
		})
	}
}

// Who writes through a member that leaves is told to go elsewhere before the others refuse the member: then nobody could say
// whether the write is stored.
//
//test:heavy
func TestClientsOfAMemberThatLeaves(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(4)
		leaves, written := nodes[3], []string{}
		client := make(chan struct{})
		go func() {
			defer close(client)
			for i := 0; ; i++ {
				key := fmt.Sprint("k", i)
				a, err := leaves.ask("PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
				switch {
				case err != nil:
					return // it has ended
				case a.status == http.StatusNoContent:
					written = append(written, key)
				case a.body != "the node is shutting down\n":
					t.Errorf("write %d: %v", i, a)
				}
				time.Sleep(20 * time.Millisecond)
			}
		}()
		time.Sleep(2 * time.Second)
		for range 2 { // as a balancer does
			leaves.want(http.StatusOK, "GET", "/readyz", "")
		}
		if err := nodes[0].reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{leaves.self.UUID}}); err != nil {
			t.Fatal(err)
		}
		p.await("a word to the balancer", func() bool { return leaves.drainer.IsDraining() })
		leaves.want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		for range 40 { // it serves on until the balancer has noticed
			leaves.put("late", "v")
			time.Sleep(100 * time.Millisecond)
		}
		<-client
		p.settled(nodes[:3]...)
		for _, key := range written {
			nodes[0].get(key, "v")
		}
	})
}

// Buckets get other n_vals at each moment of a change, and are written at once. All nodes find and list what was written.
//
//test:heavy
func TestNValChangesWhileOwnersChange(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		joins := p.join("n4", 4)
		buckets := 0
		for done := false; !done && buckets < 100; buckets++ {
			// Once more when all is over.
			done = nodes[0].ringVersion() >= 4 && nodes[0].View().Ring.Settled()
			bucket := fmt.Sprint("s", buckets)
			nodes[buckets%3].setProps(http.StatusNoContent, bucket, []string{`{"n_val":1}`, `{"n_val":5}`, `{"n_val":2}`}[buckets%3])
			for i := range 5 {
				nodes[i%3].want(http.StatusNoContent, "PUT", fmt.Sprintf("/buckets/%s/keys/k%d", bucket, i), "v", "Content-Type", "text/plain")
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("%d buckets", buckets)
		check := func() {
			for b := range buckets {
				for i := range 5 {
					nodes[(b+i)%len(nodes)].want(http.StatusOK, "GET", fmt.Sprintf("/buckets/s%d/keys/k%d", b, i), "")
				}
				var list struct{ Keys []string }
				a := nodes[b%len(nodes)].want(http.StatusOK, "GET", fmt.Sprintf("/buckets/s%d/keys?keys=true", b), "")
				if err := json.Unmarshal([]byte(a.body), &list); err != nil || len(list.Keys) != 5 {
					t.Errorf("bucket s%d has %d keys: %v", b, len(list.Keys), err)
				}
			}
		}
		check()
		// The new node may have missed a change while it started. A list fetches it.
		joins.want(http.StatusOK, "GET", "/buckets/s0/keys?keys=true", "")
		nodes = append(nodes, joins)
		check()
		p.settled(nodes...)
		check()
	})
}

// The node that is asked has missed the change of an n_val, and gossip has not brought it yet.
func TestListFetchesAnNValThatWasMissed(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		for i, list := range []string{"/buckets/b0/keys?keys=true", "/buckets?buckets=true"} {
			bucket := fmt.Sprint("b", i)
			change, err := props.ParseChange("", bucket, []byte(`{"props":{"n_val":1}}`))
			must(t, err)
			delta, err := nodes[0].props.Table().Apply(change)
			must(t, err)
			nodes[0].onPropsChanged()
			must(t, nodes[1].props.Merge(delta))
			want := []string{bucket}
			for k := range 20 {
				key := fmt.Sprint("k", k)
				nodes[0].want(http.StatusNoContent, "PUT", "/buckets/"+bucket+"/keys/"+key, "v", "Content-Type", "text/plain")
				want = append(want, key)
			}
			if nodes[2].View().Placement == nodes[0].View().Placement {
				t.Fatal("the node has not missed the change")
			}
			got := nodes[2].want(http.StatusOK, "GET", list, "").body
			for _, name := range [][]string{want[1:], want[:1]}[i] {
				if !strings.Contains(got, `"`+name+`"`) {
					t.Errorf("%s lacks %s: %s", list, name, got)
				}
			}
			if nodes[2].View().Placement != nodes[0].View().Placement {
				t.Errorf("%s has not fetched the n_val", list)
			}
		}
	})
}

// The change that was missed is the reset of the only n_val that was not the cluster's.
func TestListFetchesAResetThatWasMissed(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.owners(p.cluster(3, unrepaired), "b", "k")
		nodes[1].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		delta, err := nodes[1].props.Table().Apply(props.ResetChange("", "b"))
		must(t, err)
		nodes[1].onPropsChanged()
		must(t, nodes[2].props.Merge(delta))
		p.store(ring.Key{Bucket: "b", Key: "k"}, written(1, 10, false), nodes[1:]...)
		if nodes[0].View().Placement == 0 {
			t.Fatal("the node has not missed the change")
		}
		if got := nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys?keys=true", "").body; !strings.Contains(got, `"k"`) {
			t.Errorf("the list is %s", got)
		}
	})
}
