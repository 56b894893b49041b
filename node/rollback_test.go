package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"net/http"
	"testing"
	"time"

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
