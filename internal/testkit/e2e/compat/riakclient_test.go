package compat

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestRiakClient sends the requests that Riak's Python client would send, and parses the responses
// in the same way.
func TestRiakClient(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3")
	d := lab.StartDev(t)
	d.AwaitReady(t)
	t.Attr("riak_client_checks", runChecks(t, nil, "../testdata/riakclient.py", d.HTTPAddr(0)))
}
