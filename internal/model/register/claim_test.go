package register

import (
	"testing"
	"time"

	"cartwheel/vclock"
)

// Many clients try to create one key. Each has its own id, and none says that it is a first attempt.
func TestLosersOfAClaimAreAlwaysRefused(t *testing.T) {
	var s State
	now, want := time.Unix(1e9, 0), Applied
	for i := range 1000 { // This takes longer than the life of the winner's entry.
		now = now.Add(time.Second)
		r := &Request{Kind: Put, Conditions: []Condition{ifAbsent}, ID: vclock.RequestID{1, byte(i), byte(i >> 8)},
			Stamp: now.UnixMilli(), MayBeRepeated: true}
		var results []Result
		if s, results = s.Next(s.Ballot, []*Request{r}, now); results[0].Outcome != want {
			t.Fatalf("request %d has the outcome %d, want %d", i, results[0].Outcome, want)
		}
		want = Refused
	}
}
