package clustertest

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// wantWarning sends a write that must succeed with a warning that contains want, or with no warning if want is empty.
func wantWarning(c staged.Call, m *nodetest.Node, want string, headers ...string) {
	m.Env.T.Helper()
	resp := m.Want(204, c.Method, "/v1"+c.Path, c.Body, append(headers, "Content-Type", "application/json")...)

	got := resp.Header.Get("X-Cartwheel-Warning")
	if !strings.Contains(got, want) || want == "" && got != "" {
		m.Env.T.Errorf("%v at %s has the warning %q, want %q", c, m.Config.Name, got, want)
	}
}

func TestRenewalOnOneSideOfAPartitionKeepsAllUpdates(t *testing.T) {
	longtest.Heavy(t)
	add := func(element, ttl string) staged.Call {
		return staged.NewCall("POST", staged.SetKey+"?ttl="+ttl, fmt.Sprintf(`{"add":%q}`, element))
	}

	// The numbers are indices into the preference list. The first and the last node form the small side.
	cases := map[string]struct{ renewer, restarter int }{
		"renewed on the large side": {2, 0},
		"forwarded":                 {2, 4},
		"renewed on the small side": {0, 2},
	}
	for name, test := range longtest.SampleByName(t, cases, "forwarded") {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			renewer, restarter := c.Nodes[test.renewer], c.Nodes[test.restarter]
			wantWarning(add("old", "40s&w=all"), c.Other, "")
			expiry := time.Now().Add(40 * time.Second)

			c.CutApart([]*nodetest.Node{c.Nodes[0], c.Nodes[4]}, c.Nodes[1:4])
			wantWarning(add("renewal", "30s"), renewer, "")
			wantWarning(staged.NewCall("POST", staged.SetKey, `{"add":"early"}`), restarter, "")
			time.Sleep(10 * time.Second)
			wantWarning(add("renewal", "1m"), renewer, "")

			time.Sleep(time.Until(expiry))
			wantWarning(add("renewal", "1h"), renewer, "")
			wantWarning(add("late", "1h"), restarter, "")
			c.WantValues(restarter, staged.SetKey, `["late"]`)

			c.WantAfterRepair(staged.SetKey, `["early","late","old","renewal"]`)
		})
	}
}

func TestExpiryAddsNoActorsWhileAtMostOneMemberIsMissing(t *testing.T) {
	longtest.Heavy(t)
	restartAt := func(nodes []*nodetest.Node) {
		var sizes []int
		for _, m := range nodes {
			for range 2 {
				wantWarning(staged.NewCall("POST", staged.CounterKey+"?ttl=2s", "1"), m, "")
				sizes = append(sizes, len(staged.ContextOf(m, staged.CounterKey)))
				time.Sleep(2 * time.Second)
			}
		}
		if slices.Max(sizes) != slices.Min(sizes) {
			nodes[0].Env.T.Errorf("the contexts have the lengths %v", sizes)
		}
	}

	staged.Run(t, "one zone", func(_ *testing.T, c *staged.Cluster) {
		restartAt(c.Nodes)

		c.CutApart(c.Nodes[4:], c.Nodes[:4])
		restartAt(c.Nodes[:4])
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
	for name, path := range map[string]string{"a data type": staged.CounterKey, "a legacy counter": legacyKey} {
		staged.Run(t, name, func(_ *testing.T, c *staged.Cluster) {
			m, increment := c.Owners[0], "/v1"+path+"?ttl=1s"
			c.CutApart(c.Owners, c.Nodes[3:])
			for range 64 {
				m.Want(204, "POST", increment, "1")
				time.Sleep(time.Second)
			}
			m.Want(413, "POST", increment, "1")

			m.Want(404, "DELETE", "/v1"+staged.ObjectPath(path), "")
			m.Want(204, "POST", increment, "1")
		})
	}
}
