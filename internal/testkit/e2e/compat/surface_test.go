package compat

import (
	"fmt"
	"path/filepath"
	"testing"

	"cartwheel/internal/testkit/e2e"
)

// TestReleasedSurface checks that every command, flag, metric and status field of an earlier release still exists.
func TestReleasedSurface(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "python3")
	for _, release := range releases(t) {
		// The script would silently skip a release whose surface.txt is empty or missing.
		if lab.ReadFile(t, filepath.Join("internal/testkit/e2e/testdata/released", release, "surface.txt")) == "" {
			t.Errorf("the surface.txt of release %s is empty", release)
		}
	}
	port := fmt.Sprint("PORT=", lab.AllocateDevPorts(t, 3))
	t.Attr("names_found", runChecks(t, []string{port}, filepath.Join(releasedDir, "surface.py"), lab.Binary))
}
