package clustertest

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// The old state expires and the new one does not, so a current store would join them under a new dot.
func TestStaleStoreDoesNotJoinAReapedCounterWithANewOne(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2, nodetest.FastReaping)
		reaped := counterState(t, 1, &crdt.Update{Operation: crdt.Increment(5), Expiry: time.Now().Add(time.Hour).UnixMilli()})
		for _, m := range nodes {
			m.MergeLocally("k", "", reaped)
		}

		time.Sleep(time.Second)
		nodes[0].Delete("k")
		env.AwaitReaped(nodes, "k")

		time.Sleep(time.Second)
		current := counterState(t, 2, &crdt.Update{Operation: crdt.Increment(1)})

		request := nodes[0].Grace.Hold() // The revalidation waits for this request.
		revertTo(nodes[0], reaped)
		for _, m := range nodes {
			m.MergeLocally("k", "", current)
		}
		request.Release()

		env.Await("revalidation", func() bool { return nodes[0].ReapEpochs.CheckStore() == nil })
		env.AwaitInSync(nodes)
		if total := nodes[0].Want(http.StatusOK, "GET", "/buckets/b/counters/k", "").Body; total != "1" {
			t.Errorf("the counter has %q", total)
		}
	})
}

// counterState returns a new counter that the actor with the given run has updated just now.
func counterState(t *testing.T, run uint64, update *crdt.Update) vclock.Object {
	replica := crdt.Replica{Actors: vclock.NewActors(run), Time: vclock.TimeOf(time.Now()), Now: time.Now(), MaxBytes: 1 << 20}
	record, _, err := crdt.Apply(vclock.Record{}, update, replica)
	nodetest.Must(t, err)
	return record.Object
}
