package node

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/ring"
	"cartwheel/storage"
	"cartwheel/vclock"
)

// During a membership change, a read with read_repair=before starts a second request while a call
// of the first one may still be in flight. Both must release their holds on the grace period.
func TestReadWithWriteBackReleasesGracePeriod(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, keys := env.startCluster(3), numberedKeys("k", 20)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, env.startJoiner("n4", 4))
		env.await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		env.net.Pause("10.0.0.2")
		env.net.Pause("10.0.0.3")
		var work sync.WaitGroup
		for _, key := range keys {
			work.Go(func() { _, _ = nodes[0].request("GET", "/buckets/b/keys/"+key+"?read_repair=before", "") })
		}
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		work.Go(func() {
			if nodes[0].repair.grace.Wait(ctx) != nil {
				t.Error("a hold on the grace period has leaked, which would block reaping forever")
			}
		})
		for _, host := range []string{"10.0.0.2", "10.0.0.3"} {
			time.Sleep(20 * time.Millisecond)
			env.net.Resume(host)
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		work.Wait()
	})
}

// revertTo makes the store expose an older object of key k, as a corrupt block can.
func (m *testNode) revertTo(older vclock.Object) {
	defer m.repair.grace.Hold().Release()
	k, done := m.storageKey("k"), make(chan error, 1)
	m.repair.recovery.MarkReverted([]uint16{k.Partition}, false)
	m.store.Drop(storage.Drop{Key: k, Digest: m.localObject("k").Digest(), Done: func(_ bool, err error) { done <- err }})
	must(m.env.t, <-done)
	m.mergeLocally("k", "", older)
	m.repair.recovery.MarkCorrupt(k.Partition, "(a block)")
}

// Revalidation keeps the old value, because the other owners still have its tombstone when they are
// queried. They must then not reap that tombstone.
//
//test:heavy
func TestTombstoneUsedForRevalidationIsNotReaped(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		// The owners verify the tombstone, and the round waits for this request. Only then are the
		// throttles saturated, so that they delay the deletion.
		request := nodes[0].repair.grace.Hold()
		nodes[0].delete("k")
		time.Sleep(reapWait)
		var work sync.WaitGroup
		for _, m := range nodes {
			for range int(m.repair.throttle.Rate()) * 6 / 32 {
				work.Go(func() { _ = m.repair.throttle.Wait(t.Context(), 32) })
			}
		}
		synctest.Wait()
		request.Release()
		env.await("the reap epoch to advance", func() bool { return nodes[0].repair.reapEpochs.Latest() > 0 })
		time.Sleep(200 * time.Millisecond)
		nodes[0].wantRecord("k", "its throttle is busy")
		nodes[1].revertTo(value)
		work.Wait()
		time.Sleep(reapWait)
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
		env.awaitReaped(nodes, "k")
	})
}

func TestRevalidationUsesPeerWithCorruptionInOtherPartition(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2, fastReaping)
		nodes[0].put("k", "old")
		value := nodes[0].localObject("k")
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		request := nodes[1].repair.grace.Hold()
		nodes[1].repair.recovery.MarkReverted([]uint16{nodes[1].storageKey("k").Partition ^ 1}, false)
		nodes[0].revertTo(value)
		env.await("revalidation", func() bool { return nodes[0].repair.reapEpochs.CheckStore() == nil })
		request.Release()
		env.awaitInSync(nodes)
		time.Sleep(time.Second)
		nodes[0].want(http.StatusNotFound, "GET", "/buckets/b/keys/k", "")
	})
}

// Corruption exposes an old hint for a partition that the node now owns. The hint must not be
// merged into the local replica, which is served without being revalidated.
//
//test:heavy
func TestResurrectedHintIsNotMergedLocally(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes, value := env.startWithOneKey()
		nodes[0].delete("k")
		env.awaitReaped(nodes, "k")
		hold := nodes[0].repair.grace.Hold() // lets the delivery run before revalidation
		nodes[0].repair.recovery.MarkReverted(nil, false)
		nodes[0].mergeLocally("k", nodes[3].self.UUID, value)
		time.Sleep(reapWait)
		hold.Release()
		env.await("revalidation", func() bool { return nodes[0].repair.reapEpochs.CheckStore() == nil })
		time.Sleep(time.Minute) // until anti-entropy has finished the recovery
		nodes[1].want(http.StatusNotFound, "GET", "/buckets/b/keys/k?r=all", "")
	})
}
