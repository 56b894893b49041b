package reap

import (
	"errors"
	"maps"
	"testing"

	"cartwheel/ring"
)

// currentEpochs returns the epochs of a current store, after rounds in the partitions 1 and 2.
func currentEpochs(save func([]byte) error) *Epochs {
	ep := NewEpochs([]byte(`{"reaped": {"1": 5, "2": 7}}`), save)
	ep.RecordStoreEpoch(7)
	return ep
}

func TestAffectedPartitionsBecomeStaleEvenIfTheDiskFails(t *testing.T) {
	for name, c := range map[string]struct {
		event     func(*Epochs) error
		stale     [2]bool // the partitions 1 and 2
		announced uint64
	}{
		"a missed round":        {func(ep *Epochs) error { return ep.mergeEpochs(epochMap{1: 8}) }, [2]bool{true, true}, 8},
		"an old copy":           {func(ep *Epochs) error { return ep.Rewind(1) }, [2]bool{true, true}, 0},
		"corrupt hints":         {func(ep *Epochs) error { return ep.MarkReverted(nil, false) }, [2]bool{}, 7},
		"a corrupt partition":   {func(ep *Epochs) error { return ep.MarkReverted([]uint16{2}, false) }, [2]bool{false, true}, 7},
		"corruption everywhere": {func(ep *Epochs) error { return ep.MarkReverted(nil, true) }, [2]bool{true, true}, 7},
	} {
		ep := currentEpochs(func([]byte) error { return errInjected })
		if err := c.event(ep); !errors.Is(err, errInjected) {
			t.Errorf("%s: the failure to save is reported as %v", name, err)
		}
		_ = ep.mergeEpochs(nil) // Another change must keep the marks.

		stale := [2]bool{ep.CheckPartition(1) != nil, ep.CheckPartition(2) != nil}
		if ep.CheckStore() == nil || stale != c.stale || ep.Announced() != c.announced {
			t.Errorf("%s: the store's check returns %v, the partitions are stale: %v, and the node announces %d",
				name, ep.CheckStore(), stale, ep.Announced())
		}
	}
}

func TestRoundWithUnknownPartitionsCountsForAllOfThem(t *testing.T) {
	ep := currentEpochs(func([]byte) error { return nil })
	wantEpoch := func(when string, want uint64, err error) {
		t.Helper()
		if got := ep.ForPartition(1); err != nil || got != want {
			t.Errorf("%s: the partition has the epoch %d, %v, want %d", when, got, err, want)
		}
	}
	wantEpoch("all rounds are known", 5, ep.InitFromStore(7))
	wantEpoch("only the store knows a round", 9, ep.InitFromStore(9))
	wantEpoch("the store is replaced by an older one", 9, ep.InitFromStore(8))

	ep.Observe(8)
	wantEpoch("an earlier round is announced", 9, nil)
	wantEpoch("the members know only the earlier round", 9, ep.mergeEpochs(epochMap{2: 8}))
	wantEpoch("the members know the round", 5, ep.mergeEpochs(epochMap{1: 4, 2: 9}))
	if err := ep.CheckStore(); err != nil {
		t.Errorf("the store has promised the latest round, but its check returns %v", err)
	}

	ep.Observe(10)
	wantEpoch("a later round is announced", 10, nil)
}

// respondWithEpochs makes the members respond with the given JSON. The other members are down.
func (x *testNode) respondWithEpochs(byPlace map[int]string) {
	x.respond = func(c *peerCall) {
		if c.name != "epochs" {
			return
		}
		c.response = []byte(byPlace[c.place])
		if len(c.response) == 0 {
			failCall(c)
		}
	}
}

func TestMissedEpochsAreFetchedBeforeRevalidation(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.cfg.Epochs.Observe(7)
		x.respondWithEpochs(map[int]string{secondOwner: `{"1": 5}`})
		x.attemptRevalidation()
		x.wantStale("a member that is down may know the round", true)

		x.respondWithEpochs(map[int]string{secondOwner: `{"1": 5, "2": 4}`, thirdOwner: `{"1": 3, "2": 7}`})
		x.attemptRevalidation()
		x.wantStale("a member knows the round", false)
		if got, want := x.savedState().Reaped, (epochMap{1: 5, 2: 7}); !maps.Equal(got, want) {
			t.Errorf("the saved epochs are %v, want %v", got, want)
		}

		x.cfg.Epochs.Observe(9)
		x.setRing(func(d *ring.Document) { d.Members[x.memberAt(nonOwner)].Dead = true })
		x.attemptRevalidation()
		if got := x.savedState().Reaped; len(got) != 16 || got[1] != 9 {
			t.Errorf("no remaining member knows the round, and the saved epochs are %v, want 9 for all partitions", got)
		}
	})
}

func TestOldCopyReplacesItsEpochsWithThoseOfAllCurrentMembers(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), valueAt(7))
		x.takePart(99)
		x.must(x.cfg.Epochs.Rewind(2))
		x.attemptRevalidation()
		x.wantStale("with the old ring", true)

		x.setRing(nextVersion)
		x.respondWithEpochs(map[int]string{secondOwner: "{}", thirdOwner: "{}"})
		x.attemptRevalidation()
		x.wantStale("while a member is down", true)

		x.respondWithEpochs(map[int]string{secondOwner: "{}", thirdOwner: "{}", nonOwner: `{"3": 7}`})
		x.attemptRevalidation()
		x.wantStale("once all members respond", false)
		x.wantRecords("once all members respond")
		if stored, announced := x.cfg.Store.ReapNumber(), x.cfg.Epochs.Announced(); stored != 7 || announced != 7 {
			t.Errorf("the store has the epoch %d, and the node announces %d, want 7", stored, announced)
		}
	})
}

func TestOldCopyStaysStaleIfItsStoreKeepsTheInvalidEpoch(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.takePart(99)
		x.must(x.cfg.Epochs.Rewind(1))
		x.commitsFail.Store(true)
		if err := x.fetchEpochs(t.Context()); err == nil || x.savedState().Rewound == 0 {
			t.Errorf("the fetch returned %v, and saved %+v", err, x.savedState())
		}
	})
}

// The node may find out that it is an old copy just after it has fetched the epochs.
func TestInvalidEpochsQuarantineNothing(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), valueAt(longAgo))
		x.missRound()
		x.must(x.cfg.Epochs.Rewind(2))

		pass := &revalidation{Reaper: x.Reaper, state: x.savedState(), owners: ownersVersionOf(x.view.Load())}
		x.must(pass.run(t.Context()))
		x.wantRecords("after the pass", "k")
	})
}
