package reap

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

const missedEpoch = uint64(longAgo)

var noWitness = []byte{0, 0}

func witnessResponse(inSync bool, clocks ...vclock.Clock) []byte {
	response := wire.AppendBool([]byte{1}, inSync)
	for _, clock := range clocks {
		response = wire.AppendBytes(response, vclock.Object{Clock: clock}.Append(nil))
	}
	return response
}

// respondAsWitness responds with the clocks in known, and with empty clocks for the other keys.
func (c *peerCall) respondAsWitness(inSync bool, known map[string]vclock.Clock) {
	var clocks []vclock.Clock
	for _, rec := range c.page.records {
		clocks = append(clocks, known[rec.name])
	}
	c.response = witnessResponse(inSync, clocks...)
}

// missRound makes the store stale, because it has missed a round that reaped testPartition.
func (x *testNode) missRound() {
	x.must(x.cfg.Epochs.mergeEpochs(epochMap{testPartition: missedEpoch}))
}

// attemptRevalidation gives the main loop the time for one attempt.
func (x *testNode) attemptRevalidation() {
	select {
	case <-x.cfg.Epochs.wake: // The token would cause a second attempt.
	default:
	}
	x.runFor(revalidateRetryDelay / 2)
}

func (x *testNode) wantStale(when string, want bool) {
	x.t.Helper()
	if isStale := x.CheckStore() != nil; isStale != want {
		x.t.Fatalf("%s: the store is stale: %t, want %t; the last failure is %q", when, isStale, want, x.lastFailure)
	}
}

func TestRevalidationQuarantinesExactlyTheOldValuesThatNoOwnerKnows(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		known := map[int]map[string]vclock.Clock{}
		for place, name := range map[int]string{secondOwner: "second", thirdOwner: "third", nonOwner: "wide"} {
			known[place] = map[string]vclock.Clock{name: x.write(keyOf(name), valueAt(longAgo)).Clock}
		}
		x.respond = func(c *peerCall) { c.respondAsWitness(true, known[c.place]) }

		reaped := x.write(keyOf("reaped"), valueAt(longAgo))
		x.write(keyOf("newer"), valueAt(longAgo+1))
		x.write(keyOf("tombstone"), tombstoneAt(longAgo))
		oldSibling := x.write(keyOf("mixed"), valueAt(longAgo))
		newSibling := x.write(keyOf("mixed"), valueAt(longAgo+1))
		neverReaped := storage.Key{Partition: 4, Name: "k"}
		x.write(neverReaped, valueAt(longAgo))

		x.missRound()
		x.attemptRevalidation()
		x.wantStale("after revalidation", false)
		x.wantRecords("after revalidation", "mixed", "newer", "second", "third", "tombstone", "wide")
		if !x.has(neverReaped) {
			t.Error("a value was removed from a partition that was never reaped")
		}
		if left := x.get(keyOf("mixed")).Siblings; len(left) != 1 || left[0].Dot != newSibling.Siblings[0].Dot {
			t.Errorf("the siblings %+v are left, want only the newer one", left)
		}

		var dots []vclock.Dot
		for _, item := range x.inQuarantine {
			for _, sibling := range item.Object.Siblings {
				dots = append(dots, sibling.Dot)
			}
		}
		if want := []vclock.Dot{oldSibling.Siblings[0].Dot, reaped.Siblings[0].Dot}; !slices.Equal(dots, want) {
			t.Errorf("the quarantine has %v, want %v", dots, want)
		}

		if x.cfg.Store.ReapNumber() != missedEpoch || !x.savedState().Adopted {
			t.Errorf("the store has the epoch %d, and the saved state is %+v", x.cfg.Store.ReapNumber(), x.savedState())
		}
		x.takePart(missedEpoch + 1)
		if x.savedState().Adopted {
			t.Error("the epochs still count as adopted after the node has taken part in a round")
		}
	})
}

func TestRevalidationCoversEveryPageAndPartition(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		keys := []storage.Key{{Name: "k"}, {Partition: 15, Name: "k"}, {Hint: "n8", Name: "k"}, hintOf("n8", "k"), hintOf("n9", "k")}
		for i := range pageRecords + 1 {
			keys = append(keys, keyOf(fmt.Sprint(i)))
		}
		keys = append(keys, keyOf("wide"), keyOf("z")) // Another n_val starts another page.
		for _, key := range keys {
			x.write(key, valueAt(longAgo))
		}

		// The owners find a key only if the request names its partition.
		delivered := storage.Key{Hint: "n8", Partition: 15, Name: "delivered"}
		known := map[uint16]map[string]vclock.Clock{15: {"delivered": x.write(delivered, valueAt(longAgo)).Clock}}
		x.respond = func(c *peerCall) { c.respondAsWitness(true, known[c.page.partition]) }

		x.must(x.cfg.Epochs.mergeEpochs(epochMap{0: missedEpoch, testPartition: missedEpoch, 15: missedEpoch}))
		x.attemptRevalidation()
		x.wantStale("after revalidation", false)
		if i := slices.IndexFunc(keys, x.has); i >= 0 {
			t.Errorf("%+v was not removed", keys[i])
		}
		if !x.has(delivered) || slices.Contains(x.events, "lost hints") {
			t.Errorf("the known hint is kept: %t; the events are %q", x.has(delivered), x.events)
		}
	})
}

func TestValueIsQuarantinedAndItsPartitionMarkedBeforeItIsRemoved(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), valueAt(longAgo))
		x.missRound()
		events := map[bool][]string{}
		x.onEvent = func(event string) {
			isStored := x.has(keyOf("k"))
			events[isStored] = append(events[isStored], event)
			x.wantStale("during "+event, true)
		}
		x.attemptRevalidation()

		before, after := strings.Join(events[true], ", "), strings.Join(events[false], ", ")
		if before != "rollback, quarantine, recover 3" || after != "recover 3" {
			t.Errorf("the events are %q before the removal, and %q after it", before, after)
		}
	})
}

func TestRevalidationDecidesOnlyWithEnoughWitnesses(t *testing.T) {
	inSync := func(*peerCall) {}
	recovering := func(c *peerCall) { c.respondAsWitness(false, nil) }
	restored := func(c *peerCall) { c.response = noWitness }
	truncated := func(c *peerCall) { c.response = c.response[:2] }
	for name, c := range map[string]struct {
		second, third         func(*peerCall)
		hasNewSibling         bool
		isRemoved, staysStale bool
	}{
		"in sync and down":          {second: inSync, third: failCall, isRemoved: true},
		"down and in sync":          {second: failCall, third: inSync, isRemoved: true},
		"both recovering":           {second: recovering, third: recovering, isRemoved: true},
		"both restored":             {second: restored, third: restored},
		"down and recovering":       {second: failCall, third: recovering, staysStale: true},
		"restored and down":         {second: restored, third: failCall, staysStale: true},
		"a truncated response":      {second: inSync, third: truncated, staysStale: true},
		"down, and the clock stays": {second: inSync, third: failCall, hasNewSibling: true, staysStale: true},
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			x.write(keyOf("k"), valueAt(longAgo))
			if c.hasNewSibling {
				x.write(keyOf("k"), valueAt(testNow))
			}
			before := x.get(keyOf("k"))
			responses := map[int]func(*peerCall){secondOwner: c.second, thirdOwner: c.third, nonOwner: inSync}
			x.respond = func(call *peerCall) { responses[call.place](call) }

			x.missRound()
			x.runFor(3 * revalidateRetryDelay / 2) // A retry must not skip the partition that failed.
			x.wantStale(name, c.staysStale)
			if isRemoved := !x.get(keyOf("k")).Equal(before); isRemoved != c.isRemoved {
				t.Errorf("%s: the value was removed: %t", name, isRemoved)
			}
		})
	}
}

func TestRevalidationNeedsItsViewConfirmed(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.respond = func(c *peerCall) {
			c.response = noWitness
			if c.place == thirdOwner {
				failCall(c)
			}
		}
		x.missRound()
		x.attemptRevalidation()
		x.wantStale("only other old copies confirm the view", true)
		if p := x.calls[0].page.partition; p != testPartition {
			t.Errorf("the request names partition %d, which was never reaped and has no witness", p)
		}

		x.write(keyOf("k"), valueAt(longAgo))
		x.setRing(func(d *ring.Document) { d.Members[x.memberAt(thirdOwner)].Dead = true })
		x.attemptRevalidation()
		x.wantStale("the unresponsive member was force-removed", false)
	})
}

// once runs f at the first event with the given name.
func (x *testNode) once(name string, f func()) {
	x.onEvent = func(event string) {
		if event == name {
			x.onEvent = func(string) {}
			f()
		}
	}
}

func TestStoreStaysStaleAfterAnIncompleteRevalidation(t *testing.T) {
	for name, c := range map[string]struct {
		event   string
		fault   func(*testNode)
		records []string
	}{
		"the quarantine fails":     {"quarantine", func(x *testNode) { x.quarantineErr = errInjected }, []string{"k"}},
		"the record is written":    {"quarantine", func(x *testNode) { x.write(keyOf("k"), valueAt(testNow)) }, []string{"k"}},
		"the ring changes":         {"rollback", func(x *testNode) { x.setRing(nextVersion) }, []string{"k"}},
		"a hint is in flight":      {"rollback", func(x *testNode) { x.cfg.Grace.Hold() }, []string{"k"}},
		"a session has the value":  {"quarantine", func(x *testNode) { x.cfg.Grace.Hold() }, nil},
		"the epochs are not saved": {"quarantine", func(x *testNode) { x.saveErr = errInjected }, nil},
		"another round was missed": {"quarantine", func(x *testNode) { x.must(x.cfg.Epochs.mergeEpochs(epochMap{0: missedEpoch + 1})) }, nil},
	} {
		withNode(t, func(t *testing.T, x *testNode) {
			x.write(keyOf("k"), valueAt(longAgo))
			x.missRound()
			x.once(c.event, func() { c.fault(x) })
			x.attemptRevalidation()
			x.wantStale(name, true)
			x.wantRecords(name, c.records...)
		})
	}
}

func TestRevalidationSeesAHintThatWasStillInMemory(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		hint := vclock.Record{}.Put(valueAt(longAgo), x.actors).Object
		hold := x.cfg.Grace.Hold()
		time.AfterFunc(time.Second, func() {
			x.cfg.Store.Merge(storage.Merge{Key: hintOf("n9", "k"), Object: hint, Done: func(error) {}})
			hold.Release()
		})
		x.commitsStall.Store(true)
		x.quarantineErr = errInjected // The first attempt fails, and the second must not skip the hints.
		x.once("quarantine", func() { x.once("quarantine", func() { x.quarantineErr = nil }) })

		x.missRound()
		x.runFor(15 * time.Second)
		x.wantStale("after revalidation", false)
		if x.has(hintOf("n9", "k")) {
			t.Error("the hint was not removed")
		}
	})
}

func TestCorruptionRevalidatesAllHintsButOnlyTheAffectedPartitions(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		intact, hint := storage.Key{Partition: 4, Name: "k"}, storage.Key{Hint: "n9", Partition: 4, Name: "k"}
		for _, key := range []storage.Key{intact, hint, keyOf("k")} {
			x.write(key, valueAt(longAgo))
		}
		x.takePart(missedEpoch)
		x.must(x.cfg.Epochs.mergeEpochs(epochMap{4: missedEpoch}))
		x.must(x.cfg.Epochs.MarkReverted([]uint16{testPartition}, false))
		x.respond = func(c *peerCall) {
			if c.page.since >= missedEpoch {
				c.response = noWitness
			}
		}

		x.once("recover 3", func() { x.must(x.cfg.Epochs.MarkReverted(nil, false)) })
		x.attemptRevalidation()
		x.wantStale("more corruption was found during the pass", true)
		x.wantRecords("in the corrupt partition")
		if !x.has(intact) || x.has(hint) {
			t.Errorf("the intact record is kept: %t; the hint is kept: %t", x.has(intact), x.has(hint))
		}
		const want = "lost hints, quarantine, recover 4, recover 4, quarantine, recover 3, recover 3"
		if got := strings.Join(x.events, ", "); got != want {
			t.Errorf("the events are %q, want %q", got, want)
		}

		x.attemptRevalidation()
		x.wantStale("after the second pass", false)
	})
}

func TestValueFromThisProcessIsNewUntilTheProcessTakesPartInARound(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.actors = vclock.NewActors(x.cfg.Store.Run())
		x.write(keyOf("k"), valueAt(longAgo))
		x.missRound()
		x.attemptRevalidation()
		x.wantRecords("before any promise", "k")

		x.takePart(missedEpoch + 1)
		x.must(x.cfg.Epochs.MarkReverted(nil, true))
		x.attemptRevalidation()
		x.wantRecords("after a promise")
	})
}

func TestRevalidationStartsAgainUnderANewRing(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		x.write(keyOf("k"), valueAt(longAgo))
		x.missRound()
		x.once("rollback", func() { x.setRing(nextVersion) })
		x.runFor(3 * revalidateRetryDelay / 2)
		x.wantStale("after the retry", false)
		x.wantRecords("after the retry")
	})
}

// Neither an owner that is as old as this store nor one that is still copying proves that a missing
// value was reaped.
func TestOldCopiesAndNextOwnersAreNoWitnesses(t *testing.T) {
	withNode(t, func(t *testing.T, x *testNode) {
		const sharedEpoch = 7
		x.takePart(sharedEpoch)
		x.write(keyOf("k"), valueAt(longAgo))
		x.setRing(func(d *ring.Document) {
			d.Stage = ring.StageCopying
			d.Members[x.memberAt(secondOwner)].Status = ring.StatusLeaving
		})
		x.respond = func(c *peerCall) {
			if c.place != nonOwner && c.page.since >= sharedEpoch {
				c.response = noWitness
			}
		}

		x.missRound()
		x.attemptRevalidation()
		x.wantStale("after revalidation", false)
		x.wantRecords("after revalidation", "k")
	})
}
