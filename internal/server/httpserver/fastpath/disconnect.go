package fastpath

import (
	"errors"
	"net"
	"os"
	"sync"
	"time"
)

// watchInterval is the period of the disconnectWatcher's timer. A request runs for one to two
// periods before its connection is checked.
const watchInterval = 50 * time.Millisecond

// disconnectWatcher detects a client that disconnects while its request is running. Detection needs
// a goroutine with a blocking read, but nearly all requests finish too soon for that to be useful.
//
// A periodic timer therefore starts the read only when it sees the same request for the second
// time. The timer stops only when it finds no request, because stopping and starting it for each
// request would be too expensive.
type disconnectWatcher struct {
	socket    net.Conn
	cancel    func()
	readAhead []byte // the first byte of the next request, if the timer's read has consumed it

	mu       sync.Mutex
	active   bool // a request is running, and its body has been read
	seen     bool // the timer has already seen this request
	ticking  bool
	timer    *time.Timer
	readDone chan struct{} // not nil once the timer has started a read; closed when that read returns
}

// Read returns any byte that the watcher has read ahead, and otherwise reads the socket. It must
// not be called between startWatching and stopWatching.
func (w *disconnectWatcher) Read(p []byte) (int, error) {
	if n := copy(p, w.readAhead); n > 0 {
		w.readAhead = w.readAhead[n:]
		return n, nil
	}
	return w.socket.Read(p)
}

// startWatching arms the timer that cancels a long-running request if its client disconnects. The
// request must not read the socket afterwards.
func (w *disconnectWatcher) startWatching() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.active, w.seen = len(w.readAhead) == 0, false
	if w.timer == nil {
		w.timer = time.AfterFunc(watchInterval, w.onTick)
	} else if !w.ticking {
		w.timer.Reset(watchInterval)
	}
	w.ticking = true
}

// onTick is the timer's callback. If the request has run long enough, onTick blocks in a read of
// the socket, and cancels the request if the client has disconnected.
func (w *disconnectWatcher) onTick() {
	done := w.startReadIfDue()
	if done == nil {
		return
	}
	defer close(done)
	b := make([]byte, 1)
	n, err := w.socket.Read(b)
	if w.readAhead = b[:n]; err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
		w.cancel()
	}
}

// startReadIfDue decides whether onTick must now read the socket to detect a disconnect. At the
// first tick of a request, it only restarts the timer and returns nil. At the second, it clears the
// read deadline and returns a channel that onTick must close after the read. If no request is
// running, it lets the timer stop.
func (w *disconnectWatcher) startReadIfDue() chan struct{} {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ticking = w.active && !w.seen; w.ticking {
		w.seen = true
		w.timer.Reset(watchInterval)
	} else if w.active {
		_ = w.socket.SetReadDeadline(time.Time{}) // If this fails, so does the read.
		w.readDone = make(chan struct{})
	}
	return w.readDone
}

// stopWatching interrupts the timer's read, if there is one, and waits until the caller may read
// the socket again.
func (w *disconnectWatcher) stopWatching() {
	w.mu.Lock()
	readDone := w.readDone
	w.active, w.readDone = false, nil
	w.mu.Unlock()
	if readDone != nil {
		_ = w.socket.SetReadDeadline(time.Unix(1, 0))
		<-readDone
	}
}
