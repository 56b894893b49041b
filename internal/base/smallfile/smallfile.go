// Package smallfile reads files that a user names and that must fit in memory, such as settings and tokens.
//
// It bounds the memory and the time that reading takes, even for an endless device or a pipe without a writer. It does not
// interpret the content.
package smallfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"
)

const (
	writerTimeout = 3 * time.Second // for a process to open a named pipe for writing
	readTimeout   = time.Minute     // for a pipe or terminal to reach EOF; its writer may be prompting for a passphrase
	pollInterval  = 2 * time.Millisecond
)

// Read returns the content of a file, but at most limit+1 bytes, so that the caller can detect and reject a larger file.
// The file may be a pipe or a device, for which Read blocks for at most a minute. An error is a [*fs.PathError].
func Read(path string, limit int) ([]byte, error) {
	// Without O_NONBLOCK, opening a named pipe waits for a writer forever.
	f, err := os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	inherited := path == "/dev/stdin" || strings.HasPrefix(path, "/dev/fd/") || strings.HasPrefix(path, "/proc/")
	data, err := pollRead(int(f.Fd()), limit, info.Mode()&fs.ModeNamedPipe != 0 && !inherited)
	if err != nil {
		return nil, &fs.PathError{Op: "read", Path: path, Err: err}
	}
	return data, nil
}

// pollRead reads up to limit+1 bytes from a non-blocking descriptor. It polls because Go has no
// read deadlines for named pipes on macOS. A named pipe returns EOF until a writer opens it, so
// awaitWriter makes pollRead wait for a writer first.
func pollRead(fd, limit int, awaitWriter bool) (data []byte, err error) {
	start, chunk := time.Now(), make([]byte, 32<<10)
	for len(data) <= limit {
		n, err := syscall.Read(fd, chunk[:min(len(chunk), limit+1-len(data))])
		switch {
		case n > 0:
			data, awaitWriter = append(data, chunk[:n]...), false
			continue
		case errors.Is(err, syscall.EAGAIN) || errors.Is(err, syscall.EINTR):
			awaitWriter = false
		case err != nil || !awaitWriter:
			return data, err
		case time.Since(start) > writerTimeout:
			return nil, fmt.Errorf("no process opened this named pipe for writing within %v; use a regular file", writerTimeout)
		}
		if time.Since(start) > readTimeout {
			return nil, fmt.Errorf("reading from this pipe or device did not finish within %.0fs; use a regular file", readTimeout.Seconds())
		}
		time.Sleep(pollInterval)
	}
	return data, nil
}
