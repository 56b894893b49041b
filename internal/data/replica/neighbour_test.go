package replica

import (
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// A write that began when this node owned its key is stored, although the ring has changed meanwhile: its coordinator
// counts on this node. One that begins now is refused.
func TestServerTakesWritesOfTheRingBefore(t *testing.T) {
	merged := 0
	store := refusing(storage.ErrClosed)
	store.merge = func(m storage.Merge) { merged++; m.Done(nil) }
	inBubble(t, func(*testing.T) pairConfig { return pairConfig{store: store} }, func(t *testing.T, p *pair) {
		doc := p.ring.Document()
		doc.Version, doc.Parent, doc.Members[0].Status = 2, doc.Hash(), ring.StatusLeft
		next, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		p.view.Ring, p.view.Before = next, p.ring
		if err := p.merge(p.remote, p.target, objectBy(1, "a")).Err; err != nil || merged != 1 {
			t.Errorf("of the ring before: %v", err)
		}
		now := p.target
		now.Ring = 2
		if err := p.merge(p.remote, now, objectBy(1, "b")).Err; p.reason(err) != quorum.WrongRing || merged != 1 {
			t.Errorf("of the present ring: %v", err)
		}
	})
}
