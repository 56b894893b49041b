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

// TestFreshness runs only the trials before the random faults, with two distant nodes out of five.
// The last quorums promise nothing, and show that the trials can see a stale read.
func TestFreshness(t *testing.T) {
	longtest.LeaveToCheck(t, "TestEveryReadSeesEveryWrite checks the same law")
	longtest.Heavy(t)
	minority := &distances{sites: []int{0, 0, 0, 1, 1}}
	minority.roundTrips[0][1] = maxRoundTrip
	minority.roundTrips[1][0] = maxRoundTrip

	type variant struct {
		r, w int
		want string // a category that must occur
	}
	always := []variant{{2, 2, judgedHealthyPut}, {1, 3, judgedHealthyDelete}}
	for _, test := range longtest.Variants(always, variant{3, 1, judgedHealthyDelete}, variant{1, 1, staleWithoutPromise}) {
		t.Run(fmt.Sprintf("R=%d W=%d", test.r, test.w), func(t *testing.T) {
			p := plan{seed: longtest.Seed(t), nodes: 5, nval: 3, workload: Ordinary}
			p.freshness = &freshnessPlan{n: 3, r: test.r, w: test.w, isSloppy: true, distances: minority, staysDistant: true}

			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, p, rand.New(rand.NewPCG(p.seed, 0)), slog.New(slog.DiscardHandler))
				defer time.Sleep(time.Minute) // See runFaults.
				defer c.stopAllNodes()

				s := newFreshnessClient(c)
				s.runWhileHealthy()
				counts := s.check(newHistory(p))
				t.Log(formatCounts(counts))
				if counts[test.want] == 0 {
					t.Errorf("the count of %q is 0", test.want)
				}
			})
		})
	}
}

// reportFreshness prints what has become of the trials, and fails the test if a long run has judged too little.
func reportFreshness(t *testing.T, counts map[string]int, histories int64) {
	if len(counts) == 0 {
		return
	}

	t.Attr("freshness", formatCounts(counts))
	for _, category := range []string{judgedHealthyPut, judgedHealthyDelete, judgedSingleFault, judgedFailedNode, judgedPut, judgedDelete} {
		if histories >= 30 && counts[category] == 0 {
			t.Errorf("the histories tested too little: the count of %q is 0", category)
		}
	}
}
