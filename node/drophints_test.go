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
		inPlace(t, func(t *testing.T, p *place) {
			nodes := p.owners(p.cluster(5), "b", "k")
			holdRepair(nodes, true)
			k, now := ring.Key{Bucket: "b", Key: "k"}, vclock.TimeOf(time.Now().Add(-time.Second))
			if older {
				p.store(k, written(1, now, false), nodes[:3]...)
			}
			for i := range 2 {
				nodes[3+i].storeHint(nodes[i], k, written(2, now, false))
			}
			drop := func() reply { return nodes[2].want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", "") }
			wantIn(t, drop(), "repeat the drop when hinted handoff has finished")

			time.AfterFunc(5*time.Second, func() { holdRepair(nodes, false) })
			wantIn(t, drop(), `"dropped":1,"kept":0,"done":true`)
			p.awaitWhole(nodes)
			nodes[0].wantList(bothWays[0], nil)
		})
	}
}

func TestDropWithABrokenLink(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes := p.cluster(5)
		p.net.Partition([]string{host(nodes[0])}, []string{host(nodes[1])})
		for _, m := range nodes[:3] {
			for i, key := range keysOf(m.cfg.Name, 40) {
				nodes[i%2].put(key, "v")
			}
			time.Sleep(time.Millisecond) // sleep-ok: inPlace runs it in a bubble
			wantIn(t, m.want(http.StatusOK, "DELETE", "/buckets/b?confirm=b", ""), `"dropped":40,"kept":0,"done":true`)
			nodes[4].wantList(bothWays[0], nil)
		}
	})
}
