package availability

import (
	"reflect"
	"slices"
	"testing"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

// The outcomes occur 1, 2, 4 and so on times, so each count shows which outcomes it includes.
func TestEachCountOfKnownOutcomes(t *testing.T) {
	var outcomes []outcome
	for i, o := range []outcome{
		{sawWrite: true, readErr: load.StatusError(404)},
		{sameZone: true, writeErr: load.StatusError(503)},
		{sameZone: true, readBackErr: load.ErrTimeout},
		{sameZone: true, sawWrite: true},
		{sameZone: true},
		{},
	} {
		outcomes = append(outcomes, slices.Repeat([]outcome{o}, 1<<i)...)
	}

	want := &result.Availability{
		Reads:     result.Attempts{Sent: 63, Succeeded: 62, Errors: map[string]int64{"404": 1}},
		Writes:    result.Attempts{Sent: 63, Succeeded: 61, Errors: map[string]int64{"503": 2}},
		ReadBacks: result.Attempts{Sent: 61, Succeeded: 57, Errors: map[string]int64{"timeout": 4}},
		StaleReads: result.StaleReads{
			Stale:     16 + 32,
			Reads:     57,
			SameZone:  &result.StaleReads{Stale: 16, Reads: 8 + 16},
			OtherZone: &result.StaleReads{Stale: 32, Reads: 1 + 32},
		},
	}
	if got := countOutcomes(outcomes, true); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v with the zones %+v and %+v", got, got.StaleReads.SameZone, got.StaleReads.OtherZone)
	}
}
