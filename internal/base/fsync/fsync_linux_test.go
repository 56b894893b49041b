package fsync

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// An observer cannot tell whether a sync follows. Linux refuses to sync /dev/null, so that error
// proves the system call.
func TestSyncsReachTheKernel(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()

	for name, err := range map[string]error{"File": File(null), "Data": Data(null), "Path": Path(os.DevNull)} {
		if !errors.Is(err, syscall.EINVAL) {
			t.Errorf("%s returned %v, want EINVAL", name, err)
		}
	}
}
