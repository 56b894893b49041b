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

func TestReadWithPreviousRingFindsTheHintOfAFormerOwner(t *testing.T) {
	runWithRealStore(t, storage.Fsync, func(t *testing.T, p *nodePair, _ quorum.Replica) {
		hint := fallbackTarget(findTarget(p.ring, 0, false), p.ring.Members()[1].UUID)
		if err := p.merge(p.remote, hint, newObject("a")).Err; err != nil {
			t.Fatal(err)
		}

		doc := p.ring.Document()
		doc.Version, doc.Parent, doc.Members[1].Status = 2, doc.Hash(), ring.StatusLeft
		next, err := ring.New(doc)
		if err != nil {
			t.Fatal(err)
		}
		p.view.Ring, p.view.Before = next, p.ring

		done, wait := expectOneCall[quorum.ReadReply](t)
		p.remote.Read(quorum.Read{Target: hint, Budget: budget, Done: done})
		if got := wait(); got.Err != nil || got.Missing {
			t.Errorf("the read has missed the hint: %+v", got)
		}
	})
}
