package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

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

// A snapshot of a running node looks like an unclean stop at first, which is no data loss by itself.
func TestRollbackIsReportedAfterAnUncleanStop(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3, func(c *Config) { c.Durability = storage.OS })
		nodes[0].setProps(http.StatusNoContent, "b", `{"n_val":1}`)
		putBack := nodes[2].copyRunning()
		nodes[2].stop()
		p.restart(nodes, 2)
		p.settled(nodes...)
		time.Sleep(5 * time.Second) // gossip spreads the start
		nodes[2].stop()
		putBack()
		p.restart(nodes, 2)
		p.settled(nodes...)
		nodes[0].wantLoss("n3 started from an old copy of its data")
	})
}

// snapshotWhileJoining grows a cluster from one node to two, and copies the directory of one of them
// while the second node is joining.
func (p *place) snapshotWhileJoining(of int, props string) (nodes []*machine, putBack func()) {
	nodes = p.cluster(1)
	nodes[0].setProps(http.StatusNoContent, "b", props)
	nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
	nodes[0].put("k", "v")
	nodes = append(nodes, p.join("n2", 2))
	p.await("the change", func() bool { v := nodes[1].View(); return v != nil && v.Ring.Stage() == ring.StageCopying })
	putBack = nodes[of].copyRunning()
	nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
	p.settled(nodes...)
	return nodes, putBack
}

// startCutOff restarts one of two nodes, and connects it to the other one only when it serves.
func (p *place) startCutOff(nodes []*machine, i int) {
	p.net.Partition([]string{"10.0.0.1"}, []string{"10.0.0.2"})
	p.restart(nodes, i)
	p.await("its start", func() bool { return nodes[i].View() != nil })
}

// By its own ring the old copy is a joining member, which has nothing to lose.
func TestOldCopyFromWhileItWasJoining(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, putBack := p.snapshotWhileJoining(1, `{"n_val":1}`)
		putBack()
		p.startCutOff(nodes, 1)
		p.net.HealAll()
		p.settled(nodes...)
		nodes[0].wantLoss("(n_val=1) are on n2")
	})
}

// The old copy learns of the rollback before it gets the current ring. By its own ring it is the only owner.
func TestRollbackIsAssessedByTheCurrentRing(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, putBack := p.snapshotWhileJoining(0, `{"r":1}`)
		nodes[0].stop()
		p.restart(nodes, 0)
		p.settled(nodes...)
		time.Sleep(5 * time.Second) // gossip spreads the start
		nodes[0].stop()
		putBack()
		p.startCutOff(nodes, 0)
		// After a handshake, gossip fetches the documents in any order.
		nodes[0].onHandshake(transport.Peer{Node: nodes[1].self.UUID, Addr: nodes[1].self.Peer}, nodes[1].handshakePosition())
		document, err := nodes[1].losses.Encode()
		must(t, err)
		must(t, nodes[0].losses.Merge(document))
		p.net.HealAll()
		p.settled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// The snapshot of n3 shows an incident of n1 as open, which has been repaired since.
func TestOldCopyIgnoresIncidentsThatAreRepaired(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(3)
		nodes[1].stop() // keeps the incident open
		nodes[0].recoverAllPartitions(dataloss.Corruption, "a table")
		p.await("the incident", func() bool { return len(nodes[2].losses.Open()) > 0 })
		putBack := nodes[2].copyRunning()
		nodes[2].stop()
		p.restart(nodes, 1)
		p.restart(nodes, 2)
		p.settled(nodes...)
		time.Sleep(5 * time.Second) // gossip spreads the start
		nodes[2].stop()
		putBack()
		p.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
		p.restart(nodes, 2)
		p.await("its start", func() bool { return nodes[2].View() != nil })
		document, err := nodes[0].losses.Encode() // as gossip delivers it
		must(t, err)
		must(t, nodes[2].losses.Merge(document))
		p.net.HealAll()
		p.settled(nodes...)
		wantNoLoss(t, nodes...)
	})
}

// Neither the ring, the properties nor the reap number differ, so the handshake shows nothing.
func TestOldCopyIsDetectedAsSoonAsItConnects(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(2)
		putBack := p.snapshot(nodes, 1)
		time.Sleep(5 * time.Second) // gossip spreads the start
		nodes[1].stop()
		putBack(".")
		p.startCutOff(nodes, 1)
		time.Sleep(time.Minute)
		p.net.HealAll()
		p.await("a connection", func() bool {
			_, err := nodes[1].peers.CallAddr(t.Context(), nodes[0].self.Peer, cluster.KindDocument, []byte("ring"))
			return err == nil
		})
		time.Sleep(20 * time.Millisecond)
		if !strings.Contains(p.logs.String(), "it is an old copy") {
			t.Error("the old copy has reached a member, and still serves its data")
		}
	})
}
