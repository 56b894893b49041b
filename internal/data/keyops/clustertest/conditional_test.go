package clustertest

import (
	"net/http"
	"testing"

	"cartwheel/internal/testkit/nodetest"
)

// In a bucket that resolves siblings, a client can make a conditional write with the ETag and
// context of a read, whichever resolve mode the read used. The write is rejected once another write
// has happened.
func TestConditionalWriteWithETagOfSiblings(t *testing.T) {
	nodetest.Run(t, func(t *testing.T, env *nodetest.Env) {
		nodes := env.StartCluster(3)
		nodes[0].SetProps(http.StatusNoContent, "sets", `{"resolve":"union"}`)
		for _, resolve := range []string{"default", "siblings", "lww"} {
			path := "/buckets/sets/keys/" + resolve
			nodes[0].Want(http.StatusNoContent, "PUT", path, `["a"]`, nodetest.AsJSON...)
			nodes[0].Want(http.StatusNoContent, "PUT", path, `["b"]`, nodetest.AsJSON...)

			status := http.StatusOK
			if resolve == "siblings" {
				status = http.StatusMultipleChoices
			}
			read := nodes[0].Want(status, "GET", path+"?resolve="+resolve, "").Header

			guarded := nodetest.WithHeaders(nodetest.AsJSON, "X-Riak-Vclock", read.Get("X-Riak-Vclock"), "If-Match", read.Get("ETag"))
			nodes[0].Want(http.StatusNoContent, "PUT", path, `["a","b","c"]`, guarded...)
			nodes[0].Want(http.StatusPreconditionFailed, "PUT", path, `["d"]`, guarded...)
		}
	})
}
