package cli

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
)

// Scripts wait for the "ready" line of dev and read the process ids from its "pid=" lines, so these lines must not change.
func TestDevPrintsReleasedLines(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	d := lab.StartDev(t, "--data", data)
	d.AwaitReady(t)
	var nodes strings.Builder
	for i, pid := range d.PIDs() {
		fmt.Fprintf(&nodes, "n%d  http://%s  pid=%s\n", i+1, d.HTTPAddr(i), pid)
	}
	ready := fmt.Sprintf("\nready: 3 nodes, data in %s; try: curl http://%s/cluster\n", data, d.HTTPAddr(0))
	if out := d.Stdout.String(); !strings.HasPrefix(out, nodes.String()) || !strings.HasSuffix(out, ready) {
		t.Errorf("dev printed:\n%s\nwant it to start with:\n%s\nand to end with:%s", out, nodes.String(), ready)
	}
}
