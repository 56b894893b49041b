package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/e2e"
	"cartwheel/internal/testkit/upgradenotes"
)

// TestReleasedSurface checks that every command, flag, metric and status field of the latest release still exists, or has an
// upgrade step.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3")

	port := fmt.Sprint("PORT=", lab.AllocateDevPorts(t, 3))
	offered := runPython(t, []string{port}, filepath.Join(releasedDir, "surface.py"), lab.Binary)
	released := lab.ReadFile(t, "internal/testkit/e2e/testdata/released/surface.txt")

	for _, name := range upgradenotes.Missing(lab.ReadFile(t, "CHANGELOG.md"), released, offered) {
		t.Errorf("%s is gone, and the changelog has no upgrade step for it", name)
	}
}
