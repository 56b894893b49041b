package changes

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/objects"
	"cartwheel/httpapi/internal/render"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/server/web"
)

const (
	// pieceBytes is the size at which a long update is sent in several writes. It keeps the buffers of a stalled client
	// within web.UncountedBytes.
	pieceBytes = 32 << 10
	// stopTimeout is how long a client has to accept the rest of its response when the node shuts down.
	stopTimeout = 250 * time.Millisecond
)

var buffers = sync.Pool{New: func() any { return new([]byte) }}

// sender writes the response of one watcher. Only stop may be called concurrently with the other methods.
type sender struct {
	g *Group
	c *web.Context
	q *request

	started bool  // the header has been sent
	err     error // the first write error, after which nothing more is written

	// These fields belong to the current update.
	renderer *objects.Renderer // nil until an event must be encoded
	reserved []*feed.Event     // the events that have been reserved in g.memory
	own      web.Memory        // replaces reserved if g.memory has no room
	finishBy time.Time         // if events are reserved, when the client must have read the update

	mu      sync.Mutex // orders the changes of the write deadline
	stopped bool       // the write deadline is final
}

// stop gives the client stopTimeout for the rest of the response, which also ends a write that is blocked.
func (s *sender) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.stopped {
		s.stopped = true
		s.c.SetWriteTimeout(stopTimeout)
	}
}

// close makes a late call of stop harmless. It must be called before the handler returns.
func (s *sender) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stopped = true
}

// extendDeadline gives the client web.ChunkTimeout for the next write, unless an earlier limit applies.
func (s *sender) extendDeadline() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.stopped:
	case s.reserved != nil, s.own.Response.Size() > 0:
		s.c.SetWriteTimeout(min(web.ChunkTimeout, time.Until(s.finishBy)))
	default:
		s.c.ExtendWriteDeadline()
	}
}

// setHeaders sets the headers of a successful response.
func (s *sender) setHeaders() {
	h := s.c.Header()
	h["Content-Type"] = []string{s.q.format.contentType}
	h["Cache-Control"] = []string{"no-store, no-transform"} // A proxy that compressed the feed would also delay it.
	h["X-Accel-Buffering"] = []string{"no"}                 // This stops nginx from buffering the feed.
}

// write sends b at once, after the header if b is the start of the response. It records a failure in s.err.
func (s *sender) write(b []byte) {
	if s.err != nil {
		return
	}
	s.extendDeadline()
	if !s.started {
		s.started = true
		s.setHeaders()
		s.c.StartStream()
		_, _ = s.c.Write([]byte(s.q.format.start)) // The next write reports any error.
	}
	if _, s.err = s.c.Write(b); s.err == nil {
		s.err = http.NewResponseController(s.c.ResponseWriter).Flush()
	}
}

// sendError ends the response with an error.
func (s *sender) sendError(e *web.Error) { s.write(s.q.format.appendError(s.c, nil, e)) }

// sendUpdate sends the events and the cursor of an update, and clears u.Events. If an event cannot be sent, it returns an
// error after it has sent the earlier events. The caller must also check s.err.
func (s *sender) sendUpdate(ctx context.Context, u *feed.Update) *web.Error {
	defer s.finishUpdate()
	buffer := buffers.Get().(*[]byte)
	defer buffers.Put(buffer)
	b, e := s.appendEvents(ctx, (*buffer)[:0], u.Events)
	clear(u.Events) // A client that blocks the last write does not keep the events in memory.
	if e == nil {
		b = s.q.format.appendCursor(b, u)
	}
	if e == nil && u.CaughtUp && !s.q.follow {
		b = append(b, s.q.format.complete...)
	}
	if *buffer = b; len(b) > 0 {
		s.write(b)
	}
	return e
}

// finishUpdate releases everything that the update has needed, so that an idle watcher stays small.
func (s *sender) finishUpdate() {
	s.releaseEvents()
	s.renderer = nil
}

func (s *sender) releaseEvents() {
	for _, e := range s.reserved {
		s.g.memory.release(e)
	}
	s.reserved = nil
	s.own.Release()
}

// appendEvents appends framed events to b, and sends b whenever it is full. The result ends with a whole event.
func (s *sender) appendEvents(ctx context.Context, b []byte, events []*feed.Event) ([]byte, *web.Error) {
	f, hasReserved := s.q.format, false
	for i := 0; i < len(events) && s.err == nil; i++ {
		e := events[i]
		object := s.sharedEncoding(e)
		// A client can block a write in the middle of the update, and then keeps the events in memory.
		if !hasReserved && (object == nil || len(b)+len(f.beforeChange)+len(object) >= pieceBytes) {
			if hasReserved = s.reserveLarge(events) || s.awaitOwnMemory(ctx, events); !hasReserved {
				return b, web.OutOfMemory()
			}
		}
		if object != nil {
			b = s.appendInPieces(append(b, f.beforeChange...), object)
		} else if result, failure := s.render(e); failure != nil {
			return b, failure
		} else {
			b = append(s.renderer.AppendMembers(append(append(b, f.beforeChange...), '{'), &result, s.sendIfFull), '}')
		}
		b = append(b, f.after...)
	}
	return b, nil
}

// appendInPieces appends object to b, and sends b whenever it is full.
func (s *sender) appendInPieces(b, object []byte) []byte {
	for len(object) > 0 {
		n := min(len(object), max(0, pieceBytes-len(b)))
		b, object = s.sendIfFull(append(b, object[:n]...)), object[n:]
	}
	return b
}

// sendIfFull sends b if it has reached pieceBytes, and returns the buffer to continue with.
func (s *sender) sendIfFull(b []byte) []byte {
	if len(b) < pieceBytes {
		return b
	}
	s.write(b)
	return b[:0]
}

// reserveLarge reserves the large events until the update is finished, and limits the time that the client has to read
// them. It returns false if no memory is left.
func (s *sender) reserveLarge(events []*feed.Event) bool {
	var bytes int64
	for _, e := range events {
		if !isLarge(e) {
			continue
		}
		if !s.g.memory.reserve(e) {
			return false
		}
		s.reserved, bytes = append(s.reserved, e), bytes+reservedBytes(e)
		s.finishBy = time.Now().Add(web.ChunkTimeout + web.TimeToRead(bytes))
	}
	return true
}

// awaitOwnMemory waits for the memory of an update as a download would. That is only for values above the default limit,
// because one such value can fill the watchers' part of the budget.
func (s *sender) awaitOwnMemory(ctx context.Context, events []*feed.Event) bool {
	if !slices.ContainsFunc(events, exceedsDefaultLimit) {
		return false
	}

	var bytes int64
	for _, e := range events {
		bytes += int64(e.Object.Size())
	}

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer s.g.cfg.Feed.AfterStop(cancel)()

	s.releaseEvents()
	s.own = s.g.router.NewMemory()
	if !s.own.AwaitResponse(ctx, bytes) {
		return false
	}
	s.finishBy = time.Now().Add(web.ChunkTimeout + web.TimeToRead(bytes))
	return true
}

// sharedEncoding returns the JSON object of an event, which only the first watcher encodes. It returns nil if the event
// cannot be rendered, or if it has large plain values. Escaping can make those six times as long, so each watcher encodes
// them piece by piece.
func (s *sender) sharedEncoding(e *feed.Event) []byte {
	encode := func() []byte {
		result, failure := s.render(e) // The caller renders the event again to get the error.
		if failure != nil || isLarge(e) && result.IsEncodedInPieces() {
			return nil
		}
		return append(s.renderer.AppendMembers([]byte{'{'}, &result, nil), '}')
	}

	variant := s.q.encodingVariant(s.c.V1)
	if s.q.resolve.Set {
		return e.EncodedWithRule(s.q.resolve.Value, variant, encode)
	}
	return e.Encoded(variant, encode)
}

// render returns what a batch's get would return for the event's object, under the bucket's current properties.
func (s *sender) render(e *feed.Event) (render.Result, *web.Error) {
	if err := buckets.CheckNames(s.q.escaped, e.Key); err != nil {
		return render.Result{}, buckets.ListError(err)
	}
	if s.renderer == nil {
		var failure *web.Error
		if s.renderer, failure = s.g.cfg.Objects.NewRenderer(s.c, s.q.Type, s.q.Bucket, s.q.rendererQuery()); failure != nil {
			return render.Result{}, failure
		}
	}
	result, err := s.renderer.Render(e.Key, e.Object, s.q.values)
	if err != nil {
		return result, s.g.explainError(s.q, err)
	}
	result.Error, result.Code = "", "" // Only the object that ends a failed feed has an error, and a 404 is an ordinary event.
	if s.q.escaped {
		result.Key = web.EncodeSegment(e.Key)
	}
	return result, nil
}
