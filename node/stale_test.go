package node

import (
	"net/http"
	"testing"
	"time"
)

// sleep-ok: every test here runs in a bubble, by withTestEnv.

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
		env.await("the sifting", func() bool { return nodes[0].repair.reapEpochs.Outdated() == nil })
		time.Sleep(time.Minute) // until anti-entropy has finished the recovery
		nodes[1].want(http.StatusNotFound, "GET", "/buckets/b/keys/k?r=all", "")
	})
}
