package compat

import (
	"context"
	"os/exec"
	"testing"

	"cartwheel/internal/e2e"
)

// TestRiakClient uses a cluster as Riak's Python client does.
func TestRiakClient(t *testing.T) {
	t.Parallel()
	e2e.NeedTools(t, "python3")
	d := lab.StartDev(t)
	d.AwaitReady(t)
	ctx, cancel := context.WithTimeout(t.Context(), e2e.LongTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, "python3", "../testdata/riakclient.py", d.HTTP(0)).CombinedOutput()
	passed := everythingPassed.FindSubmatch(out)
	if err != nil || passed == nil {
		t.Fatalf("%v\n%s", err, out)
	}
	t.Attr("riak_client_checks", string(passed[1]))
}
