package sector

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"syscall"
	"time"

	"cartwheel/internal/base/threadlimit"
	"cartwheel/storage/internal/disk"
)

var (
	// ErrUnreadable is storage.ErrUnreadable.
	ErrUnreadable = errors.New("storage: the disk cannot be read at the moment")
	// ErrBad is wrapped by the error of a read whose data is lost.
	ErrBad = errors.New("the disk has a bad sector")
)

// retryInterval is how often a waiting reader tries again (see Tracker.SetWaiting).
const retryInterval = time.Second

// pageBytes is the unit in which mapped files fail. Go aligns a buffer of this size well enough for
// direct I/O.
var pageBytes = int64(os.Getpagesize())

// page is a part of a file.
type page struct {
	path   string
	offset int64 // a multiple of pageBytes
}

func pageAt(path string, offset int64) page { return page{path, offset - offset%pageBytes} }

// ReadAt is like f.ReadAt, but continues with Reread after an I/O error.
func (t *Tracker) ReadAt(f *os.File, data []byte, offset int64) (n int, err error) {
	t.threads().Enter()
	if err = t.injectedFault(f.Name(), offset, len(data)); err == nil {
		n, err = f.ReadAt(data, offset)
	}
	t.threads().Leave()

	if !disk.IsIOError(err) {
		return n, err
	}

	rest, err := t.Reread(f.Name(), data[n:], offset+int64(n))
	return n + rest, err
}

// ReadFile is like [os.ReadFile], but continues with Reread after an I/O error. With ErrBad, it
// returns the bytes before the bad sector.
func (t *Tracker) ReadFile(path string) ([]byte, error) {
	data, err := os.ReadFile(path)
	if err == nil {
		err = t.injectedFault(path, 0, len(data))
	}
	if !disk.IsIOError(err) {
		return data, err
	}

	data = data[:0]
	part := make([]byte, pageBytes)
	for {
		n, err := t.Reread(path, part, int64(len(data)))
		data = append(data, part[:n]...)
		if errors.Is(err, io.EOF) {
			return data, nil
		}
		if err != nil {
			return data, err
		}
	}
}

// ReadAroundBadSectors returns the content of a file, with zeros in place of its bad pages. It
// returns ErrUnreadable if any other page fails.
func (t *Tracker) ReadAroundBadSectors(path string) ([]byte, error) {
	size, err := t.sizeOf(path)
	if err != nil {
		return nil, err
	}

	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	data := make([]byte, size)
	for offset := int64(0); offset < size; {
		end := min(offset+pagesPerStep*pageBytes, size)
		n, err := t.ReadAt(f, data[offset:end], offset)
		offset += int64(n)

		if errors.Is(err, ErrBad) {
			offset = pageAt(path, offset).offset + pageBytes
		} else if err != nil {
			return nil, err
		}
	}
	return data, nil
}

// Reread fills data from a file after an I/O error, with the results of an [io.ReaderAt]. It reads
// single pages without the page cache, in which one bad sector can spoil megabytes.
func (t *Tracker) Reread(path string, data []byte, offset int64) (n int, err error) {
	for n < len(data) {
		next := offset + int64(n)
		p := pageAt(path, next)
		content, err := t.readOrClassify(p)
		if err != nil {
			return n, err
		}

		skipped := int(next - p.offset)
		if skipped >= len(content) {
			return n, io.EOF
		}
		n += copy(data[n:], content[skipped:])
	}
	return n, nil
}

// ExamineFault explains a memory fault at an offset of a mapped file. If it returns nil, the access
// may be repeated. An error wraps ErrUnreadable or ErrBad.
func (t *Tracker) ExamineFault(path string, offset int64) error {
	_, err := t.Reread(path, make([]byte, 1), offset)
	if err == nil {
		err = t.evict(path) // The page cache may hold the page in one unit with a bad neighbour.
	}

	switch {
	case err == nil, errors.Is(err, ErrBad), errors.Is(err, ErrUnreadable):
		return err
	case errors.Is(err, io.EOF):
		return fmt.Errorf("%w, or %s was truncated", ErrBad, path)
	default:
		return fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
}

func (t *Tracker) evict(path string) error {
	t.threads().Enter()
	defer t.threads().Leave()

	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	return disk.Evict(f)
}

// readOrClassify returns the content of a page, and turns an I/O error into ErrBad or ErrUnreadable.
func (t *Tracker) readOrClassify(p page) ([]byte, error) {
	for {
		content, err := t.readPage(p)
		if err == nil || disk.IsMissing(err) {
			return content, err
		}
		if !disk.IsIOError(err) { // The reader's original I/O error is still unexplained.
			return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}

		if t != nil && t.isBad(p, err) {
			return nil, fmt.Errorf("%w: %w", ErrBad, err)
		}
		if t == nil || !t.mayWait() {
			return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
		}
		time.Sleep(retryInterval)
	}
}

// readPage reads from the disk itself where the file system allows that. The last page of a file is
// shorter than pageBytes.
func (t *Tracker) readPage(p page) ([]byte, error) {
	t.threads().Enter()
	defer t.threads().Leave()

	return t.readInGate(p, pageBytes)
}

// readInGate is like readPage for a caller that has entered Threads. length is a multiple of pageBytes.
func (t *Tracker) readInGate(p page, length int64) ([]byte, error) {
	if err := t.injectedFault(p.path, p.offset, int(length)); err != nil {
		return nil, err
	}

	content, err := readWithFlags(p, length, disk.OpenDirect)
	if errors.Is(err, syscall.EINVAL) { // This file system does not support direct I/O.
		return readWithFlags(p, length, 0)
	}
	return content, err
}

func readWithFlags(p page, length int64, flags int) ([]byte, error) {
	f, err := os.OpenFile(p.path, os.O_RDONLY|flags, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	// After a short read, f.ReadAt would continue at an offset that direct I/O rejects.
	content := make([]byte, length)
	n, err := syscall.Pread(int(f.Fd()), content, p.offset)
	for err == syscall.EINTR {
		n, err = syscall.Pread(int(f.Fd()), content, p.offset)
	}
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: p.path, Err: err}
	}
	return content[:n], nil
}

func (t *Tracker) threads() threadlimit.Gate {
	if t == nil {
		return threadlimit.Gate{}
	}
	return t.Threads
}

func (t *Tracker) injectedFault(path string, offset int64, length int) error {
	if t == nil || t.inject == nil {
		return nil
	}
	return t.inject(path, offset, length)
}
