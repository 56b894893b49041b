package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// A fallback node is restored from a snapshot with the hint of a busy counter, which has since been
// deleted and reaped. On a slow link, the hint's comparison with its owners can overlap the hint's
// revalidation. The overlap depends on the jitter of the backoff, so the test tries several delays.
func TestRestoredHintOfABusyCounterStaysDeleted(t *testing.T) {
	longtest.Heavy(t)

	for _, delay := range []time.Duration{80, 120, 150, 180} {
		link := memnet.Link{Delay: delay * time.Millisecond}

		t.Run(link.Delay.String(), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := staged.StartInOrder(env, 4, `{}`, nodetest.FastReaping)
				c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes[:3]}
				snapshot := snapshotAndDeliverBusyHint(c)

				nodes[0].Want(204, "DELETE", "/v1/types/counters/buckets/b/keys/k", "")
				env.Await("the tombstone to be reaped", func() bool { return len(nodetest.MergedObjects(nodes...)) == 1 })

				nodes[3].Stop()
				env.AwaitDown(c.Owners, nodes[3])
				for _, owner := range c.Owners {
					env.Net.SetLink(owner.Host(), nodes[3].Host(), link)
					env.Net.SetLink(nodes[3].Host(), owner.Host(), link)
				}

				nodes[3].Config.DataDir = snapshot
				env.Restart(nodes, 3)
				time.Sleep(90 * time.Second)

				if nodes[3].Reaping().SetAside == 0 {
					t.Error("the restored node has quarantined nothing")
				}
				c.WantValues(nodes[0], staged.CounterKey+"?r=all", "")
			})
		})
	}
}

// snapshotAndDeliverBusyHint returns a copy of the fourth node's data directory, from the time when
// that node had the hint of a busy counter. The cluster also gets one other key.
func snapshotAndDeliverBusyHint(c *staged.Cluster) (snapshot string) {
	const increments = 301

	staged.NewCall("POST", staged.CounterKey+"-first", "1").WantSuccess(c.Owners[0])
	c.AwaitMetadata(c.Nodes)
	c.CutApart(c.Owners, c.Nodes[3:])

	fallback := c.Nodes[3]
	for i := range increments {
		fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.FirstAttempt(i)...)
	}

	fallback.Stop()
	snapshot = fallback.Config.DataDir + "-snapshot"
	nodetest.CopyDir(c.T, fallback.Config.DataDir, snapshot)

	time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
	c.Net.HealAll()
	c.Restart(c.Nodes, 3)
	c.WantAfterRepair(staged.CounterKey, fmt.Sprint(increments))
	return snapshot
}
