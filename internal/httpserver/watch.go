package httpserver

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

const (
	// patience is for how long a watch leaves the socket alone. It may be up to twice as long.
	patience = 50 * time.Millisecond

	// endTime is how long a request of Finish goes on after its client has closed its half. Most such clients are gone, and
	// while a replica is silent their writes would take the places of others.
	endTime = 10 * time.Second
)

// watch is net/http's read of one byte while it waits here and not on the socket. conn.mu guards it.
//
// A timer looks for a watch from time to time. When it meets the same watch a second time, the watch is due: it goes on to
// the socket. The timer stops when it finds no watch. To stop and start it for each request would cost too much.
type watch struct {
	on      bool
	seen    bool // by the timer
	due     bool // the watch may go on to the socket
	ticking bool // the timer runs
	timer   *time.Timer
	stir    sync.Cond // something has changed for the watch
}

// awaitWatch is called before a read of one byte. If that is a watch, it waits until the watch is due, or returns its error.
func (c *conn) awaitWatch() (isWatch bool, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.in.want.IsZero() && !c.in.passed() {
		return false, nil // the last byte of a buffer that is being filled
	}
	w := &c.watch
	w.on, w.seen, w.due = true, false, false
	for c.over() == nil && !w.due {
		c.tick()
		w.stir.Wait()
	}
	w.on = false
	return true, c.over()
}

// over returns the error with which a read must end now, or nil if it may wait. c.mu is held.
func (c *conn) over() error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.in.passed():
		return os.ErrDeadlineExceeded
	}
	return nil
}

// keepWatch keeps the watch of a client that has closed its half. It returns the watch's error when the request is over,
// or after endTime.
func (c *conn) keepWatch() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	late := false
	timer := time.AfterFunc(endTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		late = true
		c.watch.stir.Signal()
	})
	defer timer.Stop()
	c.watch.on = true
	for c.over() == nil && !late {
		c.watch.stir.Wait()
	}
	c.watch.on = false
	if err := c.over(); err != nil {
		return err
	}
	return io.EOF
}

// onTimer makes the watch due if the tick before has seen it too. Else onTimer sets the timer again.
func (c *conn) onTimer() {
	c.mu.Lock()
	defer c.mu.Unlock()
	w := &c.watch
	w.ticking = false
	if !w.on || c.closed {
		return
	}
	if w.due = w.seen; w.due {
		w.stir.Signal()
		return
	}
	w.seen = true
	c.tick()
}

// tick starts the timer unless it runs. c.mu is held.
func (c *conn) tick() {
	w := &c.watch
	switch {
	case w.ticking:
		return
	case w.timer == nil:
		w.timer = time.AfterFunc(patience, c.onTimer)
	default:
		w.timer.Reset(patience)
	}
	w.ticking = true
}

// end is called when the connection is closed.
func (w *watch) end() {
	if w.timer != nil {
		w.timer.Stop()
	}
	w.stir.Signal()
}
