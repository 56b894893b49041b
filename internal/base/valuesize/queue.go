package valuesize

import (
	"context"
	"time"

	"golang.org/x/sync/semaphore"
)

// maxWait limits the time that a value waits in a Queue.
const maxWait = 30 * time.Second

// Queue lets large values take turns, in the order of their arrival, so that they do not overflow the buffers behind it.
// Small values pass at once, as all values pass a nil Queue. A Queue is safe for concurrent use.
type Queue struct {
	limit int64
	bytes *semaphore.Weighted
}

// NewQueue returns a queue that admits limit bytes at a time, or a larger value alone. It returns nil if limit is 0.
func NewQueue(limit int64) *Queue {
	if limit <= 0 {
		return nil
	}
	return &Queue{limit: limit, bytes: semaphore.NewWeighted(limit)}
}

// TryEnter is like Enter, but does not wait.
func (q *Queue) TryEnter(n int64) bool {
	return q == nil || !IsLarge(n) || q.bytes.TryAcquire(min(n, q.limit))
}

// Enter waits for the turn of a value of n bytes, and reports whether that turn has come. If so, the caller must call Leave.
// The wait ends with ctx, and takes at most half of the request's timeout.
func (q *Queue) Enter(ctx context.Context, n int64, timeout time.Duration) bool {
	if q.TryEnter(n) {
		return true
	}

	ctx, cancel := context.WithTimeout(ctx, min(timeout/2, maxWait))
	defer cancel()
	return q.bytes.Acquire(ctx, min(n, q.limit)) == nil
}

// Leave ends the turn of a value of n bytes.
func (q *Queue) Leave(n int64) {
	if q != nil && IsLarge(n) {
		q.bytes.Release(min(n, q.limit))
	}
}
