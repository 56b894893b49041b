package datadir

import (
	"fmt"
	"strings"
	"testing"
)

// The directories of procfs cannot be synced, like those of some network file systems.
func TestFileSystemWithoutDirectorySyncIsRefused(t *testing.T) {
	if syncDir("/proc") == nil {
		t.Skip("this kernel can sync /proc")
	}
	_, err := Open("/proc")
	if text := fmt.Sprint(err); !strings.Contains(text, "cannot sync directories") || !strings.Contains(text, "local file system") {
		t.Errorf("got %v", err)
	}
}
