package clustertest

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/internal/testkit/staged"
	"cartwheel/node"
	"cartwheel/vclock"
)

// onlyStubs makes every value leave the cache at once.
func onlyStubs(c *node.Config) { c.Storage.CacheBytes, c.Storage.StubBytes = 1, 1<<20 }

func TestOverwriteCausesNoLookup(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.InPreferenceOrder(env.StartCluster(4, onlyStubs), "b", "k") // The last node is no owner.
		nodes[0].Want(204, "PUT", staged.V1Key+"?w=3", "first")
		count := func() (lookups, writes int64) {
			for _, m := range nodes {
				lookups, writes = lookups+m.Store.Stats().Lookups, writes+m.Store.Stats().StubWrites
			}
			return lookups, writes
		}
		env.AwaitInSync(nodes)
		value := ""
		for i := range 60 {
			timedID := fmt.Sprintf("%x", vclock.TimedRequestID(time.Now(), vclock.RequestID{15: byte(i)}))
			headers := [][]string{nil, {"Idempotency-Key", timedID, "X-Cartwheel-Attempt", "1"}, staged.FirstAttempt(i)}[i%3]
			value = fmt.Sprint(i, strings.Repeat("v", 1000))
			lookups, writes := count()
			// With w=3, no replica is still behind when the next write reads the key.
			nodes[i%4].Want(204, "PUT", staged.V1Key+"?w=3", value, headers...)
			if l, w := count(); l != lookups || w != writes+3 {
				t.Errorf("write %d with %q: %d lookups and %d writes with a stub, want 0 and 3", i, headers, l-lookups, w-writes)
			}
		}
		wantV1Values(t, nodes[3], value)
	})
}

// The read before a retry finds stubs, but the client gets values.
func TestRetriesWithStubs(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(4, onlyStubs)
		for _, value := range []string{"first", "second"} {
			nodes[0].Want(204, "PUT", staged.V1Key+"?w=3", value, "Idempotency-Key", value)
			for _, m := range nodes {
				if got := m.Want(200, "PUT", staged.V1Key+"?w=3&returnbody=true", "first", "Idempotency-Key", "first").Body; got != value {
					t.Errorf("the retry returns %q, want %q", got, value)
				}
				m.Want(422, "PUT", staged.V1Key+"?w=3", "different", "Idempotency-Key", "first")
			}
			wantV1Values(t, nodes[0], value)
		}
	})
}
