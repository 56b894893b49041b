package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// While owners change, such a read begins a second request. A call of the first one may still be under way.
func TestConfirmedReadLeavesNoHold(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3), keysOf("k", 20)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, p.join("n4", 4))
		p.await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		p.net.Pause("10.0.0.2")
		p.net.Pause("10.0.0.3")
		var work sync.WaitGroup
		for _, key := range keys {
			work.Go(func() { _, _ = nodes[0].ask("GET", "/buckets/b/keys/"+key+"?read_repair=before", "") })
		}
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		work.Go(func() {
			if nodes[0].repair.grace.Wait(ctx) != nil {
				t.Error("a hold is left, and no round will ever succeed")
			}
		})
		for _, host := range []string{"10.0.0.2", "10.0.0.3"} {
			time.Sleep(20 * time.Millisecond)
			p.net.Resume(host)
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		work.Wait()
	})
}

// uncover makes the store show an older object of key k, as a damaged block does.
func (m *machine) uncover(older vclock.Object) {
	defer m.repair.grace.Hold().Release()
	k, done := m.keyOf("k"), make(chan error, 1)
	m.repair.recovery.MarkReverted([]uint16{k.Partition}, false)
	m.store.Drop(storage.Drop{Key: k, Digest: m.copy("k").Digest(), Done: func(_ bool, err error) { done <- err }})
	must(m.p.t, <-done)
	m.receive("k", "", older)
	m.repair.recovery.MarkCorrupt(k.Partition, "(a block)")
}

// The witnesses still have the tombstone when they are asked, so the value is not set aside. Then they must keep it.
func TestWitnessKeepsTheTombstoneThatItHasShown(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, value := p.storedOnce()
		// The owners vouch, and the round waits for this request. Only then the throttles fill, so that they delay the drop.
		request := nodes[0].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(someRounds)
		var work sync.WaitGroup
		for _, m := range nodes {
			for range int(m.repair.throttle.Rate()) * 6 / 32 {
				work.Go(func() { _ = m.repair.throttle.Wait(t.Context(), 32) })
			}
		}
		synctest.Wait()
		request.Release()
		p.await("the proof", func() bool { return nodes[0].repair.reapEpochs.Latest() > 0 })
		time.Sleep(200 * time.Millisecond)
		nodes[0].wantRecord("k", "its throttle is busy")
		nodes[1].uncover(value)
		work.Wait()
		time.Sleep(someRounds)
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		p.reaped(nodes, "k")
	})
}

func TestDamageElsewhereSilencesNoWitness(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(2, reapsSoon)
		nodes[0].put("k", "old")
		value := nodes[0].copy("k")
		nodes[0].delete("k")
		p.reaped(nodes, "k")
		request := nodes[1].repair.grace.Hold()
		nodes[1].repair.recovery.MarkReverted([]uint16{nodes[1].keyOf("k").Partition ^ 1}, false)
		nodes[0].uncover(value)
		p.await("the sifting", func() bool { return nodes[0].repair.reapEpochs.Outdated() == nil })
		request.Release()
		p.awaitWhole(nodes)
		time.Sleep(time.Second)
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
	})
}
