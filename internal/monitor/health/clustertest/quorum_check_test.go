package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

const quorumCheck = "/readyz?quorum=true"

func TestOnlyAnIsolatedNodeFailsTheQuorumCheck(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(5, nodetest.TwoPartitions)
		isolated, others := nodes[0], nodes[1:]
		for _, other := range others {
			env.Net.Partition([]string{isolated.Host()}, []string{other.Host()})
		}

		// The probes notice the partition first, and gossip takes over without a gap.
		time.Sleep(8 * time.Second)
		for range 60 {
			isolated.Want(503, "GET", quorumCheck, "")
			time.Sleep(time.Second)
		}
		env.AwaitDown(nodes[:1], others...)
		nodetest.WantContains(t, isolated.Want(503, "GET", "/v1"+quorumCheck, ""), "1 of the 5 members")
		isolated.Want(503, "PUT", "/v1/buckets/b/keys/k", "v", nodetest.AsText...)
		isolated.Want(200, "GET", "/readyz", "")

		// No side has a majority now, but two nodes still form a quorum.
		env.CutApart(others[:2], others[2:])
		for _, other := range others {
			other.Want(200, "GET", quorumCheck, "")
			other.Put("k", "v")
		}

		env.Net.HealAll()
		env.AwaitUp(isolated, others[0])
		isolated.Want(200, "GET", quorumCheck, "")
	})
}
