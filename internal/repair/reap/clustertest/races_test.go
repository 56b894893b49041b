package clustertest

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// During a membership change, a read with read_repair=before starts a second request while a call
// of the first one may still be in flight. Both must release their holds on the grace period.
func TestReadWithWriteBackReleasesGracePeriod(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		keys := nodetest.NumberedKeys("k", 20)
		for _, key := range keys {
			nodes[0].Put(key, "v")
		}
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, env.StartJoiner("n4", 4))
		env.Await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		env.Net.Pause("10.0.0.2")
		env.Net.Pause("10.0.0.3")
		var work sync.WaitGroup
		for _, key := range keys {
			work.Go(func() { _, _ = nodes[0].Request("GET", "/buckets/b/keys/"+key+"?read_repair=before", "") })
		}
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		work.Go(func() {
			if nodes[0].Grace.Wait(ctx) != nil {
				t.Error("a hold on the grace period has leaked, which would block reaping forever")
			}
		})
		for _, host := range []string{"10.0.0.2", "10.0.0.3"} {
			time.Sleep(20 * time.Millisecond)
			env.Net.Resume(host)
		}
		nodes[0].Want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		work.Wait()
	})
}

// revertTo makes the store expose an older object of key k, as a corrupt block can.
func revertTo(m *nodetest.Node, older vclock.Object) {
	defer m.Grace.Hold().Release()
	k, done := m.StorageKey("k"), make(chan error, 1)
	m.Recovery.MarkReverted([]uint16{k.Partition}, false)
	m.Store.Drop(storage.Drop{Key: k, Digest: m.LocalObject("k").Digest(), Done: func(_ bool, err error) { done <- err }})
	nodetest.Must(m.Env.T, <-done)
	m.MergeLocally("k", "", older)
	m.Recovery.MarkCorrupt(k.Partition, "(a block)")
}

// Revalidation keeps the old value, because the other owners still have its tombstone when they are
// queried. They must then not reap that tombstone.
func TestTombstoneUsedForRevalidationIsNotReaped(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		// The owners verify the tombstone, and the round waits for this request. Only then are the
		// throttles saturated, so that they delay the deletion.
		request := nodes[0].Grace.Hold()
		nodes[0].Delete("k")
		time.Sleep(nodetest.ReapWait)
		var work sync.WaitGroup
		for _, m := range nodes {
			for range int(m.Throttle.Rate()) * 6 / 32 {
				work.Go(func() { _ = m.Throttle.Wait(t.Context(), 32) })
			}
		}
		synctest.Wait()
		request.Release()
		env.Await("the reap epoch to advance", func() bool { return nodes[0].ReapEpochs.Latest() > 0 })
		time.Sleep(200 * time.Millisecond)
		nodes[0].WantRecord("k", "its throttle is busy")
		revertTo(nodes[1], value)
		work.Wait()
		time.Sleep(nodetest.ReapWait)
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		env.AwaitReaped(nodes, "k")
	})
}

func TestRevalidationUsesPeerWithCorruptionInOtherPartition(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.FastReaping)
		nodes[0].Put("k", "old")
		value := nodes[0].LocalObject("k")
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		request := nodes[1].Grace.Hold()
		nodes[1].Recovery.MarkReverted([]uint16{nodes[1].StorageKey("k").Partition ^ 1}, false)
		revertTo(nodes[0], value)
		env.Await("revalidation", func() bool { return nodes[0].ReapEpochs.CheckStore() == nil })
		request.Release()
		env.AwaitInSync(nodes)
		time.Sleep(time.Second)
		nodes[0].Want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
	})
}

// Corruption exposes an old hint for a partition that the node now owns. The hint must not be
// merged into the local replica, which is served without being revalidated.
func TestResurrectedHintIsNotMergedLocally(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes, value := env.StartWithOneKey()
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")
		hold := nodes[0].Grace.Hold() // lets the delivery run before revalidation
		nodes[0].Recovery.MarkReverted(nil, false)
		nodes[0].MergeLocally("k", nodes[3].Self().UUID, value)
		time.Sleep(nodetest.ReapWait)
		hold.Release()
		env.Await("revalidation", func() bool { return nodes[0].ReapEpochs.CheckStore() == nil })
		env.AwaitInSync(nodes)
		nodes[1].Want(http.StatusNotFound, "GET", "/buckets/b/keys/k?r=all", "")
	})
}
