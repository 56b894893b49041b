package clustertest

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

func hasSwitched(m *nodetest.Node) bool { return m.View().Ring.Stage() == ring.StageSwitching }

// runUntilSwitch commits a change, and pauses all repairs as soon as one of the observers has switched.
func runUntilSwitch(env *nodetest.Env, nodes, observers []*nodetest.Node, body string) {
	for _, a := range nodes {
		for _, b := range nodes {
			env.Net.SetLink(a.Host(), b.Host(), memnet.Link{Delay: 10 * time.Millisecond})
		}
	}

	nodes[0].PostChange(http.StatusAccepted, body)
	for start := time.Now(); !slices.ContainsFunc(observers, hasSwitched); time.Sleep(time.Millisecond) {
		if time.Since(start) > time.Minute {
			env.T.Fatal("no node has switched")
		}
	}
	nodetest.PauseRepair(nodes, true)
}

// splitAtSwitch commits a change, and cuts the first node that switches off from those that are still copying.
func splitAtSwitch(env *nodetest.Env, nodes []*nodetest.Node, body string) (ahead *nodetest.Node, behind []*nodetest.Node) {
	runUntilSwitch(env, nodes, nodes, body)

	ahead = nodes[slices.IndexFunc(nodes, hasSwitched)]
	behind = slices.DeleteFunc(slices.Clone(nodes), hasSwitched)
	for _, m := range behind {
		env.Net.Partition([]string{ahead.Host()}, []string{m.Host()})
		env.Net.Reset(ahead.Host(), m.Host()) // The new ring may be in flight.
	}
	return ahead, behind
}

// After the switch, a list reads no former owner. It must still find a write that one next owner and one former
// owner have acknowledged, although that next owner is down.
func TestListFindsAWriteOfAFormerOwner(t *testing.T) {
	for name, body := range map[string]string{"leave": `{"leave":["LAST"],"force":true}`, "lower N": `{"n":2,"force":true}`} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, func(c *node.Config) { c.Partitions = 8 })
				env.AwaitInSync(nodes)

				// The member with the lowest UUID leads the change, and so switches first.
				last := nodes[0].View().Ring.Members()[2].Name
				ahead, behind := splitAtSwitch(env, nodes, strings.Replace(body, "LAST", last, 1))

				keys := nodetest.NumberedKeys("k", 100)
				key := keys[slices.IndexFunc(keys, func(key string) bool { return servesReads(ahead, ahead, key) })]
				writer, former := behind[0], behind[1]
				if servesReads(ahead, former, key) {
					writer, former = former, writer
				}

				writer.Put(key, "v")
				if slices.ContainsFunc(behind, hasSwitched) {
					t.Fatal("the write has not preceded the switch")
				}

				writer.StopAbruptly()
				env.Net.HealAll()
				env.AwaitDown([]*nodetest.Node{ahead}, writer)
				env.AwaitUp(ahead, former)

				nodetest.WantContains(t, ahead.Want(http.StatusOK, "GET", keysPath, ""), `"`+key+`"`)
			})
		})
	}
}

// The zone may still be copying, and can then acknowledge local writes among itself.
func TestScansNeedARetiringZone(t *testing.T) {
	for name, test := range map[string]struct {
		configure func(*node.Config)
		path      string
		status    int
		text      string
	}{
		"N per zone": {func(c *node.Config) { c.NPerZone = 2 }, keysPath + "&scope=cluster", http.StatusServiceUnavailable, "enough for a write quorum"},
		"total N":    {func(c *node.Config) { c.N = 4 }, "/backup", http.StatusOK, "can miss writes that asked for local_quorum"},
	} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(6, test.configure, func(c *node.Config) {
					c.Partitions = 32
					c.Zone = map[bool]string{true: "east", false: "west"}[c.Name <= "n2"]
				})
				env.AwaitInSync(nodes)

				east, west := nodes[:2], nodes[2:]
				runUntilSwitch(env, nodes, west, `{"leave":["n1","n2"],"force":true}`)
				env.CutApart(east, west)

				m := west[slices.IndexFunc(west, hasSwitched)]
				nodetest.WantContains(t, m.Want(test.status, "GET", test.path, ""), test.text)
			})
		})
	}
}

// servesReads reports whether m serves the reads of a key in the ring of the observer.
func servesReads(observer, m *nodetest.Node, key string) bool {
	r := observer.View().Ring
	partition := r.Partition(ring.Key{Bucket: "b", Key: key}.Name())
	return slices.Contains(r.ReadOwners(partition, 0), m.View().Self)
}
