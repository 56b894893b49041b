package clustertest

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// The read before the PUT fetches the old value, which needs one round trip for each window of TCP.
func TestOverwriteOfLargeDistantValueLeavesNoSibling(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const key = "/v1/buckets/b/keys/k"
		nodes := startInOrder(env, 4)
		for _, letter := range []string{"a", "b"} { // A key with siblings has no stub.
			nodes[0].Put("k?w=3", strings.Repeat(letter, 500_000))
		}
		spreadOut(env, nodes, supportedRoundTrip)

		nodes[3].Want(204, "PUT", key, "new", nodetest.AsText...)
		nodes[0].Want(200, "HEAD", key, "")
	})
}
