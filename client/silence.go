package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"
)

const (
	// patience is how long a request waits for an answer before the client asks the endpoint for a sign of life.
	patience = 500 * time.Millisecond
	// signWithin is how long the sign may take. It is enough for a new connection to the other side of the world.
	signWithin = 1500 * time.Millisecond
	// sendTime is what each KiB of a request adds to patience, as the line may be slow.
	sendTime = time.Millisecond
)

// ErrSilent is in the error of a call that the client has ended because the server gave no sign of life.
var ErrSilent = errors.New("the server stopped responding")

// silenceOf returns the error of a request that the client has ended because base is silent. err would say that the caller
// ended it, so it is not wrapped.
func silenceOf(base string, err error) error {
	silent := fmt.Errorf("%s: %w", base, ErrSilent)
	if err != nil && neverSent(err) {
		return &net.OpError{Op: "dial", Err: silent}
	}
	return silent
}

// signs is what is known of whether an endpoint is alive.
type signs struct {
	heard time.Time // its last answer to anything
	asked time.Time // when it was asked for a sign of life; zero: it is not being asked
	waits []*wait   // the requests that are told whether it is silent
	under int       // requests that wait for it
	owed  int       // those of them that were sent after its last answer
}

// suspected reports whether the endpoint is being asked for a sign of life, and has given none yet.
func (s *signs) suspected() bool { return !s.asked.IsZero() && !s.heard.After(s.asked) }

// wait is a request that waits for an endpoint. endpoints.mu guards what follows since.
type wait struct {
	e        *endpoints
	endpoint int
	leave    context.CancelFunc // ends the request; nil: it stays, whatever the endpoint does
	since    time.Time          // nothing was heard, as far as is known
	timer    *time.Timer
	over     bool
	left     bool
}

// wait watches a request of so many bytes, which is sent to endpoint i now, until it ends. With a single endpoint the
// client asks for signs of life only if silence ends the call: there is no other endpoint to go to.
func (e *endpoints) wait(i, bytes int, leave context.CancelFunc) *wait {
	w := &wait{e: e, endpoint: i, leave: leave, since: time.Now()}
	if e.watched {
		e.mu.Lock()
		defer e.mu.Unlock()
		e.signs[i].under++
		e.signs[i].owed++
		w.timer = time.AfterFunc(patience+time.Duration(bytes>>10)*sendTime, w.late)
	}
	return w
}

// end ends the watch. left says that the request was ended because the endpoint is silent. end may be called twice.
func (w *wait) end() (left bool) {
	if w.timer == nil {
		return false
	}
	w.e.mu.Lock()
	defer w.e.mu.Unlock()
	if !w.over {
		w.timer.Stop()
		w.over = true
		s := &w.e.signs[w.endpoint]
		s.under--
		s.owed = min(s.owed, s.under)
	}
	return w.left
}

// late asks for a sign of life, unless the endpoint answered others meanwhile.
func (w *wait) late() {
	w.e.mu.Lock()
	defer w.e.mu.Unlock()
	s := &w.e.signs[w.endpoint]
	switch {
	case w.over:
	case s.heard.After(w.since):
		w.goOnLocked()
	case w.e.askLocked(w.endpoint):
		s.waits = append(s.waits, w)
	}
}

func (w *wait) goOnLocked() {
	w.since = time.Now()
	w.timer.Reset(patience)
}

// unanswered notes that a caller has stopped waiting for a request that was sent at that time. The endpoint may be slow or
// silent. So the client asks it for a sign of life, unless it has answered other requests since.
func (e *endpoints) unanswered(i int, sent time.Time) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.bases) > 1 && !e.signs[i].heard.After(sent) {
		e.askLocked(i)
	}
}

// askLocked asks an endpoint for a sign of life, unless that is under way. It reports whether told will be called.
func (e *endpoints) askLocked(i int) bool {
	if e.life.Err() != nil {
		return false
	}
	if e.signs[i].asked.IsZero() {
		e.signs[i].asked = time.Now()
		e.asking.Go(func() { e.told(i, e.ask(e.life, e.bases[i])) })
	}
	return true
}

// silent reports whether nothing comes from an endpoint. Any answer is a sign of life. So is a refused connection, as it
// costs a caller no time.
func (c *Client) silent(ctx context.Context, base string) bool {
	ctx, cancel := context.WithTimeout(ctx, signWithin)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/ping", nil)
	if err != nil {
		return false
	}
	c.authorize(req)
	res, err := c.pings.Do(req)
	if err != nil {
		return errors.Is(ctx.Err(), context.DeadlineExceeded)
	}
	_, _ = io.CopyN(io.Discard, res.Body, maxMessageBytes) // so that the connection can be kept
	_ = res.Body.Close()
	return false
}

// told takes the result of asking. A silent endpoint rests, and requests leave it if they can. New ones go to others until
// it has given a sign of life.
func (e *endpoints) told(i int, silent bool) {
	e.mu.Lock()
	defer e.mu.Unlock()
	s, state, now := &e.signs[i], &e.states[i], time.Now()
	silent = silent && s.suspected()
	waits := s.waits
	s.asked, s.waits = time.Time{}, nil
	switch {
	case silent:
		state.failures++
		state.silent, state.rests = true, now.Add(e.cooldown)
	case state.silent && e.life.Err() == nil:
		*state = endpointHealth{}
	}
	for _, w := range waits {
		switch {
		case w.over:
		case silent && w.leave != nil:
			w.left = true
			w.leave()
		default:
			w.goOnLocked()
		}
	}
}

// close ends the questions for signs of life. Requests are no longer watched.
func (e *endpoints) close() {
	e.mu.Lock()
	e.end() // none begins after it
	e.mu.Unlock()
	e.asking.Wait()
}
