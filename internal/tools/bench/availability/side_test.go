package availability

import (
	"reflect"
	"testing"

	"cartwheel/internal/tools/bench/load"
	"cartwheel/internal/tools/bench/result"
)

func TestSideCountsOnlyItsOwnRequests(t *testing.T) {
	const minority = 2
	got := countSide([]outcome{
		{writer: 0, reader: 1, sawWrite: true},
		{writer: 1, reader: 0},
		{writer: 0, reader: minority, readBackErr: load.ErrTimeout},
		{writer: 1, reader: 0, writeErr: load.ErrTimeout},
		{writer: minority, reader: 0},
		{writer: minority, storedReader: minority, readErr: load.ErrTimeout, writeErr: load.ErrTimeout},
	}, func(target int) bool { return target != minority })

	want := &result.Availability{
		Reads:      result.Attempts{Sent: 5, Succeeded: 5},
		Writes:     result.Attempts{Sent: 4, Succeeded: 3, Errors: map[string]int64{"timeout": 1}},
		ReadBacks:  result.Attempts{Sent: 2, Succeeded: 2},
		StaleReads: result.NewStaleReads(1, 2),
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
