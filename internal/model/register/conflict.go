package register

import (
	"reflect"

	"cartwheel/vclock"
)

// FindWinner takes the [vclock.Merge] of a key's replicas, which has one sibling for each state with the highest ballot. There
// are several only after a rollback. If clients can tell them apart, it returns the state that was written last, and otherwise nil.
func FindWinner(merged vclock.Object) (*State, error) {
	sibling, _ := merged.Winner()
	latest, err := StateOf(vclock.Object{Clock: merged.Clock, Siblings: []vclock.Sibling{sibling}})
	for i := 0; i < len(merged.Siblings) && err == nil; i++ {
		var s State
		s, err = ValueOf(vclock.Object{Clock: merged.Clock, Siblings: merged.Siblings[i : i+1]})
		if err == nil && (s.CurrentVersion() != latest.CurrentVersion() || !reflect.DeepEqual(s.Value, latest.Value)) {
			return &latest, nil
		}
	}
	return nil, err
}

// Resolve returns the arguments for [State.Next] in a round that has found s and is to end a conflict. The value gets a new
// version, because clients and change feeds may know the old version with the value that has lost. Resolve changes nothing
// if winner is nil, or if the key has been written since.
func (s State) Resolve(winner *State, after Ballot) (State, Ballot) {
	if winner == nil || s.Ballot < winner.Ballot || s.Version > uint64(winner.Ballot) {
		return s, after
	}
	if s.Ballot == winner.Ballot {
		s = *winner
	}
	s.Version = uint64(after + 1)
	return s, after + 1
}
