package node

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A node whose disk takes nothing lacks more and more, and leaves its peers in peace. What it has they still get.
//
//test:heavy
func TestFencedNodeLeavesItsPeersInPeace(t *testing.T) {
	inPlace(t, func(t *testing.T, p *place) {
		var full atomic.Bool
		nodes := p.cluster(3, func(cfg *Config) {
			if cfg.Name == "n3" {
				cfg.Storage.Commit = func(store func() error) error {
					if full.Load() {
						return errors.New("no space left on device")
					}
					return store()
				}
			}
		})
		full.Store(true)
		keys := keysOf("k", 50)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		p.await("it to be fenced", func() bool { return nodes[2].Ready() != nil })
		time.Sleep(time.Minute) // sleep-ok: inPlace runs it in a bubble
		began, logged := nodes[2].repair.antiEntropy.Stats(), strings.Count(p.logs.String(), "\n")
		time.Sleep(10 * time.Minute)
		if now := nodes[2].repair.antiEntropy.Stats(); now.Exchanges+now.Failed > began.Exchanges+began.Failed {
			t.Errorf("exchanges of the fenced node: %+v, ten minutes later %+v", began, now)
		}
		if n := strings.Count(p.logs.String(), "\n") - logged; n > 20 {
			t.Errorf("%d lines in ten minutes", n)
		}
		if n := p.lacking(nodes[2], keys); n == 0 {
			t.Error("it lacks nothing: the test proves nothing")
		}
		nodes[2].want(http.StatusOK, "GET", "/buckets/b/keys/k1", "")
	})
}
