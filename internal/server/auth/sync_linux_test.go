package auth

import (
	"errors"
	"syscall"
	"testing"
)

// Directories in procfs cannot be synced, just like those on CIFS. The edit fails in procfs, but
// must not fail for that reason.
func TestEditDoesNotNeedDirectorySync(t *testing.T) {
	if err := editTokensFile("/proc/tokens.yaml", func(*tokensFile) error { return nil }); errors.Is(err, syscall.EINVAL) {
		t.Errorf("got %v", err)
	}
}
