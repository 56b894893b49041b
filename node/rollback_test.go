package node

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/cluster/transport"
	"cartwheel/internal/repair/dataloss"
	"cartwheel/ring"
	"cartwheel/storage"
)

// A snapshot of a running node first looks like an unclean shutdown, which by itself is not data
// loss.
//
//test:heavy
func TestRollbackIsReportedAfterAnUncleanStop(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, func(c *Config) { c.Durability = storage.OS })
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		rollBack := nodes[2].snapshotRunning()
		nodes[2].stop()
		env.restart(nodes, 2)
		env.awaitSettled(nodes...)
		time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
		nodes[2].stop()
		rollBack()
		env.restart(nodes, 2)
		env.awaitSettled(nodes...)
		nodes[0].wantLoss("n3 started from an old copy of its data")
	})
}

// snapshotWhileJoining grows a cluster from one node to two, and copies the directory of one of them
// while the second node is joining.
func (env *testEnv) snapshotWhileJoining(of int, props string) (nodes []*testNode, rollBack func()) {
	nodes = env.startCluster(1)
	nodes[0].setProps(http.StatusNoContent, "b", props)
	nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
	nodes[0].put("k", "v")
	nodes = append(nodes, env.startJoiner("n2", 2))
	env.await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
	rollBack = nodes[of].snapshotRunning()
	nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
	env.awaitSettled(nodes...)
	return nodes, rollBack
}

// restartPartitioned partitions two nodes from each other, restarts nodes[i], and waits until it
// has a view. The caller heals the network.
func (env *testEnv) restartPartitioned(nodes []*testNode, i int) {
	env.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
	env.restart(nodes, i)
	env.await("the node to start", func() bool { return nodes[i].View() != nil })
}

// According to its old ring, the rolled-back node is a joining member, which has no data to lose.
func TestRollbackToWhileNodeWasJoining(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, rollBack := env.snapshotWhileJoining(1, `{"n_val":1}`)
		rollBack()
		env.restartPartitioned(nodes, 1)
		env.net.HealAll()
		env.awaitSettled(nodes...)
		nodes[0].wantLoss("(n_val=1) are on n2")
	})
}

// The node learns of its rollback before it gets the current ring. According to its old ring, it is
// the only owner.
//
//test:heavy
func TestRollbackIsAssessedByTheCurrentRing(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, rollBack := env.snapshotWhileJoining(0, `{"r":1}`)
		nodes[0].stop()
		env.restart(nodes, 0)
		env.awaitSettled(nodes...)
		time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
		nodes[0].stop()
		rollBack()
		env.restartPartitioned(nodes, 0)
		// After a handshake, gossip fetches the documents in any order.
		nodes[0].onHandshake(transport.Peer{Node: nodes[1].self.UUID, Addr: nodes[1].self.Peer}, nodes[1].handshakePosition())
		document, err := nodes[1].losses.Encode()
		must(t, err)
		must(t, nodes[0].losses.Merge(document))
		env.net.HealAll()
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// The snapshot of n3 shows an incident of n1 as open, although the incident has since been
// repaired.
//
//test:heavy
func TestRollbackDoesNotReopenRepairedIncidents(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3)
		nodes[1].stop() // keeps the incident open
		nodes[0].recoverAllPartitions(dataloss.Corruption, "a table")
		env.await("the incident", func() bool { return len(nodes[2].losses.Open()) > 0 })
		rollBack := nodes[2].snapshotRunning()
		nodes[2].stop()
		env.restart(nodes, 1)
		env.restart(nodes, 2)
		env.awaitSettled(nodes...)
		time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
		nodes[2].stop()
		rollBack()
		env.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		env.restart(nodes, 2)
		env.await("the node to start", func() bool { return nodes[2].View() != nil })
		document, err := nodes[0].losses.Encode() // as gossip delivers it
		must(t, err)
		must(t, nodes[2].losses.Merge(document))
		env.net.HealAll()
		env.awaitSettled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// The ring, the properties and the reap epoch are all unchanged, so the handshake alone does not
// reveal the rollback.
func TestRollbackIsDetectedOnFirstConnection(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2)
		rollBack := env.snapshot(nodes, 1)
		time.Sleep(5 * time.Second) // Let gossip spread the record of the start.
		nodes[1].stop()
		rollBack(".")
		env.restartPartitioned(nodes, 1)
		time.Sleep(time.Minute)
		env.net.HealAll()
		env.await("a connection", func() bool {
			_, err := nodes[1].peers.CallAddr(t.Context(), nodes[0].self.Peer, cluster.KindDocument, []byte("ring"))
			return err == nil
		})
		time.Sleep(20 * time.Millisecond)
		if !strings.Contains(env.logs.String(), "it is an old copy") {
			t.Error("the old copy has reached a member, and still serves its data")
		}
	})
}
