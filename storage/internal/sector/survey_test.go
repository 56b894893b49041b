package sector

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowError is how long each failed read of a scratchedFile takes.
const slowError = 5 * time.Second

// scratchedFile is a large file in which the first pages with an odd number fail.
type scratchedFile struct {
	*Tracker
	path    string
	content []byte
	failing atomic.Int64 // the number of those pages
}

func newScratchedFile(t *testing.T, failing int64) *scratchedFile {
	f := &scratchedFile{content: bytes.Repeat(content, 30)}
	f.failing.Store(failing)

	tracker, dir := newDisk(t, func(name string, page int64) bool {
		fails := name == "a" && page%2 == 1 && page/2 < f.failing.Load()
		if fails {
			time.Sleep(slowError)
		}
		return fails
	})

	f.Tracker, f.path = tracker, filepath.Join(dir, "a")
	if err := os.WriteFile(f.path, f.content, 0o600); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *scratchedFile) expect(t *testing.T, page int64, want error) {
	t.Helper()
	if err := f.ExamineFault(f.path, page*pageBytes); !errors.Is(err, want) {
		t.Errorf("page %d: the result is %v, want %v", page, err, want)
	}
}

func TestOnlyAFewPagesOfAFileCanBeBad(t *testing.T) {
	for _, failing := range []int64{MaxBadPages + 1, 150} {
		synctest.Test(t, func(t *testing.T) {
			f := newScratchedFile(t, failing)
			f.expect(t, 1, ErrUnreadable)
			sleepThroughTrials(3 * Patience) // This is too short to try each of 150 pages.
			f.expect(t, 1, ErrUnreadable)
			if err := f.Fault(); !errors.Is(err, errWideFault) {
				t.Errorf("the fault is %v", err)
			}

			f.failing.Store(MaxBadPages)
			sleepThroughTrials(3 * Patience)
			f.expect(t, 1, ErrBad)
			if err := f.Fault(); err != nil {
				t.Errorf("the fault outlasts the verdict: %v", err)
			}
		})
	}
}

func TestBadSectorDoesNotCondemnALaterWideFault(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScratchedFile(t, 1)
		f.expect(t, 1, ErrUnreadable)
		sleepThroughTrials(3 * Patience)
		f.expect(t, 1, ErrBad)

		f.failing.Store(150)
		f.expect(t, 3, ErrUnreadable)
		sleepThroughTrials(3 * Patience)
		f.expect(t, 3, ErrUnreadable)
		f.expect(t, 1, ErrUnreadable)
	})
}

func TestReadAroundBadSectorsReturnsAllOtherBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newScratchedFile(t, 2)
		if _, err := f.ReadAroundBadSectors(f.path); !errors.Is(err, ErrUnreadable) {
			t.Errorf("before the trials, the result is %v", err)
		}

		sleepThroughTrials(3 * Patience)
		clear(f.content[pageBytes:][:pageBytes])
		clear(f.content[3*pageBytes:][:pageBytes])
		if got, err := f.ReadAroundBadSectors(f.path); err != nil || !bytes.Equal(got, f.content) {
			t.Errorf("the %d bytes differ from the readable bytes: %v", len(got), err)
		}
	})
}
