package clustertest

import (
	"fmt"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// The third member stays connected to the second one, so it can write, and has no reason to fetch the properties first.
func TestChangeWaitsForAMemberBehindALinkThatHasJustFailed(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		nodes[0].SetProps(204, "b", `{"ttl":5}`)
		env.Net.Cut(nodes[0].Host(), nodes[2].Host())
		env.Net.Cut(nodes[2].Host(), nodes[0].Host())

		for ttl := range 10 {
			nodes[0].SetProps(204, "b", fmt.Sprintf(`{"ttl":%d}`, ttl))
			if got := nodes[2].BucketProp("b", "ttl"); got != float64(ttl) {
				t.Fatalf("the third member has ttl=%v after the change to %d", got, ttl)
			}
		}
	})
}

func TestChangeIsUnconfirmedWhileAMemberThatIsUpLacksIt(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		repair := nodes[1].FailSyncs("*props*")

		nodetest.WantContains(t, nodes[0].SetProps(503, "b", `{"ttl":5}`), "n2 counts as up")
		repair()
		nodes[0].SetProps(204, "b", `{"ttl":5}`)
	})
}

func TestCrashOfOneMemberOnlyDelaysAChange(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.CutApart(nodes[:2], nodes[2:])
		nodes[0].SetProps(204, "b", `{"ttl":5}`)
	})
}
