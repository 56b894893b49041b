package reap

import "testing"

// Few members start a round at each check, and every member has a turn. In a small cluster no member waits.
func TestLeadersTakeTurns(t *testing.T) {
	for members, checks := range map[int]int{1: 1, 10: 1, 11: 2, 50: 5, 200: 20} {
		hasLed := map[int]bool{}
		for check := 1; check <= checks; check++ {
			leaders := 0
			for self := range members {
				if isTurnToLead(check, self, members) {
					leaders, hasLed[self] = leaders+1, true
				}
			}
			if leaders > leadersPerInterval {
				t.Errorf("%d of %d members start a round at check %d", leaders, members, check)
			}
		}
		if len(hasLed) != members {
			t.Errorf("%d of %d members have had a turn after %d checks", len(hasLed), members, checks)
		}
	}
}
