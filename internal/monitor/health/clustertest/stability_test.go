package clustertest

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/monitor/health"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/testkit/nodetest"
)

// wantStability waits until every node reports a healthy cluster, and checks its warnings about
// crashes and flaps.
func wantStability(env *nodetest.Env, nodes []*nodetest.Node, want ...string) {
	env.T.Helper()
	time.Sleep(status.CacheTTL) // The cached reports of the other members expire.

	for _, m := range nodes {
		var cluster struct {
			Verdict health.Summary
			Risks   []health.Finding
		}
		env.Await("a healthy cluster", func() bool {
			body := m.Want(200, "GET", "/v1/cluster", "").Body
			nodetest.Must(env.T, json.Unmarshal([]byte(body), &cluster))
			return cluster.Verdict.State == health.Healthy
		})

		var got []string
		for _, risk := range cluster.Risks {
			if risk.Kind == health.KindCrashes || risk.Kind == health.KindFlaps {
				got = append(got, fmt.Sprint(risk.State, ": ", risk.What))
			}
		}
		if !slices.Equal(got, want) {
			env.T.Errorf("%s reports %q, want %q", m.Config.Name, got, want)
		}
	}
}

func wantGauges(m *nodetest.Node, crashes, flaps int) {
	m.Env.T.Helper()
	m.AwaitText("/metrics", fmt.Sprintf("\ncartwheel_recent_crashes %d\n", crashes), fmt.Sprintf("\ncartwheel_recent_flaps %d\n", flaps))
}

// crash stops a node without notifying its peers, and removes the evidence of a clean shutdown.
func crash(m *nodetest.Node) {
	m.StopAbruptly()
	nodetest.Must(m.Env.T, os.Remove(filepath.Join(m.Config.DataDir, "trees")))
}

func TestOperatorsSeeCrashesButNoRollingRestarts(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		restart := func(i int, stop func(*nodetest.Node)) {
			stop(nodes[i])
			time.Sleep(5 * time.Second)
			env.Restart(nodes, i)
			env.AwaitUp(nodes...)
		}

		for _, i := range []int{0, 1, 2, 0, 1, 2} {
			restart(i, (*nodetest.Node).Stop)
		}
		wantStability(env, nodes)
		for _, m := range nodes {
			wantGauges(m, 0, 0)
		}

		for range 3 {
			restart(2, crash)
		}
		wantStability(env, nodes, "warning: n3 has crashed 3 times in the last 30 minutes")
		wantGauges(nodes[0], 0, 0)
		wantGauges(nodes[2], 3, 0)

		// Since their own restarts, the others have seen one graceful restart and three crashes of n3.
		restart(2, crash)
		nodes[2].Stop()
		nodes[0].AwaitText("/v1/cluster", "n3 has restarted 5 times in the last 30 minutes")
	})
}

// The cuts are too short for gossip to report a member as down.
func TestOperatorsSeeFlaps(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		env.AwaitInSync(nodes)

		for range 5 {
			wantStability(env, nodes[:1])
			env.Net.Partition([]string{nodes[0].Host(), nodes[1].Host()}, []string{nodes[2].Host()})
			time.Sleep(4 * time.Second)
			env.Net.HealAll()
			env.AwaitUp(nodes...)
		}

		wantStability(env, nodes, "warning: n3 has lost contact with other members (n1, n2) 5 times in the last 30 minutes")
		for _, m := range nodes {
			wantGauges(m, 0, 5)
		}
	})
}
