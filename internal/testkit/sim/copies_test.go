package sim

import (
	"fmt"
	"os"
	"strconv"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/storage"
)

// TestCopies wipes one node while clients use its keys. With CARTWHEEL_SIM_COPIES=n, it instead runs
// the whole copy phase of n seeds, without the rest of their histories.
func TestCopies(t *testing.T) {
	longtest.Heavy(t)
	first := longtest.Seed(t)
	text := os.Getenv("CARTWHEEL_SIM_COPIES")
	if text == "" {
		synctest.Test(t, func(t *testing.T) { reportCopies(t, runCopySteps(t, first, wipeStep)) })
		return
	}

	runs, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf("CARTWHEEL_SIM_COPIES=%s is not a number", text)
	}

	total := map[string]int{}
	for seed := first; seed < first+runs; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { addCounts(total, runCopies(&failureLog{TB: t, seed: seed}, seed)) })
		})
	}
	reportCopies(t, total)
}

// reportCopies prints what the copy phases have exercised, and fails the test if that is too little.
func reportCopies(t *testing.T, counts map[string]int) {
	if len(counts) == 0 {
		return
	}
	t.Attr("copies", formatCounts(counts))
	if !storage.Patched() {
		return // A plain build merges all copies.
	}

	required := []string{countIngested}
	if counts[countCopyPhases] >= 3 {
		required = append(required, countRacedWrites)
	}
	if counts[countCopyPhases] >= 100 {
		for _, fault := range copyFaults {
			required = append(required, "fault "+fault.name)
		}
	}

	for _, name := range required {
		if counts[name] == 0 {
			t.Errorf("the copy phases tested too little: the count of %q is 0", name)
		}
	}
}

// reportIngested prints how many records the histories have ingested outside the copy phase, and
// fails the test if a long run has ingested none. Linearizable keys are always merged.
func reportIngested(t *testing.T, records, histories int64, workload Workload) {
	t.Attr("ingested", fmt.Sprintf("%d records outside the copy phase", records))

	mustIngest := storage.Patched() && workload != Linearizable && histories >= 50
	if mustIngest && records == 0 {
		t.Error("the histories tested too little: no store has ingested a record")
	}
}
