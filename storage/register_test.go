package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgraph-io/badger/v4"

	"cartwheel/internal/model/register"
	"cartwheel/storage/internal/codec"
	"cartwheel/storage/internal/engine"
	"cartwheel/storage/storagetest"
	"cartwheel/vclock"
)

func ballot(round, sequence uint64) register.Ballot {
	return register.StartOfRound(round) + register.Ballot(sequence)
}

// proposal returns the state of a linearizable key. The empty body stands for a tombstone.
func proposal(b register.Ballot, body string) vclock.Object {
	s := register.State{Ballot: b, Version: uint64(b)}
	if body != "" {
		s.Value = &register.Value{Body: []byte(body)}
	}
	return s.Object()
}

func prepareVote(k Key, round uint64) Vote { return Vote{Key: k, Kind: Prepare, Round: round} }

func acceptVote(k Key, b register.Ballot, body string) Vote {
	return Vote{Key: k, Kind: Accept, Object: proposal(b, body)}
}

func proposeVote(k Key, b, held register.Ballot) Vote {
	return Vote{Key: k, Kind: Propose, Object: proposal(b, "v"), Held: held}
}

// vote submits v and waits for its result.
func vote(s *Store, v Vote) (result VoteResult, err error) {
	done, proposed := make(chan struct{}), false
	v.Proposed = func() { proposed = true }
	v.Done = func(r VoteResult, e error) { result, err = r, e; close(done) }
	s.Vote(v)
	if <-done; err == nil && proposed != (v.Kind == Propose && result.Granted) {
		err = fmt.Errorf("Vote.Proposed was called: %t, but the result is %+v", proposed, result)
	}
	return result, err
}

func mustVote(t *testing.T, s *Store, v Vote, granted bool) VoteResult {
	t.Helper()
	result, err := vote(s, v)
	if err != nil || result.Granted != granted {
		t.Fatalf("the vote has the result %+v with the promise %d and the error %v, want granted=%t", result.Replica, result.Promise, err, granted)
	}
	return result
}

func wantReplica(t *testing.T, s *Store, k Key, want register.Replica) VoteResult {
	t.Helper()
	result, err := s.Peek(k)
	if err != nil || result.Replica != want {
		t.Fatalf("the replica of %s is %+v (%v), want %+v", k.Name, result.Replica, err, want)
	}
	return result
}

func restart(t *testing.T, s *Store, cfg Config) *Store {
	t.Helper()
	mustClose(t, s)
	return mustOpen(t, cfg)
}

func TestPromisesSurviveRestartsAndDrops(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	s, empty, written := mustOpen(t, cfg), key("empty"), key("written")
	mustVote(t, s, prepareVote(empty, 5), true)
	mustVote(t, s, acceptVote(written, ballot(2, 1), "v"), true)
	if got := mustVote(t, s, prepareVote(written, 7), true); !got.Object.Equal(proposal(ballot(2, 1), "v")) {
		t.Errorf("the promise comes with the object %v", got.Object)
	}
	if err := s.RaiseFloor(3); err != nil {
		t.Fatal(err)
	}

	s = restart(t, s, cfg)
	if got := mustVote(t, s, prepareVote(empty, 5), false); got.Promise != 5 {
		t.Errorf("the refusal names the promise %d, want 5", got.Promise)
	}
	mustVote(t, s, prepareVote(written, 7), false)
	mustVote(t, s, prepareVote(key("new"), 3), false)
	mustVote(t, s, acceptVote(written, ballot(6, 1), ""), false)
	wantReplica(t, s, written, register.Replica{Ballot: ballot(6, 1), Promised: 7})

	mustDrop(t, s, written, proposal(ballot(6, 1), "").Digest(), true)
	mustDrop(t, s, empty, register.Placeholder().Digest(), true)
	s = restart(t, s, cfg)
	if got, want := s.Acceptor(), (register.Acceptor{Floor: 3, Dropped: 7, Highest: 7}); got != want {
		t.Errorf("the acceptor is %+v, want %+v", got, want)
	}
	mustVote(t, s, prepareVote(written, 7), false)
	mustMerge(t, s, empty, register.Placeholder())
	if got := wantReplica(t, s, empty, register.Replica{Promised: 7}); !got.Object.Equal(register.Placeholder()) {
		t.Errorf("the merge of a placeholder has stored %v", got.Object)
	}
}

func TestMergeOfARegisterIsAnAccept(t *testing.T) {
	s, k := mustOpen(t, smallConfig(t.TempDir())), key("k")
	mustVote(t, s, prepareVote(k, 3), true)
	for _, step := range []struct {
		object vclock.Object
		want   register.Replica
	}{
		{register.Placeholder(), register.Replica{Promised: 3}},
		{proposal(ballot(2, 1), "lost"), register.Replica{Ballot: ballot(2, 1), Promised: 3}},
		{proposal(ballot(4, 2), "won"), register.Replica{Ballot: ballot(4, 2), Promised: 4}},
		{proposal(ballot(4, 1), "older"), register.Replica{Ballot: ballot(4, 2), Promised: 4}},
		{register.Placeholder(), register.Replica{Ballot: ballot(4, 2), Promised: 4}},
	} {
		mustMerge(t, s, k, step.object)
		wantReplica(t, s, k, step.want)
	}
	mustVote(t, s, acceptVote(k, ballot(4, 2), "won"), true) // Repair has overtaken the proposer.
	if got := values(mustGet(t, s, k)); got != "won" {
		t.Errorf("the key has the values %q", got)
	}
}

func TestHolderIsLost(t *testing.T) {
	k := key("k")
	for name, lose := range map[string]func(*testing.T, *Store, Config) *Store{
		"restart": restart,
		"corrupt block": func(_ *testing.T, s *Store, _ Config) *Store {
			s.corruptBlocks.add(engine.BlockID{}, ErrCorrupt)
			return s
		},
		"promise": func(t *testing.T, s *Store, _ Config) *Store { mustVote(t, s, prepareVote(k, 2), true); return s },
		"floor": func(t *testing.T, s *Store, _ Config) *Store {
			if err := s.RaiseFloor(2); err != nil {
				t.Fatal(err)
			}
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := smallConfig(t.TempDir())
			s := mustOpen(t, cfg)
			mustVote(t, s, proposeVote(k, ballot(1, 1), 0), true)
			mustVote(t, s, proposeVote(k, ballot(1, 2), ballot(1, 1)), true)
			mustVote(t, s, proposeVote(k, ballot(1, 3), ballot(1, 1)), false)
			if !wantReplica(t, s, k, register.Replica{Ballot: ballot(1, 2), Promised: 1, Holder: true}).CanSkipPrepare {
				t.Error("the holder may not skip the prepare")
			}
			s = lose(t, s, cfg)
			if got, err := s.Peek(k); err != nil || got.CanSkipPrepare {
				t.Errorf("the store still offers to skip the prepare (%v)", err)
			}
			mustVote(t, s, proposeVote(k, ballot(1, 3), ballot(1, 2)), false)
			mustVote(t, s, prepareVote(k, 1), false)
		})
	}
}

// A batch with large records takes several transactions. After each of them, the store-wide promises must cover the records.
func TestAcceptorIsWrittenBeforeRecords(t *testing.T) {
	gate := newBatchGate()
	var (
		checking atomic.Bool
		commits  int
	)
	commit := gate.hooks.Commit
	gate.hooks.Commit = func(txn *badger.Txn, at uint64) error {
		if checking.Load() {
			commits++
			for name, want := range map[string]uint64{"register-highest": 9, "register-dropped": 4} {
				value, readErr := getBare(txn, codec.MetadataKey(name))
				got, err := codec.DecodeMetadata(codec.MetadataKey(name), value)
				if err = errors.Join(readErr, err); err != nil || got != want {
					t.Errorf("in transaction %d, %s is %d (%v), want %d", commits, name, got, err, want)
				}
			}
		}
		return commit(txn, at)
	}
	s := mustOpenHooked(t, smallConfig(t.TempDir()), gate.hooks)
	s.Vote(Vote{Key: key("dropped"), Kind: Prepare, Round: 4, Done: func(VoteResult, error) {}})
	<-gate.entered
	checking.Store(true)
	s.Drop(Drop{Key: key("dropped"), Digest: register.Placeholder().Digest(), Done: func(bool, error) {}})
	applied, done := make(chan struct{}), make(chan error, 1)
	large := register.State{Ballot: ballot(9, 1), Version: 1, Value: &register.Value{Body: make([]byte, 3*s.db.Limits.TxnBytes)}}
	s.Vote(Vote{
		Key: key("large"), Kind: Propose, Object: large.Object(),
		Proposed: func() { close(applied) }, Done: func(_ VoteResult, err error) { done <- err },
	})
	<-applied
	if got := s.Acceptor(); got.Highest != 4 {
		t.Errorf("the acceptor shows %+v before that is durable", got)
	}
	gate.release()
	if err := <-done; err != nil || commits < 3 {
		t.Errorf("the batch took %d transactions (%v)", commits, err)
	}
}

func TestRegistersAreSyncedBeforeTheyAreVisible(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.Durability = OS
	if _, err := storagetest.Unsynced(cfg.Dir); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	// A large record takes several transactions, and each is visible by the time that the next one starts.
	var (
		checking atomic.Bool
		checks   atomic.Int64
		h        = defaultHooks()
		commit   = h.Commit
	)
	h.synced = func() {
		if !checking.Load() {
			return
		}
		checks.Add(1)
		if n, err := storagetest.Unsynced(cfg.Dir); err != nil || n != 0 {
			t.Errorf("%d visible bytes are not synced (%v)", n, err)
		}
	}
	h.Commit = func(txn *badger.Txn, at uint64) error {
		h.synced()
		return commit(txn, at)
	}
	s := mustOpenHooked(t, cfg, h)
	mustVote(t, s, prepareVote(key("dropped"), 2), true)
	checking.Store(true)
	mustDrop(t, s, key("dropped"), register.Placeholder().Digest(), true)
	mustMerge(t, s, key("merged"), proposal(ballot(3, 1), strings.Repeat("v", 2*int(s.db.Limits.TxnBytes))))
	if checking.Store(false); checks.Load() < 6 {
		t.Errorf("only %d states were checked", checks.Load())
	}

	cut := filepath.Join(t.TempDir(), "cut")
	if err := storagetest.CrashCopy(cfg.Dir, cut, 1); err != nil {
		t.Fatal(err)
	}
	after := mustOpen(t, smallConfig(cut))
	wantReplica(t, after, key("dropped"), register.Replica{Promised: 2})
	wantReplica(t, after, key("merged"), register.Replica{Ballot: ballot(3, 1), Promised: 3})
}

func TestRecoveringPartitionDoesNotVote(t *testing.T) {
	var recovering atomic.Bool
	cfg, k := smallConfig(t.TempDir()), key("k")
	cfg.MayHaveLostData = func(p uint16) bool { return p == k.Partition && recovering.Load() }
	observerOf(&cfg).RecordCorrupt = func(Key) { recovering.Store(true) }
	s := mustOpen(t, cfg)
	mustVote(t, s, acceptVote(k, ballot(1, 1), "v"), true)
	flipBit(t, s, codec.RecordKey(k))
	for _, v := range []Vote{prepareVote(k, 9), acceptVote(k, ballot(9, 1), "v"), proposeVote(k, ballot(9, 1), 0)} {
		if _, err := vote(s, v); !errors.Is(err, ErrRecovering) {
			t.Errorf("a vote of kind %d has the error %v", v.Kind, err)
		}
	}
	if _, err := s.Peek(k); !errors.Is(err, ErrRecovering) {
		t.Errorf("a peek has the error %v", err)
	}
	mustVote(t, s, prepareVote(Key{Partition: k.Partition + 1, Name: "k"}, 1), true)

	mustMerge(t, s, k, proposal(ballot(2, 1), "copied"))
	recovering.Store(false)
	wantReplica(t, s, k, register.Replica{Ballot: ballot(2, 1), Promised: 3})
	mustVote(t, s, acceptVote(k, ballot(2, 1), "copied"), false)
}

func TestCorruptAcceptorIsReportedOnce(t *testing.T) {
	cfg, reports := smallConfig(t.TempDir()), 0
	observerOf(&cfg).StoreCorrupt = func(string) { reports++ }
	s := mustOpen(t, cfg)
	if err := s.RaiseFloor(5); err != nil {
		t.Fatal(err)
	}
	flipBit(t, s, codec.MetadataKey("register-floor"))
	for range 2 {
		if s = restart(t, s, cfg); reports != 1 || s.Acceptor().Highest != 5 {
			t.Errorf("%d reports of corruption, and the acceptor is %+v", reports, s.Acceptor())
		}
	}
}

func TestKindsOfKeysDoNotMix(t *testing.T) {
	s, linearizable, promised, ordinary := mustOpen(t, smallConfig(t.TempDir())), key("linearizable"), key("promised"), key("ordinary")
	state, object := proposal(ballot(1, 1), "v"), mustPut(t, s, ordinary, blindWrite("v"))
	mustMerge(t, s, linearizable, state)
	mustVote(t, s, prepareVote(promised, 1), true)
	errorOf := func(_ any, err error) error { return err }
	for name, err := range map[string]error{
		"put on a register":            errorOf(put(s, linearizable, blindWrite("w"))),
		"put on a placeholder":         errorOf(put(s, promised, blindWrite("w"))),
		"merge into a register":        merge(s, linearizable, object),
		"merge of a register":          merge(s, ordinary, state),
		"merge of a placeholder":       merge(s, ordinary, register.Placeholder()),
		"hint of a register":           merge(s, hint("owner", "k"), state),
		"prepare of an ordinary key":   errorOf(vote(s, prepareVote(ordinary, 9))),
		"accept on an ordinary key":    errorOf(vote(s, acceptVote(ordinary, ballot(9, 1), "w"))),
		"accept of an ordinary object": errorOf(vote(s, Vote{Key: key("new"), Kind: Accept, Object: object})),
		"peek at an ordinary key":      errorOf(s.Peek(ordinary)),
	} {
		if !errors.Is(err, ErrWrongKind) {
			t.Errorf("%s: the error is %v", name, err)
		}
	}
	got := []vclock.Object{mustGet(t, s, linearizable), mustGet(t, s, promised), mustGet(t, s, ordinary), mustGet(t, s, key("new"))}
	if !slices.EqualFunc(got, []vclock.Object{state, register.Placeholder(), object, {}}, vclock.Object.Equal) {
		t.Errorf("the objects have changed to %v", got)
	}
}

// A read or a delete may need a prepare, so both must work for as long as the delete of an ordinary value does.
func TestFullDiskCanReadAndDeleteRegisters(t *testing.T) {
	for name, class := range map[string]engine.WriteClass{"no space for values": engine.ClassTombstone, "space only for deletes": engine.ClassDelete} {
		t.Run(name, func(t *testing.T) {
			disk, k := newFakeDisk(t, 1<<30), key("k")
			synctest.Test(t, func(t *testing.T) {
				s := disk.open(disk.config())
				defer mustClose(t, s)
				mustPut(t, s, key("ordinary"), blindWrite("v"))
				mustVote(t, s, acceptVote(k, ballot(1, 1), "v"), true)
				disk.setFree(engine.MinFreeFor(class, 0, mib) + engine.TableSpace(mib)/4)
				time.Sleep(3 * engine.MonitorInterval)

				mustPut(t, s, key("ordinary"), tombstone())
				mustVote(t, s, prepareVote(k, 2), true)
				_, err := vote(s, acceptVote(k, ballot(2, 1), "other"))
				wantNoSpace(t, "a new value", err)
				wantReplica(t, s, k, register.Replica{Ballot: ballot(1, 1), Promised: 2})
				mustVote(t, s, acceptVote(k, ballot(2, 2), "v"), true) // the round of a read
				mustVote(t, s, acceptVote(k, ballot(2, 3), ""), true)
				mustDrop(t, s, k, proposal(ballot(2, 3), "").Digest(), true)
				if err := s.RaiseFloor(9); err != nil {
					t.Error(err)
				}
			})
		})
	}
}

// With Durability OS, the log alternates between synced and unsynced writes. Beyond its first MiB, the kernel may use large
// folios for the log, in which one unsynced write makes many synced pages dirty again.
func TestRegistersSurvivePowerCutsAfterUnsyncedWrites(t *testing.T) {
	cfg := smallConfig(t.TempDir())
	cfg.Durability, cfg.MemTableBytes = OS, 2*mib
	if _, err := storagetest.Unsynced(cfg.Dir); errors.Is(err, errors.ErrUnsupported) {
		t.Skip(err)
	}
	s := mustOpen(t, cfg)
	for i := range 20 {
		mustPut(t, s, key(fmt.Sprint("filler", i)), blindWrite(strings.Repeat("v", 60_000)))
	}
	mustVote(t, s, acceptVote(key("register"), ballot(1, 1), "synced"), true)
	mustPut(t, s, key("ordinary"), blindWrite("unsynced"))
	for seed := range uint64(3) {
		cut := cfg
		cut.Dir = filepath.Join(t.TempDir(), "cut")
		if err := storagetest.CrashCopy(cfg.Dir, cut.Dir, seed); err != nil {
			t.Fatal(err)
		}
		wantReplica(t, mustOpen(t, cut), key("register"), register.Replica{Ballot: ballot(1, 1), Promised: 1})
	}
}
