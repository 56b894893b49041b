package clustertest

import (
	"testing"
	"time"

	"cartwheel/internal/testkit/nodetest"
)

// The read and the write take one round trip each, whether they wait for two owners or for three.
func TestDeleteWithALargerRTakesNoFurtherRoundTrip(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := startInOrder(env, 3)
		nodes[0].SetProps(204, "b", `{"r":3,"w":1}`)
		spreadOut(env, nodes, 100*time.Millisecond)

		for _, query := range []string{"?timeout=280&rw=quorum", "?timeout=280"} {
			nodes[0].Put("k?w=3", "v")
			nodes[0].Want(204, "DELETE", keys+"k"+query, "")
		}
	})
}
