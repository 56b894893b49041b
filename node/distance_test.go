package node_test

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/base/certs"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

// All nodes are at the supported distance from the start, so every handshake crosses it.
func TestClusterLivesAtSupportedDistance(t *testing.T) {
	longtest.LeaveToCheck(t, "TestEveryReadSeesEveryWrite also runs distant nodes")
	longtest.Heavy(t)

	// The mode "prefer" has the longest handshake.
	for _, mode := range []certs.Mode{"plain", "prefer"} {
		t.Run("TLS "+string(mode), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				const hosts = 4
				for i := range hosts * hosts {
					if from, to := i/hosts+1, i%hosts+1; from != to {
						env.Net.SetLink(fmt.Sprint("10.0.0.", from), fmt.Sprint("10.0.0.", to), memnet.Link{Delay: 250 * time.Millisecond})
					}
				}

				authority := newPeerCA(env, certifiedCluster)
				secure := func(c *node.Config) {
					if mode != "plain" {
						authority.certify(c)
						c.TLS = mode
					}
				}
				nodes := env.StartCluster(hosts-1, nodetest.TwoPartitions, secure)
				nodes = append(nodes, env.StartJoiner("n4", hosts, secure))
				env.AwaitSettled(nodes...)

				wantAllUpFor(t, nodes, 2*time.Minute)
				restartAndRead(t, env, env.InPreferenceOrder(nodes, "b", "k"))
			})
		})
	}
}

func wantAllUpFor(t *testing.T, nodes []*nodetest.Node, duration time.Duration) {
	for start := time.Now(); time.Since(start) < duration; time.Sleep(100 * time.Millisecond) {
		for _, m := range nodes {
			if slices.Contains(m.View().Alive, false) {
				t.Fatalf("after %v, %s reports a member as down", time.Since(start), m.Config.Name)
			}
		}
	}
}

// restartAndRead checks that the first requests at a restarted owner use the other owners and the
// current properties.
func restartAndRead(t *testing.T, env *nodetest.Env, nodes []*nodetest.Node) {
	nodes[0].Stop()
	nodes[1].SetProps(http.StatusNoContent, "b", `{"ttl":"1h"}`)

	env.Restart(nodes, 0)
	env.Await("the restarted node", func() bool { return nodes[0].Ready() == nil })

	resp := nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?w=3", "v", nodetest.AsText...)
	nodetest.WantContains(t, resp, "fallbacks=0")
	nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys/k", ""), "X-Cartwheel-Expires")
}
