package storage

import (
	"errors"
	"math"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/storage/internal/codec"
	"cartwheel/vclock"
)

func mustCancelDuplicates(t *testing.T, s *Store, k Key, others vclock.Object) vclock.Object {
	t.Helper()
	done := make(chan error, 1)
	s.CancelDuplicates(k, others, func(err error) { done <- err })

	if err := <-done; err != nil {
		t.Fatal(err)
	}
	return mustGet(t, s, k)
}

func wantMergedCounter(t *testing.T, a, b vclock.Object, want string) {
	t.Helper()
	merged, _ := vclock.Merge(a, b)
	value, err := crdt.Read(crdt.Counter, merged, time.Now())

	if got := string(value.AppendJSON(nil)); err != nil || got != want {
		t.Errorf("the merged value is %s, want %s; the error is %v", got, want, err)
	}
}

// The law: the corrected record and the other object together count the increment once, although
// the record has gained none of the other object's writes.
func TestCancelDuplicatesStoresOnlyTheCorrection(t *testing.T) {
	for name, otherRun := range map[string]uint64{"local attempt": 1, "remote attempt": math.MaxUint64} {
		t.Run(name, func(t *testing.T) {
			s := openForUpdates(t)
			k := hint("owner", "k")
			mustUpdate(t, s, k, increment(1000, 1))
			displaceFromLedger(t, s, k)

			others := updateElsewhere(t, otherRun, increment(1000, 1))
			others.Siblings[0].Time = vclock.TimeOf(time.Now().Add(time.Hour))
			before := mustGet(t, s, k)
			corrected := mustCancelDuplicates(t, s, k, others)

			if corrected.Clock.Covers(others.Siblings[0].Dot) {
				t.Error("the record has gained the other replica's write")
			}
			if corrected.LatestTime() != before.LatestTime() {
				t.Error("the correction is the latest sibling")
			}
			if again := mustCancelDuplicates(t, s, k, others); !again.Equal(corrected) {
				t.Error("a second comparison has changed the record")
			}

			wantMergedCounter(t, corrected, others, "1300")
		})
	}
}

// The process was restored from a memory snapshot, so the other replicas have later dots of its actor.
func TestCancelDuplicatesReusesNoDotAfterARollback(t *testing.T) {
	s := openForUpdates(t)
	k := hint("owner", "k")
	mustUpdate(t, s, k, increment(1000, 1))
	displaceFromLedger(t, s, k)

	later := withForgottenIncrements(t, s, k)
	others, _ := vclock.Merge(later, updateElsewhere(t, 1, increment(1000, 1)))
	corrected := mustCancelDuplicates(t, s, k, others)
	wantMergedCounter(t, corrected, others, "1303")
}

// The restored process has acknowledged a delete under a reused dot, which a plain merge would drop.
func TestCancelDuplicatesKeepsADeleteAfterARollback(t *testing.T) {
	s := openForUpdates(t)
	k := hint("owner", "k")
	displaceFromLedger(t, s, k)

	later := withForgottenIncrements(t, s, k)
	mustPut(t, s, k, vclock.Write{Deleted: true, Context: mustGet(t, s, k).Clock})

	corrected := mustCancelDuplicates(t, s, k, later)
	wantMergedCounter(t, corrected, later, "3")
}

// withForgottenIncrements returns the object of k after three more increments by its own actor, and
// does not store that object.
func withForgottenIncrements(t *testing.T, s *Store, k Key) vclock.Object {
	later, err := s.readUncached(k)
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		replica := crdt.Replica{Actors: vclock.ContinueActors(later.Actor), Time: later.Object.LatestTime() + 1, Now: time.Now(), MaxBytes: mib}
		later, _, err = crdt.Apply(later, increment(1, 0), replica)
		if err != nil {
			t.Fatal(err)
		}
	}
	return later.Object
}

func TestCancelDuplicatesIgnoresAFullHintSpace(t *testing.T) {
	s := openForUpdates(t, func(c *Config) { c.MaxHintBytes = 16 << 10 })
	k := hint("owner", "k")
	mustUpdate(t, s, k, increment(1000, 1))
	displaceFromLedger(t, s, k)

	for name := "a"; s.Stats().HintsRefused == 0; name += "a" {
		done := make(chan struct{})
		s.Put(Put{Key: hint("owner", name), Write: blindWrite("v"), Done: func(vclock.Object, error) { close(done) }})
		<-done
	}

	corrected := mustCancelDuplicates(t, s, k, updateElsewhere(t, 1, increment(1000, 1)))
	if n := len(corrected.Siblings); n != 2 {
		t.Errorf("%d siblings, want the state and a correction", n)
	}
	checkHints(t, s)
}

// Two other replicas have applied the same increment, which is no reason to change these records.
func TestCancelDuplicatesLeavesOtherRecordsAlone(t *testing.T) {
	s := openForUpdates(t)
	mustPut(t, s, key("plain"), blindWrite("v"))

	first := updateElsewhere(t, 1, increment(1000, 1))
	second := updateElsewhere(t, 2, increment(1000, 1))
	others, _ := vclock.Merge(first, second)

	for _, k := range []Key{key("missing"), key("plain")} {
		before := mustGet(t, s, k)
		if after := mustCancelDuplicates(t, s, k, others); !after.Equal(before) {
			t.Errorf("the %s record has changed", k.Name)
		}
	}
}

// The hint was delivered and deleted during the comparison. A merge would bring it back.
func TestCancelDuplicatesCreatesNoRecordAfterARollback(t *testing.T) {
	s := openForUpdates(t)
	k := hint("owner", "k")
	mustUpdate(t, s, k, increment(1000, 1))
	later := withForgottenIncrements(t, s, k)
	later.Clock = later.Clock.Join(vclock.Clock{{Actor: vclock.Actor{Run: s.actors.Last().Run, Epoch: 100}, Counter: 1}})
	dropIfPresent(t, s, k)

	if after := mustCancelDuplicates(t, s, k, later); !after.Missing() {
		t.Error("the hint is back")
	}
}

func TestOnlyABusyCounterHasForgottenIncrements(t *testing.T) {
	s := openForUpdates(t)
	k := hint("owner", "k")
	expect := func(want bool, wantErr error) {
		t.Helper()
		if got, err := s.HasForgottenIncrements(k); got != want || !errors.Is(err, wantErr) {
			t.Errorf("got %t and the error %v, want %t and %v", got, err, want, wantErr)
		}
	}

	mustUpdate(t, s, k, increment(1000, 1))
	expect(false, nil)

	displaceFromLedger(t, s, k)
	expect(true, nil)

	flipBit(t, s, codec.RecordKey(k))
	s.cache.clear()
	expect(false, ErrCorrupt)
}
