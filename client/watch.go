package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"
)

// The values of [WatchOptions.Since] other than a cursor.
const (
	// SinceNow selects the changes from now on.
	SinceNow = "now"
	// SinceAll selects every key that has a value, and then the changes.
	SinceAll = "all"
)

// watchIdleTimeout is how long a feed may deliver no data. An idle feed has a cursor every ten seconds.
const watchIdleTimeout = 25 * time.Second

// A feed that has been waiting for minWatchPatience moves to another endpoint, because its node may be cut off. All nodes
// may be waiting, and each move repeats some events, so the time doubles up to maxWatchPatience until the feed catches up.
const minWatchPatience, maxWatchPatience = 5 * time.Second, time.Minute

// Sentinel errors of [Client.Watch] for use with [errors.Is].
var (
	// ErrGone means that changes after the cursor may be missing (410). Watch again with [SinceAll], and
	// forget the keys that have not come by the time the feed has caught up.
	ErrGone = errors.New("client: the change feed cannot continue")
	// ErrFeedOff means that the bucket's change feed is off (409); see [WatchOptions.Enable].
	ErrFeedOff = errors.New("client: the change feed is off")
)

// WatchOptions are the options of [Client.Watch].
type WatchOptions struct {
	// Since is [SinceNow], which is the default, [SinceAll], or an earlier [Event.Cursor] of the same
	// bucket and prefix.
	Since string
	// Prefix keeps only the keys that start with these bytes.
	Prefix string
	// Values makes each event include the bodies of the key's values.
	Values bool
	// KeepIdentical returns identical siblings as separate values, which an exact copy needs. Without Values, siblings
	// cannot be compared, so they always stay separate.
	KeepIdentical bool
	// Resolve overrides the bucket's property "resolve", as in [GetOptions.Resolve].
	Resolve string
	// Enable turns the feed on if it is off, which requires the role admin. The cluster then keeps
	// changes for 24 hours. For another duration, set the bucket's property "changes" instead.
	Enable bool
	// Interrupted, if not nil, receives each failure after which Watch tries again. It runs in the
	// goroutine of the loop.
	Interrupted func(error)
	// Scope is [ScopeLocal], [ScopeCluster], or empty for the default. A cursor keeps its scope, and a local cursor is valid
	// only in its zone, so all endpoints should be in that zone.
	Scope string
}

// Event is one step of a change feed. It is a cursor if Cursor is not empty, and otherwise the state
// of a key that has changed.
type Event struct {
	Key Key
	// Deleted means that the key has no value, because it was deleted or has expired.
	Deleted bool
	// Object has the key's context and its values. A deleted key has no values, and has no context
	// once its tombstone has been reaped. Without [WatchOptions.Values], each Body is nil.
	Object *Object
	// Typed is set in addition to Object if the key has a value of a data type, and values were requested.
	Typed *TypedValue

	// Cursor continues the feed after all preceding events, at any node. Store it only after those
	// events have been handled.
	Cursor string
	// CaughtUp means that all changes that a majority of their owners acknowledged before the client
	// connected have come. It is set on one cursor of each connection, so it comes again after a failover.
	CaughtUp bool
	// Waiting says what holds up the feed, if anything does. It comes with a cursor.
	Waiting string
}

// Watch returns an iterator over the changes of a bucket. Every write or delete that begins after the
// first cursor, and that the cluster keeps, comes at least once, itself or in a later version of its key.
// Events can be repeated, and there is no order among keys. A cursor follows each group of events, and
// comes every ten seconds while the feed is idle.
//
// The first request fails like any other call. Once a node has accepted the request, Watch survives
// any outage: if the connection breaks or carries no data for 25 seconds, or if the node keeps reporting
// [Event.Waiting], Watch continues from its last cursor at another endpoint, and keeps trying with backoff.
//
// The iteration ends when the caller leaves the loop, or with an error. That error matches the error
// of ctx, [ErrGone] or [ErrFeedOff], or is a rejection such as that of a revoked token. A damaged cursor
// results in an error that matches [ErrBadRequest].
func (c *Client) Watch(ctx context.Context, bucket Bucket, opts WatchOptions) iter.Seq2[Event, error] {
	return func(yield func(Event, error) bool) {
		s := feedStream{c: c, bucket: bucket, opts: opts, patience: minWatchPatience}
		s.opts.Since = cmp.Or(opts.Since, SinceNow)
		if err := s.run(ctx, yield); !errors.Is(err, errIterationStopped) {
			yield(Event{}, err)
		}
	}
}

// feedStream is the state of one iteration over a change feed.
type feedStream struct {
	c          *Client
	bucket     Bucket
	opts       WatchOptions // Since is the last cursor
	accepted   bool         // a node has responded with status 200
	hasYielded bool         // the caller has received the event of a key

	waitingSince time.Time     // since when all cursors of this connection have had Waiting, or zero
	patience     time.Duration // how long that may last
}

// run follows the feed through any number of connections. It never returns nil.
func (s *feedStream) run(ctx context.Context, yield func(Event, error) bool) error {
	path, err := s.bucket.urlPath()
	if err != nil {
		return err
	}
	for failures := 0; ; failures++ {
		connectedAt := time.Now()
		canRetry, err := s.requestOnce(ctx, path+"/changes", yield)
		switch {
		case errors.Is(err, errIterationStopped):
			return err
		case ctx.Err() != nil:
			return fmt.Errorf("client: watch %v: %w", s.bucket, ctx.Err())
		case !canRetry || !s.accepted:
			return err
		case s.hasYielded && (s.opts.Since == SinceNow || s.opts.Since == SinceAll):
			// A new start would miss the changes that those keys have had since their events.
			return fmt.Errorf("%w, because it broke off before its first cursor: %v", ErrGone, err)
		}
		if s.opts.Interrupted != nil {
			s.opts.Interrupted(err)
		}
		// Every connection starts with a cursor, so only its duration shows that it has worked.
		if time.Since(connectedAt) > 10*backoffMax {
			failures = 0
		}
		if err := sleepBackoff(ctx, failures); err != nil {
			return fmt.Errorf("client: watch %v: %w", s.bucket, err)
		}
	}
}

// requestOnce sends one request, and yields the lines of its response. It always ends with an error, and
// reports whether another request could succeed.
func (s *feedStream) requestOnce(ctx context.Context, path string, yield func(Event, error) bool) (canRetry bool, err error) {
	// The request uses Riak's path, because a feed on /v1 removes the white space from JSON values.
	cl := call{
		method: http.MethodGet, path: path, query: url.Values{"since": {s.opts.Since}, "encoding": {"url"}},
		accept: ndjson, stream: true, timeout: maxTimeout, omitTimeout: true, idleTimeout: watchIdleTimeout,
	}
	if s.opts.Enable && !s.accepted { // A reconnection must not turn on a feed that has been turned off.
		cl.method = http.MethodPost
	}
	setScope(cl.query, s.opts.Scope)
	setResolve(cl.query, s.opts.Resolve)
	if s.opts.Prefix != "" {
		cl.query.Set("prefix", s.opts.Prefix)
	}
	if s.opts.Values {
		cl.query.Set("values", "true")
	}
	resp, err := s.c.do(ctx, cl)
	if err != nil {
		return errors.Is(err, ErrUnreachable) && !Denied(err), err
	}
	if resp.status == http.StatusOK && resp.ignoresResolve() {
		_ = resp.stream.Close() // The body is not needed, so an error does not matter.
		return false, fmt.Errorf("client: %s cannot apply a rule for siblings to a feed; upgrade that node, "+
			"or set the bucket's property resolve instead: %w", resp.endpoint, ErrBadRequest)
	}
	if resp.status == http.StatusOK {
		s.accepted, s.waitingSince = true, time.Time{}
		// Close cancels the request, so its error is irrelevant.
		defer func() { _ = resp.stream.Close() }()
		defer resp.pool.unwatchFeed(resp)
		canRetry, err = s.yieldLines(resp, yield)
		if canRetry && ctx.Err() == nil {
			s.c.endpoints.recordFailure(resp.endpointIndex, time.Now())
		}
		return canRetry, err
	}
	return resp.feedError()
}

// ignoresResolve reports whether a node of the PreviousRelease has warned that its feed lacks the parameter resolve.
func (r *response) ignoresResolve() bool {
	return strings.HasPrefix(r.header.Get(headerWarning), `"resolve"`)
}

// statusCanceled is the status with which nodes and some proxies report a request that was canceled on its way.
const statusCanceled = 499

// feedError converts a failure of the feed into an error, and reports whether another request could succeed.
func (r *response) feedError() (canRetry bool, err error) {
	switch err = r.statusError(); r.status {
	case http.StatusGone:
		return false, feedStatusError{ErrGone, err}
	case http.StatusConflict:
		return false, feedStatusError{ErrFeedOff, err}
	case http.StatusRequestTimeout, http.StatusMisdirectedRequest, http.StatusTooEarly, http.StatusTooManyRequests, statusCanceled:
		return true, err
	}
	return r.status >= 500, err
}

// feedStatusError is a *StatusError that also matches a sentinel error of the feed. Other routes use the same
// statuses with other meanings.
type feedStatusError struct {
	sentinel error
	error
}

func (e feedStatusError) Unwrap() []error { return []error{e.sentinel, e.error} }

// feedLine is one line of a feed: an event, a cursor, or the error that ends the feed.
type feedLine struct {
	batchResultLine
	Cursor   string `json:"cursor"`
	CaughtUp bool   `json:"caught_up"`
	Waiting  string `json:"waiting"`
}

// yieldLines yields the events and cursors of a response. Its results are those of requestOnce.
func (s *feedStream) yieldLines(resp *response, yield func(Event, error) bool) (canRetry bool, err error) {
	body := &boundedReader{r: resp.stream}
	for dec := json.NewDecoder(body); ; {
		var line feedLine
		body.remaining = maxResponseBytes
		if err := dec.Decode(&line); err != nil {
			_, isWrongType := errors.AsType[*json.UnmarshalTypeError](err)
			if errors.Is(err, io.EOF) {
				err = io.ErrUnexpectedEOF
			}
			return !isWrongType && !errors.Is(err, errResponseTooLarge), fmt.Errorf("client: read the change feed from %s: %w", resp.endpoint, err)
		}
		var event Event
		switch {
		case line.Error != "" && line.Status != http.StatusNotFound:
			return line.toResponse(resp).feedError()
		case line.Key != "":
			if event, err = s.toEvent(&line, resp); err != nil {
				return false, err
			}
			s.hasYielded = true
		case line.Cursor != "":
			s.opts.Since, event = line.Cursor, Event{Cursor: line.Cursor, CaughtUp: line.CaughtUp, Waiting: line.Waiting}
			resp.pool.watchFeed(resp) // With a cursor, the feed can continue at another node.
		default: // A later cursor would skip this line, which might be a change.
			return false, fmt.Errorf("client: a line of the change feed from %s has neither a key nor a cursor", resp.endpoint)
		}
		if !yield(event, nil) {
			return false, errIterationStopped
		}
		if event.Cursor != "" && s.shouldMove(event, time.Now()) {
			return true, fmt.Errorf("client: the change feed from %s is blocked: %s", resp.endpoint, event.Waiting)
		}
	}
}

// shouldMove records a cursor, and reports whether the feed has been waiting for too long at its node.
func (s *feedStream) shouldMove(cursor Event, now time.Time) bool {
	if cursor.CaughtUp {
		s.patience = minWatchPatience
	}
	switch {
	case cursor.Waiting == "":
		s.waitingSince = time.Time{}
	case s.waitingSince.IsZero():
		s.waitingSince = now
	case now.Sub(s.waitingSince) >= s.patience:
		s.patience = min(2*s.patience, maxWatchPatience)
		return true
	}
	return false
}

// toEvent converts the line of a key.
func (s *feedStream) toEvent(line *feedLine, resp *response) (Event, error) {
	key, err := url.PathUnescape(line.Key)
	if err != nil {
		return Event{}, fmt.Errorf("client: a key from %s is not percent-encoded: %w", resp.endpoint, err)
	}
	result := BatchResult{Key: s.bucket.Key(key)}
	if line.Status == http.StatusNotFound {
		return Event{Key: result.Key, Deleted: true, Object: &Object{Context: line.Context, Version: parseVersion(line.Version)}}, nil
	}
	if line.fillResult(&result, resp, BatchGet); result.Err != nil {
		return Event{}, fmt.Errorf("client: read %s: %w", result.Key, result.Err)
	}
	if s.opts.Values && !s.opts.KeepIdentical {
		result.Object.applyResolve(s.opts.Resolve)
	}
	if !s.opts.Values {
		result.Typed = nil
		for i := range result.Object.Values {
			result.Object.Values[i].Body = nil
		}
	}
	return Event{Key: result.Key, Object: result.Object, Typed: result.Typed}, nil
}
