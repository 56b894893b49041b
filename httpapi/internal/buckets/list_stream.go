package buckets

import (
	"context"
	"errors"
	"time"

	"cartwheel/internal/server/web"
)

const (
	// streamBytes is how large an object of a stream may become, and flushEvery how long its
	// names may wait for more.
	streamBytes = 64 << 10
	flushEvery  = 100 * time.Millisecond
	// firstSign is how long a stream waits for its first name before it begins without one. Until
	// then a failure has a status. Later it is an object in the stream, and some clients take what
	// they have by then for the whole list: riak-js and the Ruby client do. Members that do not
	// answer are known within a second; clients give up an endpoint that says nothing after two.
	firstSign = 1500 * time.Millisecond
	// quiet is how long a stream may be silent before showLife shows that the list goes on.
	quiet = 10 * time.Second
)

// listStream answers with one object after the other as the names come, each in a chunk of
// its own; the last one, and no other, has no names, or is an error.
func (g *Group) listStream(ctx context.Context, c *web.Context, l listRequest) *web.Error {
	w := stream{page: page{l: &l}, c: c, object: []byte(`{"` + l.noun + `":[`), turn: make(chan struct{}, 1)}
	if l.props {
		w.head = append(g.appendProps([]byte{'{'}, &l), '}')
	}
	w.names = append(w.names, w.object...)
	c.Header()["X-Accel-Buffering"] = []string{"no"} // nginx would keep the names until they are many
	w.open()
	defer w.stop()
	return w.end(g.visibleNames(c, ctx, l.query, w.visit))
}

// stream is an answer that is sent piece by piece: by visit, and by a timer where the names
// come slowly. The timer does nothing once stop has returned.
type stream struct {
	c      *web.Context
	head   []byte // an object to send first
	object []byte // how each of the others begins

	turn   chan struct{} // a lock (of which synctest knows, unlike a mutex): full while someone uses what follows
	page   page
	names  []byte // the object that is being made
	some   bool   // it has names
	sent   bool   // something was
	begun  bool   // the brace of the next object was sent
	closed bool
	gone   error // the error of sending, which ends the listing
	timer  *time.Timer
	due    time.Time // when it shall fire
}

// open starts the timer: the client learns that there is an answer, also if no name has been found yet.
func (w *stream) open() {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	w.due = time.Now().Add(firstSign)
	w.timer = time.AfterFunc(firstSign, w.tick)
}

// tick is what the timer does.
func (w *stream) tick() {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	// Whoever held the lock meanwhile may have sent all there was, and set the timer anew.
	if !w.closed && !time.Now().Before(w.due) {
		w.flush()
	}
}

// visit takes names from the lister.
func (w *stream) visit(names []string) error {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	for _, name := range w.page.clip(names) {
		if w.some {
			w.names = append(w.names, ',')
		}
		w.some = true
		w.names = appendName(w.names, name, w.page.l.escaped)
		if len(w.names) >= streamBytes {
			w.flush()
		}
	}
	switch {
	case w.some && !w.sent:
		w.flush()
	case w.some && time.Until(w.due) > flushEvery:
		w.wait(flushEvery)
	}
	if w.gone != nil {
		return w.gone
	}
	return w.page.enough()
}

// wait sets the timer. w.turn is taken.
func (w *stream) wait(d time.Duration) {
	w.due = time.Now().Add(d)
	w.timer.Reset(d)
}

// flush sends the names that have come, or shows that the list goes on. w.turn is taken.
func (w *stream) flush() {
	if w.some {
		w.push(append(w.names, "]}"...))
		w.names, w.some = append(w.names[:0], w.object...), false
	} else {
		w.showLife()
	}
	w.wait(quiet)
}

// showLife sends the beginning of the next object, and then line ends. A whole object without names would
// mean the end: a list that breaks off after one could be taken for a complete one, as HTTP/1.0, which
// proxies speak, does not tell how long an answer is. And between two objects there can be nothing, as the
// Ruby client and riak-js cut the stream where a brace follows a brace.
func (w *stream) showLife() {
	if w.begun {
		w.send([]byte{'\n'})
		return
	}
	w.begun = true
	w.send([]byte{'{'})
}

// push sends one object.
func (w *stream) push(object []byte) {
	if w.begun {
		object, w.begun = object[1:], false
	}
	w.send(object)
}

// send sends one piece, after the head. w.turn is taken, or the timer stopped.
func (w *stream) send(piece []byte) {
	if !w.sent && w.head != nil {
		w.gone = w.c.SendChunk(w.head)
	}
	w.sent = true
	if w.gone == nil {
		w.gone = w.c.SendChunk(piece)
	}
}

// stop ends the timer's part in the answer.
func (w *stream) stop() {
	w.turn <- struct{}{}
	defer func() { <-w.turn }()
	w.closed = true
	w.timer.Stop()
}

// end sends what is left of a listing that ended with err. If nothing was sent yet, it returns the failure.
func (w *stream) end(err error) *web.Error {
	w.stop()
	failed := err != nil && !errors.Is(err, errEnough)
	switch {
	case w.gone != nil:
		return nil
	case failed && !w.sent:
		return failedList(w.c, err)
	case w.some:
		w.push(append(w.names, "]}"...))
		w.names = append(w.names[:0], w.object...)
	}
	if failed {
		w.push(appendError(nil, listFailure(err)))
		return nil
	}
	w.push(append(w.page.appendTail(append(w.names, ']')), '}'))
	return nil
}
