package backup

import (
	"math"
	"testing"
	"time"

	"cartwheel/vclock"
)

func TestLongestLifetime(t *testing.T) {
	written := time.Date(2026, 1, 2, 0, 0, 0, 0, time.UTC)
	living := func(d time.Duration) vclock.Sibling {
		return vclock.Sibling{Time: vclock.TimeOf(written), Expiry: written.Add(d).UnixMilli()}
	}

	for want, siblings := range map[time.Duration][]vclock.Sibling{
		0:             {{Deleted: true}},
		time.Hour:     {living(time.Second), living(time.Hour), living(time.Minute)},
		math.MaxInt64: {living(time.Hour), {}},
	} {
		if got := longestLifetime(vclock.Object{Siblings: siblings}); got != want {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}
