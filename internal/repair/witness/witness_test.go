package witness

import "testing"

func TestRecoveryStartsDuringTheFirstVote(t *testing.T) {
	var w Witness
	recovering := false
	refused := w.MustNotVote(0, func(uint16) bool {
		before := recovering
		recovering = true // The rollback is handled just after the check, and finds no use to report.
		return before
	})
	if !refused {
		t.Error("the store votes, although no stale vote was reported")
	}
}
