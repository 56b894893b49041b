package clustertest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/scan"
	"cartwheel/internal/testkit/nodetest"
)

// useSmallListPages makes the node's lists span many pages.
func useSmallListPages(m *nodetest.Node) {
	m.ReconfigureLists(func(cfg *scan.Config) { cfg.PageBytes = 1 << 10 })
}

// Every node lists the same live keys, even while one node is down or recovering.
func TestLists(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 40)
		slices.Sort(keys)
		for i, k := range keys {
			nodes[i%3].Put(k, "v")
		}
		nodes[0].Put("deleted", "v")
		nodes[0].Want(http.StatusNoContent, "DELETE", "/buckets/b/keys/deleted", "")
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/longer/keys/k", "v", "Content-Type", "text/plain")
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/gone/keys/k", "v", "Content-Type", "text/plain")
		nodes[0].Want(http.StatusNoContent, "DELETE", "/buckets/gone/keys/k", "")
		env.AwaitReplicasEqual(nodes, keys)
		everywhere := func(nodes ...*nodetest.Node) {
			t.Helper()
			for _, m := range nodes {
				for _, q := range nodetest.KeyQueries {
					m.WantList(q, keys)
				}
				m.WantList(scan.Query{}, []string{"b", "longer"})
				if n, err := m.Lister().Count(context.Background(), nodetest.KeyQueries[0]); err != nil || n != int64(len(keys)) {
					t.Errorf("%s counts %d, %v", m.Config.Name, n, err)
				}
			}
		}
		everywhere(nodes...)

		nodes[1].AntiEntropy.MarkAllRecovering()
		everywhere(nodes...)
		env.Await("the node to finish recovering", func() bool { return nodes[1].Whole() })

		nodes[0].SetProps(http.StatusNoContent, "narrow", `{"n_val":1}`)
		nodes[2].Stop()
		everywhere(nodes[:2]...) // The node is not marked as down yet.
		env.Await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
		everywhere(nodes[:2]...)

		// With n_val=1, the partitions of the other two nodes cannot be listed.
		nodes[1].AntiEntropy.MarkAllRecovering()
		q := scan.Query{Bucket: "narrow", N: 1}
		_, err := nodes[0].ListNames(q, nil)
		var lack *scan.IncompleteError
		if !errors.As(err, &lack) || lack.Gaps.AreCovered() || lack.Total != 16 {
			t.Errorf("%+v: %v", q, err)
		}
		for partition, gap := range lack.Gaps { // The node that is down may have hints for any partition.
			if nodes[0].View().Ring.Owns(nodes[0].View().Self, partition, 1) != gap.IsCovered() {
				t.Errorf("partition %d has the gap %+v", partition, gap)
			}
		}
		page := nodes[0].Want(http.StatusOK, "GET", "/metrics", "").Body
		for _, line := range []string{"cartwheel_lists_failed_total 1", "cartwheel_list_pages_busy_total 0"} {
			if !strings.Contains(page, "\n"+line+"\n") {
				t.Errorf("/metrics lacks %q", line)
			}
		}
		for _, name := range []string{"cartwheel_lists_total", "cartwheel_list_pages_total"} {
			if !strings.Contains(page, "\n"+name+" ") || strings.Contains(page, "\n"+name+" 0\n") {
				t.Errorf("%s counts nothing", name)
			}
		}
	})
}

// A member becomes unresponsive during a list. Another owner continues from the same position,
// without repeating or skipping a name.
func TestListsFailOverToAnotherOwner(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		var keys []string
		for i := range 150 {
			keys = append(keys, fmt.Sprintf("%03d%s", i, strings.Repeat("x", 100)))
			nodes[0].Put(keys[i], "v")
		}
		env.AwaitReplicasEqual(nodes, keys)
		useSmallListPages(nodes[0])
		for _, q := range nodetest.KeyQueries {
			paused := false
			got, err := nodes[0].ListNames(q, func(batches int) {
				if batches == 2 {
					paused = true
					env.Net.Pause("10.0.0.2")
				}
			})
			if err != nil || !slices.Equal(got, keys) || !paused {
				t.Errorf("%+v: %d names, %v; paused: %t", q, len(got), err, paused)
			}
			env.Net.Resume("10.0.0.2")
			env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		}
	})
}
