package node

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// Two of five nodes go on when the others are lost for ever: they serve what they have, and others can join them. One of the
// lost that comes back serves nothing.
func TestGoOnAlone(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(5)
		for i := range 100 {
			nodes[0].put(fmt.Sprint("k", i), "old")
		}
		var lost []string
		for _, m := range nodes[2:] {
			m.stop()
			lost = append(lost, m.self.UUID)
		}
		time.Sleep(20 * time.Second) // sleep-ok: in a bubble
		if err := nodes[1].reconfigurer.Load().GoOnWithout(context.Background(), lost); err != nil {
			t.Fatal(err)
		}
		p.settled(nodes[:2]...)
		back := p.start(nodes[2].cfg)
		both := append(nodes[:2:2], p.join("n6", 6))
		p.settled(both...)
		for i := range 100 {
			both[i%3].put(fmt.Sprint("n", i), "new")
			both[(i+1)%3].get(fmt.Sprint("n", i), "new")
		}
		if back.View() != nil {
			t.Error("who was lost and came back serves")
		}
	})
}
