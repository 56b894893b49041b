package operations

import (
	"testing"

	"cartwheel/internal/testkit/e2e"
)

func TestUpgradeNotesReadIdenticalSiblings(t *testing.T) {
	t.Parallel()
	e2e.RequireTools(t, "jq")
	for _, problem := range lab.RunScript(t, "", manualSteps(t, "docs/operate/older-releases.md", "Programs for 0.9.0"), t.TempDir()) {
		t.Error(problem)
	}
}
