package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// TestLateAttempts runs only the last phase of a history, which is much cheaper than the rest.
func TestLateAttempts(t *testing.T) {
	longtest.Heavy(t)
	for _, nodes := range longtest.SampleOf([]int{4}, 3, 5) {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(longtest.Seed(t), uint64(nodes)))
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, plan{nodes: nodes, nval: 3, workload: Ordinary}, rng, slog.New(slog.DiscardHandler))
				defer time.Sleep(time.Minute) // See runFaults.
				defer c.stopAllNodes()
				c.waitFor("all nodes to be up", func() bool { return c.allMembersUp() && c.allRecovered() })
				c.createAbandonedTypes()
				time.Sleep(5 * time.Second) // Owners that have just started refuse the retries of a busy key.
				isForwarded := nodes > 3
				checked, forwarded := c.checkLateAttempts(rng, isForwarded)
				t.Logf("%d keys were checked, and %d writes were forwarded to the paused node", checked, forwarded)
				if isForwarded && forwarded == 0 {
					t.Error("no write was forwarded to the paused node")
				}
				if checked < 9+len(abandonedCases) {
					t.Errorf("only %d keys were checked", checked)
				}
			})
		})
	}
}
