// Package sender tells the code that stores a write whether anybody still waits for its result. A program that has timed out
// may already have written the key again, so a node drops a write if it sees that the sender has left. This is a protection and
// no guarantee. See docs/design/causality.md#abandoned-writes.
package sender

import (
	"context"
	"errors"
	"time"
)

// ErrLeft is the error of a write that was not stored, because its sender has left.
var ErrLeft = errors.New("the write was not stored, because it was delayed and its sender may have stopped waiting; " +
	"try again, and keep the connection open until the response has arrived")

// Sender is the client or the node that has sent a write.
type Sender interface {
	// HasLeft reports whether the sender may have stopped waiting. It does not block, and is safe for concurrent use.
	HasLeft() bool
}

// HasLeft is like s.HasLeft, but a nil sender waits for ever.
func HasLeft(s Sender) bool { return s != nil && s.HasLeft() }

type contextKey struct{}

// NewContext returns a context for the requests of s.
func NewContext(ctx context.Context, s Sender) context.Context {
	return context.WithValue(ctx, contextKey{}, s)
}

// Of returns the sender of a request, or nil if it is unknown.
func Of(ctx context.Context) Sender {
	s, _ := ctx.Value(contextKey{}).(Sender)
	return s
}

// Delay describes the wait of a request in this node's queue.
type Delay struct {
	Waited time.Duration
	// MayBeLate means that the sender may have repeated the request elsewhere, even if no close has arrived.
	MayBeLate bool
}

// LateAfter is the wait that counts like a pause of the node. See docs/design/causality.md#late-attempts.
const LateAfter = 500 * time.Millisecond

type delayKey struct{}

// WithDelay returns the context for a request that has waited.
func WithDelay(ctx context.Context, d Delay) context.Context {
	return context.WithValue(ctx, delayKey{}, d)
}

// DelayOf returns what was passed to WithDelay, or the zero Delay.
func DelayOf(ctx context.Context) Delay {
	d, _ := ctx.Value(delayKey{}).(Delay)
	return d
}
