package node

import (
	"net/http"
	"testing"
	"time"
)

// sleep-ok: every test here runs in a bubble, by inPlace.

// Damage uncovers a hint of a partition that the node has come to own. Its own records there are served, and not sifted.
//
//test:heavy
func TestUncoveredHintStaysOutOfOwnRecords(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		hold := nodes[0].repair.grace.Hold() // the delivery comes before the sifting
		nodes[0].repair.recovery.MarkReverted(nil, false)
		nodes[0].receive("k", nodes[3].self.UUID, value)
		time.Sleep(someRounds)
		hold.Release()
		p.await("the sifting", func() bool { return nodes[0].repair.reapEpochs.Outdated() == nil })
		time.Sleep(time.Minute) // for the exchange that ends the doubt
		nodes[1].want(http.StatusNotFound, "GET", "/buckets/b/keys/k?r=all", "")
	})
}
