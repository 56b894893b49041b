package node

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cartwheel/internal/data/listing"
)

// listNames runs a list on the node, and returns the names in sorted order. If after is not nil, it
// is called after each batch with the number of batches so far.
func (m *testNode) listNames(q listing.Query, after func(batches int)) ([]string, error) {
	var got []string
	batches := 0
	err := m.lists.List(context.Background(), q, func(names []string) error {
		got = append(got, names...)
		batches++
		if after != nil {
			after(batches)
		}
		return nil
	})
	if q.Sorted && !slices.IsSorted(got) {
		m.env.t.Errorf("%s: not sorted: %.200q", m.cfg.Name, got)
	}
	slices.Sort(got)
	return got, err
}

func (m *testNode) wantList(q listing.Query, want []string) {
	m.env.t.Helper()
	got, err := m.listNames(q, nil)
	if err != nil || !slices.Equal(got, want) {
		m.env.t.Errorf("%s: %+v: %v\n got %d: %.300q\nwant %d: %.300q", m.cfg.Name, q, err, len(got), got, len(want), want)
	}
}

// keyQueries are the unsorted and the sorted query for the keys of bucket b.
var keyQueries = []listing.Query{{Bucket: "b"}, {Bucket: "b", Sorted: true}}

// useSmallListPages makes the node's lists span many pages.
func (m *testNode) useSmallListPages() {
	m.lists.Coordinator.Close()
	cfg := m.listingConfig()
	cfg.PageBytes = 1 << 10
	m.lists.Coordinator = listing.New(cfg)
}

// Every node lists the same live keys, even while one node is down or recovering.
func TestLists(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		keys := numberedKeys("k", 40)
		slices.Sort(keys)
		for i, k := range keys {
			nodes[i%3].put(k, "v")
		}
		nodes[0].put("deleted", "v")
		nodes[0].want(http.StatusNoContent, "DELETE", "/buckets/b/keys/deleted", "")
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/longer/keys/k", "v", "Content-Type", "text/plain")
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/gone/keys/k", "v", "Content-Type", "text/plain")
		nodes[0].want(http.StatusNoContent, "DELETE", "/buckets/gone/keys/k", "")
		env.awaitReplicasEqual(nodes, keys)
		everywhere := func(nodes ...*testNode) {
			t.Helper()
			for _, m := range nodes {
				for _, q := range keyQueries {
					m.wantList(q, keys)
				}
				m.wantList(listing.Query{}, []string{"b", "longer"})
				if n, err := m.lists.Count(context.Background(), keyQueries[0]); err != nil || n != int64(len(keys)) {
					t.Errorf("%s counts %d, %v", m.cfg.Name, n, err)
				}
			}
		}
		everywhere(nodes...)

		nodes[1].repair.antiEntropy.MarkAllRecovering()
		everywhere(nodes...)
		env.await("the node to finish recovering", func() bool { return nodes[1].Whole() })

		nodes[0].setProps(http.StatusNoContent, "narrow", `{"n_val":1}`)
		nodes[2].stop()
		everywhere(nodes[:2]...) // The node is not marked as down yet.
		env.await("the node to be marked as down", func() bool { return !nodes[0].View().Alive[nodes[2].View().Self] })
		everywhere(nodes[:2]...)

		// With n_val=1, the partitions of the other two nodes cannot be listed.
		nodes[1].repair.antiEntropy.MarkAllRecovering()
		q := listing.Query{Bucket: "narrow", N: 1}
		_, err := nodes[0].listNames(q, nil)
		var lack *listing.IncompleteError
		if !errors.As(err, &lack) || len(lack.Partitions) == 0 || len(lack.Partitions) >= 16 || lack.Total != 16 {
			t.Errorf("%+v: %v", q, err)
		}
		for _, partition := range lack.Partitions {
			if nodes[0].View().Ring.Owns(nodes[0].View().Self, partition, 1) {
				t.Errorf("partition %d is named, which the node has itself", partition)
			}
		}
		page := nodes[0].want(http.StatusOK, "GET", "/metrics", "").body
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
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		var keys []string
		for i := range 150 {
			keys = append(keys, fmt.Sprintf("%03d%s", i, strings.Repeat("x", 100)))
			nodes[0].put(keys[i], "v")
		}
		env.awaitReplicasEqual(nodes, keys)
		nodes[0].useSmallListPages()
		for _, q := range keyQueries {
			paused := false
			got, err := nodes[0].listNames(q, func(batches int) {
				if batches == 2 {
					paused = true
					env.net.Pause("10.0.0.2")
				}
			})
			if err != nil || !slices.Equal(got, keys) || !paused {
				t.Errorf("%+v: %d names, %v; paused: %t", q, len(got), err, paused)
			}
			env.net.Resume("10.0.0.2")
			env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		}
	})
}
