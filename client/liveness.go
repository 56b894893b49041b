package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync/atomic"
	"time"
)

const (
	// probeAfter is how long a request waits for a response before the client probes the endpoint.
	probeAfter = 500 * time.Millisecond
	// probeTimeout is the time limit of a probe. It allows for a new connection to the other side
	// of the world.
	probeTimeout = 1500 * time.Millisecond
	// probeGrace is the last part of probeTimeout, and has its own timer. Otherwise a pause of the client could use up
	// the whole timeout, and a healthy endpoint would count as unresponsive.
	probeGrace = 500 * time.Millisecond
	// minFailoverWait is how long a request stays at an unresponsive endpoint. By then, the node can tell that it was
	// paused or cut off, and looks for a retry before it applies a write.
	minFailoverWait = 2 * time.Second
	// sendTimePerKiB extends probeAfter for each KiB of the request body, because the link may be
	// slow.
	sendTimePerKiB = time.Millisecond
)

// ErrSilent matches the error of a call that the client aborted because the server was
// unresponsive.
var ErrSilent = errors.New("the server stopped responding")

// unresponsiveError returns the error for a request that the client aborted because the endpoint
// base is unresponsive. It does not wrap err, which would suggest that the caller canceled the
// request, but it preserves whether the request was sent.
func unresponsiveError(base string, err error) error {
	unresponsive := fmt.Errorf("%s: %w", base, ErrSilent)
	if err != nil && neverSent(err) {
		return &net.OpError{Op: "dial", Err: unresponsive}
	}
	return unresponsive
}

// livenessState is the state with which the client tells a slow endpoint from an unresponsive one.
// endpointPool.mu guards it.
type livenessState struct {
	lastResponse time.Time       // when the endpoint last responded to any call
	probeStart   time.Time       // when the running probe started; zero if there is none
	waiters      []*requestWatch // the requests that are waiting for the probe's result
	inFlight     int             // the number of requests that are waiting for the endpoint
	outstanding  int             // how many of those were sent after lastResponse
	late         int             // how many of the requests in flight are late
	recovering   bool            // a series of probes is running; see startRecoveryLocked
	slowUntil    time.Time       // the end of the latest cooldown for slowness
	relapses     int             // how often that cooldown was doubled
	busyUntil    time.Time       // the end of the Retry-After of the latest refusal
}

// load is high for an endpoint that seems to make no progress.
func (s *livenessState) load() int { return s.outstanding + lateLoad*s.late }

// isSuspect reports whether a probe is running, and the endpoint has not responded to any call
// since the probe started.
func (s *livenessState) isSuspect() bool {
	return !s.probeStart.IsZero() && !s.lastResponse.After(s.probeStart)
}

// requestWatch watches one request in flight. It has the endpoint probed if the request takes long,
// and aborts the request if the endpoint is unresponsive. endpointPool.mu guards since and the
// fields after it.
type requestWatch struct {
	pool            *endpointPool
	endpoint        int
	abort           context.CancelFunc // cancels the request; nil if the request must keep waiting
	isLastResort    bool               // see call.isLastResort
	sentAt          time.Time
	lateAfter       time.Duration // 0 if the request is never late
	speculateExcept []bool        // see call.speculateExcept
	responding      atomic.Bool   // the header of the response has arrived

	since       time.Time // the start of the current waiting period
	timer       *time.Timer
	stopped     bool
	aborted     bool
	awaitsLate  bool // the timer is set to lateAfter
	awaitsAbort bool // a probe has timed out, and the timer is set to minFailoverWait
	isLate      bool
	abandoned   *lateError // set if the request was canceled for a speculative retry
}

// watchRequest starts to watch a request to endpoint i with the given timeout. If the
// request is slow, the endpoint is probed, and abort is called if it proves unresponsive. abort may
// be nil. The caller must stop the watch when the request ends.
//
// The watch does nothing if the client has a single endpoint and Config.GiveUpSilent is not set,
// because the request could neither fail over nor fail early.
func (e *endpointPool) watchRequest(i int, cl *call, timeout time.Duration, abort context.CancelFunc) *requestWatch {
	w := &requestWatch{pool: e, endpoint: i, abort: abort, isLastResort: cl.isLastResort, since: time.Now()}
	w.sentAt = w.since
	if e.watchRequests {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.liveness[i].inFlight++
		e.liveness[i].outstanding++
		wait := probeAfter + time.Duration(len(cl.body)>>10)*sendTimePerKiB
		// A speculative retry starts from the beginning, so it needs most of the time that is left.
		if l := e.latencies[cl.kind()]; l != nil && cl.isMeasured() && l.lateAfter > 0 && l.lateAfter < min(probeAfter, timeout/4) {
			wait, w.lateAfter, w.awaitsLate = l.lateAfter, l.lateAfter, true
			if abort != nil && !cl.isLastResort {
				w.speculateExcept = cl.speculateExcept
			}
		}
		w.timer = time.AfterFunc(wait, w.onTimer)
	}
	return w
}

// stop ends the watch, and reports whether the request was aborted because the endpoint is
// unresponsive. It may be called more than once.
func (w *requestWatch) stop() (aborted bool) {
	if w.timer == nil {
		return false
	}
	w.pool.mu.Lock()
	defer w.pool.mu.Unlock()
	if !w.stopped {
		w.timer.Stop()
		w.stopped = true
		s := &w.pool.liveness[w.endpoint]
		s.inFlight--
		if w.isLate {
			s.late--
		}
		s.outstanding = min(s.outstanding, s.inFlight)
	}
	return w.aborted
}

// onTimer runs when the request becomes late, and whenever it has waited for probeAfter. In the second case, it probes
// the endpoint, unless the endpoint has responded to another call in the meantime.
func (w *requestWatch) onTimer() {
	w.pool.mu.Lock()
	defer w.pool.mu.Unlock()
	s := &w.pool.liveness[w.endpoint]
	switch {
	case w.stopped:
	case w.awaitsLate:
		w.awaitsLate = false
		w.timer.Reset(probeAfter - w.lateAfter)
		if !w.responding.Load() {
			w.onLateLocked()
		}
	case s.lastResponse.After(w.since):
		w.resetTimerLocked()
	case w.awaitsAbort:
		w.aborted = true
		w.abort()
	case w.pool.startProbeLocked(w.endpoint):
		s.waiters = append(s.waiters, w)
	}
}

// resetTimerLocked restarts the request's waiting time, so that onTimer runs probeAfter from now.
func (w *requestWatch) resetTimerLocked() {
	w.since, w.awaitsAbort = time.Now(), false
	w.timer.Reset(probeAfter)
}

// recordAbandoned records that a caller stopped waiting for a request that was sent at sentAt. The
// endpoint may be slow or unresponsive, so it is probed unless it has responded to another call
// since then.
func (e *endpointPool) recordAbandoned(i int, sentAt time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.baseURLs) > 1 && !e.liveness[i].lastResponse.After(sentAt) {
		e.startProbeLocked(i)
	}
}

// startProbeLocked probes endpoint i in the background, unless a probe is already running. It
// returns false if the pool is closed, in which case finishProbe will not be called.
func (e *endpointPool) startProbeLocked(i int) bool {
	if e.probeCtx.Err() != nil {
		return false
	}
	if e.liveness[i].probeStart.IsZero() {
		e.liveness[i].probeStart = time.Now()
		e.probes.Go(func() {
			_, timedOut := e.sendProbe(i)
			e.finishProbe(i, timedOut)
		})
	}
	return true
}

// probe implements probeFunc with GET /ping.
func (c *Client) probe(ctx context.Context, base string) (status int, timedOut bool) {
	ctx, cancel := withProbeTimeout(ctx, time.AfterFunc)
	defer cancel()
	httpResp, err := c.sendPing(ctx, base)
	if err != nil {
		if pool := c.pools[base]; pool != nil {
			pool.CloseIdle() // The next probe must not take another dead connection.
		}
		return 0, errors.Is(context.Cause(ctx), context.DeadlineExceeded)
	}
	_, _ = io.CopyN(io.Discard, httpResp.Body, maxMessageBytes) // drain the body, so that the connection can be reused
	_ = httpResp.Body.Close()
	return httpResp.StatusCode, false
}

// withProbeTimeout returns a context that ends after probeTimeout, with the cause context.DeadlineExceeded. afterFunc is
// time.AfterFunc, unless a test simulates a pause.
func withProbeTimeout(ctx context.Context, afterFunc func(time.Duration, func()) *time.Timer) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := afterFunc(probeTimeout-probeGrace, func() {
		afterFunc(probeGrace, func() { cancel(context.DeadlineExceeded) })
	})
	return ctx, func() {
		timer.Stop()
		cancel(nil)
	}
}

// finishProbe applies the result of a probe. If the probe timed out and no call got a response
// meanwhile, endpoint i enters a cooldown, and the waiting requests that can fail over are aborted.
// Otherwise the requests keep waiting, and a slow probe makes the endpoint suspect.
func (e *endpointPool) finishProbe(i int, unresponsive bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, state, now := &e.liveness[i], &e.states[i], time.Now()
	unresponsive = unresponsive && s.isSuspect()
	waiters, latency := s.waiters, now.Sub(s.probeStart)
	s.probeStart, s.waiters = time.Time{}, nil
	switch {
	case unresponsive:
		state.failures++
		state.suspect(now, e.cooldown)
	case latency > e.slowProbeAfter:
		e.makeRoomForSuspectLocked(i)
		e.suspectSlowLocked(i, now)
	}
	for _, w := range waiters {
		switch {
		case w.stopped:
		case unresponsive && w.abort != nil && (!w.isLastResort || e.isSkippedLocked(i)):
			w.since, w.awaitsAbort = now, true
			w.timer.Reset(minFailoverWait - now.Sub(w.sentAt))
		default:
			w.resetTimerLocked()
		}
	}
}

// close cancels the running probes and waits for them. Afterwards, unresponsive endpoints are no
// longer detected.
func (e *endpointPool) close() {
	e.mu.Lock()
	e.cancelProbes() // under the lock, so that no probe starts afterwards
	e.mu.Unlock()
	e.probes.Wait()
}
