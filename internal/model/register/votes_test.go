package register

import (
	"errors"
	"testing"

	"cartwheel/vclock"
)

func TestOnlyTheHolderOfTheCurrentRoundSkipsThePrepare(t *testing.T) {
	held := StartOfRound(5) + 1
	for name, test := range map[string]struct {
		replica Replica
		floor   uint64
		want    bool
	}{
		"the holder":      {Replica{Ballot: held, Promised: 5, Holder: true}, 5, true},
		"another owner":   {Replica{Ballot: held, Promised: 5}, 0, false},
		"a later promise": {Replica{Ballot: held, Promised: 6, Holder: true}, 0, false},
		"a later floor":   {Replica{Ballot: held, Promised: 5, Holder: true}, 6, false},
	} {
		a := Acceptor{Floor: test.floor}
		canSkip := a.CanSkipPrepare(test.replica)
		if _, isGranted := a.Propose(test.replica, held+1, held); canSkip != test.want || isGranted != test.want {
			t.Errorf("%s: can skip=%t and granted=%t, want %t", name, canSkip, isGranted, test.want)
		}
	}
}

func TestRoundAndBallotAreGrantedOnce(t *testing.T) {
	var a Acceptor
	var promised, proposed Replica
	for _, want := range []bool{true, false} {
		var isPromised, isProposed bool
		promised, isPromised = a.Prepare(promised, 5)
		proposed, isProposed = a.Propose(proposed, StartOfRound(5)+1, 0)

		if isPromised != want || isProposed != want {
			t.Errorf("promised=%t and proposed=%t, want %t", isPromised, isProposed, want)
		}
	}
}

// Each step happens for the round 9, and then for the round 3 of another key.
func TestStoreWidePromisesNeverFall(t *testing.T) {
	for name, test := range map[string]struct {
		step func(a *Acceptor, round uint64)
		want Acceptor
	}{
		"prepare":  {func(a *Acceptor, n uint64) { a.Prepare(Replica{}, n) }, Acceptor{Highest: 9}},
		"accept":   {func(a *Acceptor, n uint64) { a.Accept(Replica{}, StartOfRound(n)+1, false) }, Acceptor{Highest: 9}},
		"recovery": {func(a *Acceptor, n uint64) { a.Accept(Replica{}, StartOfRound(n)+1, true) }, Acceptor{Highest: 10}},
		"drop":     {func(a *Acceptor, n uint64) { a.Drop(Replica{Promised: n}) }, Acceptor{Dropped: 9}},
		"floor":    {(*Acceptor).RaiseFloor, Acceptor{Floor: 9, Highest: 9}},
	} {
		var a Acceptor
		test.step(&a, 9)
		test.step(&a, 3)
		if a != test.want {
			t.Errorf("%s: the acceptor is %+v, want %+v", name, a, test.want)
		}
	}
}

func TestRecoveryKeepsALaterPromise(t *testing.T) {
	var a Acceptor
	if r, _ := a.Accept(Replica{Promised: 9}, StartOfRound(3)+1, true); r.Promised != 9 {
		t.Errorf("the promise has changed from 9 to %d", r.Promised)
	}
}

func TestRestartKeepsThePromiseButNotTheHolder(t *testing.T) {
	a := Acceptor{Dropped: 2}
	state := State{Ballot: StartOfRound(5) + 1}
	for want, o := range map[Replica]vclock.Object{
		{Promised: 7}:                                     {},
		{Ballot: state.Ballot, Promised: 7}:               state.Object(),
		{Ballot: state.Ballot, Promised: 5, Holder: true}: state.Object(),
	} {
		record := want.Record(o, 1)
		if got := a.ReplicaOf(record, 1); got != want {
			t.Errorf("the replica is %+v, want %+v", got, want)
		}

		want.Holder = false
		if got := a.ReplicaOf(record, 2); got != want {
			t.Errorf("after a restart, the replica is %+v, want %+v", got, want)
		}
	}

	if got := a.ReplicaOf(vclock.Record{}, 1); got.Promised != a.Dropped {
		t.Errorf("a dropped key has the replica %+v", got)
	}
}

func TestReadNeedsCleanVotesOfBothPlacements(t *testing.T) {
	q := Quorum{Current: []int{0, 1, 2}, Other: []int{1, 2, 3}}
	ballot := StartOfRound(5) + 1
	clean := Replica{Ballot: ballot, Promised: 5}
	newer := Replica{Ballot: ballot + 1, Promised: 5}

	for name, test := range map[string]struct {
		votes    []Vote
		want     Ballot
		isChosen bool
	}{
		"both placements":     {[]Vote{{0, newer}, {1, clean}, {2, clean}}, ballot, true},
		"only promises":       {[]Vote{{1, Replica{Promised: 6}}, {2, Replica{}}}, 0, true},
		"the first placement": {votes: []Vote{{0, clean}, {1, clean}}},
		"the other placement": {votes: []Vote{{2, clean}, {3, clean}}},
		"one member twice":    {votes: []Vote{{1, clean}, {1, clean}}},
		"different ballots":   {votes: []Vote{{1, clean}, {2, newer}}},
		"a later promise":     {votes: []Vote{{1, clean}, {2, Replica{Ballot: ballot, Promised: 6}}}},
	} {
		if got, isChosen := q.Chosen(test.votes); got != test.want || isChosen != test.isChosen {
			t.Errorf("%s: the ballot is %v, and chosen=%t", name, got, isChosen)
		}
	}
}

func TestVersionInAContextMakesNoRegister(t *testing.T) {
	w := vclock.Write{Context: VersionClock(uint64(StartOfRound(5) + 1)), Value: []byte("v")}
	if o := (vclock.Record{}).Put(w, vclock.NewActors(2)).Object; Is(o) {
		t.Errorf("the ordinary object %v counts as a register", o)
	}
}

func TestEqualValuesWithDifferentVersionsConflict(t *testing.T) {
	state := State{Ballot: StartOfRound(5) + 1, Version: 7, Value: &Value{Body: []byte("v")}}
	merged := state.Object()
	state.Version++
	merged.Siblings = append(merged.Siblings, state.Object().Siblings...)

	if winner, err := FindWinner(merged); winner == nil || err != nil || Is(merged) {
		t.Errorf("the winner is %v (%v), and the conflict counts as a register: %t", winner, err, Is(merged))
	}

	merged.Siblings[0].Meta[0].Name = "malformed"
	merged.Siblings[1].Time++
	if winner, err := FindWinner(merged); !errors.Is(err, ErrMalformed) {
		t.Errorf("with a malformed state, the winner is %v and the error is %v", winner, err)
	}
}
