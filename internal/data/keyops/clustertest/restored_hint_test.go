package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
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
				nodes := startInOrder(env, 4, `{}`, nodetest.FastReaping)
				c := &stagedCluster{Env: env, nodes: nodes, owners: nodes[:3]}
				snapshot := c.snapshotAndDeliverBusyHint()

				nodes[0].Want(204, "DELETE", "/v1/types/counters/buckets/b/keys/k", "")
				env.Await("the tombstone to be reaped", func() bool { return len(nodetest.MergedObjects(nodes...)) == 1 })

				nodes[3].Stop()
				env.AwaitDown(c.owners, nodes[3])
				for _, owner := range c.owners {
					env.Net.SetLink(owner.Host(), nodes[3].Host(), link)
					env.Net.SetLink(nodes[3].Host(), owner.Host(), link)
				}

				nodes[3].Config.DataDir = snapshot
				env.Restart(nodes, 3)
				time.Sleep(90 * time.Second)

				if nodes[3].Reaping().SetAside == 0 {
					t.Error("the restored node has quarantined nothing")
				}
				c.wantValues(nodes[0], counterKey+"?r=all", "")
			})
		})
	}
}

// snapshotAndDeliverBusyHint returns a copy of the fourth node's data directory, from the time when
// that node had the hint of a busy counter. The cluster also gets one other key.
func (c *stagedCluster) snapshotAndDeliverBusyHint() (snapshot string) {
	const increments = 301

	call{"POST", counterKey + "-first", "1"}.wantSuccess(c.owners[0])
	c.AwaitMetadata(c.nodes)
	c.CutApart(c.owners, c.nodes[3:])

	fallback := c.nodes[3]
	for i := range increments {
		fallback.Want(204, "POST", counterKey+alone, "1", firstAttempt(i)...)
	}

	fallback.Stop()
	snapshot = fallback.Config.DataDir + "-snapshot"
	nodetest.CopyDir(c.T, fallback.Config.DataDir, snapshot)

	time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.
	c.Net.HealAll()
	c.Restart(c.nodes, 3)
	c.wantAfterRepair(counterKey, fmt.Sprint(increments))
	return snapshot
}
