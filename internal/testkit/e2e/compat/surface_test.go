package compat

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestReleasedSurface checks that every command, flag, metric and status field of an earlier release still exists.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3")

	names := lab.ReadFile(t, "internal/testkit/e2e/testdata/released/surface.txt")
	for _, release := range releases(t) {
		if !strings.Contains(names, "# "+release+"\n") {
			t.Errorf("surface.txt lacks a release: append the line \"# %s\" and the output of surface.py --print", release)
		}
	}

	port := fmt.Sprint("PORT=", lab.AllocateDevPorts(t, 3))
	t.Attr("names_found", runChecks(t, []string{port}, filepath.Join(releasedDir, "surface.py"), lab.Binary))
}
