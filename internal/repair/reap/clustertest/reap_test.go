package clustertest

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/recovery"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// wantReapBlocked checks that text is among the reasons why reaping is waiting.
func wantReapBlocked(m *nodetest.Node, text string) {
	m.Env.T.Helper()
	if waits := m.Reaper.Survey(m.Env.T.Context()).Waits; !strings.Contains(strings.Join(waits, "\n"), text) {
		m.Env.T.Errorf("tombstones wait for %q, want %q", waits, text)
	}
}

func TestTombstonesAreCountedAndReaped(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, func(cfg *node.Config) { cfg.ReapAfter = time.Minute })
		keys := nodetest.NumberedKeys("k", 30)
		for _, key := range keys {
			nodes[0].Put(key, "v")
		}
		nodes[0].PutExpiring(http.StatusNoContent, "session", "v", "+1s")
		nodes[0].WriteIdempotent(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		start := time.Now()
		nodes[1].Delete(keys[1:]...)
		nodes[1].Delete("order")
		env.AwaitReplicasEqual(nodes, keys)
		for i, lost := range []bool{false, true} {
			nodes[i].Stop()
			if lost {
				nodetest.Must(t, os.Remove(filepath.Join(nodes[i].Config.DataDir, "tombstones.json")))
			}
			env.Restart(nodes, i)
			env.Await("the counts", func() bool { return nodetest.AllConnected(nodes) && nodes[2].Reaper.Survey(t.Context()).Complete })
		}
		if s := nodes[2].Reaper.Survey(t.Context()); s.Tombstones != 30 || s.Expiring != 2 || s.Oldest.Sub(start).Abs() > time.Second {
			t.Errorf("%+v, want 30 tombstones of %v and two keys that expire, of which one is a stored id", s.Keys, start)
		}
		wantReapBlocked(nodes[0], "younger than 1m")
		env.AwaitReaped(nodes, append(keys[1:], "session", "order")...)
		for _, m := range nodes {
			nodetest.WantContains(t, m.Want(http.StatusOK, "GET", "/metrics", ""), "cartwheel_tombstones 0\n")
		}
		nodes[2].Get("k0", "v")
		nodes[2].Put("k1", "anew")
		nodes[0].Get("k1", "anew")
		// A retry is still recognized.
		nodes[0].WriteIdempotent(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/order", "")
	})
}

func TestReapingWaitsForAHintHolder(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		nodes[3].Throttle.SetOperatorLimit(true, 0)
		nodes[3].MergeLocally("k", nodes[1].Self().UUID, value)
		nodes[0].Delete("k")
		time.Sleep(nodetest.ReapWait)
		wantReapBlocked(nodes[0], "has undelivered hints (1)")
		nodes[3].Stop()
		time.Sleep(time.Minute)
		nodes[0].WantRecord("k", "a member has an older hint")
		wantReapBlocked(nodes[0], nodes[3].Config.Name+" is down")
		env.Restart(nodes, 3)
		env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReaped(nodes, "k")
	})
}

func TestReapingWaitsForStalledRequest(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		request := nodes[3].Grace.Hold()
		nodes[0].Delete("k")
		time.Sleep(nodetest.ReapWait)
		nodes[1].MergeLocally("k", "", value)
		request.Release()
		env.AwaitReaped(nodes, "k")
	})
}

// A delayed request stores a hint after the round's first check for hints. The hint is sent twice,
// and deleted after the first response.
func TestReapingChecksForHintsTwice(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		request := nodes[2].Grace.Hold()
		nodes[0].Delete("k")
		time.Sleep(3 * time.Second)
		nodes[3].MergeLocally("k", nodes[1].Self().UUID, value)
		env.Await("the delivery", func() bool { return nodes[3].Store.Stats().HintCount == 0 })
		request.Release()
		time.Sleep(500 * time.Millisecond)
		nodes[1].MergeLocally("k", "", value)
		env.AwaitReaped(nodes, "k")
	})
}

// The last member learns of the other members' step only at its next sample.
func TestReapingWaitsForTheSlowestClock(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes, _ := env.StartWithOneKey(clocks.Attach)
		nodes[0].Delete("k")
		nodes[0].PutExpiring(http.StatusNoContent, "k", "v", "+1h")
		time.Sleep(3 * time.Second) // The connections of the start cause a sample of their own.
		clocks.Set(24*time.Hour, nodes[:3]...)
		time.Sleep(nodetest.ReapWait)
		nodes[3].Get("k", "v")
		wantReapBlocked(nodes[3], "is 24h0m0s ahead of the clock of "+nodes[3].Config.Name)
		clocks.Set(24*time.Hour, nodes[3])
		env.AwaitReaped(nodes, "k")
	})
}

func TestReapingFollowsTheMajoritysTime(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes, _ := env.StartWithOneKey(clocks.Attach)
		nodes[0].Delete("k")
		nodes[0].PutExpiring(http.StatusNoContent, "k", "v", "+1h")

		clocks.Set(24*time.Hour, nodes[0])
		time.Sleep(nodetest.ReapWait)
		nodes[0].Get("k", "v")

		clocks.Set(24*time.Hour, nodes[:3]...)
		env.AwaitReaped(nodes, "k")
	})
}

// Half of the clocks are no majority, so the members keep their time. They lose it if they all restart.
func TestTiedClocksRemoveNothing(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		clocks := nodetest.ClockOffsets{}
		nodes := env.StartCluster(2, nodetest.TwoPartitions, nodetest.FastReaping, clocks.Attach)
		nodes[0].PutExpiring(http.StatusNoContent, "k", "v", "+1h")
		nodes[0].Stop()
		nodes[1].Stop()

		clocks.Set(24*time.Hour, nodes[0])
		env.Restart(nodes, 0)
		env.Restart(nodes, 1)
		time.Sleep(nodetest.ReapWait)
		nodes[0].Want(http.StatusServiceUnavailable, "GET", "/buckets/b/keys/k", "")

		clocks.Set(0, nodes[0])
		time.Sleep(nodetest.ReapWait)
		nodes[0].Get("k", "v")
	})
}

func TestBucketWithTTLIsReapedWhileAMemberIsDown(t *testing.T) {
	longtest.Heavy(t)
	for name, whileEmpty := range map[string]bool{"set while empty": true, "set later": false} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				clocks := nodetest.ClockOffsets{}
				nodes := env.StartCluster(3, nodetest.FastReaping, clocks.Attach)
				if whileEmpty {
					nodes[0].SetProps(http.StatusNoContent, "b", `{"ttl":"2h"}`)
				}
				nodes[0].Put("deleted", "v")
				nodes[1].SetProps(http.StatusNoContent, "b", `{"ttl":"2h"}`) // Setting the same TTL again changes nothing.
				nodes[0].Put("expired", "v")
				env.AwaitReplicasEqual(nodes, []string{"deleted", "expired"})
				nodes[2].Stop()
				nodes[0].Delete("deleted")
				clocks.Set(25*time.Hour, nodes...)
				time.Sleep(nodetest.ReapWait)
				nodes[0].WantRecord("deleted", "its value has not expired on a clock that is a day behind")
				clocks.Set(28*time.Hour, nodes...)
				time.Sleep(nodetest.ReapWait)
				if whileEmpty {
					env.AwaitReaped(nodes[:2], "deleted", "expired")
				} else {
					nodes[0].WantRecord("deleted", "the member that is down has a value that never expires")
				}
				env.Restart(nodes, 2)
				env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
				env.AwaitReaped(nodes, "deleted", "expired")
			})
		})
	}
}

func TestRollbackDoesNotResurrectReapedKeys(t *testing.T) {
	longtest.Heavy(t)
	for name, part := range map[string]string{"whole": ".", "objects": "objects"} {
		t.Run(name, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.FastReaping)
				keys := []string{"stays", "gone", "anew", "apart"}
				for _, key := range keys {
					nodes[0].Put(key, "old")
				}
				env.AwaitReplicasEqual(nodes, keys)
				rollBack := env.Snapshot(nodes, 2)
				nodes[0].Delete(keys[1:]...)
				env.AwaitReaped(nodes, keys[1:]...)
				nodes[0].Put("anew", "new")
				nodes[2].Stop()
				rollBack(part)
				// After a rollback of the whole directory, the node cannot know that it is stale
				// until it reaches a member. It accepts a write as a sibling of the old value.
				env.Net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				env.Restart(nodes, 2)
				env.Await("the node to start", func() bool { return nodes[2].View() != nil })
				writer := map[string]*nodetest.Node{".": nodes[2], "objects": nodes[0]}[part]
				writer.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "new", "Content-Type", "text/plain")
				env.Net.HealAll()
				env.Await("the node to reconnect", func() bool { return nodetest.AllConnected(nodes) })
				env.AwaitReplicasEqual(nodes, []string{"stays", "anew", "apart"})
				for _, m := range nodes {
					m.Want(http.StatusNotFound, "GET", "/buckets/b/keys/gone?r=all", "")
					m.Get("stays", "old")
					m.Get("anew", "new")
					m.Get("apart", "new")
				}
				files, err := filepath.Glob(filepath.Join(nodes[2].Config.DataDir, recovery.QuarantineDir, "*"))
				if got := nodes[2].Reaping().SetAside; err != nil || got != 3 || len(files) != 1 {
					t.Fatalf("%d records were quarantined, in %q, %v; want 3 in one file", got, files, err)
				}
				nodes[0].Put("apart", "beside")
				nodes[0].RestoreFrom(files[0], backup.Options{Revive: true}, "")
				nodetest.WantContains(t, nodes[1].Want(http.StatusMultipleChoices, "GET", "/buckets/b/keys/apart?r=all", "", "Accept", "multipart/mixed"), "new")
				nodes[1].Get("gone", "old")
				nodes[1].Get("anew", "new")
			})
		})
	}
}

// After a disaster, an old data directory is the only data that is left.
func TestOldDirectoryFillsEmptyNodes(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.FastReaping)
		nodes[0].Put("k", "old")
		env.AwaitReplicasEqual(nodes, []string{"k"})
		rollBack := env.Snapshot(nodes, 2)
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		for _, m := range nodes {
			m.Stop()
			nodetest.Must(t, os.RemoveAll(filepath.Join(m.Config.DataDir, "objects")))
		}
		rollBack(".")
		for i := range nodes {
			env.Restart(nodes, i)
		}
		env.Await("the nodes to reconnect", func() bool { return nodetest.AllConnected(nodes) })
		env.AwaitReplicasEqual(nodes, []string{"k"})
		nodes[0].Get("k", "old")
	})
}

// The database loses the block with a deletion, which exposes the older record again.
func TestCorruptionDoesNotResurrectReapedKeys(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		reading := nodes[0].Grace.Hold()
		nodes[0].Recovery.MarkReverted([]uint16{nodes[0].StorageKey("k").Partition}, false)
		nodes[0].MergeLocally("k", "", value)
		nodes[0].MergeLocally("k", nodes[1].Self().UUID, value)
		time.Sleep(25 * time.Second) // Give anti-entropy and hinted handoff time to try.
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		nodes[0].Put("other", "v")
		reading.Release()
		env.AwaitReplicasEqual(nodes, []string{"other"})
		env.AwaitReaped(nodes, "k")
	})
}

func TestNewMemberLearnsReapEpochs(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.FastReaping)
		keys := nodetest.NumberedKeys("k", 20)
		for _, key := range keys {
			nodes[0].Put(key, "v")
		}
		nodes[0].Delete(keys[:10]...)
		env.AwaitReaped(nodes, keys[:10]...)
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, env.StartJoiner("n4", 4, nodetest.FastReaping))
		env.Await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		nodes[3].Delete("k10")
		time.Sleep(nodetest.ReapWait)
		nodes[0].WantRecord("k10", "a membership change is in progress")
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		env.AwaitSettled(nodes...)
		env.AwaitReplicasEqual(nodes, keys[11:])
		env.AwaitReaped(nodes, "k10")
		at := nodes[0].StorageKey("k0").Partition
		if got, want := nodes[3].ReapEpochs.ForPartition(at), nodes[0].ReapEpochs.ForPartition(at); got != want || want == 0 {
			t.Errorf("the new member has reap epoch %d, and another member %d", got, want)
		}
	})
}

func TestCorruptionLeavesOtherPartitionsAvailable(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, _ := env.StartWithOneKey()
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		defer nodes[0].Grace.Hold().Release() // keeps revalidation from finishing
		nodes[0].Recovery.MarkReverted([]uint16{nodes[0].StorageKey("k").Partition ^ 1}, false)
		nodes[0].Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=all", "new", "Content-Type", "text/plain")
		nodes[0].Want(http.StatusOK, "GET", "/buckets/b/keys/k?pr=all", "")
	})
}

func TestRevalidationFinishesWhileTransfersArePaused(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		nodes[3].Throttle.SetOperatorLimit(true, 0)
		nodes[3].MergeLocally("k", nodes[1].Self().UUID, value)
		time.Sleep(nodetest.ReapWait) // A paused delivery now holds the hint.
		nodes[3].Recovery.MarkReverted(nil, false)
		env.Await("revalidation", func() bool { return nodes[3].ReapEpochs.CheckStore() == nil })
		nodes[3].Throttle.SetOperatorLimit(false, 0)
		time.Sleep(nodetest.ReapWait)
		env.AwaitReaped(nodes, "k")
	})
}

func TestDroppedAndReapedBucketIsRevived(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.FastReaping)
		keys := nodetest.NumberedKeys("k", 10)
		for _, key := range keys {
			nodes[0].Put(key, "v")
		}
		saved, _ := nodes[0].BackUp("saved", "")
		nodes[1].Want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "")
		env.AwaitReaped(nodes, keys...)
		nodes[2].RestoreFrom(saved, backup.Options{}, "reaped:10")
		nodes[2].RestoreFrom(saved, backup.Options{Revive: true}, "revived:10")
		nodes[2].RestoreFrom(saved, backup.Options{Revive: true}, "unchanged:10")
		nodes[0].Get("k3", "v")
	})
}

// Clients retry their requests when the cluster comes back, so tombstones must survive for a while
// after a start.
func TestNothingIsReapedRightAfterAStart(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1)
		nodes[0].Put("k", "v")
		nodes[0].Delete("k")
		nodes[0].Stop()
		time.Sleep(time.Hour)
		env.Restart(nodes, 0)
		time.Sleep(4 * time.Minute)
		nodes[0].WantRecord("k", "it has just started")
		wantReapBlocked(nodes[0], "was started less than 5m")
		env.AwaitReaped(nodes, "k")
	})
}

// A linearizable key that has never had a value can have such a tombstone.
func TestTombstoneWithoutATimeHasNoAgeAndHidesNone(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(1, nodetest.TwoPartitions)
		env.AwaitInSync(nodes)
		for _, key := range nodetest.NumberedKeys("k", 20) {
			env.StoreObject(ring.Key{Type: ring.DefaultType, Bucket: "b", Key: key}, nodetest.NewObject(1, 0, true), nodes...)
		}
		if got := nodes[0].Reaper.Status().Leads; got.Tombstones != 20 || !got.Oldest.IsZero() {
			t.Errorf("got %+v", got)
		}
		nodes[0].Put("deleted", "v")
		nodes[0].Delete("deleted")
		if got := nodes[0].Reaper.Status().Leads; got.Tombstones != 21 || time.Since(got.Oldest) > time.Minute {
			t.Errorf("after a delete, got %+v", got)
		}
	})
}
