package web

import (
	"bytes"
	"io"
	"net/http"
	"sync"
	"time"

	"cartwheel/internal/base/sender"
)

// maxStepBytes is the size up to which the reservation for a body grows in steps, as its data arrives. A client that declares
// a large body and sends little therefore holds little.
const maxStepBytes = 1 << 20

// firstBodyBuffers holds buffers for the start of large and chunked bodies, which is needed only until it has been copied.
var firstBodyBuffers = sync.Pool{New: func() any { return new([UncountedBytes]byte) }}

// upload reads a body that may need memory from the body budget.
type upload struct {
	c         *Context
	body      io.Reader
	maxBytes  int64 // the declared length, or the limit of a chunked body
	isChunked bool
	isPrepaid bool // the handler has already reserved memory for the whole body
	mayBeSlow bool // the upload is never interrupted

	data       []byte
	isComplete bool
	readTime   time.Duration // how long data has taken to arrive, without the waits for memory
}

// readUpload reads a body whose declared length, if it has one, is within the limit.
func (c *Context) readUpload(r *http.Request, limit int64) ([]byte, error) {
	u := upload{
		c: c, body: r.Body, maxBytes: MaxBodyBytes(r, limit),
		isChunked: r.ContentLength < 0,
		isPrepaid: c.Memory.Body.Size() > 0,
		mayBeSlow: limit > OversizedBytes, // Only a restore has such a limit, and it must succeed on any link.
	}
	first := firstBodyBuffers.Get().(*[UncountedBytes]byte)
	defer firstBodyBuffers.Put(first)
	u.data = first[:0:min(UncountedBytes, u.maxBytes)]

	if err := u.readAll(); err != nil {
		return nil, err
	}

	isPooled := cap(u.data) <= UncountedBytes
	if isPooled || len(u.data) < cap(u.data) {
		u.data = bytes.Clone(u.data)
	}
	if !isPooled && !u.isPrepaid {
		c.Memory.Body.Resize(int64(len(u.data)))
		c.Memory.Body.setKept(0)
	}
	return u.data, nil
}

// MaxBodyBytes returns the size of the largest body that ReadBody can return for a request.
func MaxBodyBytes(r *http.Request, limit int64) int64 {
	if r.ContentLength < 0 {
		return limit
	}
	return min(r.ContentLength, limit)
}

func (u *upload) readAll() error {
	for {
		watch := u.watchSpeed()
		start := time.Now()
		next, err := u.fillBuffer(watch)
		u.readTime += time.Since(start)
		if wasInterrupted := watch.stop(); wasInterrupted {
			return errSlowUpload
		}
		if err != nil || u.isComplete {
			return err
		}

		if int64(len(u.data)) == u.maxBytes {
			return &http.MaxBytesError{Limit: u.maxBytes}
		}
		if err := u.growBuffer(); err != nil {
			return err
		}
		u.data = append(u.data, next...)
	}
}

// fillBuffer reads until the buffer is full or the body is complete. To find out whether a chunked body continues, it reads
// one more byte, which it returns.
func (u *upload) fillBuffer(watch *speedWatch) (next []byte, err error) {
	for err == nil && len(u.data) < cap(u.data) {
		var n int
		n, err = u.body.Read(u.data[len(u.data):cap(u.data)])
		u.data = u.data[:len(u.data)+n]
		watch.count(n)
	}
	if err == nil && u.isChunked {
		next = make([]byte, 1)
		_, err = io.ReadFull(u.body, next)
	}

	if u.isChunked {
		u.isComplete = err == io.EOF
	} else {
		u.isComplete = int64(len(u.data)) == u.maxBytes
	}
	if u.isComplete {
		return nil, nil
	}
	return next, err
}

// growBuffer moves the data into a larger buffer, for which it may have to wait.
func (u *upload) growBuffer() error {
	size := min(u.maxBytes, 4*int64(len(u.data)))
	if size > maxStepBytes && !u.isChunked {
		size = u.maxBytes
	}
	if size > u.c.Memory.Body.Size() {
		if err := u.reserve(size); err != nil {
			return err
		}
	}

	larger := make([]byte, size)
	u.data = larger[:copy(larger, u.data)]
	return nil
}

// reserve waits for at least size bytes. An upload that may not keep them during its next wait reserves all that it can ever
// need, so that it never waits again.
func (u *upload) reserve(size int64) error {
	m := &u.c.Memory
	isStep := size < u.maxBytes && size <= maxStepBytes && u.growsInSteps() && m.Body.setKept(size)
	if !isStep {
		size = max(size, m.Body.budget.Clamp(u.maxBytes))
	}

	purpose := forClient
	if u.hasBeenSlow(size) {
		purpose = forSlowUpload
	}
	err := m.wait(u.c.ctx, &m.Body, size, purpose, MaxMemoryWait)
	u.c.resumeBody()
	if err != nil {
		return err
	}
	if !isStep {
		m.Body.setKept(0)
	}

	// The server does not watch a connection with an unread body, so the context has not shown whether the client has left.
	if m.waited > 0 && sender.HasLeft(sender.Of(u.c.ctx)) {
		return sender.ErrLeft
	}
	return nil
}

// growsInSteps reports whether the upload may reserve less than its whole body. The steps of a long
// body stay idle if it then has to wait, and take the room of a running upload. That is likely
// behind a queue, and among slow uploads.
func (u *upload) growsInSteps() bool {
	if u.isChunked || u.maxBytes <= maxStepBytes {
		return true
	}
	return u.c.Memory.Body.budget.Waiting() == 0 && !u.hasBeenSlow(u.maxBytes)
}
