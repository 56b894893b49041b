package buckets

import (
	"sync/atomic"

	"cartwheel/internal/data/coverage"
	"cartwheel/internal/server/web"
)

// ListWarning tells a client once that a list may miss writes. The warning goes into the header, or
// into the body if a member fails after the response has started. Its methods must not run concurrently.
type ListWarning struct {
	IsDue  atomic.Bool // the target of scan.Query.MayMissWrites
	isSent bool
}

// IsPending reports whether the client still needs the warning.
func (w *ListWarning) IsPending() bool { return !w.isSent && w.IsDue.Load() }

// SetHeader adds a pending warning to the header of a response that has not started.
func (w *ListWarning) SetHeader(c *web.Context) {
	if w.IsPending() {
		w.isSent = true
		c.Warn(coverage.MissedWritesWarning)
	}
}

// Deliver appends a pending warning to an unfinished JSON object, as the field "warning" with a
// leading comma. If the response has not started, it sets the header instead.
func (w *ListWarning) Deliver(c *web.Context, object []byte, hasStarted bool) []byte {
	if !hasStarted {
		w.SetHeader(c)
	}
	if !w.IsPending() {
		return object
	}

	w.isSent = true
	return AppendName(append(object, `,"warning":`...), coverage.MissedWritesWarning, false)
}
