package output

import (
	"bytes"
	"io"
	"log/slog"
	"sync"
	"time"
)

const (
	logWriteWait  = 100 * time.Millisecond // how long a caller waits for its line to be written
	logFlushWait  = 5 * time.Second        // how long an exiting process waits for buffered lines
	logBufferSize = 1 << 20                // bytes; further lines are dropped and counted
)

// LogWriter keeps a node running while its log output is blocked, for example by a stalled log
// collector or a paused terminal. Components log while they hold locks, so a blocked write would
// stop failure detection and shutdown.
//
// Write normally returns after the line has been written, so that a crash loses no lines. Once a
// write takes longer than logWriteWait, lines are buffered until the output has caught up. A
// LogWriter is safe for concurrent use.
type LogWriter struct {
	out io.Writer

	mu      sync.Mutex
	buffer  []byte
	dropped int           // lines dropped since the buffer became full
	drained chan struct{} // closed when drain returns; nil while drain is not running
}

// NewLogWriter returns a LogWriter that writes to out.
func NewLogWriter(out io.Writer) *LogWriter { return &LogWriter{out: out} }

// Flush waits up to logFlushWait for the buffered lines to be written. Call it before the process exits.
func (w *LogWriter) Flush() { w.wait(logFlushWait) }

// Write queues one line, and waits up to logWriteWait for it to be written, unless earlier lines
// are still pending. It drops the line if the buffer is full. It never fails, because there is no
// other place to report the error.
func (w *LogWriter) Write(line []byte) (int, error) {
	w.mu.Lock()
	busy := w.drained != nil
	if busy && (w.dropped > 0 || len(w.buffer)+len(line) > logBufferSize) {
		w.dropped++
	} else {
		w.buffer = append(w.buffer, line...)
	}
	if !busy {
		w.drained = make(chan struct{})
		go w.drain()
	}
	w.mu.Unlock()
	if !busy {
		w.wait(logWriteWait)
	}
	return len(line), nil
}

// wait blocks until all buffered lines have been written, or for at most limit. A blocked write cannot be interrupted, so
// its goroutine may run until the process exits.
func (w *LogWriter) wait(limit time.Duration) {
	w.mu.Lock()
	drained := w.drained
	w.mu.Unlock()
	if drained == nil {
		return
	}
	select {
	case <-drained:
	case <-time.After(limit):
	}
}

// drain writes the buffer to the output, followed by a warning if lines were dropped. Once the
// buffer is empty, it closes w.drained and returns.
func (w *LogWriter) drain() {
	for {
		w.mu.Lock()
		lines, dropped := w.buffer, w.dropped
		w.buffer, w.dropped = nil, 0
		if len(lines) == 0 && dropped == 0 {
			close(w.drained)
			w.drained = nil
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
		// One write per line keeps the lines intact when several nodes share a pipe.
		for line := range bytes.Lines(lines) {
			_, _ = w.out.Write(line)
		}
		if dropped > 0 {
			slog.New(slog.NewTextHandler(w.out, nil)).Warn(
				"dropped log lines because standard error was blocked; check the program that reads this log", "lines", dropped)
		}
	}
}
