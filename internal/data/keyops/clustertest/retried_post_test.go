package clustertest

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/memnet"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func unnumberedAttempt(id int) []string { return numberedAttempt(id, 1)[:4] }

// The key has forgotten the request id, and the node that gets the retry has never seen that id.
func TestRetriedPostKeepsLaterWrites(t *testing.T) {
	longtest.Heavy(t)
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
			nodes := startInOrder(env, 3, props)
			c := &stagedCluster{Env: env, nodes: nodes, owners: nodes}
			nodes[0].Stop()
			env.AwaitDown(nodes[1:], nodes[0])

			key := postForKey(nodes[1], "/buckets/b/keys", "1", unnumberedAttempt(1)...)
			for i := range 80 {
				nodes[1].Want(204, "PUT", "/v1"+key, "3", unnumberedAttempt(1000+i)...)
			}

			nodes[0] = env.Start(nodes[0].Config)
			env.AwaitUp(nodes...)
			env.AwaitSettled(nodes...)
			time.Sleep(15 * time.Second)

			for _, headers := range [][]string{unnumberedAttempt(1), numberedAttempt(1, 2)} {
				retry := nodes[0].Want(201, "POST", "/buckets/b/keys", "1", headers...)
				nodetest.WantContains(t, retry, "was applied earlier")
				c.wantValues(nodes[1], key+"?r=all", "3")
			}
		})
	}
}

func TestOnlyNumberedRetryOfPostNeedsOwners(t *testing.T) {
	longtest.Heavy(t)
	for _, props := range []string{`{"allow_mult":true}`, `{"allow_mult":false}`} {
		for _, sinceCut := range longtest.SampleOf([]time.Duration{3 * time.Second}, time.Minute) {
			for attempt, headers := range map[string][]string{"unnumbered": unnumberedAttempt(1), "second": numberedAttempt(1, 2)} {
				t.Run(fmt.Sprint(props, sinceCut, attempt), func(t *testing.T) {
					nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
						nodes := startInOrder(env, 5, props)
						key := postForKey(nodes[0], "/v1/buckets/b/keys", "1", headers...)
						nodes = env.InPreferenceOrder(nodes, "b", path.Base(key))

						for _, owner := range nodes[:3] {
							env.Net.Partition([]string{owner.Host()}, []string{nodes[3].Host(), nodes[4].Host()})
						}
						time.Sleep(sinceCut)
						if attempt == "second" {
							refusal := nodes[4].Want(503, "POST", "/v1/buckets/b/keys", "1", headers...)
							nodetest.WantContains(t, refusal, "too few owners replied to apply it safely")
							return
						}

						retry := nodes[4].Want(201, "POST", "/v1/buckets/b/keys", "1", headers...)
						nodetest.WantContains(t, retry, "could not look for an earlier attempt")
					})
				})
			}
		}
	}
}

// One zone has only fallback nodes, which can acknowledge a write but cannot confirm a read.
func TestSupersededPostNeedsNoOwnerInOtherZone(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const route = "/buckets/b/keys?w=each_quorum"
		zones := map[string]string{"n1": "a", "n2": "a", "n3": "b", "n4": "b", "n5": "c", "n6": "c"}
		nodes := env.StartCluster(6, nodetest.TwoPartitions, func(c *node.Config) { c.Zone = zones[c.Name] })
		env.AwaitInSync(nodes)

		key := postForKey(nodes[0], route, "1", unnumberedAttempt(1)...)
		nodes = env.InPreferenceOrder(nodes, "b", path.Base(key))
		c := &stagedCluster{Env: env, nodes: nodes}
		c.overwrite(nodes[0], key, "", 1, 1)

		env.CutApart(nodes[2:3], slices.Concat(nodes[:2], nodes[3:]))
		retry := nodes[0].Want(201, "POST", route, "1", unnumberedAttempt(1)...)

		nodetest.WantContains(t, retry, "fewer owners than w have confirmed")
		c.wantValues(nodes[0], key, "3")
	})
}

// The timeout has room for the write, but not for a read before it.
func TestPostWithTightTimeoutReachesDistantOwners(t *testing.T) {
	longtest.Heavy(t)
	runOnFiveNodes(t, "round trips of 100 ms", func(t *testing.T, c *stagedCluster) {
		link := memnet.Link{Delay: 50 * time.Millisecond}
		for i, a := range c.nodes {
			for _, b := range c.nodes[:i] {
				c.Net.SetLink(a.Host(), b.Host(), link)
				c.Net.SetLink(b.Host(), a.Host(), link)
			}
		}
		time.Sleep(time.Minute) // The nodes learn the distance.

		hurried := c.owners[0].Want(201, "POST", "/v1/buckets/b/keys?timeout=150", "1", unnumberedAttempt(1)...)
		nodetest.WantContains(t, hurried, "could not look for an earlier attempt")

		patient := c.owners[0].Want(201, "POST", "/v1/buckets/b/keys", "1", unnumberedAttempt(2)...)
		if warning := patient.Header.Get("X-Cartwheel-Warning"); warning != "" {
			t.Errorf("a POST with the default timeout warns: %s", warning)
		}
	})
}

// Only the missing owners may know an earlier attempt, so the reply of a fallback node proves nothing.
func TestPostWarnsOnlyWhileMostOwnersAreMissing(t *testing.T) {
	longtest.Heavy(t)

	for _, quorums := range longtest.SampleOf([]string{"r=1&w=3", "r=3&w=1"}, "r=2&w=2") {
		runOnFiveNodes(t, quorums, func(t *testing.T, c *stagedCluster) {
			wantWarning := func(id int, isWanted bool) {
				t.Helper()
				resp := c.owners[0].Want(201, "POST", "/v1/buckets/b/keys?"+quorums, "1", unnumberedAttempt(id)...)

				hasWarned := resp.Header.Get("X-Cartwheel-Warning") != ""
				if hasWarned != isWanted {
					t.Errorf("POST %d should warn: %t, but got %v", id, isWanted, resp)
				}
			}

			c.CutApart(c.owners[1:], []*nodetest.Node{c.owners[0], c.other, c.forwarder})
			wantWarning(1, true)

			c.Net.HealAll()
			c.AwaitUp(c.nodes...)
			c.AwaitInSync(c.nodes)
			wantWarning(2, false)
		})
	}
}
