package sector

import (
	"errors"
	"fmt"
	"os"

	"cartwheel/storage/internal/disk"
)

const (
	// MaxBadPages is the largest number of failing pages in one file that can be bad sectors. More
	// pages mean a failing disk, which may return undamaged.
	MaxBadPages = 16

	// pagesPerStep is the size of one read in a pass over a whole file.
	pagesPerStep = 64
)

var errWideFault = fmt.Errorf("more than %d pages of one file are unreadable, which means a failing disk and not a bad sector", MaxBadPages)

// survey reads the whole file of a failing page, and returns all its failing pages, starting with
// first. It returns errWideFault as soon as they are too many, because each error can take seconds.
func (t *Tracker) survey(first page) ([]page, error) {
	failing := []page{first}

	size, err := t.sizeOf(first.path)
	if disk.IsIOError(err) {
		return failing, nil // The bad sector holds the file's inode.
	}
	if err != nil {
		return nil, err
	}

	stepBytes := pagesPerStep * pageBytes
	for begin := int64(0); begin < size; begin += stepBytes {
		if t.probeRange(page{first.path, begin}, stepBytes) == nil {
			continue
		}

		for offset := begin; offset < min(begin+stepBytes, size); offset += pageBytes {
			p := page{first.path, offset}
			switch err := t.probeRange(p, pageBytes); {
			case err == nil, p == first:
			case !disk.IsIOError(err):
				return nil, err
			case len(failing) == MaxBadPages:
				return nil, errWideFault
			default:
				failing = append(failing, p)
			}
		}
	}

	// A wide fault that has ended during the survey would look like a few pages.
	if !disk.IsIOError(t.probeRange(first, pageBytes)) {
		return nil, errors.New("the fault has ended")
	}
	return failing, nil
}

// probeRange returns the error of a read from the disk. It fails at once after Close.
func (t *Tracker) probeRange(start page, length int64) error {
	if err := t.ctx.Err(); err != nil {
		return err
	}

	t.Threads.Enter()
	defer t.Threads.Leave()

	_, err := t.readInGate(start, length)
	return err
}

func (t *Tracker) sizeOf(path string) (int64, error) {
	t.threads().Enter()
	defer t.threads().Leave()

	info, err := os.Stat(path)
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}
