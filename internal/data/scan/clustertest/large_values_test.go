package clustertest

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// Two owners have equal replicas, so a page has only the keys of their large values, which are then read one by one. By
// that time, both owners are cut off. The third owner has missed the writes, and meets the bucket's read quorum alone.
func TestListDoesNotSkipLargeValuesWhoseOwnersAreCutOff(t *testing.T) {
	longtest.Heavy(t)
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(5, func(c *node.Config) { c.Partitions = 1 }), "b", "k")
		nodes[0].SetProps(http.StatusNoContent, "b", `{"r":1}`)
		env.AwaitInSync(nodes)
		nodetest.PauseRepair(nodes, true)
		env.CutApart(nodes[2:3], []*nodetest.Node{nodes[0], nodes[1], nodes[3], nodes[4]})

		keys := nodetest.NumberedKeys("k", 60)
		write := vclock.Write{Time: vclock.TimeOf(time.Now()), ContentType: "text/plain", Value: bytes.Repeat([]byte("v"), 70<<10)}
		for _, key := range keys {
			env.StoreObject(ring.Key{Bucket: "b", Key: key}, vclock.Record{}.Put(write, vclock.NewActors(1)).Object, nodes[:2]...)
		}

		resp, err := env.HTTP.Get("http://" + nodes[3].Self().HTTP + "/buckets/b/keys?keys=stream&values=true")
		nodetest.Must(t, err)
		defer resp.Body.Close()

		// The node waits for this client meanwhile.
		env.Net.HealAll()
		env.AwaitUp(nodes...)
		env.CutApart(nodes[:2], nodes[2:])

		text, err := io.ReadAll(resp.Body)
		if err == nil || !strings.Contains(string(text), `"error"`) {
			t.Errorf("the list has ended with %d of %d values and the error %v", strings.Count(string(text), `"key":`), len(keys), err)
		}
	})
}
