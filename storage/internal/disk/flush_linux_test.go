package disk

import (
	"errors"
	"os"
	"syscall"
	"testing"
)

// The kernel reports a failed write only once, so the later sync would take the file for durable.
func TestFlushInStepsReturnsErrors(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()

	if err := FlushInSteps(w, 1); !errors.Is(err, syscall.ESPIPE) {
		t.Errorf("flushing a pipe gives %v", err)
	}
}

func TestOnlyARefusedFlushIsSkipped(t *testing.T) {
	for err, want := range map[error]bool{
		syscall.ENOSYS: true, syscall.EOPNOTSUPP: true, syscall.EPERM: true, syscall.EINVAL: true, syscall.EINTR: true,
		syscall.EIO: false, syscall.ENOSPC: false, syscall.EDQUOT: false, nil: false,
	} {
		if got := isFlushSkipped(err); got != want {
			t.Errorf("isFlushSkipped(%v) = %t", err, got)
		}
	}
}
