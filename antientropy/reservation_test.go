package antientropy

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/cluster"
)

// A session can last for hours, and other members must be able to repair the partitions that it no
// longer needs. This session copies one partition, hangs in the second, and has dismissed a third.
func TestReservationEndsWithThePull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 4)
		full, lacking := c.nodes[0], c.nodes[1]
		for i := range 100 {
			if name := nameOf("b", i); c.ring.Partition(name) < 3 {
				full.store.put(name, "v")
			}
		}
		c.buildTrees()

		m := lacking.manager()
		m.cfg.Parallel = 1
		pages := 0
		m.cfg.Call = func(ctx context.Context, member string, kind cluster.Kind, payload []byte) ([]byte, error) {
			if kind == cluster.KindKeys {
				time.Sleep(time.Duration(pages) * time.Hour)
				pages++
			}
			return lacking.call(ctx, member, kind, payload)
		}

		done := make(chan error)
		go func() { done <- m.Exchange(t.Context(), full.uuid) }()
		synctest.Wait() // The session pauses after its first comparison.

		for _, name := range full.store.sortedNames(2) {
			full.copyKeyTo(lacking, name)
		}
		time.Sleep(time.Minute)

		for partition := range uint16(3) {
			isComplete := m.trees.localPartition(partition).keyCount() > 0
			want := outcomeClaimed
			if isComplete {
				want = outcomeOK
			}

			push := encodeKeys(c.ring.Version(), keysRequest{id: treeID{partition, 3}, leaves: allLeaves()})
			lacking.wantOutcome("a push during the session", full, cluster.KindKeys, push, want)
		}

		<-done
		for partition := range uint16(3) {
			if planned := m.trees.localPartition(partition).plannedPulls.Load(); planned != 0 {
				t.Errorf("partition %d has %d planned pulls after the session", partition, planned)
			}
		}
	})
}
