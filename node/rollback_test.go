package node_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/storage"
)

// A snapshot of a running node first looks like an unclean shutdown, which by itself is not data
// loss.
func TestRollbackIsReportedAfterAnUncleanStop(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(c *node.Config) { c.Durability = storage.OS })
		nodes[0].SetProps(http.StatusNoContent, "b", `{"n_val":1}`)
		rollBack := snapshotRunning(nodes[2])
		nodes[2].Stop()
		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		env.AwaitMetadata(nodes)
		nodes[2].Stop()
		rollBack()
		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		nodes[0].WantLoss("n3 started from an old copy of its data")
	})
}

// snapshotWhileJoining grows a cluster from one node to two, and copies the directory of one of them
// while the second node is joining.
func snapshotWhileJoining(env *nodetest.Env, of int, props string) (nodes []*nodetest.Node, rollBack func()) {
	nodes = env.StartCluster(1)
	nodes[0].SetProps(http.StatusNoContent, "b", props)
	nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
	nodes[0].Put("k", "v")
	nodes = append(nodes, env.StartJoiner("n2", 2))
	env.Await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
	rollBack = snapshotRunning(nodes[of])
	nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
	env.AwaitSettled(nodes...)
	return nodes, rollBack
}

// restartPartitioned partitions two nodes from each other, restarts nodes[i], and waits until it
// has a view. The caller heals the network.
func restartPartitioned(env *nodetest.Env, nodes []*nodetest.Node, i int) {
	env.Net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
	env.Restart(nodes, i)
	env.Await("the node to start", func() bool { return nodes[i].View() != nil })
}

// According to its old ring, the rolled-back node is a joining member, which has no data to lose.
func TestRollbackToWhileNodeWasJoining(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, rollBack := snapshotWhileJoining(env, 1, `{"n_val":1}`)
		rollBack()
		restartPartitioned(env, nodes, 1)
		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		nodes[0].WantLoss("(n_val=1) are on n2")
	})
}

// The node learns of its rollback before it gets the current ring. According to its old ring, it is
// the only owner.
func TestRollbackIsAssessedByTheCurrentRing(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, rollBack := snapshotWhileJoining(env, 0, `{"r":1}`)
		nodes[0].Stop()
		env.Restart(nodes, 0)
		env.AwaitSettled(nodes...)
		env.AwaitMetadata(nodes)
		nodes[0].Stop()
		rollBack()
		restartPartitioned(env, nodes, 0)
		// After a handshake, gossip fetches the documents in any order.
		nodes[0].OnHandshake(transport.Peer{Node: nodes[1].Self().UUID, Addr: nodes[1].Self().Peer}, nodes[1].HandshakePosition())
		document, err := nodes[1].Losses.Encode()
		nodetest.Must(t, err)
		nodetest.Must(t, nodes[0].Losses.Merge(document))
		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
	})
}

// The snapshot of n3 shows an incident of n1 as open, although the incident has since been
// repaired.
func TestRollbackDoesNotReopenRepairedIncidents(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[1].Stop() // keeps the incident open
		nodes[0].RecoverAllPartitions(dataloss.Corruption, "a table")
		env.Await("the incident", func() bool { return len(nodes[2].Losses.Open()) > 0 })
		rollBack := snapshotRunning(nodes[2])
		nodes[2].Stop()
		env.Restart(nodes, 1)
		env.Restart(nodes, 2)
		env.AwaitSettled(nodes...)
		env.AwaitMetadata(nodes)
		nodes[2].Stop()
		rollBack()
		env.Net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		env.Restart(nodes, 2)
		env.Await("the node to start", func() bool { return nodes[2].View() != nil })
		document, err := nodes[0].Losses.Encode() // as gossip delivers it
		nodetest.Must(t, err)
		nodetest.Must(t, nodes[2].Losses.Merge(document))
		env.Net.HealAll()
		env.AwaitSettled(nodes...)
		nodetest.WantNoLoss(t, nodes...)
	})
}

// The ring, the properties and the reap epoch are all unchanged, so the handshake alone does not
// reveal the rollback.
func TestRollbackIsDetectedOnFirstConnection(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		rollBack := env.Snapshot(nodes, 1)
		env.AwaitMetadata(nodes)
		nodes[1].Stop()
		rollBack(".")
		restartPartitioned(env, nodes, 1)
		time.Sleep(time.Minute)
		env.Net.HealAll()
		env.Await("a connection", func() bool {
			_, err := nodes[1].Peers.CallAddr(t.Context(), nodes[0].Self().Peer, cluster.KindDocument, []byte("ring"))
			return err == nil
		})
		time.Sleep(20 * time.Millisecond)
		if !strings.Contains(env.Logs.String(), "it is an old copy") {
			t.Error("the old copy has reached a member, and still serves its data")
		}
	})
}
