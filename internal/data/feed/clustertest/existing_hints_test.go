package clustertest

import (
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// Two fallback nodes have acknowledged a new key and a new value, which no owner has received when a join begins.
func TestAllKeysIncludeHintsDuringAMembershipChange(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/replaced?w=all", "old", nodetest.AsText...)
		context := nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys/replaced", "").Header.Get("X-Riak-Vclock")

		env.CutApart(nodes[:3], nodes[3:])
		nodetest.PauseRepair(nodes, true)
		nodes[3].Put("added", "first")
		nodes[3].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/replaced", "second", nodetest.WithHeaders(nodetest.AsText, "X-Riak-Vclock", context)...)

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		all := join(env, nodes)
		env.Await("the join to begin", func() bool { return nodes[0].View().Ring.Also() != nil })
		env.AwaitUp(all...)

		got := nodes[0].Want(http.StatusOK, "GET", "/buckets/b/changes?since=all&values=true&follow=false", "").Body
		if !strings.Contains(got, `"first"`) || !strings.Contains(got, `"second"`) || strings.Contains(got, `"old"`) {
			t.Errorf("the feed lacks an acknowledged write:\n%s", got)
		}
		if nodes[0].View().Ring.Also() == nil || len(nodetest.MergedObjects(nodes[:3]...)) != 1 {
			t.Error("the join has ended or the hints were delivered, so the test proves nothing")
		}
	})
}
