package web

import (
	"net/http"
	"sync/atomic"
	"time"

	"cartwheel/internal/server/httpserver"
)

const (
	// maxBodies by default bounds the memory of all bodies whose requests are not answered yet. A request whose body finds no room
	// is 503.
	DefaultMaxBodyBytes = 512 << 20
	// maxAnswers bounds the memory of answers that are not sent yet. It is apart from maxBodies, so that slow readers do
	// not stop writers.
	DefaultMaxResponseBytes = 256 << 20
	// firstBytes of each body and answer are not counted, as the number of connections bounds them. So small requests cost
	// nothing here. A body gets more memory only when its first bytes have come.
	UncountedBytes = 64 << 10
	// Only merges make an object beyond oversized. It may have a budget to itself, however small, or nobody could read it.
	OversizedBytes = 16 << 20

	// A client has answerTime for a large answer, and a second more for each slowestReader bytes. Then it is cut off.
	answerTime    = 10 * time.Second
	slowestReader = 128 << 10

	// ChunkTimeout is how long a client may take to read one chunk of a list or batch. It replaces the
	// server's timeout for the whole response, which a long list would exceed.
	ChunkTimeout = time.Minute
)

// Budget is memory that requests share. It implements quorum.Room.
type Budget struct {
	used  atomic.Int64
	limit int64
}

// Take takes n bytes, or reports that they are not there.
func (b *Budget) Take(n int64) bool {
	if used := b.used.Add(n); used > b.limit && (used > n || n <= OversizedBytes) {
		b.used.Add(-n)
		return false
	}
	return true
}

func (b *Budget) Give(n int64) { b.used.Add(-n) }

// TimeToRead is how long a client may take to read n bytes.
func TimeToRead(n int64) time.Duration {
	return min(answerTime+time.Duration(n)*(time.Second/slowestReader), httpserver.AnswerTime)
}

// SetWriteTimeout moves the deadline of what is sent next.
func (c *Context) SetWriteTimeout(d time.Duration) {
	// An error means that the writer has no deadline, as in a test.
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(d))
}

// ExtendWriteDeadline moves the deadline of what is sent next.
func (c *Context) ExtendWriteDeadline() { c.SetWriteTimeout(ChunkTimeout) }

// SendChunk sends b at once, as one chunk.
func (c *Context) SendChunk(b []byte) error {
	c.ExtendWriteDeadline()
	if _, err := c.Write(b); err != nil {
		return err
	}
	return http.NewResponseController(c.ResponseWriter).Flush()
}

// Used returns the number of bytes that are currently reserved.
func (b *Budget) Used() int64 { return b.used.Load() }

// ReserveResponse reserves n bytes of the response budget until the request finishes, and limits the
// time that the client has to read them. It returns false if the budget is exhausted.
func (c *Context) ReserveResponse(n int64) bool {
	if !c.router.ResponseBudget.Take(n) {
		return false
	}
	c.held += n
	c.SetWriteTimeout(TimeToRead(n))
	return true
}
