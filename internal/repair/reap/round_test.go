package reap

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/register"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

func (x *testNode) lead() error {
	x.calls = nil
	_, err := x.leadRound(x.t.Context(), x.view.Load())
	return err
}

// wantAborted checks that a round fails before any owner drops the record "k".
func (x *testNode) wantAborted(when string) {
	x.t.Helper()
	err := x.lead()
	if calls := x.callsTo(secondOwner); err == nil || strings.Contains(calls, "drop") {
		x.t.Fatalf("%s: the round returned %v after the calls %q", when, err, calls)
	}
	x.wantRecords(when, "k")
}

func TestRecordsAreDroppedOnlyAfterEveryStepOfTheProof(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("due"), tombstoneAt(testCutoff))
		x.write(keyOf("live"), valueAt(longAgo))
		x.write(keyOf("recent"), tombstoneAt(testCutoff+1))
		x.write(keyOf("wide"), tombstoneAt(longAgo))
		x.must(x.lead())
		x.wantRecords("after the round", "live", "recent")

		for place, want := range map[int]string{
			secondOwner: "roll verify verify look drain promise note confirm drop drop",
			thirdOwner:  "roll verify verify look drain promise note confirm drop drop",
			nonOwner:    "roll verify look drain promise note confirm drop", // It owns only "wide".
		} {
			// The leader's own barrier is concurrent with the drain step.
			if got := strings.Replace(x.callsTo(place), " barrier", "", 1); got != want {
				t.Errorf("member %d received %q, want %q", place, got, want)
			}
		}

		const epoch = uint64(testCutoff+testNow) / 2
		wantSince := map[string]uint64{"verify": uint64(testCutoff), "drop": epoch}
		for _, c := range x.calls {
			if c.page.since != wantSince[c.name] {
				t.Errorf("%s carries %d, want %d", c.name, c.page.since, wantSince[c.name])
			}
		}
		if stored, saved := x.cfg.Store.ReapNumber(), x.savedState().Reaped; stored != epoch || saved[testPartition] != epoch {
			t.Errorf("the store has the epoch %d and the file has %v, want %d", stored, saved, epoch)
		}
	})
}

func TestAnyMemberAbortsTheRoundInAnyStep(t *testing.T) {
	faults := map[string]func(*peerCall){
		"does not respond": failCall,
		"objects":          func(c *peerCall) { c.vote.Objection = "is read-only" },
		"has another ring": func(c *peerCall) { c.vote.Owners.Ring++ },
		"has other n_vals": func(c *peerCall) { c.vote.Owners.NVals++ },
		"has restarted":    func(c *peerCall) { c.vote.Run++ },
	}
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		for place := secondOwner; place <= nonOwner; place++ {
			for _, step := range []string{stepRoll, stepLook, stepDrain, stepPromise, stepNote, stepConfirm} {
				for name, fault := range faults {
					x.respondTo(place, step, fault)
					x.wantAborted(fmt.Sprintf("member %d %s in the step %s", place, name, step))
				}
			}

			x.respondTo(place, "barrier", failCall)
			x.wantAborted("a barrier fails")

			x.respond = func(c *peerCall) {
				if c.place == place && c.name != stepRoll && c.name != stepLook {
					c.vote.HandedOff++
				}
			}
			x.wantAborted("a hint is delivered after the look step")
		}

		x.respondTo(thirdOwner, "verify", failCall)
		x.wantAborted("an owner does not verify")

		x.respondTo(thirdOwner, "drop", failCall)
		if err := x.lead(); !errors.Is(err, errInjected) {
			t.Errorf("a failed drop is reported as %v", err)
		}
		x.wantRecords("after a complete proof")
	})
}

func TestNoRoundStartsWhileTheMembersChangeOrOneIsDown(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.view.Load().Alive[x.memberAt(nonOwner)] = false
		x.wantAborted("a member is down")

		x.setRing(func(d *ring.Document) { d.Stage = ring.StageCopying })
		x.wantAborted("partitions are moving")

		x.setRing(func(d *ring.Document) { d.Members[x.memberAt(nonOwner)].Status = ring.StatusLeft })
		x.wantAborted("a member has left but is still in the ring")
	})
}

func TestOnlyTheFirstOwnerLeads(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.view.Load().Self = x.memberAt(secondOwner)
		x.runFor(1500 * time.Millisecond)
		x.wantRecords("as the second owner", "k")

		x.view.Load().Self = x.memberAt(firstOwner)
		x.runFor(1500 * time.Millisecond)
		x.wantRecords("as the first owner")
	})
}

func TestRecordIsKeptUnlessEveryOwnerConfirmsIt(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("b"), tombstoneAt(longAgo))
		for _, place := range []int{secondOwner, thirdOwner} {
			for _, c := range []struct {
				response []byte
				kept     []string
			}{
				{[]byte{verifyConfirmed, verifyRefused}, []string{"b"}},
				{[]byte{verifyConfirmed, 99}, []string{"b"}},
				{[]byte{verifyConfirmed}, []string{"a", "b"}},
				{[]byte{verifyConfirmed, verifyConfirmed, verifyConfirmed}, []string{"a", "b"}},
			} {
				x.write(keyOf("a"), tombstoneAt(longAgo))
				x.respondTo(place, "verify", func(call *peerCall) { call.response = c.response })
				x.must(x.lead())
				x.wantRecords(fmt.Sprint("after the response ", c.response), c.kept...)
			}
		}

		x.respond = func(*peerCall) {}
		x.must(x.lead())
		x.wantRecords("once all owners confirm")
	})
}

func TestRecordThatIsWrittenDuringTheProofIsKept(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.respondTo(secondOwner, stepConfirm, func(*peerCall) { x.write(keyOf("k"), valueAt(testNow)) })
		x.must(x.lead())
		x.wantRecords("after the round", "k")
	})
}

func TestHintOnAnyMemberKeepsOnlyItsOwnKey(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		for _, name := range []string{"a", "b", "c", "d"} {
			x.write(keyOf(name), tombstoneAt(longAgo))
		}
		x.write(hintOf("n8", "b"), valueAt(longAgo))
		x.write(hintOf("n9", "c"), valueAt(longAgo))

		// The other member's hint arrives after the look step.
		hintsErr := errInjected
		x.respond = func(c *peerCall) {
			switch {
			case c.place == nonOwner && c.name == stepPromise:
				c.vote.Hints = 1
			case c.name == stepHints:
				c.vote.Hinted = []int{len(c.step.Names) - 1}
				c.err = hintsErr
			}
		}
		if err := x.lead(); !errors.Is(err, errInjected) {
			t.Errorf("the round returned %v although a member did not report its hints", err)
		}
		x.wantRecords("while the hints are unknown", "a", "b", "c", "d")

		hintsErr = nil
		x.must(x.lead())
		x.wantRecords("after the round", "b", "c", "d")
	})
}

func TestRecordsMustBeDueByTheClocksOfAllMembers(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(testCutoff))
		for place := secondOwner; place <= nonOwner; place++ {
			shiftClock := func(millis int64) {
				x.respondTo(place, stepRoll, func(c *peerCall) {
					c.vote.Now += millis
					c.vote.Cutoff += millis
				})
			}
			shiftClock(-1)
			x.must(x.lead())
			x.wantRecords("a clock is slightly behind", "k")

			shiftClock(hour)
			x.wantAborted("a clock is far ahead")

			shiftClock(-hour)
			x.wantAborted("a clock is far behind")
		}
	})
}

// A copy of a store from before the round must have a lower epoch than the round.
func TestEpochExceedsThatOfEveryStore(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), tombstoneAt(longAgo))
		x.respondTo(nonOwner, stepLook, func(c *peerCall) { c.vote.StoreEpoch = uint64(testNow) })
		x.must(x.lead())
		if got := x.savedState().Reaped[testPartition]; got <= uint64(testNow) {
			t.Errorf("the round has the epoch %d, and a store already had %d", got, testNow)
		}
	})
}

func TestLinearizableKeyIsReapedOnlyAsACleanTombstone(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		castVote := func(v storage.Vote) {
			done := make(chan error, 1)
			v.Done = func(_ storage.VoteResult, err error) { done <- err }
			x.cfg.Store.Vote(v)
			x.must(<-done)
		}
		for name, value := range map[string]*register.Value{"a": nil, "clean": nil, "expired": {Expiry: longAgo}, "promised": nil} {
			ballot := register.StartOfRound(1) + 1
			state := register.State{Ballot: ballot, Version: uint64(ballot), Value: value}
			castVote(storage.Vote{Key: keyOf(name), Kind: storage.Accept, Object: state.Object()})
		}
		castVote(storage.Vote{Key: keyOf("promised"), Kind: storage.Prepare, Round: 2})

		if result, _ := x.verifyRegister(keyOf("clean"), 1); result != verifyRefused {
			t.Errorf("a key that has changed since the first read gets the result %d", result)
		}

		x.respondTo(thirdOwner, "verify", func(c *peerCall) { c.response[0] = verifyUnsettled })
		x.cfg.Settle = func(_ context.Context, name string) error {
			x.addEvent(name)
			return nil
		}
		x.must(x.lead())

		unsettled := []string{"a", "expired", "promised"}
		x.wantRecords("after the round", unsettled...)
		slices.Sort(x.events)
		if !slices.Equal(x.events, unsettled) {
			t.Errorf("Paxos rounds ran for %q, want %q", x.events, unsettled)
		}
	})
}

func TestOnlyABucketWithATTLIsReapedWithoutARound(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.view.Load().Alive[x.memberAt(nonOwner)] = false
		if x.CanDropByTTL("k", vclock.Record{}.Put(tombstoneAt(longAgo), x.actors).Object) {
			t.Error("repair may skip a tombstone in a bucket without a ttl")
		}

		x.bucket.MaxTTL = time.Hour
		old := x.write(keyOf("old"), tombstoneAt(testNow-day-hour))
		recent := x.write(keyOf("recent"), tombstoneAt(testNow-day-hour+1))
		live := x.write(keyOf("live"), valueAt(longAgo))
		if !x.CanDropByTTL("old", old) || x.CanDropByTTL("recent", recent) || x.CanDropByTTL("live", live) {
			t.Error("repair must skip the old tombstone, and nothing else")
		}

		x.cfg.After = -1
		x.runFor(1500 * time.Millisecond)
		x.wantRecords("while reaping is disabled", "live", "old", "recent")
		if x.CanDropByTTL("old", old) {
			t.Error("repair may skip a tombstone although reaping is disabled")
		}

		x.cfg.After = time.Hour
		x.runFor(1500 * time.Millisecond)
		x.wantRecords("while a member is down", "live", "recent")
	})
}

func TestRoundChecksHintsAndNotesItsEpochInEveryPartition(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		var led []uint16
		for p := range uint16(16) {
			if isLeader(x.view.Load(), p) {
				led = append(led, p)
				x.write(storage.Key{Partition: p, Name: "k"}, tombstoneAt(longAgo))
				x.write(storage.Key{Partition: p, Name: fmt.Sprint(p)}, tombstoneAt(longAgo))
				x.write(storage.Key{Hint: "n9", Partition: p, Name: fmt.Sprint(p)}, valueAt(longAgo))
			}
		}
		x.must(x.lead())

		if noted := slices.Sorted(maps.Keys(x.savedState().Reaped)); len(led) < 2 || !slices.Equal(noted, led) {
			t.Errorf("the epoch is noted for the partitions %v, want %v", noted, led)
		}
		for _, p := range led {
			if x.has(storage.Key{Partition: p, Name: "k"}) || !x.has(storage.Key{Partition: p, Name: fmt.Sprint(p)}) {
				t.Errorf("partition %d must keep the key with a hint, and no other", p)
			}
		}
	})
}
