package node_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

const removedByN1 = "force-removed by a separate cluster that includes n1"

// splitOffFirstNode starts three nodes, cuts n1 off, and lets n1 force-remove the live majority. The network stays partitioned.
func splitOffFirstNode(env *nodetest.Env, change ...func(*node.Config)) []*nodetest.Node {
	nodes := env.StartCluster(3, append(change, nodetest.TwoPartitions)...)
	env.AwaitInSync(nodes)
	env.CutApart(nodes[:1], nodes[1:])
	nodes[0].PostChange(http.StatusAccepted, `{"remove":["n2","n3"],"force":true}`)
	env.AwaitSettled(nodes[0])
	nodes[1].Put("stranded", "v")
	return nodes
}

// restartAndJoin restarts a node, and waits until it has installed its ring.
func restartAndJoin(env *nodetest.Env, nodes []*nodetest.Node, i int) {
	nodes[i].Stop()
	env.Restart(nodes, i)
	env.Await("the node to install its ring", func() bool { return nodes[i].View() != nil })
}

func wantClientsRefused(t *testing.T, m *nodetest.Node) {
	t.Helper()
	for _, request := range []string{
		"GET /readyz", "PUT /buckets/b/keys/k?w=1", "GET /v1/buckets/b/keys/stranded", "PUT /buckets/b/props", "POST /restore", "GET /cluster/routes",
	} {
		method, path, _ := strings.Cut(request, " ")
		nodetest.WantContains(t, m.Want(http.StatusServiceUnavailable, method, path, ""), removedByN1)
	}
	summary := m.Monitor.Health(t.Context())
	if !strings.Contains(summary.Text, `"cartwheel cluster remove n1 --force"`) || strings.Contains(fmt.Sprint(summary.Findings), "n1 has been") {
		t.Errorf("the findings of %s are: %v", m.Config.Name, summary.Findings)
	}
}

func TestRemovedMajorityRefusesClientsUntilItRemovesTheOtherPart(t *testing.T) {
	longtest.Heavy(t)
	for _, withTLS := range longtest.SampleOf([]bool{true}, false) {
		t.Run(fmt.Sprint("TLS=", withTLS), func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				var options []func(*node.Config)
				if withTLS {
					options = append(options, newPeerCA(env, certifiedCluster).certify, func(c *node.Config) { c.TLS = "prefer" })
				}
				nodes := splitOffFirstNode(env, options...)
				env.Net.HealAll()
				for _, m := range nodes[1:] {
					m.AwaitText("/readyz", removedByN1)
					wantClientsRefused(t, m)
				}
				nodes[0].Put("kept", "v")

				nodes[0].Stop() // The restarted nodes must remember their removal.
				nodes[2].Stop()
				for i := 1; i <= 2; i++ {
					restartAndJoin(env, nodes, i)
					wantClientsRefused(t, nodes[i])
				}
				restartAndJoin(env, nodes, 0)

				nodes[1].PostChange(http.StatusAccepted, `{"remove":["n1"],"force":true}`)
				env.AwaitSettled(nodes[1:]...)
				restartAndJoin(env, nodes, 2)
				env.AwaitUp(nodes[1:]...)
				nodes[2].Get("stranded", "v")
				nodes[0].Get("kept", "v")
			})
		})
	}
}

func TestRemovedNodeStartsOnlyToBeBackedUp(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := splitOffFirstNode(env)
		nodes[1].Stop()
		nodes[2].Stop()
		env.Net.HealAll()
		restartAndJoin(env, nodes, 1)
		wantClientsRefused(t, nodes[1])
		rescue, dir := nodes[1].BackupJob(), t.TempDir()
		rescue.Partial = true
		nodetest.WantErrorWith(t, rescue.Backup(t.Context(), dir, ""), "the backup is partial")
		if keys := nodetest.SavedKeys(t, dir); !slices.Contains(keys, "stranded") {
			t.Errorf("the backup has the keys %v", keys)
		}

		nodes[0].Stop() // n3 can now learn of the split only from n2.
		restartAndJoin(env, nodes, 2)
		nodes[2].AwaitText("/readyz", removedByN1)
	})
}

func TestPartsThatRemovedEachOtherKeepServing(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := splitOffFirstNode(env)
		nodes[1].PostChange(http.StatusAccepted, `{"remove":["n1"],"force":true}`)
		env.AwaitSettled(nodes[1:]...)
		env.Net.HealAll()
		var log nodetest.LogBuffer
		nodes[1].Config.Logger, nodes[1].Config.Join = slog.New(slog.NewTextHandler(&log, nil)), []string{nodes[0].Config.Peer}
		restartAndJoin(env, nodes, 1)
		env.Await("the alarm", func() bool { return strings.Contains(log.String(), "have force-removed each other") })
		time.Sleep(30 * time.Second) // No node may stop serving.
		for _, m := range nodes {
			m.Put(m.Config.Name, "v")
		}
	})
}
