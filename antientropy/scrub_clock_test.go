package antientropy

import (
	"testing"
	"time"
)

func TestResumedScrubHasNoTimeInTheFuture(t *testing.T) {
	now := time.Unix(1e9, 0)
	for saved, want := range map[time.Duration]time.Duration{time.Hour: 0, -time.Hour: -time.Hour} {
		state := ScrubState{Round: Round{Began: now.Add(saved)}, Last: Round{Ended: now.Add(saved)}}

		got := state.resumedAt(now)
		if got.Round.Began.Sub(now) != want || got.Last.Ended.Sub(now) != want {
			t.Errorf("times that were ahead by %v became %+v, want %v", saved, got, now.Add(want))
		}
	}
}
