package sim

import "testing"

// reportOverload prints what the overload histories have exercised, and fails the test if that is
// too little. In a single history, the faults may keep the clients from every refusal.
func reportOverload(t *testing.T, counts map[string]int) {
	histories := counts[countOverloadHistories]
	if histories == 0 {
		return
	}
	t.Attr("overload", formatCounts(counts))

	required := []string{countWaits, countRecoveries}
	if histories >= 3 {
		required = append(required, countRefusals, countAbandonedWaits, countRefusedWrites, countStoredWrites)
	}
	for _, name := range required {
		if counts[name] <= 0 {
			t.Errorf("the overload histories tested too little: the count of %q is %d", name, counts[name])
		}
	}
}
