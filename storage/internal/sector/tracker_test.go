package sector

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

var content = bytes.Repeat([]byte("0123456789"), int(pageBytes)+1)

// newDisk returns a tracker for the files a, b and c. A read fails if fails selects one of its pages.
func newDisk(t *testing.T, fails func(name string, page int64) bool) (tracker *Tracker, dir string) {
	dir = t.TempDir()
	for _, name := range []string{"a", "b", "c"} {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	tracker = NewTracker(slog.New(slog.DiscardHandler), func(path string, offset int64, length int) error {
		for page := offset / pageBytes; page*pageBytes < offset+int64(length); page++ {
			if fails(filepath.Base(path), page) {
				return syscall.EIO
			}
		}
		return nil
	})
	t.Cleanup(tracker.Close)
	return tracker, dir
}

func TestOnlyALastingAndLocalFaultIsABadSector(t *testing.T) {
	isOutage := func() bool { return time.Now().Second() < 10 }
	for name, c := range map[string]struct {
		fails func(name string, page int64) bool
		want  error
	}{
		"one sector":           {func(name string, page int64) bool { return name == "a" && page == 1 }, ErrBad},
		"one file":             {func(name string, _ int64) bool { return name == "a" }, ErrBad},
		"a sector in each":     {func(_ string, page int64) bool { return page == 1 }, ErrBad},
		"the whole disk":       {func(string, int64) bool { return true }, ErrUnreadable},
		"half of the disk":     {func(_ string, page int64) bool { return page%2 == 1 }, ErrUnreadable},
		"an outage per minute": {func(name string, _ int64) bool { return name == "a" || isOutage() }, ErrUnreadable},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				tracker, dir := newDisk(t, c.fails)
				for _, pause := range []time.Duration{0, Patience - time.Second} {
					time.Sleep(pause)
					for _, file := range []string{"b", "c"} {
						_ = tracker.ExamineFault(filepath.Join(dir, file), pageBytes) // Other readers are active too.
					}
					if err := tracker.ExamineFault(filepath.Join(dir, "a"), pageBytes); !errors.Is(err, ErrUnreadable) {
						t.Fatalf("after %v: %v", pause, err)
					}
				}

				sleepThroughTrials(Patience)
				if err := tracker.ExamineFault(filepath.Join(dir, "a"), pageBytes); !errors.Is(err, c.want) {
					t.Errorf("the result is %v, want %v", err, c.want)
				}
			})
		})
	}
}

func TestOutageAfterABadSectorLosesNothingMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isOutage atomic.Bool
		tracker, dir := newDisk(t, func(name string, page int64) bool { return name == "a" && page%2 == 1 || isOutage.Load() })
		expect := func(page int64, want error) {
			t.Helper()
			if err := tracker.ExamineFault(filepath.Join(dir, "a"), page*pageBytes); !errors.Is(err, want) {
				t.Errorf("page %d: the result is %v, want %v", page, err, want)
			}
		}

		expect(1, ErrUnreadable)
		sleepThroughTrials(Patience + time.Second)
		expect(3, ErrBad)
		expect(2, nil)

		isOutage.Store(true)
		expect(2, ErrUnreadable)
	})
}

func TestRereadReturnsTheSameBytes(t *testing.T) {
	tracker, dir := newDisk(t, func(string, int64) bool { return false })
	for _, offset := range []int64{0, 7, pageBytes - 1, int64(len(content)) - 3, int64(len(content))} {
		got, want := make([]byte, 2*pageBytes), make([]byte, 2*pageBytes)
		n, err := tracker.Reread(filepath.Join(dir, "a"), got, offset)
		wantN, wantErr := bytes.NewReader(content).ReadAt(want, offset)
		if n != wantN || !errors.Is(err, wantErr) || !bytes.Equal(got, want) {
			t.Errorf("offset %d: read %d bytes (%v), want %d (%v)", offset, n, err, wantN, wantErr)
		}
	}

	if err := tracker.ExamineFault(filepath.Join(dir, "a"), 20*pageBytes); !errors.Is(err, ErrBad) || errors.Is(err, io.EOF) {
		t.Errorf("a fault beyond the end of a truncated file returned %v", err)
	}
}

// One defect can cover two small files, which then appear in each other's trials.
func TestTwoSmallFilesCanBothBeBad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, dir := newDisk(t, func(name string, _ int64) bool { return name == "a" || name == "b" })
		for _, name := range []string{"d", "e", "f"} {
			if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
				t.Fatal(err)
			}
		}

		for _, want := range []error{ErrUnreadable, ErrBad} {
			for _, name := range []string{"a", "b"} {
				if err := tracker.ExamineFault(filepath.Join(dir, name), 0); !errors.Is(err, want) {
					t.Errorf("%s: the result is %v, want %v", name, err, want)
				}
			}
			sleepThroughTrials(2 * Patience)
		}
	})
}

// The bad sector may have recovered, or a repair may have replaced the file.
func TestFileWithoutItsBadSectorNeedsNewTrials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failing atomic.Int64
		tracker, dir := newDisk(t, func(name string, page int64) bool { return name == "a" && page == failing.Load() })

		for page := range int64(2) {
			failing.Store(page)
			if err := tracker.ExamineFault(filepath.Join(dir, "a"), page*pageBytes); !errors.Is(err, ErrUnreadable) {
				t.Errorf("the first failure of page %d returned %v", page, err)
			}
			sleepThroughTrials(Patience + time.Second)
		}
	})
}

// Any other error of a blob file would fail the store.
func TestRereadWithoutFileDescriptorsIsUnreadable(t *testing.T) {
	tracker := NewTracker(slog.New(slog.DiscardHandler), func(string, int64, int) error { return syscall.EMFILE })
	defer tracker.Close()

	if _, err := tracker.Reread("a", make([]byte, 1), 0); !errors.Is(err, ErrUnreadable) {
		t.Errorf("the result is %v", err)
	}
}

func TestManyFailedFilesAreAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tracker, dir := newDisk(t, func(name string, _ int64) bool { return name == "a" || name == "b" })
		for range 2 {
			if err := tracker.ExamineFault(filepath.Join(dir, "a"), 0); !errors.Is(err, ErrUnreadable) {
				t.Errorf("the result is %v", err)
			}
			sleepThroughTrials(2 * Patience)
		}
	})
}

// In a file with a bad sector, a second page fails just before the whole disk does.
func TestOutageBetweenTwoQuickTrials(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reads atomic.Int64
		surveyed := time.Now().Add(Patience)
		tracker, dir := newDisk(t, func(name string, page int64) bool {
			if name == "a" && page == 1 && time.Now().After(surveyed) {
				reads.Add(1)
			}
			return name == "a" || reads.Load() >= 2
		})

		for page := range int64(2) {
			if err := tracker.ExamineFault(filepath.Join(dir, "a"), page*pageBytes); !errors.Is(err, ErrUnreadable) {
				t.Errorf("page %d: the result is %v", page, err)
			}
			sleepThroughTrials(Patience + time.Second)
		}
	})
}

// sleepThroughTrials also waits for a trial that is due at the end of the sleep, which would race with
// the next step of the test.
func sleepThroughTrials(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}
