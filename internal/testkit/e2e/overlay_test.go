package e2e

import (
	"strings"
	"testing"
)

// TestPlantedFits refuses edits that do not fit the sources: a bug that is planted nowhere would
// be one that is never found, or worse, a test that says nothing.
func TestPlantedFits(t *testing.T) {
	t.Parallel()
	for _, e := range []Edit{
		{File: "vclock/record.go", Old: "text that does not stand there"},
		{File: "vclock/record.go", Old: "func "}, // more than once
		{File: "vclock/nowhere.go", Old: "func "},
	} {
		if _, err := lab.Planted("misfit", e); err == nil || !strings.Contains(err.Error(), e.File) {
			t.Errorf("%+v: %v", e, err)
		}
	}
}
