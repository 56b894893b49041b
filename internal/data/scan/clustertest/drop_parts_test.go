package clustertest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/model/crdt"
	"cartwheel/internal/repair/throttle"
	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// A drop of this size has three parts. With two partitions, one part is empty. Both other parts have
// keys that must wait for hinted handoff.
func TestDropOfSeveralPartsMissesNoKey(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const bucket = "/v1/types/counters/buckets/b"
		const batches, batchKeys, hintedKeys = 4, 800, 8

		nodes := env.StartCluster(5, nodetest.TwoPartitions, func(c *node.Config) { c.Pace = throttle.Config{Floor: 20000} })
		for batch := range batches {
			var lines strings.Builder
			for i := range batchKeys {
				fmt.Fprintf(&lines, `{"op":"update","key":"%d-%d","update":1}`+"\n", batch, i)
			}
			nodes[0].Want(http.StatusOK, "POST", bucket+"/batch", lines.String(), nodetest.AsBatch...)
		}
		env.AwaitMetadata(nodes)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)

		for i := range hintedKeys {
			storeHintedCounter(t, nodes, ring.Key{Type: "counters", Bucket: "b", Key: fmt.Sprint("1-hinted-", i)})
		}

		time.AfterFunc(10*time.Second, func() { nodetest.PauseRepair(nodes, false) })
		progress := nodes[2].Want(http.StatusOK, "DELETE", bucket+"?confirm=b", "")
		nodetest.WantContains(t, progress, fmt.Sprintf(`"total":%d,"dropped":%[1]d,"kept":0,"done":true`, batches*batchKeys+hintedKeys))

		env.AwaitInSync(nodes)
		nodetest.WantContains(t, nodes[0].Want(http.StatusOK, "GET", bucket+"/keys", ""), `"keys":[]`)
	})
}

// storeHintedCounter stores an increment only as hints on the two fallback nodes of five.
func storeHintedCounter(t *testing.T, nodes []*nodetest.Node, key ring.Key) {
	replica := crdt.Replica{Actors: vclock.NewActors(2), Time: vclock.TimeOf(time.Now().Add(-time.Second)), MaxBytes: 1 << 20}
	record, _, err := crdt.Apply(vclock.Record{}, &crdt.Update{Operation: crdt.Increment(5)}, replica)
	if err != nil {
		t.Fatal(err)
	}

	order := nodetest.PreferenceIndices(nodes, key)
	for i := range 2 {
		nodes[order[3+i]].StoreHint(nodes[order[i]], key, record.Object)
	}
}
