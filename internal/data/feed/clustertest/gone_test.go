package clustertest

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"cartwheel/internal/data/feed"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
)

// The law: a feed delivers every write that the cluster keeps, or it ends with a GoneError.

// currentCursor returns a cursor for the ends of the logs of bucket b.
func currentCursor(m *nodetest.Node) string {
	c := newFeedClient(m, "now")
	defer c.close()
	c.follow(time.Second)
	return c.cursor
}

func wantGone(m *nodetest.Node, cursor string) {
	m.Env.T.Helper()
	w, err := watch(m, cursor)
	if err == nil {
		w.Close()
	}
	if _, isGone := errors.AsType[*feed.GoneError](err); !isGone {
		m.Env.T.Errorf("the cursor got the error %v, want a GoneError", err)
	}
}

func loseLog(m *nodetest.Node) {
	m.Store.ResetDerived()
	nodetest.Must(m.Env.T, m.Store.SyncDerived())
}

func ownersOf(nodes []*nodetest.Node, key string) []*nodetest.Node {
	return slices.DeleteFunc(slices.Clone(nodes), func(m *nodetest.Node) bool {
		v, k := m.View(), m.StorageKey(key)
		return !v.Ring.Owns(v.Self, k.Partition, v.N(k.Name))
	})
}

// Only the owner that stays has the write, and its log is lost. The two owners that leave never get the write.
func TestFeedSpansAChangeThatReplacesTwoOwners(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		var freeBytes atomic.Int64
		freeBytes.Store(ampleBytes)
		defer freeBytes.Store(ampleBytes) // An unpatched Badger needs space to close cleanly.
		nodes := env.StartCluster(5, func(c *node.Config) {
			c.Partitions = 256
			if c.Name == "n1" || c.Name == "n2" {
				c.Storage.FreeBytes = freeBytes.Load
			}
		})
		env.AwaitInSync(nodes)
		staying := nodes[2]
		staying.SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		cursor := currentCursor(staying)

		nodetest.PauseRepair(nodes, true)
		want := map[string]string{}
		for _, key := range nodetest.NumberedKeys("k", 200) {
			if slices.Equal(ownersOf(nodes, key), nodes[:3]) {
				staying.MergeLocally(key, "", nodetest.NewObject(1, 1, false))
				want[key] = "v"
			}
		}
		if len(want) == 0 {
			t.Fatal("no key belongs to the first three nodes")
		}
		loseLog(staying)

		change := ring.Change{Leave: []string{nodes[0].Self().UUID, nodes[1].Self().UUID}}
		nodetest.Must(t, staying.Reconfigurer.Load().Change(context.Background(), change))
		env.Await("the copying stage", func() bool { return areAllCopying(nodes) })
		freeBytes.Store(nodes[0].Store.Stats().FloorBytes - 4096) // The two nodes stop when they have left, and need space to close.
		env.Await("two full disks", func() bool { return nodes[0].IsReadOnly() && nodes[1].IsReadOnly() })

		c := newFeedClient(staying, cursor)
		defer c.close()
		nodetest.PauseRepair(nodes, false)
		c.follow(2 * time.Minute)
		if staying.View().Ring.Stage() != ring.StageNone {
			t.Fatal("the change has not finished")
		}
		c.wantValues(want)
	})
}

// A key is created, deleted and reaped while it has one owner, so only that owner's log knows of it.
func TestCursorEndsIfOneLostLogHidesATimeWithOneReplica(t *testing.T) {
	setNVal := func(nodes []*nodetest.Node, n int) {
		nodes[0].SetProps(http.StatusNoContent, "b", map[int]string{1: `{"n_val":1}`, 3: `{"n_val":3}`}[n])
	}
	setClusterN := func(nodes []*nodetest.Node, n int) {
		env := nodes[0].Env
		change := ring.Change{Replication: ring.Replication{N: n}}
		nodetest.Must(env.T, nodes[0].Reconfigurer.Load().Change(context.Background(), change))
		env.Await("the new N", func() bool { return nodes[0].View().Ring.Settled() && nodes[0].View().Ring.N() == n })
		env.AwaitSettled(nodes...)
	}

	for name, setReplicas := range map[string]func([]*nodetest.Node, int){"n_val": setNVal, "N": setClusterN} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3, nodetest.FastReaping)
				env.AwaitInSync(nodes)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
				cursor := currentCursor(nodes[0])

				setReplicas(nodes, 1)
				nodes[0].Put("k", "v")
				owner := slices.IndexFunc(nodes, func(m *nodetest.Node) bool { return !m.LocalObject("k").Missing() })
				nodes[0].Delete("k")
				env.AwaitReaped(nodes, "k")
				setReplicas(nodes, 3)
				time.Sleep(5 * time.Second)

				loseLog(nodes[owner])
				wantGone(nodes[0], cursor)
			})
		})
	}
}

// No member can detect this rollback, and the cursor's ring will never exist again.
func TestCursorEndsAfterTheWholeClusterIsRolledBack(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		env.AwaitInSync(nodes)
		nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
		var rollBacks []func(string)
		for i := range nodes {
			rollBacks = append(rollBacks, env.Snapshot(nodes, i))
		}

		nodes[0].Put("lost", "v")
		afterWrite := currentCursor(nodes[0])
		joiner := env.StartJoiner("n4", 4)
		env.AwaitSettled(append(slices.Clone(nodes), joiner)...)
		afterJoin := currentCursor(nodes[0])

		joiner.Stop()
		for i, m := range nodes {
			m.Stop()
			rollBacks[i](".")
		}
		for i := range nodes {
			env.Restart(nodes, i)
		}
		env.AwaitSettled(nodes...)

		wantGone(nodes[0], afterWrite)
		wantGone(nodes[0], afterJoin)
	})
}

// Two owners have acknowledged a write. One loses it in a rollback that it detects only when the other returns.
func TestFeedSpansARollbackThatIsDetectedLate(t *testing.T) {
	for name, isOtherLogLost := range map[string]bool{"the other log remains": false, "the other log is lost": true} {
		t.Run(name, func(t *testing.T) {
			longtest.Heavy(t)
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				nodes := env.StartCluster(3)
				env.AwaitInSync(nodes)
				nodes[0].SetProps(http.StatusNoContent, "b", `{"changes":"1h"}`)
				rollBack := env.Snapshot(nodes, 0)
				cursor := currentCursor(nodes[0])

				nodes[2].Stop()
				nodes[0].Put("k", "v")
				time.Sleep(10 * time.Second) // The second node learns of the first node's commit.
				if isOtherLogLost {
					loseLog(nodes[1])
				}
				nodes[0].Stop()
				nodes[1].Stop()

				rollBack(".")
				env.Restart(nodes, 0)
				env.Restart(nodes, 2)
				env.AwaitUp(nodes[0], nodes[2])
				c := newFeedClient(nodes[0], cursor)
				defer c.close()
				c.wantValues(map[string]string{})
				c.close()

				env.Restart(nodes, 1)
				env.AwaitSettled(nodes...)
				if isOtherLogLost {
					wantGone(nodes[0], c.cursor)
					return
				}
				c.moveTo(nodes[0])
				c.wantValues(map[string]string{"k": "v"})
			})
		})
	}
}
