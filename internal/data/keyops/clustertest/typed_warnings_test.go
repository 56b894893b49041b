package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

// wantWarning sends a write that must succeed with a warning that contains want, or with no warning if want is empty.
func (c call) wantWarning(m *nodetest.Node, want string, headers ...string) {
	m.Env.T.Helper()
	resp := m.Want(204, c.method, "/v1"+c.path, c.body, append(headers, "Content-Type", "application/json")...)

	got := resp.Header.Get("X-Cartwheel-Warning")
	if !strings.Contains(got, want) || want == "" && got != "" {
		m.Env.T.Errorf("%v at %s has the warning %q, want %q", c, m.Config.Name, got, want)
	}
}

// objectPath returns the path at which a data type or a legacy counter is deleted.
func objectPath(path string) string {
	return strings.NewReplacer("/datatypes/", "/keys/", "/b/counters/", "/b/keys/").Replace(path)
}

// contextOf returns the context of a data type or a legacy counter.
func contextOf(m *nodetest.Node, path string) string {
	m.Env.T.Helper()
	return m.Want(200, "GET", objectPath(path), "").Header.Get("X-Riak-Vclock")
}

func TestRenewalOnOneSideOfAPartitionKeepsAllUpdates(t *testing.T) {
	longtest.Heavy(t)
	add := func(element, ttl string) call {
		return call{"POST", setKey + "?ttl=" + ttl, fmt.Sprintf(`{"add":%q}`, element)}
	}

	// The numbers are indices into the preference list. The first and the last node form the small side.
	cases := map[string]struct{ renewer, restarter int }{
		"renewed on the large side": {2, 0},
		"forwarded":                 {2, 4},
		"renewed on the small side": {0, 2},
	}
	for name, test := range longtest.SampleByName(t, cases, "forwarded") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			renewer, restarter := c.nodes[test.renewer], c.nodes[test.restarter]
			add("old", "40s&w=all").wantWarning(c.other, "")
			expiry := time.Now().Add(40 * time.Second)

			c.CutApart([]*nodetest.Node{c.nodes[0], c.nodes[4]}, c.nodes[1:4])
			add("renewal", "30s").wantWarning(renewer, "")
			call{"POST", setKey, `{"add":"early"}`}.wantWarning(restarter, "")
			time.Sleep(10 * time.Second)
			add("renewal", "1m").wantWarning(renewer, "")

			time.Sleep(time.Until(expiry))
			add("renewal", "1h").wantWarning(renewer, "")
			add("late", "1h").wantWarning(restarter, "")
			c.wantValues(restarter, setKey, `["late"]`)

			c.wantAfterRepair(setKey, `["early","late","old","renewal"]`)
		})
	}
}

func TestExpiryAddsNoActorsWhileAtMostOneMemberIsMissing(t *testing.T) {
	longtest.Heavy(t)
	restartAt := func(nodes []*nodetest.Node) {
		var sizes []int
		for _, m := range nodes {
			for range 2 {
				call{"POST", counterKey + "?ttl=2s", "1"}.wantWarning(m, "")
				sizes = append(sizes, len(contextOf(m, counterKey)))
				time.Sleep(2 * time.Second)
			}
		}
		if slices.Max(sizes) != slices.Min(sizes) {
			nodes[0].Env.T.Errorf("the contexts have the lengths %v", sizes)
		}
	}

	runOnFiveNodes(t, "one zone", func(_ *testing.T, c *stagedCluster) {
		restartAt(c.nodes)

		c.CutApart(c.nodes[4:], c.nodes[:4])
		restartAt(c.nodes[:4])
	})
	t.Run("two zones", func(t *testing.T) {
		nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { restartAt(env.StartDataCentres([]string{"a", "b"})[:1]) })
	})
	t.Run("one node", func(t *testing.T) {
		nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { restartAt(env.StartCluster(1)) })
	})
}

func TestDeleteMakesRoomInAKeyThatHasExpiredTooOften(t *testing.T) {
	longtest.Heavy(t)
	for name, path := range map[string]string{"a data type": counterKey, "a legacy counter": legacyKey} {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			m, increment := c.owners[0], "/v1"+path+"?ttl=1s"
			c.CutApart(c.owners, c.nodes[3:])
			for range 64 {
				m.Want(204, "POST", increment, "1")
				time.Sleep(time.Second)
			}
			m.Want(413, "POST", increment, "1")

			m.Want(404, "DELETE", "/v1"+objectPath(path), "")
			m.Want(204, "POST", increment, "1")
		})
	}
}
