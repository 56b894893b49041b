package buckets

import (
	"cmp"
	"context"
	"errors"
	"time"

	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/server/web"
)

const (
	// A stream sends its buffered names when they reach streamChunkBytes, or after maxFlushDelay.
	streamChunkBytes = 64 << 10
	maxFlushDelay    = 100 * time.Millisecond
	// firstByteTimeout is how long a stream waits for its first name before it starts the response
	// anyway. Until then, a failure can set the HTTP status. Unresponsive
	// members are detected within one second, and clients abandon an endpoint that sends nothing
	// for two.
	firstByteTimeout = 1500 * time.Millisecond
	// keepAliveInterval is how long a stream may be idle before it sends a keep-alive.
	keepAliveInterval = 10 * time.Second
)

// sendListStream sends the list as a sequence of JSON objects, one per chunk, as the names arrive.
// Only the last object is empty or is an error.
func (g *Group) sendListStream(ctx context.Context, c *web.Context, l listRequest) *web.Error {
	w := stream{page: page{req: &l}, c: c, prefix: []byte(`{"` + l.member() + `":[`), lock: make(chan struct{}, 1)}
	if l.props {
		w.head = append(g.appendProps([]byte{'{'}, &l), '}')
	}
	w.names = append(w.names, w.prefix...)
	c.Header()["X-Accel-Buffering"] = []string{"no"} // This stops nginx from buffering the stream.
	w.startTimer()
	defer w.stop()
	return w.finishList(g.visitList(ctx, c, &w.page, w.addNames, w.addObject))
}

// stream writes a streamed list. The lister writes through addNames, and a timer flushes names and
// sends keep-alives. The timer does nothing once stop has returned.
type stream struct {
	c      *web.Context
	head   []byte // an object to send before the names, or nil
	prefix []byte // the start of each object with names
	page   page   // not used by the timer

	// lock guards the fields below, and is held while the channel is full. It is not a sync.Mutex,
	// because synctest does not treat a goroutine that waits for a mutex as blocked.
	lock      chan struct{}
	names     []byte // the object that is being built
	hasNames  bool   // the object contains at least one name
	sent      bool   // the response has started
	braceSent bool   // the opening brace of the next object has been sent
	closed    bool
	sendErr   error // the first write error, which stops the list
	timer     *time.Timer
	due       time.Time // when the timer should fire
}

// startTimer arms the timer, which starts the response after firstByteTimeout even if no name has
// arrived.
func (w *stream) startTimer() {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	w.due = time.Now().Add(firstByteTimeout)
	w.timer = time.AfterFunc(firstByteTimeout, w.onTimer)
}

// onTimer sends the buffered names or a keep-alive when the timer fires, unless the stream has been
// closed or flushed meanwhile.
func (w *stream) onTimer() {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	// While this call waited for the lock, addNames may have flushed and reset the timer.
	if !w.closed && !time.Now().Before(w.due) {
		w.flush()
	}
}

// addNames is the lister's callback. It buffers the names, and flushes the first names and full
// chunks at once. It returns an error to stop the lister if the page is full or a write has failed.
func (w *stream) addNames(names []string) error {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	names = w.page.takeNames(names)
	if err := CheckNames(w.page.req.escaped, names...); err != nil {
		return err
	}
	for _, name := range names {
		if w.hasNames {
			w.names = append(w.names, ',')
		}
		w.hasNames = true
		w.names = AppendName(w.names, name, w.page.req.escaped)
		if len(w.names) >= streamChunkBytes {
			w.flush()
		}
	}
	return cmp.Or(w.scheduleFlush(), w.page.errIfFull())
}

// addObject is like addNames for one object of a list with values. A large object takes several chunks.
func (w *stream) addObject(_ string, result *render.Result) error {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	if w.hasNames {
		w.names = append(w.names, ',')
	}
	w.hasNames = true
	isSplit := false
	w.names = w.page.req.appendObject(w.names, result, func(b []byte) []byte {
		if len(b) < 2*streamChunkBytes {
			return b
		}
		w.sendObject(b)
		isSplit = true
		return b[:0]
	})
	if isSplit || len(w.names) >= streamChunkBytes {
		w.flush()
	}
	return w.scheduleFlush()
}

// scheduleFlush sends the first names of the stream at once, and later names within maxFlushDelay. It returns the first
// write error. The caller must hold w.lock.
func (w *stream) scheduleFlush() error {
	switch {
	case w.hasNames && !w.sent:
		w.flush()
	case w.hasNames && time.Until(w.due) > maxFlushDelay:
		w.resetTimer(maxFlushDelay)
	}
	return w.sendErr
}

// resetTimer makes the timer fire after d. The caller must hold w.lock.
func (w *stream) resetTimer(d time.Duration) {
	w.due = time.Now().Add(d)
	w.timer.Reset(d)
}

// flush sends the buffered names, or a keep-alive if there are none, and schedules the next
// keep-alive. The caller must hold w.lock.
func (w *stream) flush() {
	if w.hasNames {
		w.sendObject(append(w.names, "]}"...))
		w.names, w.hasNames = append(w.names[:0], w.prefix...), false
	} else {
		w.sendKeepAlive()
	}
	w.resetTimer(keepAliveInterval)
}

// sendKeepAlive sends the opening brace of the next object, or a newline if that brace has been
// sent already.
//
// An empty object cannot serve as a keep-alive, because it marks the end of the list, and a proxy
// that speaks HTTP/1.0 would hide a disconnect after it. Whitespace between objects does not work
// either, because the Ruby client and riak-js split the stream at "}{".
func (w *stream) sendKeepAlive() {
	if w.braceSent {
		w.sendChunk([]byte{'\n'})
		return
	}
	w.braceSent = true
	w.sendChunk([]byte{'{'})
}

// sendObject sends one JSON object, without its opening brace if a keep-alive has sent that.
func (w *stream) sendObject(object []byte) {
	if w.braceSent {
		object, w.braceSent = object[1:], false
	}
	w.sendChunk(object)
}

// sendChunk sends one chunk, preceded by w.head if it is the first. It records a write error in
// w.sendErr. The caller must hold w.lock or have stopped the timer.
func (w *stream) sendChunk(piece []byte) {
	if !w.sent && w.head != nil {
		w.sendErr = w.c.SendChunk(w.head)
	}
	w.sent = true
	if w.sendErr == nil {
		w.sendErr = w.c.SendChunk(piece)
	}
}

// stop stops the timer, and waits for any flush that the timer is running.
func (w *stream) stop() {
	w.lock <- struct{}{}
	defer func() { <-w.lock }()
	w.closed = true
	w.timer.Stop()
}

// finishList stops the timer, and sends the remaining names and the final object, given the
// lister's result err. If the list has failed, it sends the error and closes the connection. If it failed before
// anything was sent, finishList returns the error instead.
func (w *stream) finishList(err error) *web.Error {
	w.stop()
	err = w.c.RevocationOr(err)
	failed := err != nil && !errors.Is(err, errPageFull)
	switch {
	case w.sendErr != nil:
		return nil
	case failed && !w.sent:
		return earlyListError(w.c, err)
	case w.hasNames:
		w.sendObject(append(w.names, "]}"...))
		w.names = append(w.names[:0], w.prefix...)
	}
	if failed {
		// Riak's clients ignore the error. They notice the broken connection, or behind a proxy the unfinished object.
		e := ListError(err)
		w.sendObject(AppendError(w.c, nil, e))
		w.sendKeepAlive()
		w.c.Abort(e.Status)
	}
	w.sendObject(append(w.page.appendEnd(append(w.names, ']')), '}'))
	return nil
}
