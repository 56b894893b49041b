package quorum

import (
	"sync"
	"time"

	"cartwheel/internal/base/sender"
)

// Each request consists of a core and a shell. The core ([putCore], [getCore], [forwardCore]) is a
// state machine without I/O, which handles an event and returns a step with the actions to perform.
// The shell ([putOp], [getOp], [forwardOp]) always works in the same order: it locks, passes the
// event to the core, sets the timer, unlocks, responds to the client, and calls the replicas.

// progress holds the fields that the steps of all cores share.
type progress struct {
	late      bool          // the event happened after the response
	responded bool          // this step responds to the client
	finished  bool          // the request has responded and has no calls in flight
	wakeAt    time.Duration // the new time for the timer, or stopTimer, or 0 for no change
}

// stopTimer is the value of progress.wakeAt that stops the timer.
const stopTimer time.Duration = -1

// shell holds the fields that all requests in flight share.
//
// Replicas must be called without holding mu. A replica may invoke its callback before its method
// returns, and the callback takes the same lock.
type shell struct {
	c     *Coordinator
	mu    sync.Mutex // held while the core handles an event and the timer is set
	timer *time.Timer
}

// setTimerLocked sets the request's timer to fire at wakeAt, or stops it if wakeAt is stopTimer. It
// does nothing if wakeAt is 0 or the timer does not exist yet. The caller must hold s.mu, so that
// concurrent steps set the timer in the order in which the core produced them.
func (s *shell) setTimerLocked(wakeAt, now time.Duration) {
	switch {
	// A reply may arrive before the request has created its timer. The code that creates the timer
	// then uses the core's current state.
	case s.timer == nil || wakeAt == 0:
	case wakeAt == stopTimer:
		s.timer.Stop()
	default:
		// A time in the past makes the timer fire immediately.
		s.timer.Reset(wakeAt - now)
	}
}

// flushTimer fires the timer of a finished request, which has no effect on the request. The runtime
// may retain a stopped timer until it is due, which would keep the request's object in memory.
func (s *shell) flushTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Reset(0)
	}
}

// putResultHandler receives the result of a put. It is either a putClient or a forwardAttempt.
type putResultHandler interface {
	sender.Sender
	onResult(PutResult, error)
}

// putClient passes the result of a put to the goroutine that waits in runPut.
type putClient struct {
	c      *Coordinator
	sender sender.Sender
	done   chan struct{} // closed after result and err are set
	result PutResult
	err    error
}

// HasLeft reports whether the put has already responded, usually with a timeout, or its sender has left.
func (w *putClient) HasLeft() bool {
	select {
	case <-w.done:
		return true
	default:
		return sender.HasLeft(w.sender)
	}
}

// onResult stores the put's result, counts the put as responded, and wakes the waiting goroutine.
func (w *putClient) onResult(result PutResult, err error) {
	w.result, w.err = result, err
	if !hasReason(err, ReadFirst) { // runWrite repeats such a put, so this is not its result.
		w.c.stats.countResult(err)
	}
	w.c.markResponded()
	// Close done last, because runPut reads the result without a lock.
	close(w.done)
}
