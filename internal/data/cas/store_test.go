package cas

import (
	"sync"

	"cartwheel/internal/model/register"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// memoryStore is a Store that applies the rules of package register to records in memory. Like the real store, it applies
// votes in the order of their arrival.
type memoryStore struct {
	mu       sync.Mutex
	acceptor register.Acceptor
	records  map[storage.Key]vclock.Record
	run      uint64
	changes  int // how often a record was written

	reject func(storage.Vote) error // if it returns an error, the vote fails
	paused bool
	queued []storage.Vote // the votes that have arrived during a pause
}

func newMemoryStore() *memoryStore {
	return &memoryStore{records: map[storage.Key]vclock.Record{}, run: 1}
}

// with calls f while it holds the store's lock.
func (s *memoryStore) with(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
}

func (s *memoryStore) pause() { s.with(func() { s.paused = true }) }

func (s *memoryStore) resume() {
	s.with(func() {
		for _, v := range s.queued {
			s.apply(v)
		}
		s.paused, s.queued = false, nil
	})
}

func (s *memoryStore) rejectVotes(kind storage.VoteKind, err error) {
	s.with(func() {
		s.reject = func(v storage.Vote) error {
			if v.Kind == kind {
				return err
			}
			return nil
		}
	})
}

func (s *memoryStore) Vote(v storage.Vote) {
	s.with(func() {
		if s.paused {
			s.queued = append(s.queued, v)
		} else {
			s.apply(v)
		}
	})
}

func (s *memoryStore) apply(v storage.Vote) {
	if s.reject != nil && s.reject(v) != nil {
		v.Done(storage.VoteResult{}, s.reject(v))
		return
	}
	ballot, object, changed := register.BallotOf(v.Object), v.Object, false
	replica := s.acceptor.ReplicaOf(s.records[v.Key], s.run)
	switch v.Kind {
	case storage.Prepare:
		replica, changed = s.acceptor.Prepare(replica, v.Round)
		object = s.records[v.Key].Object
	case storage.Accept:
		replica, changed = s.acceptor.Accept(replica, ballot, false)
	case storage.Propose:
		if replica, changed = s.acceptor.Propose(replica, ballot, v.Held); changed {
			v.Proposed()
		}
	}
	if changed {
		s.records[v.Key] = replica.Record(object, s.run)
		s.changes++
	}
	result := s.peek(v.Key)
	result.Granted, result.CanSkipPrepare = changed, false
	if v.Kind == storage.Accept {
		result.Granted = replica.VotesFor(ballot)
	}
	v.Done(result, nil)
}

func (s *memoryStore) peek(k storage.Key) storage.VoteResult {
	replica := s.acceptor.ReplicaOf(s.records[k], s.run)
	return storage.VoteResult{
		Replica: replica, Object: s.records[k].Object, Promise: s.acceptor.PromiseFor(replica), CanSkipPrepare: s.acceptor.CanSkipPrepare(replica),
	}
}

func (s *memoryStore) Peek(k storage.Key) (result storage.VoteResult, err error) {
	s.with(func() { result = s.peek(k) })
	return result, nil
}

// PeekCached treats a missing record as one that is not in memory, as the real store does.
func (s *memoryStore) PeekCached(k storage.Key) (storage.VoteResult, bool, error) {
	result, err := s.Peek(k)
	return result, !result.Object.Missing(), err
}

func (s *memoryStore) Acceptor() (a register.Acceptor) {
	s.with(func() { a = s.acceptor })
	return a
}

func (s *memoryStore) RaiseFloor(round uint64) error {
	s.with(func() { s.acceptor.RaiseFloor(round) })
	return nil
}
