package client

import (
	"cmp"
	"time"
)

// largeWriteTimeout is the default timeout for a value above defaultValueLimit. A node lets such a write wait up to 30
// seconds for memory, and a retry would go to the end of that queue.
const largeWriteTimeout = time.Minute

// attemptTimeout returns the time limit of one attempt. configured is Config.Timeout, which may be zero.
func (cl *call) attemptTimeout(configured time.Duration) time.Duration {
	byDefault := defaultTimeout
	if cl.object && len(cl.body) > defaultValueLimit {
		byDefault = largeWriteTimeout
	}
	return min(cmp.Or(cl.timeout, configured, byDefault), maxTimeout)
}
