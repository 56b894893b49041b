package sector

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cartwheel/internal/base/threadlimit"
)

// With a single thread, this test would also hang if any step entered the gate twice.
func TestReadsOfAFailingDiskShareTheirThreads(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "a"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	synctest.Test(t, func(t *testing.T) {
		var inFlight atomic.Int32
		tracker := NewTracker(slog.New(slog.DiscardHandler), func(path string, _ int64, _ int) error {
			if reads := inFlight.Add(1); reads > 1 {
				t.Errorf("%d reads are in flight", reads)
			}
			defer inFlight.Add(-1)

			time.Sleep(time.Millisecond)
			if path == f.Name() {
				return syscall.EIO
			}
			return nil
		})
		defer tracker.Close()
		tracker.Threads = threadlimit.NewGate(1)
		tracker.SetWaiting(func() bool { return true })

		var readers sync.WaitGroup
		for range 4 {
			readers.Go(func() {
				if _, err := tracker.ReadAt(f, make([]byte, 1), 0); !errors.Is(err, ErrBad) {
					t.Errorf("got %v, want a bad sector", err)
				}
			})
		}
		readers.Wait()
	})
}
