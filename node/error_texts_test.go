package node_test

import (
	"strings"
	"testing"

	"cartwheel/internal/cluster"
	"cartwheel/internal/testkit/nodetest"
)

// A newer node recognizes an older one by the error text with which it rejects a request of an
// unknown kind.
func TestUnknownKindOnTheWire(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(2)
		_, err := nodes[0].Peers.Call(t.Context(), nodes[1].Self().UUID, cluster.Kind(250), nil)
		if !cluster.IsUnknownKind(err) || !strings.Contains(err.Error(), "unknown request kind") {
			t.Errorf("a request of an unknown kind returned %v", err)
		}
	})
}

// Released clients try another node if a response starts with this text.
func TestNotReadyText(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		waiting := env.Start(env.Config("n1", 1, 3))
		if r := waiting.Want(503, "GET", "/buckets/b/keys/k", ""); !strings.HasPrefix(r.Body, "this node is not ready") {
			t.Errorf("a node without a ring responded with %v", r)
		}
	})
}
