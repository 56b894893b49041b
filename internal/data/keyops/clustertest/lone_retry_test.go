package clustertest

import (
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

func TestOnlyARemovalGetsAdviceAboutRemovals(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		const counter, set = "/v1/types/counters/buckets/b/datatypes/k?w=1", "/v1/types/sets/buckets/b/datatypes/k?w=1"
		const advice = "a delete or remove must first read"

		nodes := env.StartCluster(3)
		nodes[0].Want(204, "POST", counter, "1")
		nodes[0].Want(204, "POST", set, `{"add":"a"}`)
		nodes[1].Stop()
		nodes[2].Stop()

		nodes[0].Want(204, "POST", counter, "1", "Idempotency-Key", "o1")
		if retry := nodes[0].Want(503, "POST", counter, "1", "Idempotency-Key", "o1"); strings.Contains(string(retry.Body), advice) {
			t.Errorf("the retry of an increment got %s", retry.Body)
		}

		nodetest.WantContains(t, nodes[0].Want(503, "POST", set, `{"remove":"a"}`), advice)
	})
}
