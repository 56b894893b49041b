package clustertest

import (
	"bytes"
	"net/http"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// A restored value keeps its ETag, so a browser keeps its cached response, and takes only the headers from the 304.
func TestRevalidationReturnsTheContextOfTheNewCluster(t *testing.T) {
	const key, context = "/v1/buckets/b/keys/k", "X-Cartwheel-Context"
	var stream bytes.Buffer
	var cached http.Header
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		m.Want(204, "PUT", key, "old")
		cached = m.Want(200, "GET", key, "").Header
		nodetest.Must(t, m.BackupJob().BackupStream(t.Context(), &stream))
	})

	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		m := env.StartCluster(1)[0]
		nodetest.Must(t, m.BackupJob().RestoreStream(t.Context(), &stream))
		m.Want(400, "PUT", key, "new", context, cached.Get(context))

		revalidated := m.Want(304, "GET", key, "", "If-None-Match", cached.Get("ETag")).Header
		m.Want(204, "PUT", key, "new", context, revalidated.Get(context))
		m.Get("k", "new")
	})
}
