package reap

import (
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

func TestReapTimesOfALinearizableKey(t *testing.T) {
	now := time.UnixMilli(day)
	state, _ := register.State{}.Next(register.StartOfRound(1), []*register.Request{
		{Kind: register.Put, ID: vclock.RequestID{0, 1}, Stamp: day}, {Kind: register.Delete, ID: vclock.RequestID{0, 2}, Stamp: day},
	}, now)
	tombstone, b := state.Object(), Bucket{MaxTTL: time.Hour}
	keepUntil := register.KeepUntil(tombstone)
	if got, want := b.reapTimesOf(tombstone), (reapTimes{Deleted: day, Due: keepUntil, TTLDrop: never}); got != want || keepUntil <= day {
		t.Errorf("the tombstone has the times %+v, want %+v", got, want)
	}
	if got, want := b.earliestReapTimesOf(tombstone), (reapTimes{Deleted: day, Due: day, TTLDrop: never}); got != want {
		t.Errorf("the lower bound is %+v, want %+v", got, want)
	}
	if got := b.reapTimesOf(register.Placeholder()); got != (reapTimes{Deleted: never, Due: 0, TTLDrop: never}) {
		t.Errorf("a placeholder has the times %+v", got)
	}
}
