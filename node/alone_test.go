package node

import (
	"context"
	"fmt"
	"testing"
	"time"
)

// Two of five nodes force-remove the other three, which are lost. The two keep serving, and a new
// node can join them. A removed node that comes back does not serve.
func TestMinorityContinuesAfterForceRemovingMajority(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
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
		env.awaitSettled(nodes[:2]...)
		back := env.start(nodes[2].cfg)
		both := append(nodes[:2:2], env.startJoiner("n6", 6))
		env.awaitSettled(both...)
		for i := range 100 {
			both[i%3].put(fmt.Sprint("n", i), "new")
			both[(i+1)%3].get(fmt.Sprint("n", i), "new")
		}
		if back.View() != nil {
			t.Error("who was lost and came back serves")
		}
	})
}
