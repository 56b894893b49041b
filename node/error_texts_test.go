package node

import (
	"strings"
	"testing"

	"cartwheel/internal/cluster"
)

// A newer node recognizes an older one by the error text with which it rejects a request of an
// unknown kind.
func TestUnknownKindOnTheWire(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		nodes := env.startCluster(2)
		_, err := nodes[0].peers.Call(t.Context(), nodes[1].self.UUID, cluster.Kind(250), nil)
		if !cluster.IsUnknownKind(err) || !strings.Contains(err.Error(), "unknown request kind") {
			t.Errorf("a request of an unknown kind returned %v", err)
		}
	})
}

// Released clients try another node if a response starts with this text.
func TestNotReadyText(t *testing.T) {
	withTestEnv(t, func(t *testing.T, env *testEnv) {
		waiting := env.start(env.config("n1", 1, 3))
		if r := waiting.want(503, "GET", "/buckets/b/keys/k", ""); !strings.HasPrefix(r.body, "this node is not ready") {
			t.Errorf("a node without a ring responded with %v", r)
		}
	})
}
