// Package watermark finds the position from which an interrupted job must continue, if the job reads
// its input in order but finishes the pieces in any order.
package watermark

import (
	"container/list"
	"sync"
)

// Tracker follows the pieces of one input, whose positions have the type P. Its memory grows only
// with the pieces in flight. It is safe for concurrent use.
type Tracker[P any] struct {
	mu         sync.Mutex
	unfinished list.List // the start of each unfinished piece, in the order of the input
	end        P         // the end of the latest piece
	hasFailed  bool      // a piece will never finish, so later pieces do not matter
}

// New returns a Tracker whose first piece begins at start.
func New[P any](start P) *Tracker[P] { return &Tracker[P]{end: start} }

// Add registers the piece from the end of the previous piece to end. The caller must call the
// returned function once, and say whether the piece is complete.
func (t *Tracker[P]) Add(end P) (finish func(isComplete bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.hasFailed {
		return func(bool) {}
	}

	piece := t.unfinished.PushBack(t.end)
	t.end = end

	return func(isComplete bool) {
		t.mu.Lock()
		defer t.mu.Unlock()
		if isComplete {
			t.unfinished.Remove(piece)
		} else {
			t.hasFailed = true
		}
	}
}

// Position returns the position before which all pieces are complete, and reports whether that
// includes every piece.
func (t *Tracker[P]) Position() (position P, isAtEnd bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if first := t.unfinished.Front(); first != nil {
		return first.Value.(P), false
	}
	return t.end, true
}
