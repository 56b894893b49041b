package clustertest

import (
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func putNumbered(m *nodetest.Node, prefix string, count int) {
	for _, k := range nodetest.NumberedKeys(prefix, count) {
		m.Put(k, "v")
	}
}

// wantCatchUpWithoutScans writes through the first node until all nodes are in sync, and checks that anti-entropy has
// repaired keys without scanning for them.
func wantCatchUpWithoutScans(env *nodetest.Env, nodes []*nodetest.Node) {
	env.T.Helper()
	for range 20 {
		nodes[0].Put("old9", "again")
		time.Sleep(200 * time.Millisecond) // The writes continue during the pauses of the sessions.
	}
	env.AwaitUp(nodes...)
	env.AwaitInSync(nodes)
	all := nodetest.MergedObjects(nodes...)
	var repaired uint64
	for _, m := range nodes {
		local := nodetest.MergedObjects(m)
		for name, o := range all {
			if !local[name].Equal(o) {
				env.T.Errorf("%s lacks a write of %q", m.Config.Name, name)
			}
		}
		stats := m.AntiEntropy.Stats()
		if repaired += stats.RepairedHere + stats.RepairedThere; stats.Scanned > 0 {
			env.T.Errorf("%s scanned %d records", m.Config.Name, stats.Scanned)
		}
	}
	if repaired == 0 {
		env.T.Error("anti-entropy had nothing to repair")
	}
}

func TestCatchUpOnEveryKindOfWrite(t *testing.T) {
	longtest.Heavy(t)
	for _, absence := range []string{"stopped", "frozen", "cut off"} {
		t.Run(absence, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.TwoPartitions)
				env.AwaitSettled(nodes...)
				m, away := nodes[0], nodes[2]
				m.SetType(http.StatusNoContent, "locks", `{"consistent":true}`)
				m.SetType(http.StatusNoContent, "sets", `{"datatype":"set"}`)
				putNumbered(m, "old", 20)
				env.AwaitInSync(nodes)
				comeBack := env.Net.HealAll
				switch absence {
				case "stopped":
					away.Stop()
					comeBack = func() { env.Restart(nodes, 2) }
				case "frozen":
					env.Net.Pause(away.Host())
					comeBack = func() { env.Net.Resume(away.Host()) }
				default:
					env.CutApart(nodes[:2], nodes[2:])
				}
				env.AwaitDown(nodes[:2], away)
				m.Put("new", "v")
				m.Delete("old1")
				m.Want(http.StatusOK, "POST", "/buckets/b/batch", `{"op":"put","key":"batched","value":"v"}`, "Content-Type", "application/x-ndjson")
				m.Want(http.StatusNoContent, "POST", "/types/sets/buckets/b/datatypes/k", `{"add":"a"}`, "Content-Type", "application/json")
				m.Want(http.StatusNoContent, "PUT", "/types/locks/buckets/b/keys/k", "v", "Content-Type", "text/plain")
				time.Sleep(10 * time.Second) // Queued requests must expire before the node comes back.
				comeBack()
				wantCatchUpWithoutScans(env, nodes)
			})
		})
	}
}

// The nodes of the second zone stop one after another, so they also differ from each other when they come back.
func TestZoneCatchesUp(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartDataCentres([]string{"east", "west"})
		putNumbered(nodes[0], "old", 20)
		env.AwaitReplicasEqual(nodes, nodetest.NumberedKeys("old", 20))
		for i := 5; i >= 3; i-- {
			nodes[i].Stop()
			env.AwaitDown(nodes[:i], nodes[i])
			putNumbered(nodes[0], "after-"+nodes[i].Config.Name, 5)
		}
		for i := 3; i < 6; i++ {
			env.Restart(nodes, i)
		}
		wantCatchUpWithoutScans(env, nodes)
	})
}

func TestCatchUpFromNodesThatHaveRestarted(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3, nodetest.TwoPartitions)
		putNumbered(nodes[0], "old", 20)
		env.AwaitReplicasEqual(nodes, nodetest.NumberedKeys("old", 20))
		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		putNumbered(nodes[0], "new", 5)
		nodes[0].Stop()
		nodes[1].Stop()
		for i := range nodes {
			env.Restart(nodes, i)
		}
		env.AwaitUp(nodes...)
		wantCatchUpWithoutScans(env, nodes)
	})
}

// The store needs its reserve in order to open, which happens before the saved history is deleted.
func TestSavedHistoryStaysOutOfTheFreeSpaceReserve(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const reserve = 1 << 40
		var used atomic.Int64
		nodes := env.StartCluster(3, nodetest.TwoPartitions, func(c *node.Config) {
			c.Storage.MinFreeBytes = reserve
			c.Storage.FreeBytes = func() int64 { return 2*reserve - used.Load() }
		})
		nodes[2].Stop()
		env.AwaitDown(nodes[:2], nodes[2])
		putNumbered(nodes[0], "new", 5)
		for i, wantsFile := range []bool{true, false} {
			nodes[i].Stop()
			if _, err := os.Stat(filepath.Join(nodes[i].Config.DataDir, "history")); (err == nil) != wantsFile {
				t.Errorf("with %d bytes above the reserve, looking for the history gives %v", reserve-used.Load(), err)
			}
			used.Store(reserve - 10)
		}
	})
}
