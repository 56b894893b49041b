package node

// sleep-ok: all tests run in bubbles.

import (
	"errors"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/cluster/membership"
	"cartwheel/ring"
)

// Two of three members leave, and the third is lost meanwhile. The two have the only copies, so they stay.
func TestAllNextOwnersAreLost(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		inPlace(t, func(t *testing.T, p *place) {
			nodes := p.cluster(3)
			nodes[0].put("k", "v")
			c := nodes[0].reconfigurer.Load()
			if err := c.Change(t.Context(), ring.Change{Leave: []string{nodes[0].self.UUID, nodes[1].self.UUID}}); err != nil {
				t.Fatal(err)
			}
			p.await("the stage", func() bool { return nodes[2].View().Ring.Stage() == stage })
			nodes[2].vanish()
			if err := c.Change(t.Context(), ring.Change{Dead: []string{nodes[2].self.UUID}}); err != nil {
				t.Fatal(err)
			}
			p.await("a ring of two", func() bool { return nodes[0].View().Ring.Settled() })
			nodes[1].get("k", "v")
		})
	}
}

// vanish stops a node that answers no peer any more. In an orderly stop it would take part in further rings.
func (m *machine) vanish() {
	if err := m.transport.Close(); err != nil {
		m.p.t.Error(err)
	}
	m.stop()
}

// Two goroutines bring rings, and the older ring comes last. The node stays in the part of the newer one.
func TestOlderRingComesLast(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(2)
		old := nodes[0].View().Ring.Document()
		alone := old
		alone.Version, alone.Parent, alone.Label = 2, old.Hash(), "alone"
		if err := errors.Join(nodes[0].reconfigurer.Load().Take(alone), nodes[1].reconfigurer.Load().Take(alone), nodes[0].installRing(old)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		nodes[0].put("k?w=all", "v")
	})
}

// A member that has left ends in order only if it has handed everything over, whichever rings it has seen since.
func TestEndOfAMemberThatLeft(t *testing.T) {
	for _, givenUp := range []bool{true, false} {
		inPlace(t, func(t *testing.T, p *place) {
			nodes := p.cluster(2)
			nodes[0].stop() // the test makes the rings
			m := nodes[1]
			take := func(doc ring.Document, err error) ring.Document {
				if err := errors.Join(err, m.reconfigurer.Load().Take(doc)); err != nil {
					t.Fatal(err)
				}
				return doc
			}
			doc := take(m.View().Ring.Document().Begin(ring.Change{Leave: []string{m.self.UUID}}))
			for range 2 {
				doc, _ = doc.Advance()
				take(doc, nil)
			}
			var want error
			if givenUp {
				want = membership.ErrRemoved
				take(doc.GiveUp(m.self.UUID))
			} else {
				p.await("it to be clean", func() bool { return m.rebalanceProgress.Report(doc.Version, true).Clean })
				missed, _ := doc.Advance()
				take(missed.Begin(ring.Change{}))
			}
			<-m.ended
			if !errors.Is(m.err, want) {
				t.Errorf("given up: %v; it ends with %v", givenUp, m.err)
			}
			m.err = nil
		})
	}
}

// All nodes stop while one joins, and come back at other addresses. They know only the address of the one that joins.
func TestAllMoveDuringAChange(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := append(p.cluster(2), p.join("n3", 3))
		nodes[0].put("k", "v")
		p.await("copying", func() bool { return nodes[2].View() != nil && nodes[2].View().Ring.Stage() == ring.StageCopying })
		for _, m := range slices.Backward(nodes) {
			m.vanish()
		}
		for i, m := range slices.Backward(nodes) {
			nodes[i] = p.join(m.cfg.Name, 21+i, func(c *Config) { c.Join = []string{"10.0.0.23:7000"} })
			time.Sleep(5 * time.Second)
		}
		p.settled(nodes...)
		nodes[2].get("k", "v")
	})
}
