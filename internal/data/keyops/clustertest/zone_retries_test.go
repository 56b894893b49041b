package clustertest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"cartwheel/internal/testkit/longtest"
	"cartwheel/internal/testkit/nodetest"
	"cartwheel/vclock"
)

// The retry of a replaced write stores nothing. Here its precheck reaches four of the six owners, but only one in the west.
func TestRetryOfReplacedWriteNeedsItsZones(t *testing.T) {
	longtest.LeaveToCheck(t, "it is among the slowest tests of its package")
	longtest.Heavy(t)
	for _, c := range []struct{ method, body, levels string }{
		{"PUT", "new", "w=each_quorum"},
		{"DELETE", "", "w=each_quorum"},
		{"PUT", "new", "w=local_quorum&r=quorum"},
	} {
		t.Run(c.method+" "+c.levels, func(t *testing.T) {
			nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
				const key = "/buckets/b/keys/k?consistency=quorum"
				east, west := startZones(env, 3)
				m := west[0]
				m.Put("k?w=all", "old")
				context := m.Want(200, "GET", key, "").Header.Get("X-Riak-Vclock")
				id, attempts := fmt.Sprintf("%x", vclock.TimedRequestID(time.Now(), vclock.RequestID{})), 0
				send := func(status int) {
					attempts++
					m.WriteIdempotent(status, c.method, key+"&"+c.levels, c.body, id, "X-Riak-Vclock", context, "X-Cartwheel-Attempt", fmt.Sprint(attempts))
				}
				forEachLink(slices.Concat(east, west[:1]), west[1:], env.Net.Cut)
				send(503)
				current, err := m.Request("GET", key, "")
				nodetest.Must(t, err)
				m.Want(204, "PUT", key, "newer", "Content-Type", "text/plain", "X-Riak-Vclock", current.Header.Get("X-Riak-Vclock"))
				west[1].Get("k?consistency=quorum&r=local_quorum", "old")
				send(503)

				env.Net.HealAll()
				env.AwaitInSync(slices.Concat(east, west))
				send(204)
				west[1].Get("k?consistency=quorum&r=local_quorum", "newer")
			})
		})
	}
}
