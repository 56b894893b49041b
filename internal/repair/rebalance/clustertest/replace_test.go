package clustertest

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func replaceMember(m *nodetest.Node, status int, query string) nodetest.Response {
	m.Env.T.Helper()
	return m.Want(status, "POST", "/cluster/change/replace?"+query, "")
}

// findingText returns the text of the node's health findings of one kind.
func findingText(m *nodetest.Node, kind string) (text string) {
	for _, f := range m.Monitor.Health(context.Background()).Findings {
		if f.Kind == kind {
			text += f.String() + "\n"
		}
	}
	return text
}

func TestReplaceOnRequest(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].Put("k", "v")
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusConflict, "member=n3"), "member n3 is up")
		lost, old := nodes[2], nodes[2].Self().UUID
		nodes[2] = env.LoseVolume(nodes[2])
		env.AwaitDown(nodes[:2], lost)
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without an operator", version)
		}
		const command = `cartwheel cluster replace n3`
		if got := findingText(nodes[0], health.KindDown); !strings.Contains(got, command) || !strings.Contains(env.Logs.String(), command) {
			t.Errorf("the log or the status does not name the command: %s", got)
		}
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster/change", ""), `"needs":"replace"`)
		nodetest.WantContains(t, nodes[0].PostChange(http.StatusBadRequest, `{"join":["n3"]}`), command)
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusConflict, "member=n2&with=n3"), "another member is already named n3")

		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		for _, m := range nodes[:2] {
			nodetest.WantContains(t, replaceMember(m, http.StatusAccepted, "member=n3"), `{"node":"n3","replaces":"n3"}`)
		}
		env.Await("the new node to join", func() bool { return nodes[2].Ready() == nil })
		for _, m := range nodes[:2] {
			m.AwaitText("/cluster", `"replaced_by":"n3"`)
		}
		replaceMember(nodes[1], http.StatusAccepted, "member=n3")
		if got := findingText(nodes[0], health.KindMembershipChange); !strings.Contains(got, "in progress: n3 is replacing the old n3;") {
			t.Errorf("the status during the replacement is %q", got)
		}
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", "/cluster", ""), `"replaced_by":"n3"`)
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		env.AwaitSettled(nodes...)
		nodetest.WantContains(t, nodes[2].Want(http.StatusOK, "GET", "/buckets/b/keys/k?r=3", ""), "v")
		nodetest.WantNoLoss(t, nodes...)
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusConflict, "member=n3"), "member n3 is up")
		if log := env.Logs.String(); strings.Contains(log, "member="+old) || !strings.Contains(log, "a member that was down has been removed or is being replaced") {
			t.Error("the log names the old member by its UUID, or does not say what became of it")
		}
	})
}

// A request that was made while the member was down must not take effect at a later restart of that member.
func TestReplaceSparesLiveMember(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		cfg := env.Config("n3", 4, 3)
		cfg.DataDir += "-second"
		second := env.Start(cfg)
		env.Await("the second node to wait for an operator", second.WaitsForReplace)
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusConflict, "member=n3"), "member n3 is up")
		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		time.Sleep(2 * time.Second) // The second node repeats its request to join.
		replaceMember(nodes[0], http.StatusAccepted, "member=n3")
		nodes[2] = env.Start(nodes[2].Config)
		env.AwaitUp(nodes...)
		time.Sleep(15 * time.Second) // The request must not take effect.
		nodes[2].Stop()
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 || !second.WaitsForReplace() {
			t.Errorf("the ring has version %d, and the second node reports: %v", version, second.Ready())
		}
	})
}

func TestReplaceOnRequestThatRisksDataNeedsForce(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		// With only 16 partitions, a given member may be the first owner of none. The member that dies must own some.
		nodes = env.InPreferenceOrder(nodes, "b", "k")
		slices.Reverse(nodes)
		dead := nodes[2].Config.Name
		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		nodes[2] = env.StartJoiner("n4", 4, func(c *node.Config) { c.Staged, c.Join = true, []string{nodes[0].Config.Peer} })
		nodes[0].AwaitText("/cluster/change", `"n4"`)
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusConflict, "member="+dead), `no node named \"`+dead+`\" is waiting`)
		nodetest.WantContains(t, replaceMember(nodes[0], http.StatusAccepted, "member="+dead+"&with=n4"), "(n_val=1) are on "+dead)
		time.Sleep(30 * time.Second)
		if version := nodes[0].View().Ring.Version(); version != 1 {
			t.Fatalf("the ring has changed to version %d without --force", version)
		}
		nodetest.WantContains(t, nodes[1].Want(http.StatusOK, "GET", "/cluster/change", ""), "cartwheel cluster remove "+dead+" --force")
		if got := findingText(nodes[1], health.KindDown); !strings.Contains(got, "n4 is waiting to replace it") {
			t.Errorf("the status is %q", got)
		}
		nodes[0].PostChange(http.StatusAccepted, `{"remove":["`+dead+`"],"force":true}`)
		env.AwaitSettled(nodes...)
		nodes[1].WantLoss(dead + " was force-removed")
	})
}
