package node

import (
	"net/http"
	"testing"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// Two fallbacks have acknowledged a write that no read of the owners can see yet. A drop must not
// report success while that key is still listed, whether or not the owners have an older value.
//
//test:heavy
func TestDropWaitsForWritesThatExistOnlyAsHints(t *testing.T) {
	for _, older := range []bool{false, true} {
		withTestEnv(t, func(t *testing.T, env *testEnv) {
			nodes := env.inPreferenceOrder(env.startCluster(5), "b", "k")
			pauseRepair(nodes, true)
			k, now := ring.Key{Bucket: "b", Key: "k"}, vclock.TimeOf(time.Now().Add(-time.Second))
			if older {
				env.storeObject(k, newObject(1, now, false), nodes[:3]...)
			}
			for i := range 2 {
				nodes[3+i].storeHint(nodes[i], k, newObject(2, now, false))
			}
			drop := func() response { return nodes[2].want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "") }
			wantContains(t, drop(), "repeat the drop when hinted handoff has finished")

			time.AfterFunc(5*time.Second, func() { pauseRepair(nodes, false) })
			wantContains(t, drop(), `"dropped":1,"kept":0,"done":true`)
			env.awaitInSync(nodes)
			nodes[0].wantList(keyQueries[0], nil)
		})
	}
}

func TestDropWithABrokenLink(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(5)
		env.net.Partition([]string{hostOfNode(nodes[0])}, []string{hostOfNode(nodes[1])})
		for _, m := range nodes[:3] {
			for i, key := range numberedKeys(m.cfg.Name, 40) {
				nodes[i%2].put(key, "v")
			}
			time.Sleep(time.Millisecond) // sleep-ok: withTestEnv runs it in a bubble
			wantContains(t, m.want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":40,"kept":0,"done":true`)
			nodes[4].wantList(keyQueries[0], nil)
		}
	})
}
