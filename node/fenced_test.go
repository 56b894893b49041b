package node

import (
	"errors"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// A read-only node falls further and further behind, but must not keep starting anti-entropy
// sessions or flood the log. It still serves reads.
//
//test:heavy
func TestReadOnlyNodeStartsNoAntiEntropySessions(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		var full atomic.Bool
		nodes := env.startCluster(3, func(cfg *Config) {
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
		keys := numberedKeys("k", 50)
		for _, k := range keys {
			nodes[0].put(k, "v")
		}
		env.await("it to be fenced", func() bool { return nodes[2].Ready() != nil })
		time.Sleep(time.Minute) // sleep-ok: withTestEnv runs it in a bubble
		before, logged := nodes[2].repair.antiEntropy.Stats(), strings.Count(env.logs.String(), "\n")
		time.Sleep(10 * time.Minute)
		if now := nodes[2].repair.antiEntropy.Stats(); now.Exchanges+now.Failed > before.Exchanges+before.Failed {
			t.Errorf("exchanges of the fenced node: %+v, ten minutes later %+v", before, now)
		}
		if n := strings.Count(env.logs.String(), "\n") - logged; n > 20 {
			t.Errorf("%d lines in ten minutes", n)
		}
		if n := env.countMissing(nodes[2], keys); n == 0 {
			t.Error("it lacks nothing: the test proves nothing")
		}
		nodes[2].want(http.StatusOK, "GET", "/buckets/b/keys/k1", "")
	})
}
