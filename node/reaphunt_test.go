package node

// sleep-ok: every test with a node runs in the bubble of inPlace.

import (
	"context"
	"net/http"
	"sync"
	"testing"
	"time"

	"cartwheel/ring"
)

// While owners change, such a read begins a second request. A call of the first one may still be under way.
func TestConfirmedReadLeavesNoHold(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		nodes, keys := p.cluster(3), keysOf("k", 20)
		for _, key := range keys {
			nodes[0].put(key, "v")
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/pause", "")
		nodes = append(nodes, p.join("n4", 4))
		p.await("the change", func() bool { return nodes[0].View().Ring.Stage() == ring.StageCopying })
		p.net.Pause("10.0.0.2")
		p.net.Pause("10.0.0.3")
		var work sync.WaitGroup
		for _, key := range keys {
			work.Go(func() { _, _ = nodes[0].ask("GET", "/buckets/b/keys/"+key+"?read_repair=before", "") })
		}
		time.Sleep(200 * time.Millisecond)
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
		defer cancel()
		work.Go(func() {
			if nodes[0].repair.grace.Wait(ctx) != nil {
				t.Error("a hold is left, and no round will ever succeed")
			}
		})
		for _, host := range []string{"10.0.0.2", "10.0.0.3"} {
			time.Sleep(20 * time.Millisecond)
			p.net.Resume(host)
		}
		nodes[0].want(http.StatusNoContent, "POST", "/cluster/change/resume", "")
		work.Wait()
	})
}
