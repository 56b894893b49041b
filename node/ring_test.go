package node

// sleep-ok: all tests run in bubbles.

import (
	"testing"

	"cartwheel/ring"
)

// Two of three members leave, and the third is lost meanwhile. The two have the only copies, so they stay.
func TestAllNextOwnersAreLost(t *testing.T) {
	for _, stage := range []ring.Stage{ring.StageCopying, ring.StageSwitching} {
		inPlace(t, func(t *testing.T, p *place) {
			nodes := p.cluster(3)
			nodes[0].put("k", "v")
			c := nodes[0].changer.Load()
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
