package clustertest

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func withoutThrottle(c *node.Config) { c.Pace = throttle.Config{Floor: 1e6, Ceiling: 1e6} }

// fillBucket writes the given number of keys, and waits until a drop would delete them.
func fillBucket(m *nodetest.Node, bucket string, keys int) {
	for batch := range slices.Chunk(nodetest.NumberedKeys("k", keys), 1000) {
		var lines strings.Builder
		for _, key := range batch {
			fmt.Fprintf(&lines, `{"op":"put","key":%q,"value":"old"}`+"\n", key)
		}
		m.Want(http.StatusOK, "POST", "/buckets/"+bucket+"/batch", lines.String(), nodetest.AsBatch...)
	}
	time.Sleep(time.Second) // The cutoff must be later than the writes.
}

func delayLinks(env *nodetest.Env, nodes []*nodetest.Node, delay time.Duration) {
	for _, from := range nodes {
		for _, to := range nodes {
			if from != to {
				env.Net.SetLink(from.Host(), to.Host(), memnet.Link{Delay: delay})
			}
		}
	}
}

// The deletes of a page start at once. All drops of a node together must leave room for the requests of clients.
func TestConcurrentDropsDoNotOverloadTheirNode(t *testing.T) {
	longtest.Heavy(t)
	longtest.LeaveToCheck(t, "it needs seconds of CPU time, and an overloaded node only refuses requests")
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const drops, keys = 8, 2000

		nodes := env.StartCluster(3, withoutThrottle)
		m := nodes[0]
		for bucket := range drops {
			fillBucket(m, fmt.Sprint("b", bucket), keys)
		}
		delayLinks(env, nodes, time.Millisecond) // The drops then run in step.

		var dropping sync.WaitGroup
		for bucket := range drops {
			dropping.Go(func() {
				progress := m.Want(http.StatusOK, "DELETE", fmt.Sprintf("/buckets/b%d?confirm=b%[1]d", bucket), "")
				nodetest.WantContains(t, progress, fmt.Sprintf(`"dropped":%d,"kept":0,"done":true`, keys))
			})
		}
		dropping.Wait()

		if refused := m.Coordinator().Stats().Overloaded; refused > 0 {
			t.Errorf("the coordinator has refused %d requests as overloaded", refused)
		}
	})
}

// Even the smallest page needs several round trips, so smaller pages would only slow down such a drop.
func TestDropOnDistantLinksUsesLargePages(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const keys = 2000

		nodes := env.StartCluster(3, withoutThrottle)
		m := nodes[0]
		fillBucket(m, "b", keys)
		delayLinks(env, nodes, 75*time.Millisecond)

		start := time.Now()
		progress := m.Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "")
		nodetest.WantContains(t, progress, fmt.Sprintf(`"dropped":%d,"kept":0,"done":true`, keys))

		if took := time.Since(start); took > 15*time.Second {
			t.Errorf("the drop has taken %v of virtual time", took)
		}
	})
}
