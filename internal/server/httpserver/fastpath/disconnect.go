package fastpath

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// patience is for how long a request runs before anybody looks whether its client is still there. It may be twice as long.
const patience = 50 * time.Millisecond

// watch notices a client that goes away while its request runs. That takes a goroutine and a read, and nearly all requests
// end before it matters.
//
// So a timer looks from time to time. When it meets the same request a second time, it reads. It stops when it meets no
// request: to stop and start it for each one would cost too much.
type watch struct {
	socket net.Conn
	gone   func()
	early  []byte // the byte of the next request that the timer has read

	mu      sync.Mutex
	on      bool // a request runs, and has read its body
	seen    bool // by the timer
	ticking bool
	timer   *time.Timer
	reading chan struct{} // not nil if the timer reads; closed when it has
}

// Read reads the socket, between end and begin.
func (w *watch) Read(p []byte) (int, error) {
	if n := copy(p, w.early); n > 0 {
		w.early = w.early[n:]
		return n, nil
	}
	return w.socket.Read(p)
}

func (w *watch) begin() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.on, w.seen = len(w.early) == 0, false
	if w.timer == nil {
		w.timer = time.AfterFunc(patience, w.look)
	} else if !w.ticking {
		w.timer.Reset(patience)
	}
	w.ticking = true
}

// look is the timer's function.
func (w *watch) look() {
	done := w.due()
	if done == nil {
		return
	}
	defer close(done)
	b := make([]byte, 1)
	n, err := w.socket.Read(b)
	if w.early = b[:n]; err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		w.gone()
	}
}

// due returns what to close after the read, or nil if it is not the time for one.
func (w *watch) due() chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticking = w.on && !w.seen; w.ticking {
		w.seen = true
		w.timer.Reset(patience)
	} else if w.on {
		_ = w.socket.SetReadDeadline(time.Time{}) // if that fails, so does the read
		w.reading = make(chan struct{})
	}
	return w.reading
}

// end returns when the socket is the caller's again.
func (w *watch) end() {
	w.mu.Lock()
	reading := w.reading
	w.on, w.reading = false, nil
	w.mu.Unlock()
	if reading != nil {
		_ = w.socket.SetReadDeadline(time.Unix(1, 0))
		<-reading
	}
}
