package sim

import (
	"cmp"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

// TestReplays runs CARTWHEEL_SIM_REPLAYS histories of replays, on three to five nodes.
func TestReplays(t *testing.T) {
	longtest.Heavy(t)
	histories, err := strconv.ParseUint(cmp.Or(os.Getenv("CARTWHEEL_SIM_REPLAYS"), longtest.Sample("1", "3")), 10, 64)
	if err != nil {
		t.Fatalf("CARTWHEEL_SIM_REPLAYS is not a number: %v", err)
	}

	first, replies := longtest.Seed(t), map[int]int{}
	for seed := first; seed < first+histories; seed++ {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				rng := rand.New(rand.NewPCG(seed, 152))
				c := newCluster(t, plan{nodes: 3 + int(seed%3), nval: 3, workload: Ordinary, reaps: seed%2 == 0}, rng, slog.New(slog.DiscardHandler))
				defer time.Sleep(time.Minute) // See runFaults.
				defer c.stopAllNodes()
				c.waitFor("all nodes to be up", func() bool { return c.allMembersUp() && c.allRecovered() })

				for status, count := range c.checkReplays(rng) {
					replies[status] += count
				}
			})
		})
	}

	t.Logf("the replays have got these statuses: %v", replies)
	if replies[http.StatusNoContent] == 0 {
		t.Error("no replay was recognized")
	}
}
