package paxos

import "testing"

func TestAnyTwoMajoritiesOverlap(t *testing.T) {
	for acceptors, want := range map[int]int{1: 1, 2: 2, 3: 2, 4: 3, 5: 3} {
		if got := Majority(acceptors); got != want {
			t.Errorf("the majority of %d acceptors is %d, want %d", acceptors, got, want)
		}
	}
}

func TestHighestAcceptedBallotIsChosenInAnyOrder(t *testing.T) {
	promise := Ballot{Round: 9}
	promised := []Acceptor{
		{Promised: promise},
		{Promised: promise, Accepted: Ballot{Round: 1, By: 9}, Value: []byte("an earlier round")},
		{Promised: promise, Accepted: Ballot{Round: 2, By: 1}, Value: []byte("the same round")},
		{Promised: promise, Accepted: Ballot{Round: 2, By: 2}, Value: []byte("highest")},
	}

	for range promised {
		promised = append(promised[1:], promised[0])
		if got := Choose([]byte("own"), promised); string(got) != "highest" {
			t.Errorf("chose %q from %+v", got, promised)
		}
	}
}

func TestPromiseExcludesARivalOfTheSameRound(t *testing.T) {
	var a Acceptor
	a.Prepare(Ballot{Round: 1, By: 2})

	rival := Ballot{Round: 1, By: 1}
	if a.Prepare(rival) || a.Accept(rival, []byte("v")) {
		t.Errorf("the acceptor has broken its promise, and is now %+v", a)
	}
}
