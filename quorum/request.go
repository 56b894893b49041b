package quorum

import (
	"sync"
	"time"
)

// Each request is a core and a shell. The core ([putCore], [getCore], [forwardCore]) decides: an event changes it, and
// it returns what is to be done. The shell ([put], [get], [forward]) does that, always in the same order: it locks,
// lets the core take the event, sets the timer, unlocks, answers the client, calls replicas.

// progress is what every step says of its request.
type progress struct {
	late     bool          // the event came after the answer
	answered bool          // the request has its answer now
	ended    bool          // it has its answer, and no call is under way
	wake     time.Duration // when the core wants to be woken though nothing comes, on the peers' clock; 0: as before
}

// never is a wake that stops the timer.
const never time.Duration = -1

// shell is what all requests under way have in common.
//
// Replicas are called after the lock was released, since one may answer before its method returns.
// Its answer is an event, which takes the same lock.
type shell struct {
	c     *Coordinator
	mu    sync.Mutex // held while the core takes an event and the timer is set
	timer *time.Timer
}

// setTimerLocked does what the step wants of the timer. It needs the lock: of two steps at once the
// later one must also be the later one to set the timer.
func (s *shell) setTimerLocked(wake, now time.Duration) {
	switch {
	// An answer may come before the request has set its timer for the first time. Whoever does that
	// then looks at what is still to wait for.
	case s.timer == nil || wake == 0:
	case wake == never:
		s.timer.Stop()
	default:
		// A time that is past wakes the core at once.
		s.timer.Reset(wake - now)
	}
}

// flushTimer lets the timer of an ended request fire, which does nothing. The runtime may keep a stopped timer until it is due,
// and with it the request's object.
func (s *shell) flushTimer() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Reset(0)
	}
}

// putAnswers is whoever waits for a put.
type putAnswers interface {
	answer(PutResult, error)
}

// putClient waits for the answer to a put.
type putClient struct {
	c      *Coordinator
	done   chan struct{} // closed when result and err are set
	result PutResult
	err    error
}

func (w *putClient) answer(result PutResult, err error) {
	w.result, w.err = result, err
	w.c.stats.count(err)
	w.c.answered()
	// Last, as whoever waits reads the result without a lock.
	close(w.done)
}
