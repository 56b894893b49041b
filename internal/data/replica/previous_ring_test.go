package replica

import (
	"testing"

	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/storage"
)

// A write that started while this node owned the key is stored even if the ring has changed since,
// because its coordinator counts on this node. A write with the new ring version is refused.
func TestServerAcceptsWritesWithPreviousRing(t *testing.T) {
	merged := 0
	store := failingStore(storage.ErrClosed)
	store.merge = func(m storage.Merge) { merged++; m.Done(nil) }
	runWithPair(t, func(*testing.T) nodePairConfig { return nodePairConfig{store: store} }, func(t *testing.T, p *nodePair) {
		doc := p.ring.Document()
		doc.Version, doc.Parent, doc.Members[0].Status = 2, doc.Hash(), ring.StatusLeft
		next, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		p.view.Ring, p.view.Before = next, p.ring
		if err := p.merge(p.remote, p.target, newObjectBy(1, "a")).Err; err != nil || merged != 1 {
			t.Errorf("of the ring before: %v", err)
		}
		now := p.target
		now.Ring = 2
		if err := p.merge(p.remote, now, newObjectBy(1, "b")).Err; p.refusalReason(err) != quorum.WrongRing || merged != 1 {
			t.Errorf("of the present ring: %v", err)
		}
	})
}
