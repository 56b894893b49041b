package clustertest

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
)

// The key has forgotten the request id, and the node that gets the retry has never seen that id.
func TestRetriedPostKeepsLaterWrites(t *testing.T) {
	longtest.Heavy(t)
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := staged.StartInOrder(env, 3, props)
			c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes}
			nodes[0].Stop()
			env.AwaitDown(nodes[1:], nodes[0])

			key := postForKey(nodes[1], "/buckets/b/keys", "1", staged.UnnumberedAttempt(1)...)
			for i := range 80 {
				nodes[1].Want(204, "PUT", "/v1"+key, "3", staged.UnnumberedAttempt(1000+i)...)
			}

			nodes[0] = env.Start(nodes[0].Config)
			env.AwaitUp(nodes...)
			env.AwaitSettled(nodes...)
			time.Sleep(15 * time.Second)

			for _, headers := range [][]string{staged.UnnumberedAttempt(1), staged.NumberedAttempt(1, 2)} {
				retry := nodes[0].Want(201, "POST", "/buckets/b/keys", "1", headers...)
				nodetest.WantContains(t, retry, "was applied earlier")
				c.WantValues(nodes[1], key+"?r=all", "3")
			}
		})
	}
}

func TestRetryOfPostNeedsOwners(t *testing.T) {
	longtest.Heavy(t)
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		for _, sinceCut := range longtest.SampleOf([]time.Duration{3 * time.Second}, time.Minute) {
			for attempt, headers := range map[string][]string{"unnumbered": staged.UnnumberedAttempt(1), "second": staged.NumberedAttempt(1, 2)} {
				t.Run(fmt.Sprint(props, sinceCut, attempt), func(t *testing.T) {
					nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
						nodes := staged.StartInOrder(env, 5, props)
						key := postForKey(nodes[0], "/v1/buckets/b/keys", "1", headers...)
						nodes = env.InPreferenceOrder(nodes, "b", path.Base(key))

						for _, owner := range nodes[:3] {
							env.Net.Partition([]string{owner.Host()}, []string{nodes[3].Host(), nodes[4].Host()})
						}
						time.Sleep(sinceCut)
						nodes[4].Want(503, "POST", "/v1/buckets/b/keys", "1", headers...)
					})
				})
			}
		}
	}
}

// One zone has only a fallback node, which does not have the key and is never repaired.
func TestSupersededPostNeedsAnOwnerInEachZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) {
		const route = "/buckets/b/keys?w=each_quorum"
		zones := map[string]string{"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c", "n6": "c"}
		nodes := env.StartCluster(6, nodetest.TwoPartitions, func(c *node.Config) { c.Zone = zones[c.Name] })
		env.AwaitInSync(nodes)

		key := postForKey(nodes[0], route, "1", staged.UnnumberedAttempt(1)...)
		nodes = env.InPreferenceOrder(nodes, "b", path.Base(key))
		c := &staged.Cluster{Env: env, Nodes: nodes}
		c.Overwrite(nodes[0], key, "", 1, 1)

		env.CutApart(nodes[2:3], slices.Concat(nodes[:2], nodes[3:]))
		nodes[0].Want(503, "POST", route, "1", staged.UnnumberedAttempt(1)...)

		env.Net.HealAll()
		env.AwaitUp(nodes...)
		nodes[0].Want(201, "POST", route, "1", staged.UnnumberedAttempt(1)...)
		c.WantValues(nodes[0], key, "3")
	})
}
