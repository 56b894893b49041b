package status

import (
	"testing"
	"time"
)

func TestMemberTransitionsAreLoggedOnce(t *testing.T) {
	var (
		up           = memberState{}
		down         = memberState{down: true}
		unresponsive = memberState{unresponsive: true}
		readOnly     = memberState{readOnly: true}
	)
	type observation struct {
		state       memberState
		after       int // seconds since the previous observation
		wantMessage string
	}
	for name, observations := range map[string][]observation{
		"up from the start":       {{up, 0, ""}, {up, 9, ""}},
		"up soon after the start": {{down, 0, ""}, {down, 4, ""}, {up, 0, ""}},
		"down since the start":    {{down, 0, ""}, {down, 5, msgMemberDown}, {down, 5, ""}, {up, 5, msgMemberHealthy}},
		"goes down and comes back": {
			{up, 0, ""}, {down, 1, msgMemberDown}, {down, 1, ""}, {up, 1, msgMemberHealthy}, {up, 1, ""},
		},
		"becomes read-only and is restarted": {
			{up, 0, ""}, {readOnly, 1, msgMemberReadOnly}, {readOnly, 1, ""}, {down, 1, msgMemberDown}, {up, 9, msgMemberHealthy},
		},
		"comes back read-only": {{down, 0, ""}, {down, 9, msgMemberDown}, {readOnly, 1, msgMemberReadOnly}},
		"unresponsive is left to the circuit breaker": {
			{up, 0, ""}, {unresponsive, 1, ""}, {down, 8, msgMemberDown}, {unresponsive, 1, msgMemberHealthy},
		},
	} {
		now, member := time.Unix(1000, 0), trackedMember{}
		for i, o := range observations {
			var message string
			now = now.Add(time.Duration(o.after) * time.Second)
			before := member
			if member, message = member.transition(o.state, now); message != o.wantMessage {
				t.Errorf("%s: observation %d logs %q, want %q", name, i, message, o.wantMessage)
			}
			if changed := i == 0 || before.memberState != o.state; changed != member.since.Equal(now) && o.after > 0 {
				t.Errorf("%s: observation %d: since is %v at %v", name, i, member.since, now)
			}
		}
	}
}
