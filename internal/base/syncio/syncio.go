// Package syncio lets several goroutines share an io.Writer.
package syncio

import (
	"io"
	"sync"
)

// Writer serializes the writes to W, so that the lines of several goroutines do not interleave.
// Hold the mutex to access W directly.
type Writer struct {
	sync.Mutex
	W io.Writer
}

// Write passes b to W while holding the mutex.
func (w *Writer) Write(b []byte) (int, error) {
	w.Lock()
	defer w.Unlock()
	return w.W.Write(b)
}
