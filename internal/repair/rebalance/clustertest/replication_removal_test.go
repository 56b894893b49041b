package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

func TestLowerNSurvivesTheLossOfTheOnlyNextOwner(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		t.Run(string(stage), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.TwoPartitions)
				var paths []string
				for _, key := range nodetest.NumberedKeys("k", 6) {
					paths = append(paths, "/buckets/b/keys/"+key, "/types/consistent/buckets/c/keys/"+key)
				}
				for _, path := range paths {
					nodes[0].Want(204, "PUT", path, "v", nodetest.AsText...)
				}
				env.AwaitInSync(nodes)
				nodes[0].PostChange(202, `{"n":1}`)
				env.Await("the stage", func() bool { return nodes[0].View().Ring.Stage() == stage })
				r := nodes[0].View().Ring
				owner := r.ReadOwners(0, 0)[0]
				if stage == ring.StageCopying {
					owner = r.Also().Owners(0, 0)[0]
				}
				var rest []*nodetest.Node
				for _, m := range nodes {
					if m.View().Self == owner {
						m.StopAbruptly()
					} else {
						rest = append(rest, m)
					}
				}
				time.Sleep(20 * time.Second)
				if got := rest[0].View().Ring.Stage(); got != stage {
					t.Fatalf("the change has stopped in the stage %q", got)
				}
				nodetest.WantContains(t, rest[0].PostChange(200, `{"plan":true,"remove":["`+r.Members()[owner].Name+`"]}`), "will be cancelled")
				rest = append(rest, env.StartJoiner("n4", 4, func(c *node.Config) {
					c.Replace, c.Join = r.Members()[owner].Name, []string{r.Members()[rest[0].View().Self].Peer}
				}))
				env.Await("the invitation", func() bool { return rest[0].View().Ring.Document().Invites() })
				rest[0].Want(204, "POST", "/cluster/change/pause", "") // This stands for a transfer that takes long.
				time.Sleep(20 * time.Second)
				for _, path := range paths {
					rest[0].Want(200, "GET", path+"?consistency=quorum", "")
				}
				rest[0].Want(204, "POST", "/cluster/change/resume", "")
				env.AwaitSettled(rest...)
				for _, path := range paths {
					rest[0].Want(200, "GET", path, "")
				}
			})
		})
	}
}
