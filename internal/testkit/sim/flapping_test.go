package sim

import (
	"testing"
	"testing/synctest"

	"cartwheel/internal/testkit/longtest"
)

// TestFlapping runs one flapping phase, without the rest of its history.
func TestFlapping(t *testing.T) {
	longtest.Heavy(t)
	seed := longtest.Seed(t)
	synctest.Test(t, func(t *testing.T) { reportFlapping(t, runFlapping(t, seed)) })
}

// reportFlapping prints what the flapping phases have exercised, and fails the test if that is too little.
func reportFlapping(t *testing.T, counts map[string]int) {
	if len(counts) == 0 {
		return
	}
	t.Attr("flapping", formatCounts(counts))

	if counts[countFallbackWrites] <= counts[countFlapFailures] {
		t.Error("the flapping phases tested too little: most writes through fallback nodes have failed")
	}
}
