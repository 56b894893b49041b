package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
)

const restartedWarning = "started it again"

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

// The set's lifetime is much longer than the partition. Only the lifetime that remains when the partition begins matters.
func TestExpiryDuringAPartitionLosesARenewal(t *testing.T) {
	longtest.Heavy(t)
	add := func(element, ttl string) call {
		return call{"POST", setKey + "?ttl=" + ttl, fmt.Sprintf(`{"add":%q}`, element)}
	}

	cases := map[string]struct {
		remaining     string
		smallSideNode int
		warning, want string
	}{
		"at the owner":  {"40s", 0, restartedWarning, `["large","small"]`},
		"forwarded":     {"40s", 1, restartedWarning, `["large","small"]`},
		"renewed early": {"30m", 1, "", `["large","old","small"]`},
	}
	for name, test := range longtest.SampleByName(t, cases, "forwarded") {
		runOnFiveNodes(t, name, func(_ *testing.T, c *stagedCluster) {
			add("old", test.remaining+"&w=all").wantWarning(c.other, "")
			expiry := time.Now().Add(40 * time.Second)

			smallSide := []*nodetest.Node{c.owners[0], c.forwarder}
			c.CutApart(smallSide, c.nodes[1:4])
			add("large", "1h").wantWarning(c.other, "")

			time.Sleep(time.Until(expiry))
			c.wantValues(c.other, setKey, `["large","old"]`)
			add("small", "1h").wantWarning(smallSide[test.smallSideNode], test.warning)

			c.wantAfterRepair(setKey, test.want)
		})
	}
}

func TestRestartAfterAMajorityReadDoesNotWarn(t *testing.T) {
	longtest.LeaveToCheck(t, "it is slow and only rules out a needless warning")
	longtest.Heavy(t)
	restartAt := func(nodes []*nodetest.Node) {
		for _, m := range nodes {
			for range 2 {
				call{"POST", counterKey + "?ttl=1s", "1"}.wantWarning(m, "")
				time.Sleep(time.Second)
			}
		}
	}

	runOnFiveNodes(t, "one zone", func(_ *testing.T, c *stagedCluster) {
		restartAt(c.nodes)

		c.CutApart(c.nodes[:1], c.nodes[1:])
		restartAt(c.nodes[1:])
	})
	t.Run("two zones", func(t *testing.T) {
		nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { restartAt(env.StartDataCentres([]string{"a", "b"})) })
	})
	t.Run("one node", func(t *testing.T) {
		nodetest.Run(t, func(_ *testing.T, env *nodetest.Env) { restartAt(env.StartCluster(1)) })
	})
}
