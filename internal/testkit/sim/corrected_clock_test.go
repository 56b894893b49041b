package sim

import (
	"cmp"
	"fmt"
	"os"
	"strconv"
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
)

// TestCorrectedClock runs four clock histories, or as many as CARTWHEEL_SIM_CLOCKS says. The two
// histories of "make test" have one clock that is ahead and one that is behind.
func TestCorrectedClock(t *testing.T) {
	longtest.Heavy(t)
	histories, err := strconv.ParseUint(cmp.Or(os.Getenv("CARTWHEEL_SIM_CLOCKS"), longtest.Sample("2", "4")), 10, 64)
	if err != nil {
		t.Fatalf("CARTWHEEL_SIM_CLOCKS is not a number: %v", err)
	}

	first := longtest.Seed(t)
	total := map[string]int{}
	for seed := first; seed < first+histories; seed++ {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { addCounts(total, runCorrectedClock(t, seed)) })
		})
	}
	t.Log(formatCounts(total))
}
