package auth

import (
	"errors"
	"syscall"
	"testing"
)

// The directories of procfs cannot be synced, like those of CIFS. The edit fails there, but it must not be because of that.
func TestEditDoesNotNeedDirectorySync(t *testing.T) {
	if err := edit("/proc/tokens.yaml", func(*file) error { return nil }); errors.Is(err, syscall.EINVAL) {
		t.Errorf("got %v", err)
	}
}
