package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/data/catchup"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// To a suspended node, the wall clock jumps, and the connections to the running members are gone.
func TestSuspendedNodeFetchesPropertiesBeforeItWrites(t *testing.T) {
	longtest.Heavy(t)
	for _, size := range []int{3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				clocks := nodetest.ClockOffsets{}
				nodes := env.StartCluster(size, clocks.Attach, nodetest.TwoPartitions)
				nodes = env.InPreferenceOrder(nodes, "b", "k")
				suspended := nodes[:size/2]
				running := nodes[size/2:]
				running[0].SetProps(204, "b", `{"ttl":10}`)

				env.CutApart(suspended, running)
				running[0].SetProps(map[int]int{3: 204, 5: 503}[size], "b", `{"ttl":0}`) // Both save the change.

				// The network returns a little later than the node.
				clocks.Set(3*time.Second, suspended...)
				time.AfterFunc(200*time.Millisecond, env.Net.HealAll)
				suspended[0].Want(204, "PUT", "/buckets/b/keys/k?w=1&dw=1", "v", nodetest.AsText...)

				time.Sleep(15 * time.Second)
				env.AwaitUp(nodes...)
				running[0].Want(200, "GET", "/buckets/b/keys/k?r=all", "")
			})
		})
	}
}

func TestSuspendedNodeWaitsOnlyBrieflyForStoppedMembers(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := env.StartCluster(3, clocks.Attach, nodetest.TwoPartitions)

		// After the first stop, a majority is still running.
		for i, limit := range []time.Duration{catchup.FetchTimeout / 2, catchup.FetchTimeout * 3 / 2} {
			nodes[i+1].Stop()
			env.AwaitDown(nodes[:1], nodes[i+1])

			clocks.Set(time.Duration(i+1)*3*time.Second, nodes[0])
			start := time.Now()
			nodes[0].Want(204, "PUT", "/buckets/b/keys/k?w=1&dw=1", "v", nodetest.AsText...)
			if took := time.Since(start); took > limit {
				t.Errorf("with %d stopped members, the write took %v, want at most %v", i+1, took, limit)
			}
		}
	})
}
