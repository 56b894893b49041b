package quorum

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/sender"
	"cartwheel/ring"
	"cartwheel/vclock"
)

func TestOnlySyncedCopiesCountAsDurable(t *testing.T) {
	for name, tc := range map[string]struct{ ownersDown, receiver, unsynced int }{
		"the coordinator":                  {0, 0, 0},
		"another owner":                    {0, 0, 1},
		"an owner of a forwarded put":      {0, 3, 1},
		"a fallback node":                  {1, 2, 3},
		"a fallback node that coordinates": {3, 3, 3},
	} {
		runCluster(t, 6, 3, func(t *testing.T, c *testCluster) {
			nodes := c.preferenceList(testKey)
			c.takeDown(nodes[:tc.ownersDown]...)
			nodes[tc.unsynced].store.volatile = true

			o := sloppyOptions(3)
			o.W = 3
			got, err := nodes[tc.receiver].put("v", o)

			want := Receipt{Replicas: 3, Primaries: 3 - tc.ownersDown, Fallbacks: tc.ownersDown, Durable: 2, N: 3, Ring: 7}
			if err != nil || got.Receipt != want {
				t.Errorf("%s does not sync: got %+v, %v; want %+v", name, got.Receipt, err, want)
			}
		})
	}
}

func TestSlotWithTwoHintsIsDurableIfAStoredHintIsSynced(t *testing.T) {
	synced := WriteReply{Durable: true}
	failed := WriteReply{Durable: true, Err: refusedError(Failed)} // Durable means nothing here.

	for name, tc := range map[string]struct {
		first, second WriteReply
		durable       int
	}{
		"neither is synced":     {WriteReply{}, WriteReply{}, 0},
		"synced, then unsynced": {synced, WriteReply{}, 1},
		"synced, then failed":   {synced, failed, 1},
		"failed, then unsynced": {failed, WriteReply{}, 0},
	} {
		slot := writeSlot{primary: ackFailed, pendingHints: 2}
		slot.recordReply(putCall{hint: true}, tc.first)
		slot.recordReply(putCall{hint: true}, tc.second)

		p := putCore{dotAssigned: true, sloppy: true}
		if got := p.tallyPlacement([]writeSlot{slot}, writeQuorums{}); got.acks != 1 || got.durable != tc.durable {
			t.Errorf("%s: the tally is %+v", name, got)
		}
	}
}

// Each level is 3 in turn, and only the next owners lack a third copy.
func TestEveryWriteLevelAppliesToTheNextOwners(t *testing.T) {
	for level, o := range map[string]Options{"W": {W: 3}, "DW": {DW: 3}, "PW": {PW: 3}, "node_confirms": {NodeConfirms: 3}} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			stays, leaves, joins := startReplacement(t, c)
			c.takeDown(joins)
			o.N = 3
			o.Timeout = time.Second

			_, err := stays[0].put("strict", o)
			wantUnsatisfied(t, err, level, 2, 3)

			o.Sloppy = true
			_, err = stays[0].put("sloppy", o)
			if level == "PW" {
				wantUnsatisfied(t, err, level, 2, 3)
			} else if err != nil || leaves.hint(joins, testKey).Missing() {
				t.Errorf("%s: a hint must replace the next owner; the error is %v", level, err)
			}
		})
	}
}

func TestPutUsesTheOwnersOfTheRingThatAdmitsIt(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, _, joins := startReplacement(t, c)
		copying := c.nextVersion()
		c.changeRing(func(doc *ring.Document) { doc.Stage = ring.StageNone })
		stays[0].setRingAtViewCall(2, copying)

		_, err := stays[0].put("v", strictOptions(3))
		mustSucceed(t, err)
		wantStored(t, "v", joins)
	})
}

func TestOverloadedOwnerIsNotSkippedDuringMembershipChange(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, _, joins := startReplacement(t, c)
		c.overloaded = map[int]bool{stays[1].index: true, joins.index: true}

		_, err := stays[0].put("v", strictOptions(3))
		mustSucceed(t, err)
		wantStored(t, "v", c.nodes...)
	})
}

func TestNextOwnerWithoutDataCoordinatesNoForwardedPut(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		_, _, joins := startReplacement(t, c)

		_, err := joins.coordinator.Coordinate(t.Context(), newPutRequest("v", strictOptions(3), nil), false)
		wantRefusal(t, err, WrongRing)
	})
}

func TestMissedWriteIsReportedWithItsPartition(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.takeDown(c.nodes[2])
		var got, want []uint16
		c.nodes[0].coordinator.cfg.Missed = func(_ string, partition uint16) { got = append(got, partition) }

		for _, key := range []string{"a", "b", "c", "d"} {
			r := newPutRequest("v", strictOptions(3), nil)
			r.Key.Key = key
			c.nodes[0].mustUpdate(t, r)
			want = append(want, c.ring.Partition(r.Key.Name()))
		}
		if !slices.Equal(got, want) {
			t.Errorf("the partitions %v need repair, but %v were reported", want, got)
		}
	})
}

func TestEveryOwnerStoresTheWholeWrite(t *testing.T) {
	for name, receiver := range map[string]int{"at an owner": 0, "forwarded": 3} {
		runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
			r := newPutRequest("v", strictOptions(3), nil)
			r.Meta = []vclock.Pair{{Name: "colour", Value: "red"}}
			r.Expiry = time.Now().Add(time.Hour).UnixMilli()
			nodes[receiver].mustUpdate(t, r)

			want := vclock.Sibling{RequestID: r.RequestID, ContentType: r.ContentType, Meta: r.Meta, Value: r.Value}
			for _, owner := range nodes[:3] {
				if got, _ := owner.object(testKey).Winner(); !got.SameWrite(&want) || got.Expiry != r.Expiry {
					t.Errorf("node %d has %+v", owner.index, got)
				}
			}
		})
	}
}

func TestCancelledWriteIsNeitherStoredNorAcknowledged(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		_, err := c.nodes[0].coordinator.Put(ctx, newPutRequest("v", strictOptions(3), nil))
		wantError(t, err, context.Canceled)

		_, err = c.nodes[0].coordinator.Delete(ctx, DeleteRequest{Key: testKey, HasContext: true, Options: strictOptions(3)})
		wantError(t, err, context.Canceled)
		wantStored(t, "", c.nodes...)
	})
}

func TestPutThatIsCancelledBeforeItsTurnIsNotStored(t *testing.T) {
	runBehindLargePut(t, Config{}, func(t *testing.T, n *testNode) {
		_, err := n.coordinator.Put(cancelAfter(t, time.Millisecond), newPutRequest(largeValue, strictOptions(3), nil))
		wantError(t, err, context.Canceled)
		wantMints(t, []*testNode{n}, 1)
	})
}

// The client may have written the key again since its timeout.
func TestPutIsNotForwardedAfterItsTimeout(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		var held Mint
		c.nodes[0].interceptMints(func(m Mint) { held = m })

		_, err := c.nodes[0].put("v", strictOptions(3))
		wantError(t, err, ErrTimeout)
		if !sender.HasLeft(held.Sender) {
			t.Error("the store could still assign a dot")
		}

		held.Done(vclock.Object{}, WriteReply{Err: refusedError(StorageDown)})
		synctest.Wait()
		if forwarded := c.nodes[0].coordinator.Stats().Forwarded; forwarded > 0 {
			t.Errorf("the put was forwarded %d times", forwarded)
		}
	})
}

type leavingClient struct{ hasLeft atomic.Bool }

func (c *leavingClient) HasLeft() bool { return c.hasLeft.Load() }

func TestStoreLearnsThatTheClientHasLeft(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		client := new(leavingClient)
		c.nodes[0].interceptMints(func(m Mint) {
			before := sender.HasLeft(m.Sender)
			client.hasLeft.Store(true)
			if before || !sender.HasLeft(m.Sender) {
				t.Error("the sender of the write does not follow the client")
			}
			m.Done(vclock.Object{}, WriteReply{Err: refusedError(Abandoned)})
		})

		ctx := sender.NewContext(t.Context(), client)
		_, err := c.nodes[0].coordinator.Put(ctx, newPutRequest("v", strictOptions(3), nil))
		wantRefusal(t, err, Abandoned)
	})
}

// Another owner may be stale, and would then accept the write.
func TestPermanentRefusalIsNotRetriedAtAnotherOwner(t *testing.T) {
	for _, reason := range []Reason{TooLarge, TooManySiblings, RequestIDReused, InvalidOperation, WrongType, NotPresent, Abandoned, OldContext} {
		runWithOwners(t, fmt.Sprint(reason), func(t *testing.T, _ *testCluster, nodes []*testNode) {
			nodes[0].store.writeErr = refusedError(reason)

			for _, receiver := range []*testNode{nodes[0], nodes[3]} {
				_, err := receiver.put("v", sloppyOptions(3))
				wantRefusal(t, err, reason)
			}
			wantStored(t, "", nodes...)
		})
	}
}

func TestConsistentKeysAreNeverServedWithQuorums(t *testing.T) {
	for name, isOpen := range map[string]bool{"open": true, "reserved": false} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			c.changeRing(func(doc *ring.Document) {
				doc.ConsistentTypes = []ring.ConsistentType{{Name: "locks", N: 3, Open: isOpen}}
			})
			r := newPutRequest("v", strictOptions(3), nil)
			r.Key.Type = "locks"

			_, err := nodes[0].coordinator.Get(t.Context(), GetRequest{Key: r.Key, Options: r.Options})
			wantError(t, err, errConsistentType)
			wantError(t, nodes[0].update(r), errConsistentType)
		})
	}
}

// An anti-entropy session that started before the local commit would find nothing to repair.
func TestNextHintIsNotMistakenForTheLocalCommit(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, _, joins := startReplacement(t, c)
		c.takeDown(joins)

		stays[0].interceptMints(func(m Mint) {
			written := newObject(9, "v")
			m.Minted(written)
			if missed := c.takeMissed(); len(missed) > 0 {
				t.Errorf("%v was reported before the commit", missed)
			}
			m.Done(written, WriteReply{})
		})

		o := sloppyOptions(3)
		o.W = 3
		_, err := stays[0].put("v", o)
		if missed := c.takeMissed(); err != nil || !slices.Equal(missed, []int{joins.index}) {
			t.Errorf("%v was reported after the commit, and the error is %v", missed, err)
		}
	})
}

func TestHangingOwnerGetsItsHintBeforeTheTimeout(t *testing.T) {
	for _, timeToAssignDot := range []time.Duration{0, time.Second} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			stays, _, joins := startReplacement(t, c)
			c.makeUnresponsive(joins)
			stays[0].interceptMints(func(m Mint) {
				time.Sleep(timeToAssignDot)
				stays[0].store.mint(m)
			})

			o := sloppyOptions(3)
			o.W = 3
			_, err := stays[0].put("v", o)
			mustSucceed(t, err)
		})
	}
}

func TestOwnerThatPassesAPutOnReturnsTheObject(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		c.nodes[0].suspect(c.nodes[0])

		if got, err := c.nodes[0].put("v", strictOptions(3)); err != nil || joinValues(got.Object) != "v" {
			t.Errorf("got %q, %v", joinValues(got.Object), err)
		}
		wantMints(t, c.nodes[:1], 0)
	})
}
