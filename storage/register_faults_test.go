package storage

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/vclock"
)

func TestCorruptRegisterDoesNotVoteAsAMissingKey(t *testing.T) {
	s := openForUpdates(t)
	mustVote(t, s, acceptVote(key("k"), ballot(1, 1), "v"), true)
	flipBit(t, s, codec.RecordKey(key("k")))

	if result, err := s.Peek(key("k")); !errors.Is(err, ErrCorrupt) {
		t.Errorf("the peek returns %+v and %v, want ErrCorrupt", result.Replica, err)
	}
}

// The read of the record is the point at which the store counts a get.
func TestPeekThatOverlapsARecoveryIsNoVote(t *testing.T) {
	var isRecovering atomic.Pointer[func() bool]
	isRecovering.Store(new(func() bool { return false }))
	s := openForUpdates(t, func(cfg *Config) {
		cfg.MayHaveLostData = func(uint16) bool { return (*isRecovering.Load())() }
	})
	mustVote(t, s, acceptVote(key("cached"), ballot(1, 1), "v"), true)

	for _, name := range []string{"cached", "missing"} {
		for _, isAfterRead := range []bool{false, true} {
			gets := s.stats.gets.Load()
			isRecovering.Store(new(func() bool {
				hasRead := s.stats.gets.Load() > gets
				return hasRead == isAfterRead
			}))

			if _, err := s.Peek(key(name)); !errors.Is(err, ErrRecovering) {
				t.Errorf("%s key, recovery after the read=%t: the error is %v", name, isAfterRead, err)
			}
		}
	}
}

func TestVoteRespectsThePromisesOfItsOwnBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openForUpdates(t)
		mustVote(t, s, prepareVote(key("dropped"), 7), true)

		mustRunInOneBatch(t, s,
			func(s *Store) error { return s.RaiseFloor(5) },
			voteCall(acceptVote(key("accepted"), ballot(4, 1), "v")),
			dropCall(Drop{Key: key("dropped"), Digest: register.Placeholder().Digest()}),
			mergeCall(Merge{Key: key("dropped"), Object: proposal(ballot(6, 1), "v")}),
			func(s *Store) error { return s.RaiseFloor(2) },
		)

		wantReplica(t, s, key("accepted"), register.Replica{Ballot: ballot(4, 1), Promised: 5})
		wantReplica(t, s, key("dropped"), register.Replica{Ballot: ballot(6, 1), Promised: 7})
		if got, want := s.Acceptor(), (register.Acceptor{Floor: 5, Dropped: 7, Highest: 7}); got != want {
			t.Errorf("the acceptor is %+v, want %+v", got, want)
		}
	})
}

func TestRefusalAndPeekNameTheFloor(t *testing.T) {
	s := openForUpdates(t)
	if err := s.RaiseFloor(5); err != nil {
		t.Fatal(err)
	}

	refusal := mustVote(t, s, prepareVote(key("k"), 1), false)
	peek := wantReplica(t, s, key("k"), register.Replica{})
	if refusal.Promise != 5 || peek.Promise != 5 {
		t.Errorf("the refusal names the promise %d and the peek %d, want 5", refusal.Promise, peek.Promise)
	}
}

func TestHintDoesNotVote(t *testing.T) {
	if _, err := vote(openForUpdates(t), prepareVote(hint("owner", "k"), 1)); !errors.Is(err, ErrWrongKind) {
		t.Errorf("the error is %v, want ErrWrongKind", err)
	}
}

func TestFullDiskStoresRecoveredRecordsButNoProposals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newFakeDisk(t, 1<<30)
		s := d.open(d.config())
		d.setFree(engine.MinFreeFor(engine.ClassRecovery, 0, mib) + engine.TableSpace(mib)/4)
		time.Sleep(3 * engine.MonitorInterval)

		v := proposeVote(key("k"), ballot(9, 1), 0)
		v.Proposed = func() { t.Error("a rejected proposal was sent to the other owners") }
		v.Done = func(_ VoteResult, err error) { wantNoSpace(t, "a proposal", err) }
		s.Vote(v)

		for name, o := range map[string]vclock.Object{"object": writtenBy(1, "v"), "register": proposal(ballot(1, 1), "v")} {
			wantNoSpace(t, name, merge(s, key(name), o))
			mustRunInOneBatch(t, s, mergeCall(Merge{Key: key(name), Object: o, Recovery: true}))
			mustHaveValue(t, s, key(name), "v")
		}

		if err := s.RaiseFloor(5); err != nil {
			t.Error(err)
		}
		d.setFree(0)
		defer d.setFree(1 << 30) // A plain build leaves Badger running if it has no space to close.
		wantNoSpace(t, "a floor at 0 bytes", s.RaiseFloor(6))
		if err := s.RaiseFloor(0); err != nil || s.Acceptor().Floor != 5 {
			t.Errorf("waiting for the queue at 0 bytes: %v, and the floor is %d", err, s.Acceptor().Floor)
		}
	})
}
