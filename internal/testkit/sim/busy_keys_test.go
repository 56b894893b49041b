package sim

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
)

// TestBusyKeys runs every case in the three outages that make a node refuse, recognize and store a repeat. With
// CARTWHEEL_SIM_BUSY=n, it instead runs the busy keys of n seeds, without the rest of their histories.
func TestBusyKeys(t *testing.T) {
	longtest.Heavy(t)
	seed := longtest.Seed(t)
	if text := os.Getenv("CARTWHEEL_SIM_BUSY"); text != "" {
		runs, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("CARTWHEEL_SIM_BUSY=%s is not a number", text)
		}
		runBusySeeds(t, seed, runs)
		return
	}

	synctest.Test(t, func(t *testing.T) {
		counts := withBusyCluster(t, seed, func(r *busyRun) {
			// The scheduler can make an outage miss its moment, so the outages go on until they have covered everything.
			for i := 0; i < 30 && !t.Failed() && len(missingBusyCounts(r.counts)) > 0; i++ {
				r.runOutage(outageKinds[i%3], busyCases)
			}
		})
		t.Log(formatCounts(counts))
		if missing := missingBusyCounts(counts); len(missing) > 0 && !t.Failed() {
			t.Errorf("the busy keys tested too little: these counts are 0: %q", missing)
		}
	})
}

func runBusySeeds(t *testing.T, first, runs uint64) {
	total := map[string]int{}
	for seed := first; seed < first+runs; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { addCounts(total, runBusyKeys(t, seed)) })
		})
	}
	reportBusyKeys(t, total)
}

// missingBusyCounts returns the events that must have happened for the check to mean something, but have not.
func missingBusyCounts(counts map[string]int) (missing []string) {
	required := []string{countRight, countStored, countRecognized, countToldByOwner, countTwoDots}
	for _, test := range busyCases {
		required = append(required, "case "+test.name)
	}
	for _, name := range required {
		if counts[name] == 0 {
			missing = append(missing, name)
		}
	}
	return missing
}

// reportBusyKeys prints what the busy keys have exercised, and fails the test if that is too little for a long run.
func reportBusyKeys(t *testing.T, counts map[string]int) {
	if len(counts) == 0 {
		return
	}
	t.Attr("busy-keys", formatCounts(counts))

	isLong := counts[countRight]+counts[countUnfinished] >= 250
	if missing := missingBusyCounts(counts); isLong && len(missing) > 0 {
		t.Errorf("the busy keys tested too little: these counts are 0: %q", missing)
	}
	if isLong && counts[countUnfinished] > counts[countRight] {
		t.Error("the busy keys tested too little: most of their clients did not finish")
	}
}
