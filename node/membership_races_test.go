package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/ring"
)

// In each stage of a membership change, all nodes stop and come back in a different order at new
// addresses. The change must still complete.
//
//test:heavy
func TestAllAddressesChangeInEachStage(t *testing.T) {
	for version := uint64(2); version <= 5; version++ {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				for i := range 50 {
					nodes[0].put(fmt.Sprint("k", i), "v")
				}
				nodes = append(nodes, env.startJoiner("n4", 4))
				env.await("the change", func() bool { return nodes[1].ringVersion() >= version })
				rnd := rand.New(rand.NewPCG(version, 0))
				for _, i := range rnd.Perm(4) {
					nodes[i].stop()
				}
				for _, i := range rnd.Perm(4) {
					cfg := env.config(nodes[i].cfg.Name, 11+i, nodes[i].cfg.Expect)
					cfg.Join = []string{"10.0.0.11:7000", "10.0.0.12:7000"}
					nodes[i] = env.start(cfg)
				}
				env.awaitSettled(nodes...)
				for i := range 50 {
					nodes[i%4].get(fmt.Sprint("k", i), "v")
				}
			})
		})
	}
}

// A member that is only partitioned is force-removed or replaced while a client writes through it.
// The writes that it has acknowledged survive, and it exits soon after the network heals.
//
//test:heavy
func TestForceRemovalOfPartitionedMember(t *testing.T) {
	for name, replaced := range map[string]bool{"force-removed": false, "replaced": true} {
		t.Run(name, func(t *testing.T) {
			if replaced {
				longtest.SkipUnlessEnabled(t, "the variant force-removed, and TestReplace")
			}
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(4)
				isolated, others := nodes[3], nodes[:3]
				w := env.startWriter(func() []*testNode { return others })
				acked := map[string]string{}
				client := make(chan struct{})
				go func() {
					defer close(client)
					for i := 0; ; i++ {
						key := fmt.Sprint("through-", i)
						resp, err := isolated.request("PUT", "/buckets/b/keys/"+key+"?timeout=1000", "v", "Content-Type", "text/plain")
						if err != nil {
							return // The node has exited.
						}
						if resp.status == http.StatusNoContent {
							acked[key] = "v"
						}
						time.Sleep(50 * time.Millisecond)
					}
				}()
				time.Sleep(3 * time.Second)
				env.net.Partition([]string{"10.0.0.4"}, []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.5"})
				if replaced {
					nodes[3] = env.startJoiner("n4", 5, func(c *Config) { c.Replace, c.DataDir = "n4", c.DataDir+"-new" })
				} else {
					time.Sleep(time.Second)
					if err := nodes[0].reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{isolated.self.UUID}}); err != nil {
						t.Fatal(err)
					}
					nodes = others
				}
				env.await("the change", func() bool {
					i, member := nodes[1].View().Ring.Index(isolated.self.UUID)
					return !member || nodes[1].View().Ring.Members()[i].Dead
				})
				env.net.HealAll()
				healed := time.Now()
				<-isolated.exited
				t.Logf("the isolated node acknowledged %d writes, and exited %v after the network healed: %v", len(acked), time.Since(healed), isolated.err)
				if !errors.Is(isolated.err, membership.ErrRemoved) || time.Since(healed) > 30*time.Second {
					t.Errorf("the removed node exited after %v: %v", time.Since(healed), isolated.err)
				}
				isolated.err = nil
				<-client
				env.awaitSettled(nodes...)
				w.nodes = func() []*testNode { return nodes }
				w.stopAndVerify()
				for key, value := range acked {
					nodes[0].get(key, value)
				}
			})
		})
	}
}

// A joining node dies and is force-removed, either while it copies data or when it already serves
// reads. No data is lost, even with n_val=1.
//
//test:heavy
func TestForceRemovalOfJoiningNode(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		t.Run(string(stage), func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes := env.startCluster(3)
				nodes[0].setProps(http.StatusNoContent, "single", `{"n_val":1}`)
				keys := func(visit func(path string)) {
					for i := range 60 {
						visit(fmt.Sprintf("/buckets/%s/keys/k%d", []string{"b", "single"}[i%2], i))
					}
				}
				keys(func(path string) { nodes[0].want(http.StatusNoContent, "PUT", path, "v", "Content-Type", "text/plain") })
				joiner := env.startJoiner("n4", 4)
				env.await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
				joiner.stop()
				err := errors.New("not yet")
				for range 20 {
					if err = nodes[1].reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{joiner.self.UUID}}); err == nil {
						break
					}
				}
				if err != nil {
					t.Fatal(err)
				}
				env.awaitSettled(nodes...)
				keys(func(path string) { nodes[2].want(http.StatusOK, "GET", path, "") })
			})
		})
	}
}

// A leaving member must turn its clients away before the other members reject it. Otherwise the
// outcome of their writes would be unknown.
//
//test:heavy
func TestClientsOfAMemberThatLeaves(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(4)
		leaver, written := nodes[3], []string{}
		client := make(chan struct{})
		go func() {
			defer close(client)
			for i := 0; ; i++ {
				key := fmt.Sprint("k", i)
				resp, err := leaver.request("PUT", "/buckets/b/keys/"+key, "v", "Content-Type", "text/plain")
				switch {
				case err != nil:
					return // The node has exited.
				case resp.status == http.StatusNoContent:
					written = append(written, key)
				case resp.body != "the node is shutting down\n":
					t.Errorf("write %d: %v", i, resp)
				}
				time.Sleep(20 * time.Millisecond)
			}
		}()
		time.Sleep(2 * time.Second)
		for range 2 { // Probe like a load balancer.
			leaver.want(http.StatusOK, "GET", "/readyz", "")
		}
		if err := nodes[0].reconfigurer.Load().Change(t.Context(), ring.Change{Leave: []string{leaver.self.UUID}}); err != nil {
			t.Fatal(err)
		}
		env.await("the node to start draining", func() bool { return leaver.drainer.IsDraining() })
		leaver.want(http.StatusServiceUnavailable, "GET", "/readyz", "")
		for range 40 { // The node keeps serving until the load balancer has noticed.
			leaver.put("late", "v")
			time.Sleep(100 * time.Millisecond)
		}
		<-client
		env.awaitSettled(nodes[:3]...)
		for _, key := range written {
			nodes[0].get(key, "v")
		}
	})
}

// Throughout a membership change, buckets get new n_vals and are written immediately. All nodes
// must read and list every write.
//
//test:heavy
func TestNValChangesWhileOwnersChange(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		joiner := env.startJoiner("n4", 4)
		buckets := 0
		for done := false; !done && buckets < 100; buckets++ {
			// Run one more iteration after the change has completed.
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
				resp := nodes[b%len(nodes)].want(http.StatusOK, "GET", fmt.Sprintf("/buckets/s%d/keys?keys=true", b), "")
				if err := json.Unmarshal([]byte(resp.body), &list); err != nil || len(list.Keys) != 5 {
					t.Errorf("bucket s%d has %d keys: %v", b, len(list.Keys), err)
				}
			}
		}
		check()
		// The new node may have missed a change of properties while it started. A list makes it
		// fetch the change.
		joiner.want(http.StatusOK, "GET", "/buckets/s0/keys?keys=true", "")
		nodes = append(nodes, joiner)
		check()
		env.awaitSettled(nodes...)
		check()
	})
}
