package check

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sync"
)

// recorder appends operations to the history file, and indexes the writes for the final reads. It
// is safe for concurrent use. The first write error stops the run, because a history with gaps
// cannot be verified.
type recorder struct {
	mu     sync.Mutex
	path   string
	file   *os.File // nil after close
	out    *bufio.Writer
	index  *writeIndex
	counts Counts
	err    error
	failed chan struct{} // closed when err is set
}

// newRecorder creates the history file at path, or a temporary file if path is empty.
func newRecorder(path string) (*recorder, error) {
	var f *os.File
	var err error
	if path == "" {
		f, err = os.CreateTemp("", "cartwheel-check-*.ndjson")
		if err != nil {
			return nil, fmt.Errorf("create a temporary file for the history: %w; set TMPDIR to a writable directory, or use --history", err)
		}
	} else {
		f, err = os.Create(path)
	}
	if err != nil {
		return nil, fmt.Errorf("create the history: %w", err)
	}
	return &recorder{path: f.Name(), file: f, out: bufio.NewWriterSize(f, 256<<10), index: newWriteIndex(), failed: make(chan struct{})}, nil
}

// add appends op to the history, and adds it to the index and the counts. After an error it does
// nothing, and close returns the error.
func (r *recorder) add(op *Op) {
	line, err := json.Marshal(op)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.err != nil {
		return
	}
	if err == nil {
		_, err = r.out.Write(append(line, '\n'))
	}
	if err != nil {
		r.failLocked(err)
		return
	}
	r.index.add(op)
	r.counts.add(op)
}

// failLocked records the first write error and signals it to the run. The caller must hold r.mu.
func (r *recorder) failLocked(err error) {
	r.err = fmt.Errorf("write the history: %w", err)
	close(r.failed)
}

func (r *recorder) currentCounts() Counts {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.counts
}

// close flushes and closes the file, and returns the first write error. It may be called more than
// once.
func (r *recorder) close() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.file == nil {
		return r.err
	}
	if r.err == nil {
		if err := r.out.Flush(); err != nil {
			r.failLocked(err)
		}
	}
	err := r.file.Close()
	r.file = nil
	return errors.Join(r.err, err)
}
