package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// An owner and a hint acknowledge a write. The owner loses its disk, and recovers from owners that lack the write. When the
// incident closes, the cluster must again survive the loss of as many disks as the bucket's w promises.
func TestWriteIsOnWOwnersWhenAnIncidentCloses(t *testing.T) {
	for _, w := range []int{2, 3} {
		t.Run(fmt.Sprint("w=", w), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.InPreferenceOrder(env.StartCluster(4, func(c *node.Config) {
					c.Partitions = 1
					c.AntiEntropy.Interval = time.Hour
				}), "b", "k")
				nodes[0].SetProps(204, "b", fmt.Sprintf(`{"w":%d}`, w))
				env.AwaitInSync(nodes)

				nodes[1].Stop()
				nodes[2].Stop()
				env.AwaitDown([]*nodetest.Node{nodes[0], nodes[3]}, nodes[1], nodes[2])
				nodes[0].Want(204, "PUT", "/buckets/b/keys/k?w=2", "milk", "Content-Type", "text/plain")

				nodetest.PauseRepair(nodes[3:], true)
				nodes[0].Stop()
				nodes[0].WipeObjects()
				for i := range 3 {
					env.Restart(nodes, i)
				}
				env.AwaitUp(nodes...)
				time.Sleep(time.Minute)
				if len(nodes[3].Store.Hints()) == 0 || nodes[0].Whole() {
					t.Fatal("the hint was delivered before the owner had recovered")
				}

				nodetest.PauseRepair(nodes[3:], false)
				env.AwaitInSync(nodes)

				copies := 0
				for _, owner := range nodes[:3] {
					copies += len(owner.LocalObject("k").Siblings)
				}
				if copies < w {
					t.Errorf("the cluster is in sync, but only %d owners have the write", copies)
				}
			})
		})
	}
}
