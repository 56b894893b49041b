package node_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"cartwheel/internal/testkit/nodetest"
	"cartwheel/node"
)

func TestWritesRefusedForSiblingsAreARisk(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1, func(c *node.Config) { c.N, c.Storage.MaxSiblings = 1, 2 })[0]
		isReported := func() bool {
			return strings.Contains(fmt.Sprint(m.Monitor.Health(t.Context()).Risks), "too many siblings")
		}
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k", "1", "Content-Type", "text/plain")
		m.Want(http.StatusNoContent, "PUT", "/buckets/b/keys/k", "2", "Content-Type", "text/plain")
		if isReported() {
			t.Error("the risk is reported before a write was refused")
		}
		m.Want(http.StatusConflict, "PUT", "/buckets/b/keys/k", "3", "Content-Type", "text/plain")
		env.Await("the risk to be reported", isReported)
	})
}
