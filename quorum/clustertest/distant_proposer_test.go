package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// A majority of the owners is near the client, so a write does not need the distant first owner.
func TestDistantMinorityDoesNotDelayLinearizableWrites(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		write := func() { nodes[1].Want(204, "PUT", "/v1/types/consistent/buckets/b/keys/k", "v", nodetest.AsText...) }
		write()
		setDistance(env, nodes[:1], nodes[1:], supportedRoundTrip)
		time.Sleep(learningTime)

		for range 5 { // The first writes may be needed to measure the owners.
			write()
		}
		if took := timed(write); took >= supportedRoundTrip {
			t.Errorf("the write took %v, although two of three owners are near", took)
		}
	})
}
