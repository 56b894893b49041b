package recovery

import (
	"context"
	"errors"
	"slices"
	"testing"

	"cartwheel/storage"
	"cartwheel/vclock"
)

// scriptedEpochs runs a function for each check of a partition, and records what has been reverted.
type scriptedEpochs struct {
	Epochs
	check       func() error
	reverted    []uint16
	allReverted bool
}

func (e *scriptedEpochs) CheckPartition(uint16) error { return e.check() }

func (e *scriptedEpochs) MarkReverted(partitions []uint16, all bool) error {
	e.reverted, e.allReverted = partitions, all
	return nil
}

func TestStaleOrRecoveringPartitionNeitherServesNorVotes(t *testing.T) {
	g := &Guard{epochs: &fakeEpochs{stale: true}, tracker: &fakeTracker{lost: []uint16{2}, copying: []uint16{3}}}
	type decisions struct{ isRecovering, isUnavailable, mustNotVote bool }
	for p, want := range map[uint16]decisions{
		0: {},
		1: {isUnavailable: true, mustNotVote: true},
		2: {isRecovering: true, isUnavailable: true, mustNotVote: true},
		3: {isRecovering: true, isUnavailable: true}, // A new owner votes while it copies.
	} {
		if got := (decisions{g.IsRecovering(p), g.IsUnavailable(p), g.MayHaveLostData(p)}); got != want {
			t.Errorf("partition %d: got %+v, want %+v", p, got, want)
		}
	}
}

func TestNoGapOpensWhenAStalePartitionStartsToRecover(t *testing.T) {
	for name, refuses := range map[string]func(*Guard, uint16) bool{"read": (*Guard).IsUnavailable, "vote": (*Guard).MayHaveLostData} {
		tracker := &fakeTracker{}
		finishRevalidation := func() error {
			tracker.MarkRecovering(1)
			return nil
		}
		if !refuses(&Guard{epochs: &scriptedEpochs{check: finishRevalidation}, tracker: tracker}, 1) {
			t.Errorf("a %s is allowed", name)
		}
	}
}

func TestRevalidationLearnsTheExtentOfCorruption(t *testing.T) {
	epochs := &scriptedEpochs{}
	g := &Guard{epochs: epochs}
	g.MarkReverted([]uint16{1, 2}, true)
	if !slices.Equal(epochs.reverted, []uint16{1, 2}) || !epochs.allReverted {
		t.Errorf("got %v and all=%t", epochs.reverted, epochs.allReverted)
	}
}

func TestRevalidationWaitsForAGuardedRead(t *testing.T) {
	g := startGuard(t, &fakeDisk{})
	noWait, cancel := context.WithCancel(t.Context())
	cancel()

	if err := g.IfCurrent(func() error { return g.grace.Wait(noWait) }); err == nil {
		t.Error("the grace period ended during the read, or the read's error was lost")
	}
	if err := g.grace.Wait(noWait); err != nil {
		t.Error("the grace period is still held after the read")
	}
}

func TestCurrentHintGetsTheResultOfItsMerge(t *testing.T) {
	g := &Guard{epochs: &fakeEpochs{}}
	merge := g.WrapHintMerge(func(_ uint16, _ string, _ vclock.Object, done func(error)) { done(errDisk) })
	var err error
	merge(1, "k", vclock.Object{}, func(e error) { err = e })
	if !errors.Is(err, errDisk) {
		t.Errorf("got %v, want %v", err, errDisk)
	}
}

func TestStaleRecordsAndHintsAreNeitherReadNorWritten(t *testing.T) {
	raw, err := storage.Open(storage.Config{Dir: t.TempDir(), MemTableBytes: 1 << 20, Durability: storage.OS})
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	g := &Guard{epochs: &fakeEpochs{stale: true}}
	store := g.WrapStore(raw)

	current := storage.Key{Partition: 2, Name: "k"}
	for key, want := range map[storage.Key]error{
		current:                               nil,
		{Partition: 1, Name: "k"}:             errStale,
		{Hint: "n2", Partition: 2, Name: "k"}: errStale,
	} {
		done := make(chan error, 2)
		store.Put(storage.Put{Key: key, Done: func(_ vclock.Object, err error) { done <- err }})
		if err := <-done; !errors.Is(err, want) || errors.Is(err, storage.ErrFenced) != (want != nil) {
			t.Errorf("a put of %+v returns %v, want %v", key, err, want)
		}
		if _, err := store.Get(key); !errors.Is(err, want) {
			t.Errorf("a get of %+v returns %v, want %v", key, err, want)
		}
	}

	for when, results := range map[string][]error{"before": {errStale, nil}, "after": {nil, errStale}} {
		g.epochs = &scriptedEpochs{check: func() error {
			result := results[0]
			results = results[1:]
			return result
		}}
		if _, err := store.Get(current); !errors.Is(err, errStale) {
			t.Errorf("the record is stale only %s the read, which returns %v", when, err)
		}
	}

	g.epochs = &fakeEpochs{}
	if err := raw.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := store.Get(storage.Key{Name: "other"}); err == nil {
		t.Error("a failed read looks like a missing key")
	}
}
