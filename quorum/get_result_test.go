package quorum

import (
	"context"
	"testing"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// A put relies on Unanimous to skip its second search for another attempt.
func TestReadIsUnanimousOnlyIfAQuorumAgrees(t *testing.T) {
	old := newObject(8, "old")
	current := overwrite(old, 9, "new")

	for name, tc := range map[string]struct {
		third       vclock.Object
		readErr     error
		isUnanimous bool
	}{
		"equal":   {current, nil, true},
		"older":   {old, nil, false},
		"missing": {vclock.Object{}, nil, false},
		"failed":  {current, refusedError(Busy), false},
	} {
		for _, repairBefore := range []bool{false, true} {
			runWithOwners(t, name, func(t *testing.T, _ *testCluster, nodes []*testNode) {
				nodes[0].seed(testKey, current)
				nodes[1].seed(testKey, current)
				nodes[2].seed(testKey, tc.third)
				nodes[2].store.readErr = tc.readErr

				o := strictOptions(3)
				o.R = 3
				o.RepairBefore = repairBefore
				got, err := nodes[0].get(o)

				wantError(t, err, tc.readErr)
				if got.Unanimous != tc.isUnanimous || got.Object.Missing() != (err != nil) {
					t.Errorf("RepairBefore=%t: got %+v", repairBefore, got)
				}
			})
		}
	}
}

func TestAppliedWriteIsReportedAlthoughTheRepairOfItsReplicaFails(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		r := GetRequest{Key: testKey, RequestID: vclock.RequestID{5}, Options: strictOptions(3)}
		r.RepairBefore = true

		c.nodes[0].seed(testKey, newObject(8, "a"))
		c.nodes[0].store.applied = r.RequestID
		c.nodes[0].store.writeErr = refusedError(StorageDown)
		c.nodes[1].seed(testKey, newObject(9, "b"))
		c.nodes[2].seed(testKey, newObject(9, "b"))

		got, err := c.nodes[0].coordinator.Get(t.Context(), r)
		if err != nil || !got.Did || joinValues(got.Object) != "a,b" {
			t.Errorf("got %+v, %v", got, err)
		}
	})
}

// The third owner hangs, and only the second owner has the value.
func TestPartialReadWaitsForAsManyRepliesAsItsWriteNeeds(t *testing.T) {
	for name, tc := range map[string]struct {
		w           Level
		delay, took time.Duration
		values      string
	}{
		"a responsive owner is awaited":       {1, slowReply, 250 * time.Millisecond, "v"},
		"an unresponsive owner is not needed": {1, time.Second, 250 * time.Millisecond, ""},
		"W needs an unresponsive owner":       {2, time.Second, 2 * time.Second, "v"},
		"a majority needs it too":             {LevelQuorum, time.Second, 2 * time.Second, "v"},
	} {
		runWithOwners(t, name, func(t *testing.T, c *testCluster, nodes []*testNode) {
			nodes[1].seed(testKey, newObject(9, "v"))
			c.delayCallsTo(tc.delay, nodes[1])
			c.makeUnresponsive(nodes[2])

			r := GetRequest{Key: testKey, Partial: true, Options: strictOptions(3)}
			r.R = 3
			r.W = tc.w
			start := time.Now()
			got, err := nodes[0].coordinator.Get(t.Context(), r)

			wantError(t, err, ErrTimeout)
			if joinValues(got.Object) != tc.values || time.Since(start) > tc.took {
				t.Errorf("got %q after %v", joinValues(got.Object), time.Since(start))
			}
		})
	}
}

func TestPartialReadProceedsWithTooFewMembers(t *testing.T) {
	runCluster(t, 2, 3, func(t *testing.T, c *testCluster) {
		c.nodes[1].seed(testKey, newObject(9, "v"))

		r := GetRequest{Key: testKey, Partial: true, Options: strictOptions(3)}
		r.R = 3
		if got, err := c.nodes[0].coordinator.Get(t.Context(), r); err == nil || joinValues(got.Object) != "v" {
			t.Errorf("got %q, %v; want the value and an error", joinValues(got.Object), err)
		}
	})
}

func TestUnreadableReplicaIsRepairedEvenByAReadWithAStub(t *testing.T) {
	for _, reason := range []Reason{Corrupt, Failed, Recovering} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			nodes := c.preferenceList(testKey)
			nodes[0].seed(testKey, newObject(9, "v"))
			nodes[2].seed(testKey, newObject(9, "v"))
			nodes[1].store.readErr = refusedError(reason)
			c.delayCallsTo(time.Second, nodes[2])

			_, err := nodes[0].coordinator.Get(t.Context(), GetRequest{Key: testKey, AllowStub: true, Options: strictOptions(3)})
			mustSucceed(t, err)
			wantStored(t, "v", nodes[1])
		})
	}
}

func TestReadKeepsAValueIfReplicasHaveOverwrittenEachOther(t *testing.T) {
	writeInOrder := func(run uint64, values string) vclock.Object {
		var record vclock.Record
		actors := vclock.NewActors(run)
		for _, v := range []byte(values) {
			w := vclock.Write{TakeLocal: true, RequestID: vclock.RequestID{v}, Time: vclock.Time(v), Value: []byte{v}}
			record = record.Put(w, actors)
		}
		return record.Object
	}
	remote := writeInOrder(9, "yx")

	for _, r := range []GetRequest{{Key: testKey, Options: strictOptions(3)}, newSessionRead(remote)} {
		runCluster(t, 2, 3, func(t *testing.T, c *testCluster) {
			c.nodes[0].seed(testKey, writeInOrder(8, "xy"))
			c.nodes[1].seed(testKey, remote)

			if got, err := c.nodes[0].coordinator.Get(t.Context(), r); err != nil || joinValues(got.Object) != "y" {
				t.Errorf("with the session %v: got %q, %v", r.Session, joinValues(got.Object), err)
			}
		})
	}
}

// The read and its write-back each take slowReply. Member 1 coordinates, and member 3 is joining.
func TestUnfinishedWriteBackFailsTheRead(t *testing.T) {
	const duringRead, duringWriteBack = slowReply / 2, 3 * slowReply / 2

	for name, fault := range map[string]func(c *testCluster, cancel func()){
		"the client cancels":            func(_ *testCluster, cancel func()) { time.AfterFunc(duringWriteBack, cancel) },
		"the node aborts its requests":  func(c *testCluster, _ func()) { c.nodes[1].abortAfter(duringWriteBack) },
		"the node starts to shut down":  func(c *testCluster, _ func()) { time.AfterFunc(duringRead, c.nodes[1].coordinator.Close) },
		"a next owner is force-removed": func(c *testCluster, _ func()) { c.forceRemove(c.nodes[3]) },
	} {
		runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
			startReplacement(t, c)
			for _, owner := range c.nodes[:3] {
				owner.seed(testKey, newObject(9, "v"))
			}
			c.delayCallsTo(slowReply, c.nodes...)

			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			fault(c, cancel)

			r := GetRequest{Key: testKey, Options: strictOptions(3)}
			r.R = 3
			r.RepairBefore = true
			if got, err := c.nodes[1].coordinator.Get(ctx, r); err == nil || !got.Object.Missing() {
				t.Errorf("%s: got %q, %v", name, joinValues(got.Object), err)
			}
			time.Sleep(time.Minute)
		})
	}
}

func TestWriteBackDoesNotRescueAFailedRead(t *testing.T) {
	runCluster(t, 4, 3, func(t *testing.T, c *testCluster) {
		stays, leaves, _ := startReplacement(t, c)
		stays[0].seed(testKey, newObject(9, "v"))
		c.takeDown(leaves, stays[1])

		r := GetRequest{Key: testKey, Partial: true, Options: strictOptions(3)}
		r.RepairBefore = true
		_, err := stays[0].coordinator.Get(t.Context(), r)
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}

// All nodes have the same object, so only the named circumstance leaves the key to Get.
func TestGetAgreedLeavesUnusualReadsToGet(t *testing.T) {
	for name, tc := range map[string]struct {
		level     Level
		receiver  int
		ttl       time.Duration
		isLeaving bool
		results   int
	}{
		"the usual case":         {LevelQuorum, 0, time.Hour, false, 1},
		"the value expires soon": {LevelQuorum, 0, 15 * time.Second, false, 0},
		"this node is no owner":  {LevelQuorum, 3, time.Hour, false, 0},
		"the level counts zones": {LevelLocalQuorum, 0, time.Hour, false, 0},
		"a member is leaving":    {LevelQuorum, 0, time.Hour, true, 0},
	} {
		runTwoZones(t, func(t *testing.T, c *testCluster, a, b []*testNode) {
			object := newObject(99, "v")
			object.Siblings[0].Expiry = time.Now().Add(tc.ttl).UnixMilli()
			for _, n := range c.nodes {
				n.seed(testKey, object)
			}
			if tc.isLeaving {
				c.startLeaving(b[0])
			}

			got := a[tc.receiver].coordinator.GetAgreed(t.Context(), []ring.Key{testKey}, zoneOptions(tc.level))
			if countResults(got) != tc.results {
				t.Errorf("%s: got %+v", name, got[0])
			}
		})
	}
}

// A delete that missed these values would report success or "not found", and leave them readable.
func TestDeleteRemovesEverythingThatItsReadCouldReturn(t *testing.T) {
	r := DeleteRequest{Key: testKey, Options: strictOptions(3)}

	runWithOwners(t, "a value beside a newer tombstone", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		tombstone := vclock.Record{}.Put(vclock.Write{Deleted: true, Time: 5}, vclock.NewActors(9))
		nodes[0].seed(testKey, newObject(8, "v"))
		nodes[0].seed(testKey, tombstone.Object)

		_, err := nodes[0].coordinator.Delete(t.Context(), r)
		mustSucceed(t, err)
		wantStored(t, "deleted", nodes[:3]...)
	})

	runWithOwners(t, "another attempt of the value", func(t *testing.T, _ *testCluster, nodes []*testNode) {
		w := vclock.Write{RequestID: vclock.RequestID{5}, Value: []byte("v")}
		nodes[0].seed(testKey, vclock.Record{}.Put(w, vclock.NewActors(8)).Object)

		// The other attempt arrives between the read and the write.
		nodes[0].interceptMints(func(m Mint) {
			nodes[0].seed(testKey, vclock.Record{}.Put(w, vclock.NewActors(9)).Object)
			nodes[0].store.mint(m)
		})

		_, err := nodes[0].coordinator.Delete(t.Context(), r)
		mustSucceed(t, err)
		wantStored(t, "deleted", nodes[:3]...)
	})
}

func TestRepairGivesARecoveringReplicaNoVote(t *testing.T) {
	runWithOwners(t, "the stale owner refuses its repair", func(t *testing.T, c *testCluster, nodes []*testNode) {
		nodes[0].seed(testKey, newObject(9, "v"))
		nodes[1].store.readErr = refusedError(Recovering)
		nodes[2].store.writeErr = refusedError(StorageDown)
		c.delayCallsTo(time.Second, nodes[2])

		o := strictOptions(3)
		o.RepairBefore = true
		_, err := nodes[0].get(o)
		wantUnsatisfied(t, err, "R", 1, 2)
	})
}

func TestPartialReadReplacesAFailedOwner(t *testing.T) {
	for failed, other := range map[int]int{1: 2, 2: 1} {
		runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
			time.Sleep(time.Minute) // An owner that was never queried must not seem overdue.
			c.nodes[failed].store.readErr = refusedError(Busy)
			c.nodes[other].seed(testKey, newObject(9, "v"))

			r := GetRequest{Key: testKey, Partial: true, Options: strictOptions(3)}
			r.W = 1
			if got, err := c.nodes[0].coordinator.Get(t.Context(), r); err != nil || joinValues(got.Object) != "v" {
				t.Errorf("got %q, %v", joinValues(got.Object), err)
			}
		})
	}
}

func TestImpossibleReadQuorumIsNotLowered(t *testing.T) {
	runCluster(t, 3, 3, func(t *testing.T, c *testCluster) {
		keys := c.seedKeys(1, newObject(9, "v"))
		o := strictOptions(3)

		o.R = 4
		if _, err := c.nodes[0].get(o); err == nil {
			t.Error("three owners have satisfied R=4")
		}

		o.R = 3
		c.forceRemove(c.nodes[2])
		if got := c.nodes[0].coordinator.GetAgreed(t.Context(), keys, o); got[0] != nil {
			t.Errorf("two owners have satisfied R=3 with %+v", got[0])
		}
	})
}

// congestedReplica asks the coordinator to repeat each read until the given time.
type congestedReplica struct {
	Replica
	until time.Time
}

func (c congestedReplica) Read(r Read) {
	if time.Now().Before(c.until) {
		r.Done(ReadReply{Err: refusedError(Busy), TryAgain: true})
		return
	}
	c.Replica.Read(r)
}

func TestCongestedReplicaIsReadAgainWhileTheClientWaits(t *testing.T) {
	for name, tc := range map[string]struct {
		congestion, patience time.Duration
		values               string
	}{
		"the congestion ends": {time.Second, time.Hour, "v"},
		"the timeout expires": {time.Hour, time.Hour, ""},
		"the client cancels":  {time.Hour, time.Second, ""},
	} {
		runCluster(t, 2, 3, func(t *testing.T, c *testCluster) {
			until := time.Now().Add(tc.congestion)
			c.nodes[0].changeView(func(v *View) { v.Replicas[1] = congestedReplica{v.Replicas[1], until} })
			c.nodes[1].seed(testKey, newObject(9, "v"))

			got, err := c.nodes[0].coordinator.Get(cancelAfter(t, tc.patience), GetRequest{Key: testKey, Options: strictOptions(3)})
			if joinValues(got.Object) != tc.values || (err == nil) != (tc.values != "") {
				t.Errorf("%s: got %q, %v", name, joinValues(got.Object), err)
			}
		})
	}
}
