package reap

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// interruptScans makes every scan of testPartition fail at the record "a", until the returned
// function is called.
func (x *testNode) interruptScans() (stop func()) {
	large := valueAt(testNow)
	large.Value = make([]byte, 300<<10) // The scan has to wait for the throttle after this value.
	x.write(keyOf("a"), large)

	wait := x.cfg.Wait
	x.cfg.Wait = func(context.Context, int) error { return errInjected }
	return func() { x.cfg.Wait = wait }
}

func TestStoreStaysStaleAfterAFailedScan(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("0"), valueAt(longAgo)) // The scan has a partial result.
		x.interruptScans()
		x.missRound()
		x.attemptRevalidation()
		x.wantStale("after the failed scan", true)
	})
}

func TestUnlistedRecordIsReapedAfterAFailedScanAndACooldown(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.cfg.Counts.maxBytes = 0
		x.write(keyOf("k"), tombstoneAt(longAgo))
		stop := x.interruptScans()
		if err := x.lead(); !errors.Is(err, errInjected) {
			t.Errorf("the failed scan is reported as %v", err)
		}
		stop()

		x.cooldowns[testPartition] = cooldown{until: time.Now().Add(time.Second), scanned: 1000}
		x.must(x.lead())
		x.wantRecords("during the cooldown", "a", "k")

		time.Sleep(time.Second)
		x.must(x.lead())
		x.wantRecords("after the cooldown", "a")
	})
}

func TestFailedDropIsReportedAndLeavesACandidate(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.bucket.MaxTTL = time.Hour
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.commitsFail.Store(true)
		for attempt := range 2 {
			if x.dropExpiredByTTL(t.Context(), x.view.Load()) == nil {
				t.Errorf("attempt %d reports no error", attempt)
			}
		}
	})
}

// closingState closes the store when a partition is checked, which is just before it is read.
type closingState struct{ *testNode }

func (s closingState) CheckPartition(uint16) error {
	_ = s.cfg.Store.Close() // The store has already failed.
	return nil
}

// An empty clock would make the stale node quarantine its value.
func TestWitnessRespondsOnlyWithClocksThatItHasRead(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		clock := x.write(keyOf("k"), valueAt(longAgo)).Clock
		x.takePart(7)
		x.commitsFail.Store(true)
		_ = x.raiseStoreEpoch(8) // This commit makes the store fail.
		got, err := x.servePage(cluster.KindReapClocks, 0, x.recordOf("k"))
		if err != nil || !bytes.Equal(got, witnessResponse(true, clock)) {
			t.Errorf("a read-only store responds with %v, %v", got, err)
		}

		x.cfg.Local = closingState{x}
		for _, kind := range []cluster.Kind{cluster.KindReapClocks, cluster.KindReapVerify} {
			if got, err := x.servePage(kind, 0, record{name: "uncached", digest: 1}); err == nil {
				t.Errorf("a closed store responds to %s with %v", callNames[kind], got)
			}
		}
		if result, err := x.verifyRegister(keyOf("uncached"), 1); result != verifyRefused || err == nil {
			t.Errorf("a closed store verifies a linearizable key with %d, %v", result, err)
		}
	})
}

func TestCorruptRecordBlocksNeitherReapingNorAWitness(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("a"), tombstoneAt(longAgo))
		x.writeCorrupt(keyOf("k"))
		x.must(x.lead())
		if x.has(keyOf("a")) {
			t.Error("the intact tombstone was not reaped")
		}

		_, err := x.servePage(cluster.KindReapClocks, 0, record{name: "k", digest: 1})
		x.must(err)
	})
}

func TestHintIsKeptIfItsPartitionHasMissedNoRound(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.takePart(missedEpoch)
		x.write(hintOf("n9", "k"), valueAt(longAgo))

		// Revalidation starts when the round becomes known, and not only at the next check.
		x.respondWithEpochs(map[int]string{secondOwner: `{"4": 5000000000}`})
		time.AfterFunc(time.Millisecond, func() { x.cfg.Epochs.Observe(5000000000) })
		x.attemptRevalidation()
		x.wantStale("after revalidation", false)
		if !x.has(hintOf("n9", "k")) {
			t.Error("the hint was removed")
		}
	})
}

// The record's clock would delete the unknown value on an owner that is down.
func TestRecordIsDroppedWholeIfTheOwnersKnowItsOtherSiblings(t *testing.T) {
	actors := vclock.NewActors(1)
	known := vclock.Record{}.Put(valueAt(testNow), actors)
	stored := known.Put(valueAt(longAgo), actors).Put(tombstoneAt(longAgo), actors)
	s := &revalidation{Reaper: &Reaper{cfg: Config{Store: &storage.Store{}}}, state: epochState{Reaped: epochMap{0: missedEpoch}}}

	unknown, rest := s.splitUnknown(storage.Item{Object: stored.Object}, known.Object.Clock)
	if len(unknown) != 1 || !rest.Missing() {
		t.Errorf("%+v is quarantined, and %+v stays", unknown, rest)
	}
}

func TestStartTrustsOnlyStateThatMatchesTheStore(t *testing.T) {
	if NewEpochs([]byte(`{"reaped": {"1": 5}}`), nil).CheckStore() == nil {
		t.Error("the store counts as current before its epoch is known")
	}
	if ep := NewEpochs([]byte(`{"reaped": {"1": 5, "2": "corrupt"}}`), nil); ep.Latest() != 0 {
		t.Error("a part of a corrupt file is used, so the other epochs would never be fetched")
	}
	if currentEpochs(func([]byte) error { return errInjected }).InitFromStore(8) == nil {
		t.Error("the node starts although it could not save the store's round")
	}

	for _, saved := range []string{`{"Run": 6}`, `{"Run": 7, "Tallies": "corrupt"}`} {
		if NewCounts(nil, 0).Load([]byte(saved), 7) {
			t.Errorf("the counts %s are used for the store of run 7", saved)
		}
	}
}

func TestCandidatesForgetNoEarlierTime(t *testing.T) {
	c := candidates{unlisted: reapTimes{50, 50, 50}}
	c.add("listed", reapTimes{10, 20, never}, 1<<10)
	c.add("listed", reapTimes{40, 40, never}, 1<<10)
	c.add("unlisted", reapTimes{never, 60, 30}, 1<<10)
	if got, want := c.earliest(), (reapTimes{10, 20, 30}); got != want {
		t.Errorf("the earliest times are %+v, want %+v", got, want)
	}
}

func TestClosedStoreIsNoWitnessAndLosesNoCandidate(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.cfg.Counts.AddScanned(testPartition, "k", vclock.Record{}.Put(tombstoneAt(longAgo), x.actors).Object)
		x.must(x.cfg.Store.Close())
		if _, err := x.servePage(cluster.KindReapClocks, 0); err == nil {
			t.Error("the node responds although it could not wait for its queued drops")
		}
		for attempt := range 2 {
			if _, _, err := x.findDue(t.Context(), x.view.Load(), testCutoff); err == nil {
				t.Errorf("search %d reports no error", attempt)
			}
		}
	})
}
