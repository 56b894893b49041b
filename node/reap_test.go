package node

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/backup"
	"cartwheel/internal/repair/recovery"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// fastReaping is a configuration option that reaps tombstones after one second.
func fastReaping(cfg *Config) { cfg.ReapAfter = time.Second }

// reapWait is long enough for a record to be reaped with fastReaping, unless something blocks
// reaping.
const reapWait = 8 * time.Second

// mergeLocally stores an object as a delayed message would. It stores a hint if hint is the UUID of
// an owner, and a local replica if hint is empty.
func (m *testNode) mergeLocally(key, hint string, o vclock.Object) {
	k, done := m.storageKey(key), make(chan error, 1)
	k.Hint = hint
	m.store.Merge(storage.Merge{Key: k, Object: o, Done: func(err error) { done <- err }})
	must(m.env.t, <-done)
}

// awaitReaped waits until no node has a record of any of the keys.
func (env *testEnv) awaitReaped(nodes []*testNode, keys ...string) {
	env.t.Helper()
	for _, key := range keys {
		env.await("the reaping of "+key, func() bool {
			return !slices.ContainsFunc(nodes, func(m *testNode) bool { return !m.localObject(key).Missing() })
		})
	}
}

// wantRecord fails the test if the key has been reaped. reason says why it must not have been.
func (m *testNode) wantRecord(key, reason string) {
	m.env.t.Helper()
	if m.localObject(key).Missing() {
		m.env.t.Errorf("%s has dropped %s, although %s", m.cfg.Name, key, reason)
	}
}

// wantReapBlocked checks that text is among the reasons why reaping is waiting.
func (m *testNode) wantReapBlocked(text string) {
	m.env.t.Helper()
	if waits := m.repair.reaper.Survey(m.env.t.Context()).Waits; !strings.Contains(strings.Join(waits, "\n"), text) {
		m.env.t.Errorf("tombstones wait for %q, want %q", waits, text)
	}
}

// startWithOneKey starts four nodes with fastReaping, and writes the key "k". It returns the nodes
// in the order of the key's preference list, and the stored object.
func (env *testEnv) startWithOneKey(change ...func(*Config)) (nodes []*testNode, value vclock.Object) {
	all := env.startCluster(4, append(change, fastReaping)...)
	for _, i := range preferenceIndices(all, ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}) {
		nodes = append(nodes, all[i])
	}
	nodes[0].put("k", "old")
	env.awaitReplicasEqual(nodes, []string{"k"})
	return nodes, nodes[0].localObject("k")
}

//test:heavy
func TestTombstonesAreCountedAndReaped(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3, func(cfg *Config) { cfg.ReapAfter = time.Minute }), numberedKeys("k", 30)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].putExpiring(http.StatusNoContent, "session", "v", "+1s")
		nodes[0].writeIdempotent(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		start := time.Now()
		nodes[1].delete(keys[1:]...)
		nodes[1].delete("order")
		env.awaitReplicasEqual(nodes, keys)
		for i, lost := range []bool{false, true} {
			if nodes[i].stop(); lost {
				must(t, os.Remove(filepath.Join(nodes[i].cfg.DataDir, reapCountsFile)))
			}
			env.restart(nodes, i)
			env.await("the counts", func() bool { return allConnected(nodes) && nodes[2].repair.reaper.Survey(t.Context()).Complete })
		}
		if s := nodes[2].repair.reaper.Survey(t.Context()); s.Tombstones != 30 || s.Expiring != 1 || s.Oldest.Sub(start).Abs() > time.Second {
			t.Errorf("%+v, want 30 tombstones of %v and a key that expires", s.Keys, start)
		}
		nodes[0].wantReapBlocked("younger than 1m")
		env.awaitReaped(nodes, append(keys[1:], "session")...)
		for _, m := range nodes {
			wantContains(t, m.want(http.StatusOK, "GET", "/metrics", ""), "cartwheel_tombstones 1\n")
		}
		nodes[2].get("k0", "v")
		nodes[2].put("k1", "anew")
		nodes[0].get("k1", "anew")
		// A retry is still recognized.
		nodes[0].writeIdempotent(http.StatusNoContent, "PUT", "/buckets/b/keys/order", "v", "once")
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/order", "")
	})
}

//test:heavy
func TestReapingWaitsForAHintHolder(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		nodes[3].repair.throttle.SetOperatorLimit(true, 0)
		nodes[3].mergeLocally("k", nodes[1].self.UUID, value)
		nodes[0].delete("k")
		time.Sleep(reapWait)
		nodes[0].wantReapBlocked("has undelivered hints (1)")
		nodes[3].stop()
		time.Sleep(time.Minute)
		nodes[0].wantRecord("k", "a member has an older hint")
		nodes[0].wantReapBlocked(nodes[3].cfg.Name + " is down")
		env.restart(nodes, 3)
		env.await("the node to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReaped(nodes, "k")
	})
}

func TestReapingWaitsForStalledRequest(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		request := nodes[3].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(reapWait)
		nodes[1].mergeLocally("k", "", value)
		request.Release()
		env.awaitReaped(nodes, "k")
	})
}

// A delayed request stores a hint after the round's first check for hints. The hint is sent twice,
// and deleted after the first response.
func TestReapingChecksForHintsTwice(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		request := nodes[2].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(3 * time.Second)
		nodes[3].mergeLocally("k", nodes[1].self.UUID, value)
		env.await("the delivery", func() bool { return nodes[3].store.Stats().HintCount == 0 })
		request.Release()
		time.Sleep(500 * time.Millisecond)
		nodes[1].mergeLocally("k", "", value)
		env.awaitReaped(nodes, "k")
	})
}

// clockOffsets lets a test advance the wall clocks of nodes, by node name.
type clockOffsets map[string]*atomic.Int64

func (c clockOffsets) attach(cfg *Config) {
	ahead := new(atomic.Int64)
	c[cfg.Name] = ahead
	cfg.Storage.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
}

func (c clockOffsets) set(ahead time.Duration, nodes ...*testNode) {
	for _, m := range nodes {
		c[m.cfg.Name].Store(int64(ahead))
	}
}

func TestReapingWaitsForTheSlowestClock(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		clocks := clockOffsets{}
		nodes, _ := env.startWithOneKey(clocks.attach)
		nodes[0].delete("k")
		nodes[0].putExpiring(http.StatusNoContent, "k", "v", "+1h")
		clocks.set(24*time.Hour, nodes[:3]...)
		time.Sleep(reapWait)
		nodes[3].get("k", "v")
		nodes[3].wantReapBlocked("is 24h0m0s ahead of the clock of " + nodes[3].cfg.Name)
		clocks.set(24*time.Hour, nodes[3])
		env.awaitReaped(nodes, "k")
	})
}

//test:heavy
func TestBucketWithTTLIsReapedWhileAMemberIsDown(t *testing.T) {
	for name, whileEmpty := range map[string]bool{"set while empty": true, "set later": false} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				clocks := clockOffsets{}
				nodes := env.startCluster(3, fastReaping, clocks.attach)
				if whileEmpty {
					nodes[0].setProps(http.StatusNoContent, "b", `{"ttl":"2h"}`)
				}
				nodes[0].put("deleted", "v")
				nodes[1].setProps(http.StatusNoContent, "b", `{"ttl":"2h"}`) // Setting the same TTL again changes nothing.
				nodes[0].put("expired", "v")
				env.awaitReplicasEqual(nodes, []string{"deleted", "expired"})
				nodes[2].stop()
				nodes[0].delete("deleted")
				clocks.set(25*time.Hour, nodes...)
				time.Sleep(reapWait)
				nodes[0].wantRecord("deleted", "its value has not expired on a clock that is a day behind")
				clocks.set(28*time.Hour, nodes...)
				time.Sleep(reapWait)
				if whileEmpty {
					env.awaitReaped(nodes[:2], "deleted", "expired")
				} else {
					nodes[0].wantRecord("deleted", "the member that is down has a value that never expires")
				}
				env.restart(nodes, 2)
				env.await("the node to reconnect", func() bool { return allConnected(nodes) })
				env.awaitReaped(nodes, "deleted", "expired")
			})
		})
	}
}

// snapshot stops a node, copies its data directory, and restarts it. The returned function rolls
// back a subdirectory of the stopped node, or "." for all of it, to the copy.
func (env *testEnv) snapshot(nodes []*testNode, i int) (rollBack func(part string)) {
	dir := nodes[i].cfg.DataDir
	nodes[i].stop()
	copyDir(env.t, dir, dir+"-then")
	env.restart(nodes, i)
	env.await("the node to reconnect", func() bool { return allConnected(nodes) })
	return func(part string) {
		must(env.t, os.RemoveAll(filepath.Join(dir, part)))
		must(env.t, os.Rename(filepath.Join(dir+"-then", part), filepath.Join(dir, part)))
	}
}

//test:heavy
func TestRollbackDoesNotResurrectReapedKeys(t *testing.T) {
	for name, part := range map[string]string{"whole": ".", "objects": "objects"} {
		t.Run(name, func(t *testing.T) {
			withTestEnv(t, func(t *testing.T, env *testEnv) {
				nodes, keys := env.startCluster(3, fastReaping), []string{"stays", "gone", "anew", "apart"}
				for _, key := range keys {
					nodes[0].put(key, "old")
				}
				env.awaitReplicasEqual(nodes, keys)
				rollBack := env.snapshot(nodes, 2)
				nodes[0].delete(keys[1:]...)
				env.awaitReaped(nodes, keys[1:]...)
				nodes[0].put("anew", "new")
				nodes[2].stop()
				rollBack(part)
				// After a rollback of the whole directory, the node cannot know that it is stale
				// until it reaches a member. It accepts a write as a sibling of the old value.
				env.net.Partition([]string{"10.0.0.3"}, []string{"10.0.0.1", "10.0.0.2"})
				env.restart(nodes, 2)
				env.await("the node to start", func() bool { return nodes[2].View() != nil })
				writer := map[string]*testNode{".": nodes[2], "objects": nodes[0]}[part]
				writer.want(http.StatusNoContent, "PUT", "/buckets/b/keys/apart?w=1", "new", "Content-Type", "text/plain")
				env.net.HealAll()
				env.await("the node to reconnect", func() bool { return allConnected(nodes) })
				env.awaitReplicasEqual(nodes, []string{"stays", "anew", "apart"})
				for _, m := range nodes {
					m.want(http.StatusNotFound, "GET", "/buckets/b/keys/gone?r=all", "")
					m.get("stays", "old")
					m.get("anew", "new")
					m.get("apart", "new")
				}
				files, err := filepath.Glob(filepath.Join(nodes[2].cfg.DataDir, recovery.QuarantineDir, "*"))
				if got := nodes[2].Reaping().SetAside; err != nil || got != 3 || len(files) != 1 {
					t.Fatalf("%d records were quarantined, in %q, %v; want 3 in one file", got, files, err)
				}
				nodes[0].put("apart", "beside")
				nodes[0].restoreFrom(files[0], backup.Options{Revive: true}, "")
				wantContains(t, nodes[1].want(http.StatusMultipleChoices, "GET", "/buckets/b/keys/apart?r=all", "", "Accept", "multipart/mixed"), "new")
				nodes[1].get("gone", "old")
				nodes[1].get("anew", "new")
			})
		})
	}
}

// After a disaster, an old data directory is the only data that is left.
//
//test:heavy
func TestOldDirectoryFillsEmptyNodes(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(3, fastReaping)
		nodes[0].put("k", "old")
		env.awaitReplicasEqual(nodes, []string{"k"})
		rollBack := env.snapshot(nodes, 2)
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		for _, m := range nodes {
			m.stop()
			must(t, os.RemoveAll(filepath.Join(m.cfg.DataDir, "objects")))
		}
		rollBack(".")
		for i := range nodes {
			env.restart(nodes, i)
		}
		env.await("the nodes to reconnect", func() bool { return allConnected(nodes) })
		env.awaitReplicasEqual(nodes, []string{"k"})
		nodes[0].get("k", "old")
	})
}

// The database loses the block with a deletion, which exposes the older record again.
//
//test:heavy
func TestCorruptionDoesNotResurrectReapedKeys(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		reading := nodes[0].repair.grace.Hold()
		nodes[0].repair.recovery.MarkReverted([]uint16{nodes[0].storageKey("k").Partition}, false)
		nodes[0].mergeLocally("k", "", value)
		nodes[0].mergeLocally("k", nodes[1].self.UUID, value)
		time.Sleep(25 * time.Second) // Give anti-entropy and hinted handoff time to try.
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		nodes[0].put("other", "v")
		reading.Release()
		env.awaitReplicasEqual(nodes, []string{"other"})
		env.awaitReaped(nodes, "k")
	})
}

//test:heavy
func TestNewMemberLearnsReapEpochs(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3, fastReaping), numberedKeys("k", 20)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].delete(keys[:10]...)
		env.awaitReaped(nodes, keys[:10]...)
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, env.startJoiner("n4", 4, fastReaping))
		env.await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		nodes[3].delete("k10")
		time.Sleep(reapWait)
		nodes[0].wantRecord("k10", "a membership change is in progress")
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		env.awaitSettled(nodes...)
		env.awaitReplicasEqual(nodes, keys[11:])
		env.awaitReaped(nodes, "k10")
		at := nodes[0].storageKey("k0").Partition
		if got, want := nodes[3].repair.reapEpochs.ForPartition(at), nodes[0].repair.reapEpochs.ForPartition(at); got != want || want == 0 {
			t.Errorf("the new member has reap epoch %d, and another member %d", got, want)
		}
	})
}

func TestCorruptionLeavesOtherPartitionsAvailable(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, _ := env.startWithOneKey()
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		defer nodes[0].repair.grace.Hold().Release() // keeps revalidation from finishing
		nodes[0].repair.recovery.MarkReverted([]uint16{nodes[0].storageKey("k").Partition ^ 1}, false)
		nodes[0].want(http.StatusNoContent, "PUT", "/buckets/b/keys/k?pw=all", "new", "Content-Type", "text/plain")
		nodes[0].want(http.StatusOK, "GET", "/buckets/b/keys/k?pr=all", "")
	})
}

//test:heavy
func TestRevalidationFinishesWhileTransfersArePaused(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		nodes[3].repair.throttle.SetOperatorLimit(true, 0)
		nodes[3].mergeLocally("k", nodes[1].self.UUID, value)
		time.Sleep(reapWait) // A paused delivery now holds the hint.
		nodes[3].repair.recovery.MarkReverted(nil, false)
		env.await("revalidation", func() bool { return nodes[3].repair.reapEpochs.CheckStore() == nil })
		nodes[3].repair.throttle.SetOperatorLimit(false, 0)
		time.Sleep(reapWait)
		env.awaitReaped(nodes, "k")
	})
}

func TestDroppedAndReapedBucketIsRevived(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3, fastReaping), numberedKeys("k", 10)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		saved, _ := nodes[0].backUp("saved", "")
		nodes[1].want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "")
		env.awaitReaped(nodes, keys...)
		nodes[2].restoreFrom(saved, backup.Options{}, "reaped:10")
		nodes[2].restoreFrom(saved, backup.Options{Revive: true}, "revived:10")
		nodes[2].restoreFrom(saved, backup.Options{Revive: true}, "unchanged:10")
		nodes[0].get("k3", "v")
	})
}

// Clients retry their requests when the cluster comes back, so tombstones must survive for a while
// after a start.
//
//test:heavy
func TestNothingIsReapedRightAfterAStart(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		nodes[0].put("k", "v")
		nodes[0].delete("k")
		nodes[0].stop()
		time.Sleep(time.Hour)
		env.restart(nodes, 0)
		time.Sleep(4 * time.Minute)
		nodes[0].wantRecord("k", "it has just started")
		nodes[0].wantReapBlocked("was started less than 5m")
		env.awaitReaped(nodes, "k")
	})
}

// A linearizable key that has never had a value can have such a tombstone.
func TestTombstoneWithoutATimeHasNoAge(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(1)
		env.awaitInSync(nodes)
		env.storeObject(ring.Key{Type: ring.DefaultType, Bucket: "b", Key: "k"}, newObject(1, 0, true), nodes...)
		if got := nodes[0].repair.reaper.Status().Leads; got.Tombstones != 1 || !got.Oldest.IsZero() {
			t.Errorf("got %+v", got)
		}
	})
}
