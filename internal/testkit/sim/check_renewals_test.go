package sim

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
)

func TestRenewalChecker(t *testing.T) {
	origin := time.Unix(1000, 0)
	request := func(second time.Duration, added, removed string) *renewal {
		start := origin.Add(second * time.Second)
		return &renewal{added: added, removed: removed, start: start, acked: start, expiry: start.Add(renewalTTL)}
	}
	renewals := []*renewal{request(0, "expired", ""), request(20, "old", ""), request(23, "removed", ""), request(26, "", "removed")}

	for elements, want := range map[string]string{
		"old":         "[]",
		"":            "[an acknowledged add to a renewed set is lost: old]",
		"old expired": "[an expired element has come back: expired]",
		"old removed": "[a removed element has come back: removed]",
	} {
		got, _ := checkRenewedSet(renewals, strings.Fields(elements), func(*renewal) bool { return false }, origin.Add(27*time.Second))
		if fmt.Sprint(got) != want {
			t.Errorf("%q: got %v, want %s", elements, got, want)
		}
	}
}

// TestRenewals runs only that phase of a history, which is much cheaper than the rest.
func TestRenewals(t *testing.T) {
	longtest.Heavy(t)
	for _, nodes := range longtest.SampleOf([]int{5}, 3, 4) {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			rng := rand.New(rand.NewPCG(longtest.Seed(t), uint64(nodes)))
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, plan{nodes: nodes, nval: 3, workload: Ordinary, reaps: true}, rng, slog.New(slog.DiscardHandler))
				defer time.Sleep(time.Minute) // See runFaults.
				defer c.stopAllNodes()
				c.waitFor("all nodes to be up", func() bool { return c.allMembersUp() && c.allRecovered() })
				c.createTypedBuckets()
				c.leapClocks(maxClockSkew + requestTableLife) // A reaping history does that before its renewals.

				kept := c.checkRenewals(rng)
				t.Logf("renewals have kept %d elements", kept)
				if kept == 0 {
					t.Error("no element has depended on a renewal")
				}
			})
		})
	}
}
