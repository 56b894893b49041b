package recovery

import (
	"testing"

	"cartwheel/internal/model/register"
)

// A restore rejects an ordinary object in a consistent bucket type.
func TestQuarantinedLinearizableKeyKeepsItsForm(t *testing.T) {
	ballot := register.StartOfRound(3) + 1
	state := register.State{Ballot: ballot, Version: uint64(ballot), Value: &register.Value{Body: []byte("v")}}
	if got := withFreshDots(state.Object()); !got.Equal(state.Object()) {
		t.Errorf("the quarantined object is %+v", got)
	}
}
