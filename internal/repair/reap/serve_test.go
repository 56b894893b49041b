package reap

import (
	"bytes"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func (x *testNode) step(s stepRequest) (v vote, err error) {
	view := x.view.Load()
	err = x.callJSON(x.t.Context(), view, view.Self, cluster.KindReapStep, s, &v)
	return v, err
}

func (x *testNode) servePage(kind cluster.Kind, since uint64, records ...record) ([]byte, error) {
	page := pageRequest{ownersVersionOf(x.view.Load()), testPartition, since, records}
	return x.Serve(x.t.Context(), kind, page.encode())
}

func (x *testNode) recordOf(name string) record {
	return record{name: name, digest: x.get(keyOf(name)).Digest()}
}

// takePart has the node promise and note a round that reaps testPartition.
func (x *testNode) takePart(epoch uint64) {
	for _, step := range []string{stepPromise, stepNote} {
		_, err := x.step(stepRequest{Step: step, Epoch: epoch, Partitions: []uint16{testPartition}, ByKey: true})
		x.must(err)
	}
}

func TestMemberThatMayHaveOldCopiesObjectsAndPromisesNothing(t *testing.T) {
	for name, prepare := range map[string]func(*testNode){
		"misplaced records":   func(x *testNode) { x.misplaced = "has misplaced records" },
		"a hint":              func(x *testNode) { x.write(hintOf("n9", "k"), valueAt(longAgo)) },
		"recovering":          func(x *testNode) { x.recovering[15] = true },
		"reaping is disabled": func(x *testNode) { x.cfg.After = -1 },
		"started recently":    func(x *testNode) { x.started = time.Now().Add(time.Second - DefaultAfter) },
		"a stale store":       func(x *testNode) { x.must(x.cfg.Epochs.mergeEpochs(epochMap{1: 5})) },
		"missing epochs": func(x *testNode) {
			x.cfg.Epochs.RecordStoreEpoch(5)
			x.cfg.Epochs.Observe(5)
		},
		"a failed store": func(x *testNode) {
			x.commitsFail.Store(true)
			_ = x.raiseStoreEpoch(1) // This commit makes the store fail.
		},
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			prepare(x)
			v, err := x.step(stepRequest{Step: stepPromise, Epoch: 7})
			if err != nil || v.Objection == "" || x.cfg.Store.ReapNumber() != 0 {
				t.Errorf("%s: the vote is %+v, %v, and the store has the epoch %d", name, v, err, x.cfg.Store.ReapNumber())
			}
		})
	}
}

func TestDrainAndPromiseWaitForOperationsInFlight(t *testing.T) {
	for step, wantEpoch := range map[string]uint64{stepDrain: 0, stepPromise: 7} {
		withNode(t, func(t *testing.T, x *testNode) {
			request := stepRequest{Step: step, Epoch: 7, ByKey: true}
			hold := x.cfg.Grace.Hold()
			if _, err := x.step(request); err == nil || len(x.calls) > 0 || x.cfg.Store.ReapNumber() != 0 {
				t.Errorf("%s went ahead during an operation, and returned %v", step, err)
			}

			// The vote must include the effects of the operation.
			go func() {
				synctest.Wait()
				x.write(hintOf("n9", "k"), valueAt(longAgo))
				x.handedOff = 4
				hold.Release()
			}()
			v, err := x.step(request)
			x.must(err)
			if v.Hints != 1 || v.HandedOff != 4 || v.StoreEpoch != wantEpoch || v.Run != x.cfg.Store.Run() {
				t.Errorf("the vote after %s is %+v", step, v)
			}
		})
	}
}

func TestHintThatIsDeliveredDuringAVoteIsStillCounted(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		hint := x.write(hintOf("n9", "k"), valueAt(longAgo))
		x.onEvent = func(string) {
			x.cfg.Store.Drop(storage.Drop{Key: hintOf("n9", "k"), Digest: hint.Digest(), Done: func(bool, error) {}})
			x.must(x.raiseStoreEpoch(0))
		}
		if v := x.currentVote(true); v.Hints != 1 {
			t.Errorf("the vote shows neither the hint nor its delivery: %+v", v)
		}
	})
}

func TestEpochIsNotStoredIfTheNodeFallsBehindDuringTheStep(t *testing.T) {
	for name, change := range map[string]func(*testNode){
		"a new ring":     func(x *testNode) { x.setRing(nextVersion) },
		"a missed round": func(x *testNode) { x.cfg.Epochs.Observe(5) },
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			before := x.view.Load()
			change(x)
			for _, step := range []string{stepPromise, stepNote} {
				err := x.takeStep(t.Context(), before, stepRequest{Step: step, Epoch: 7, Partitions: []uint16{1}})
				if err == nil || x.cfg.Store.ReapNumber() != 0 || x.savedEpochs != nil {
					t.Errorf("%s went ahead after %s, and returned %v", step, name, err)
				}
			}
		})
	}
}

func TestStepThatWasNotTakenGetsNoVote(t *testing.T) {
	for name, request := range map[string]stepRequest{
		"a promise on a failing disk": {Step: stepPromise, Epoch: 7},
		"a note on a failing disk":    {Step: stepNote, Epoch: 7},
		"hints in two partitions":     {Step: stepHints, Partitions: []uint16{1, 2}},
		"a step of a later release":   {Step: "unknown"},
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			x.saveErr = errInjected
			x.commitsFail.Store(true)
			if v, err := x.step(request); err == nil {
				t.Errorf("%s gets the vote %+v", name, v)
			}
			if _, epoch := x.cfg.Epochs.snapshot(); epoch != 0 {
				t.Errorf("after %s, the store counts as having the epoch %d", name, epoch)
			}
		})
	}
}

func TestLateNoteLowersNoEpoch(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.takePart(7)
		_, err := x.step(stepRequest{Step: stepNote, Epoch: 5, Partitions: []uint16{1, testPartition, 9}})
		x.must(err)
		if got, want := x.savedState().Reaped, (epochMap{1: 5, testPartition: 7, 9: 5}); !maps.Equal(got, want) {
			t.Errorf("the saved epochs are %v, want %v", got, want)
		}
	})
}

func TestOwnerConfirmsOnlyIdenticalRecordsThatAreDue(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("due"), tombstoneAt(longAgo))
		x.write(keyOf("later"), tombstoneAt(longAgo+1))
		x.write(keyOf("live"), valueAt(longAgo))

		got, err := x.servePage(cluster.KindReapVerify, uint64(longAgo),
			x.recordOf("due"), x.recordOf("later"), x.recordOf("live"), record{name: "due", digest: 1}, record{name: "missing", digest: 1})
		want := []byte{verifyConfirmed, verifyRefused, verifyRefused, verifyRefused, verifyRefused}
		if err != nil || !bytes.Equal(got, want) {
			t.Errorf("the response is %v, %v, want %v", got, err, want)
		}
	})
}

// A retry of the delete could otherwise remove a later value.
func TestDeleteWithAnIdempotencyKeyIsKeptForADay(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		deletion := tombstoneAt(testCutoff)
		deletion.RequestID = vclock.RequestID{15: 1}.Lasting()
		x.write(keyOf("k"), deletion)

		x.must(x.lead())
		x.wantRecords("on the leader", "k")
		for cutoff, want := range map[int64]byte{testCutoff + day - 1: verifyRefused, testCutoff + day: verifyConfirmed} {
			got, err := x.servePage(cluster.KindReapVerify, uint64(cutoff), x.recordOf("k"))
			if err != nil || got[0] != want {
				t.Errorf("the response for the cutoff %d is %v, %v, want %d", cutoff, got, err, want)
			}
		}
	})
}

func TestPageIsRefusedIfItIsMalformedOrForOtherOwners(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		view := x.view.Load()
		page := func(owners ownersVersion, more ...record) []byte {
			return pageRequest{owners, testPartition, 7, append(more, x.recordOf("k"))}.encode()
		}
		otherNVals := *view
		otherNVals.Placement++
		x.setRing(nextVersion)
		otherRing := x.view.Swap(view)

		for name, request := range map[string][]byte{
			"another ring":   page(ownersVersionOf(otherRing)),
			"other n_vals":   page(ownersVersionOf(&otherNVals)),
			"the digest 0":   page(ownersVersionOf(view), record{name: "corrupt"}),
			"trailing bytes": append(page(ownersVersionOf(view)), 0),
		} {
			for _, kind := range []cluster.Kind{cluster.KindReapVerify, cluster.KindReapDrop, cluster.KindReapClocks} {
				if _, err := x.Serve(t.Context(), kind, request); err == nil {
					t.Errorf("%s accepts a page with %s", callNames[kind], name)
				}
			}
			x.wantRecords(name, "k")
		}

		x.view.Store(nil)
		if _, err := x.Serve(t.Context(), cluster.KindReapDrop, page(ownersVersionOf(view))); err == nil {
			t.Error("a node without a ring accepts a page")
		}
	})
}

// A stale node keeps the values that the tombstone covers, and no earlier proof accounts for them.
func TestRevalidationOrARestartCancelsTheDropsOfEarlierRounds(t *testing.T) {
	for name, interrupt := range map[string]func(*testNode){
		"a restart": func(x *testNode) { x.Reaper = New(x.cfg) },
		"a request for clocks": func(x *testNode) {
			_, err := x.servePage(cluster.KindReapClocks, 0, x.recordOf("k"))
			x.must(err)
		},
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			x.write(keyOf("k"), tombstoneAt(longAgo))
			x.takePart(7)
			interrupt(x)
			if _, err := x.servePage(cluster.KindReapDrop, 7, x.recordOf("k")); err == nil {
				t.Errorf("a drop succeeds after %s", name)
			}
			x.wantRecords("after "+name, "k")

			_, err := x.servePage(cluster.KindReapDrop, 8, x.recordOf("k"))
			x.must(err)
			x.wantRecords("after the next round")
		})
	}
}

func TestWitnessDoesNotShowATombstoneWhoseDropIsQueued(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.takePart(7)
		rec := x.recordOf("k")
		x.commitsStall.Store(true)
		x.cfg.Store.Drop(storage.Drop{Key: keyOf("k"), Digest: rec.digest, Done: func(bool, error) {}})

		got, err := x.servePage(cluster.KindReapClocks, 0, rec)
		if want := witnessResponse(true, nil); err != nil || !bytes.Equal(got, want) {
			t.Errorf("the response is %v, %v, want the empty clock %v", got, err, want)
		}
	})
}

// changingState makes a partition stale or recovering during only one of its checks.
type changingState struct {
	LocalState
	staleAt, recoveringAt int // the number of the check, starting at 1
}

func (s *changingState) CheckPartition(uint16) error {
	s.staleAt--
	if s.staleAt == 0 {
		return ErrStale
	}
	return nil
}

func (s *changingState) IsRecovering(uint16) bool {
	s.recoveringAt--
	return s.recoveringAt == 0
}

func TestOnlyACurrentOwnerThatHasSeenTheMissedRoundIsAWitness(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		clock := x.write(keyOf("k"), valueAt(longAgo)).Clock
		x.takePart(7)
		x.must(x.cfg.Epochs.mergeEpochs(epochMap{1: 9}))

		inSync, recovering := witnessResponse(true, clock), witnessResponse(false, clock)
		for name, c := range map[string]struct {
			since     uint64
			state     changingState
			isAdopted bool
			want      []byte
		}{
			"a missed round":              {since: 6, want: inSync},
			"no missed round":             {since: 7, want: noWitness},
			"stale before the read":       {state: changingState{staleAt: 1}, want: noWitness},
			"stale after the read":        {state: changingState{staleAt: 2}, want: noWitness},
			"recovering before the read":  {state: changingState{recoveringAt: 1}, want: recovering},
			"recovering after the read":   {state: changingState{recoveringAt: 2}, want: recovering},
			"adopted epochs, in sync":     {isAdopted: true, want: inSync},
			"adopted epochs, not in sync": {isAdopted: true, state: changingState{recoveringAt: 1}, want: noWitness},
		} {
			x.cfg.Local = &c.state
			x.must(x.cfg.Epochs.updateState(func(s *epochState) { s.Adopted = c.isAdopted }))
			got, err := x.servePage(cluster.KindReapClocks, c.since, x.recordOf("k"))
			if err != nil || !bytes.Equal(got, c.want) {
				t.Errorf("%s: the response is %v, %v, want %v", name, got, err, c.want)
			}
		}
	})
}

func TestUnreadableHintIsNotTakenForAMissingOne(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(hintOf("n9", "a"), valueAt(longAgo))
		x.writeCorrupt(hintOf("n9", "k"))
		request := stepRequest{Partitions: []uint16{testPartition}, Names: [][]byte{[]byte("k")}}
		if hinted, err := x.findHintedKeys(request); err != nil || !slices.Equal(hinted, []int{0}) {
			t.Errorf("a corrupt hint is reported as %v, %v", hinted, err)
		}

		x.must(x.cfg.Store.Close())
		if hinted, err := x.findHintedKeys(request); !errors.Is(err, storage.ErrClosed) {
			t.Errorf("a closed store reports %v, %v", hinted, err)
		}
	})
}

func TestMemberSharesItsEpochsUnlessTheyComeFromAnOldCopy(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		exchange := func(announced string) (epochs epochMap) {
			response, err := x.Serve(t.Context(), cluster.KindReapEpochs, []byte(announced))
			x.must(err)
			x.must(json.Unmarshal(response, &epochs))
			return epochs
		}
		x.takePart(7)
		if got := exchange("8"); got[testPartition] != 7 || x.CheckStore() == nil {
			t.Errorf("after a higher epoch, the response is %v, and the store's check returns %v", got, x.CheckStore())
		}

		x.must(x.cfg.Epochs.Rewind(2))
		if got := exchange("0"); len(got) > 0 {
			t.Errorf("an old copy shares the epochs %v", got)
		}
	})
}
