package e2e

import (
	"strings"
	"testing"
)

// An edit that does not match the source must be an error. Otherwise a test would run against a
// binary without the bug, and would prove nothing.
func TestBuildWithBugRejectsMismatchedEdits(t *testing.T) {
	t.Parallel()
	for _, e := range []Edit{
		{File: "vclock/record.go", Old: "text that is not in the file"},
		{File: "vclock/record.go", Old: "func "}, // occurs more than once
		{File: "vclock/nowhere.go", Old: "func "},
	} {
		if _, err := lab.BuildWithBug("misfit", e); err == nil || !strings.Contains(err.Error(), e.File) {
			t.Errorf("%+v: %v", e, err)
		}
	}
}
