package register

import (
	"testing"
	"time"
)

// The search covers the rest of the acceptor, but it never uses up a round and its clock stands still.

func TestHolderPreparesBeforeItsRoundIsUsedUp(t *testing.T) {
	var a Acceptor
	last := StartOfRound(2)
	for !a.CanSkipPrepare(Replica{Ballot: last - 1, Promised: 1, Holder: true}) {
		last--
	}
	k := newTestKey(t)
	k.state = State{Ballot: last - 1, Version: 1, Value: &Value{Expiry: 1}}
	var batch []*Request
	for range MaxWrites {
		batch = append(batch, k.request(Put))
	}
	if k.apply(batch...); k.state.Ballot.Round() != 1 {
		t.Errorf("the largest proposal after %v has the ballot %v", last-1, k.state.Ballot)
	}
}

func TestNextFloor(t *testing.T) {
	for _, test := range []struct {
		highest uint64
		now     time.Time
		want    uint64
	}{
		{5, time.Time{}, 6},
		{5, floorEpoch.Add(time.Minute), 60},
		{60, floorEpoch.Add(time.Minute), 61},
		{5, floorEpoch.AddDate(5000, 0, 0), maxTimeRound},
	} {
		if got := NextFloor(test.highest, test.now); got != test.want {
			t.Errorf("NextFloor(%d, %v) = %d, want %d", test.highest, test.now, got, test.want)
		}
	}
}

func TestHalfIsNoMajority(t *testing.T) {
	for _, owners := range []set{0b1, 0b11, 0b1111, 0b11111} {
		for votes := range set(1 << maxNodes) {
			want := len((votes & owners).members()) > len((owners &^ votes).members())
			if got := (Quorum{Current: owners.members()}).IsMet(votes.has); got != want {
				t.Errorf("the votes %05b are a quorum of %05b: %t", votes, owners, got)
			}
		}
	}
}
