package bulk

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestUnusableTemporaryDirectoryNamesTheRemedy(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if _, err := newKeySpool(); err == nil || !strings.Contains(err.Error(), "set TMPDIR") {
		t.Errorf("the error is %v, want advice to set TMPDIR", err)
	}
}
