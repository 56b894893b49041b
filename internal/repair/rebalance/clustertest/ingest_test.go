package clustertest

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster/plan"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/storage"
)

func ingestsSmallTables(c *node.Config) { c.Partitions, c.Storage.MinIngestBytes = 8, 1 }

// fillIndexedBucket stores keys whose field "group" is indexed, and returns the keys in sorted order.
func fillIndexedBucket(env *nodetest.Env, nodes []*nodetest.Node, count int) []string {
	nodes[0].SetProps(http.StatusNoContent, "b", `{"indexes":{"group_bin":"/group"}}`)
	env.AwaitMetadata(nodes)

	keys := nodetest.NumberedKeys("k", count)
	for _, key := range keys {
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/"+key+"?w=all", `{"group":"g"}`, "Content-Type", "application/json")
	}
	env.AwaitInSync(nodes)

	slices.Sort(keys)
	return keys
}

// Each procedure returns the nodes that remain.
var copyingProcedures = map[string]func(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node{
	"a join": func(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
		return append(nodes, env.StartJoiner("n5", 5, ingestsSmallTables))
	},
	"a leave": func(_ *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
		nodes[0].PostChange(http.StatusAccepted, `{"leave":["n4"]}`)
		return nodes[:3]
	},
	"a replacement": func(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
		nodes[3].Stop()
		nodes[3] = env.StartJoiner("n5", 5, ingestsSmallTables, func(c *node.Config) { c.Replace = "n4" })
		return nodes
	},
	"a higher N": func(_ *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
		nodes[0].PostChange(http.StatusAccepted, `{"n":4}`)
		return nodes
	},
	"a wiped node": func(env *nodetest.Env, nodes []*nodetest.Node) []*nodetest.Node {
		nodes[3].Stop()
		nodes[3].WipeObjects()
		env.Restart(nodes, 3)
		return nodes
	},
}

func TestNewOwnersIngestTheirPartitions(t *testing.T) {
	if !storage.Patched() {
		t.Skip("a build without the Badger patches merges every record")
	}

	for name, procedure := range copyingProcedures {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(4, ingestsSmallTables)
				keys := fillIndexedBucket(env, nodes, 120)

				nodes = procedure(env, nodes)
				env.Await("an ingestion", func() bool {
					return slices.ContainsFunc(nodes, func(m *nodetest.Node) bool { return m.Ready() == nil && m.Store.Stats().Ingested > 0 })
				})
				env.AwaitSettled(nodes...)
				env.AwaitInSync(nodes)
				env.AwaitReplicasEqual(nodes, keys)

				var ingested, repaired int64
				for _, m := range nodes {
					stats := m.AntiEntropy.Stats()
					ingested += m.Store.Stats().Ingested
					repaired += int64(stats.RepairedHere + stats.RepairedThere)
					if stats.Drift > 0 {
						t.Errorf("%s has found a wrong Merkle tree", m.Config.Name)
					}
					m.WantKeys("/buckets/b/index/group_bin/g?pagination_sort=true", strings.Join(keys, " "))
				}

				// A peer may push a partition before the first session of a wiped node has begun.
				if ingested < repaired/2 {
					t.Errorf("only %d of %d copied records were ingested", ingested, repaired)
				}
			})
		})
	}
}

func TestDurationIsPredictedWithinAFactorOfTwo(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		for i := range 1000 {
			key := nodes[0].StorageKey(fmt.Sprint("k", i))
			for _, m := range nodes {
				m.Store.Merge(storage.Merge{Key: key, Object: nodetest.NewObject(1, 1, false), Done: func(error) {}})
			}
		}
		env.AwaitInSync(nodes)

		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/throttle", `{"objects_per_second":5}`, "Content-Type", "application/json")
		joiner := env.StartJoiner("n3", 3, func(c *node.Config) { c.Staged = true })

		var planned plan.Plan
		env.Await("the plan", func() bool {
			resp, err := nodes[0].Request("POST", "/cluster/change", `{"join":["n3"],"plan":true}`, "Content-Type", "application/json")
			return err == nil && resp.Status == http.StatusOK && json.Unmarshal([]byte(resp.Body), &planned) == nil
		})

		nodes[0].PostChange(http.StatusAccepted, `{"join":["n3"]}`)
		predictions := map[time.Time]float64{time.Now(): planned.Seconds}
		for range 2 {
			time.Sleep(60 * time.Second)
			var status struct {
				Seconds float64 `json:"seconds_left"`
			}
			nodetest.Must(t, json.Unmarshal([]byte(nodes[0].Want(http.StatusOK, "GET", "/cluster/change", "").Body), &status))
			predictions[time.Now()] = status.Seconds
		}

		env.AwaitSettled(append(nodes, joiner)...)
		for at, predicted := range predictions {
			if took := time.Since(at).Seconds(); predicted < took/2 || predicted > 2*took {
				t.Errorf("%.0f s were predicted %.0f s before the end", predicted, took)
			}
		}
	})
}
