package compat

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestRiakClient uses a cluster as Riak's Python client does.
func TestRiakClient(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3")
	d := lab.StartDev(t)
	d.AwaitReady(t)
	t.Attr("riak_client_checks", runChecks(t, nil, "../testdata/riakclient.py", d.HTTPAddr(0)))
}
