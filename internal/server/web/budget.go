package web

import (
	"net/http"
	"sync/atomic"
	"time"

	"cartwheel/internal/server/httpserver"
)

const (
	// DefaultMaxBodyBytes is the default size of the body budget, which limits the memory of all
	// request bodies in flight. A request whose body does not fit fails with 503.
	DefaultMaxBodyBytes = 512 << 20
	// DefaultMaxResponseBytes is the default size of the response budget, which limits the memory
	// of unsent responses. The two budgets are separate so that slow readers cannot block writers.
	DefaultMaxResponseBytes = 256 << 20
	// UncountedBytes is how much memory a body or response may use without a reservation. The
	// connection limit already bounds that memory, and small requests avoid the cost of the
	// budgets.
	UncountedBytes = 64 << 10
	// OversizedBytes is the size that an object can only exceed through the merging of siblings. A
	// larger object may exceed a budget if nothing else is reserved, because it could otherwise
	// never be read.
	OversizedBytes = 16 << 20

	// A client has baseReadTime to read a large response, plus one second for each
	// minReadBytesPerSecond bytes. After that, the server closes the connection.
	baseReadTime          = 10 * time.Second
	minReadBytesPerSecond = 128 << 10

	// ChunkTimeout is how long a client may take to read one chunk of a list or batch. It replaces the
	// server's timeout for the whole response, which a long list would exceed.
	ChunkTimeout = time.Minute
)

// Budget is a limit on memory that concurrent requests share. It is also the memory quota that the
// coordinator charges for the objects it reads. It is safe for concurrent use.
type Budget struct {
	used  atomic.Int64
	limit int64
}

// Take reserves n bytes. It reserves nothing and returns false if they would exceed the limit,
// unless n is larger than OversizedBytes and nothing else is reserved.
func (b *Budget) Take(n int64) bool {
	if used := b.used.Add(n); used > b.limit && (used > n || n <= OversizedBytes) {
		b.used.Add(-n)
		return false
	}
	return true
}

// Give releases n bytes that Take has reserved.
func (b *Budget) Give(n int64) { b.used.Add(-n) }

// TimeToRead returns how long a client may take to read a response of n bytes.
func TimeToRead(n int64) time.Duration {
	return min(baseReadTime+time.Duration(n)*(time.Second/minReadBytesPerSecond), httpserver.DefaultWriteTimeout)
}

// SetWriteTimeout sets the connection's write deadline to d from now.
func (c *Context) SetWriteTimeout(d time.Duration) {
	// An error means that the writer does not support deadlines, as in tests.
	_ = http.NewResponseController(c.ResponseWriter).SetWriteDeadline(time.Now().Add(d))
}

// ExtendWriteDeadline gives the client ChunkTimeout from now to read the next part of the response.
func (c *Context) ExtendWriteDeadline() { c.SetWriteTimeout(ChunkTimeout) }

// SendChunk writes b and flushes it as one chunk. An error means that the client has disconnected
// or is too slow.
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
	c.responseBytes += n
	c.SetWriteTimeout(TimeToRead(n))
	return true
}
