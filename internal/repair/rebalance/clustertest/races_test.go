package clustertest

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
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// In each stage of a membership change, all nodes stop and come back in a different order at new
// addresses. The change must still complete.
func TestAllAddressesChangeInEachStage(t *testing.T) {
	longtest.Heavy(t)
	for version := uint64(2); version <= 5; version++ {
		t.Run(fmt.Sprint("version ", version), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				for i := range 50 {
					nodes[0].Put(fmt.Sprint("k", i), "v")
				}
				nodes = append(nodes, env.StartJoiner("n4", 4))
				env.Await("the change", func() bool { return nodes[1].View().Ring.Version() >= version })
				rnd := rand.New(rand.NewPCG(version, 0))
				for _, i := range rnd.Perm(4) {
					nodes[i].Stop()
				}
				for _, i := range rnd.Perm(4) {
					cfg := env.Config(nodes[i].Config.Name, 11+i, nodes[i].Config.Expect)
					cfg.Join = []string{"10.0.0.11:7000", "10.0.0.12:7000"}
					nodes[i] = env.Start(cfg)
				}
				env.AwaitSettled(nodes...)
				for i := range 50 {
					nodes[i%4].Get(fmt.Sprint("k", i), "v")
				}
			})
		})
	}
}

// A member that is only partitioned is force-removed or replaced while a client writes through it.
// The writes that it has acknowledged survive, and it exits soon after the network heals.
func TestForceRemovalOfPartitionedMember(t *testing.T) {
	longtest.Heavy(t)
	for _, name := range longtest.Variants([]string{"force-removed"}, "replaced") {
		t.Run(name, func(t *testing.T) {
			replaced := name == "replaced"
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(4)
				isolated, others := nodes[3], nodes[:3]
				w := startWriter(env, func() []*nodetest.Node { return others })
				acked := map[string]string{}
				client := make(chan struct{})
				go func() {
					defer close(client)
					for i := 0; ; i++ {
						key := fmt.Sprint("through-", i)
						resp, err := isolated.Request("PUT", "/buckets/b/keys/"+key+"?timeout=1000", "v", "Content-Type", "text/plain")
						if err != nil {
							return // The node has exited.
						}
						if resp.Status == http.StatusNoContent {
							acked[key] = "v"
						}
						time.Sleep(50 * time.Millisecond)
					}
				}()
				time.Sleep(3 * time.Second)
				env.Net.Partition([]string{"10.0.0.4"}, []string{"10.0.0.1", "10.0.0.2", "10.0.0.3", "10.0.0.5"})
				if replaced {
					nodes[3] = env.StartJoiner("n4", 5, func(c *node.Config) { c.Replace, c.DataDir = "n4", c.DataDir+"-new" })
				} else {
					time.Sleep(time.Second)
					if err := nodes[0].Reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{isolated.Self().UUID}}); err != nil {
						t.Fatal(err)
					}
					nodes = others
				}
				env.Await("the change", func() bool {
					i, member := nodes[1].View().Ring.Index(isolated.Self().UUID)
					return !member || nodes[1].View().Ring.Members()[i].Dead
				})
				env.Net.HealAll()
				healed := time.Now()
				<-isolated.Exited
				t.Logf("the isolated node acknowledged %d writes, and exited %v after the network healed: %v", len(acked), time.Since(healed), isolated.Err)
				if !errors.Is(isolated.Err, membership.ErrRemoved) || time.Since(healed) > 30*time.Second {
					t.Errorf("the removed node exited after %v: %v", time.Since(healed), isolated.Err)
				}
				isolated.Err = nil
				<-client
				env.AwaitSettled(nodes...)
				w.nodes = func() []*nodetest.Node { return nodes }
				w.stopAndVerify()
				for key, value := range acked {
					nodes[0].Get(key, value)
				}
			})
		})
	}
}

// A joining node dies and is force-removed, either while it copies data or when it already serves
// reads. No data is lost, even with n_val=1.
func TestForceRemovalOfJoiningNode(t *testing.T) {
	longtest.Heavy(t)
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		t.Run(string(stage), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				nodes[0].SetProps(http.StatusNoContent, "single", `{"n_val":1}`)
				keys := func(visit func(path string)) {
					for i := range 60 {
						visit(fmt.Sprintf("/buckets/%s/keys/k%d", []string{"b", "single"}[i%2], i))
					}
				}
				keys(func(path string) { nodes[0].Want(http.StatusNoContent, "PUT", path, "v", "Content-Type", "text/plain") })
				joiner := env.StartJoiner("n4", 4)
				env.Await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
				joiner.Stop()
				err := errors.New("not yet")
				for range 20 {
					if err = nodes[1].Reconfigurer.Load().Change(t.Context(), ring.Change{Dead: []string{joiner.Self().UUID}}); err == nil {
						break
					}
				}
				if err != nil {
					t.Fatal(err)
				}
				env.AwaitSettled(nodes...)
				keys(func(path string) { nodes[2].Want(http.StatusOK, "GET", path, "") })
			})
		})
	}
}

// Throughout a membership change, buckets get new n_vals and are written immediately. All nodes
// must read and list every write.
func TestNValChangesWhileOwnersChange(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		joiner := env.StartJoiner("n4", 4)
		buckets := 0
		for done := false; !done && buckets < 100; buckets++ {
			// Run one more iteration after the change has completed.
			done = nodes[0].View().Ring.Version() >= 4 && nodes[0].View().Ring.Settled()
			bucket := fmt.Sprint("s", buckets)
			nodes[buckets%3].SetProps(http.StatusNoContent, bucket, []string{`{"n_val":1}`, `{"n_val":5}`, `{"n_val":2}`}[buckets%3])
			for i := range 5 {
				nodes[i%3].Want(http.StatusNoContent, "PUT", fmt.Sprintf("/buckets/%s/keys/k%d", bucket, i), "v", "Content-Type", "text/plain")
			}
			time.Sleep(100 * time.Millisecond)
		}
		t.Logf("%d buckets", buckets)
		check := func() {
			for b := range buckets {
				for i := range 5 {
					nodes[(b+i)%len(nodes)].Want(http.StatusOK, "GET", fmt.Sprintf("/buckets/s%d/keys/k%d", b, i), "")
				}
				var list struct{ Keys []string }
				resp := nodes[b%len(nodes)].Want(http.StatusOK, "GET", fmt.Sprintf("/buckets/s%d/keys?keys=true", b), "")
				if err := json.Unmarshal([]byte(resp.Body), &list); err != nil || len(list.Keys) != 5 {
					t.Errorf("bucket s%d has %d keys: %v", b, len(list.Keys), err)
				}
			}
		}
		check()
		// The new node may have missed a change of properties while it started. A list makes it
		// fetch the change.
		joiner.Want(http.StatusOK, "GET", "/buckets/s0/keys?keys=true", "")
		nodes = append(nodes, joiner)
		check()
		env.AwaitSettled(nodes...)
		check()
	})
}
