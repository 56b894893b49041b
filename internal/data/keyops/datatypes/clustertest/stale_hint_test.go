package clustertest

import (
	"fmt"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
)

// The comparison of a busy counter's hint with its owners could spread a value that revalidation is
// about to quarantine. A node with a stale store therefore must not start that read.
func TestStaleStoreComparesNoHintWithItsOwners(t *testing.T) {
	const increments = 301

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := staged.StartInOrder(env, 4, `{}`, nodetest.FastReaping)
		c := &staged.Cluster{Env: env, Nodes: nodes, Owners: nodes[:3]}
		fallback := nodes[3]

		// A store cannot become stale before the cluster has reaped a tombstone.
		nodes[0].Put("deleted", "v")
		nodes[0].Delete("deleted")
		env.AwaitReaped(nodes, "deleted")

		staged.NewCall("POST", staged.CounterKey+"-first", "1").WantSuccess(c.Owners[0])
		c.AwaitMetadata(nodes)
		c.CutApart(c.Owners, nodes[3:])
		for i := range increments {
			fallback.Want(204, "POST", staged.CounterKey+staged.Alone, "1", staged.FirstAttempt(i)...)
		}
		time.Sleep(20 * time.Second) // Broken connections discard the data that the cut has held back.

		hold := fallback.Grace.Hold() // The hold keeps revalidation from finishing.
		fallback.Recovery.MarkReverted([]uint16{fallback.StorageKey("deleted").Partition}, false)
		readsBefore := fallback.Coordinator().Stats().Gets

		c.Net.HealAll()
		env.AwaitUp(nodes...)
		time.Sleep(time.Minute)

		if fallback.Recovery.CheckStore() == nil {
			t.Error("the store is not stale, so the test proves nothing")
		}
		if reads := fallback.Coordinator().Stats().Gets - readsBefore; reads > 0 {
			t.Errorf("the stale node has started %d reads", reads)
		}

		hold.Release()
		c.WantAfterRepair(staged.CounterKey, fmt.Sprint(increments))
	})
}
