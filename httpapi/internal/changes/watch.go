package changes

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/internal/data/coverage"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

const (
	// maxWait is how long a request with follow=false waits for a feed that is blocked.
	maxWait = 30 * time.Second
)

// serveFeed serves a request for a feed, until the feed ends or the client disconnects.
func (g *Group) serveFeed(c *web.Context, r *http.Request) *web.Error {
	q, e := g.parseRequest(c, r)
	if e != nil {
		return e
	}
	if g.cfg.Feed == nil {
		return &web.Error{Status: http.StatusNotImplemented, Text: "this server has no change feed"}
	}
	s := &sender{g: g, c: c, q: q}
	defer s.close()
	defer g.cfg.Feed.AfterStop(s.stop)()
	if e = g.sendFeed(s, r); e == nil || !s.started {
		return e
	}
	e = cmp.Or(c.Revocation(), e)
	g.router.CountRejection(e)
	s.sendError(e)
	return nil
}

// sendToEventSource sends a temporary error as an event if the client is an EventSource, which would never reconnect after
// an error status. Until an EventSource has a cursor, only its Cache-Control distinguishes it from a client such as curl.
func sendToEventSource(c *web.Context, r *http.Request, e *web.Error) bool {
	reconnects := web.HeaderValue(r.Header, "Last-Event-Id") != "" || web.HeaderValue(r.Header, "Cache-Control") == "no-cache"
	if !reconnects || c.Head || negotiateFormat(web.HeaderValue(r.Header, "Accept")) != eventStream {
		return false
	}
	s := &sender{c: c, q: &request{format: eventStream}}
	s.sendError(e)
	return true
}

// sendFeed starts a watcher and sends its updates. The response may have started when it returns an error.
func (g *Group) sendFeed(s *sender, r *http.Request) *web.Error {
	defer g.watchers.Add(-1)
	if g.watchers.Add(1) > g.cfg.MaxWatchers {
		return web.TryLater(web.Overloaded, fmt.Sprintf("this node already has its maximum of %d watchers; use another node, or try again later",
			g.cfg.MaxWatchers))
	}
	// Watch comes first, so that a request with an invalid cursor does not turn the feed on.
	w, err := g.cfg.Feed.Watch(r.Context(), s.q.Options)
	if errors.Is(err, feed.ErrOff) && r.Method == http.MethodPost {
		if e := g.turnOn(s.c, r, s.q); e != nil {
			return e
		}
		w, err = g.cfg.Feed.Watch(r.Context(), s.q.Options)
	}
	if err != nil {
		return g.explainError(s.q, err)
	}
	defer w.Close()
	buckets.SetScanReceipt(s.c, w.Zone())
	switch {
	case !s.q.IsNew() || !w.HasNoKeys(r.Context()):
	case s.q.Prefix == "":
		s.c.Warn("The watched bucket has no keys; if you expected some, check the names of the bucket and its type.")
	default:
		s.c.Warn("The watched bucket has no keys with this prefix; if you expected some, check the bucket and the prefix, which is not a pattern.")
	}
	if s.c.Head {
		s.setHeaders()
		s.c.WriteHeader(http.StatusOK)
		return nil
	}
	return g.sendUpdates(s, r, w)
}

// turnOn sets the bucket property that turns on the feed.
func (g *Group) turnOn(c *web.Context, r *http.Request, q *request) *web.Error {
	if e := c.Authorize(web.AdminBucket, r); e != nil {
		return e.Textf("The change feed of this bucket is off, and turning it on is an admin action. %s", e)
	}
	if e := g.router.RequireMajorityForChange(r); e != nil {
		return e
	}
	// A feed waits by itself for the members that lack the property.
	if err := g.cfg.Properties.Apply(r.Context(), props.EnableChanges(q.Type, q.Bucket)); err != nil && !errors.Is(err, props.ErrUnconfirmed) {
		c.AuditAsAdmin()
		return buckets.ChangeError(g.cfg.Logger, ring.Key{Type: q.Type, Bucket: q.Bucket}, err)
	}
	c.AuditNow(r, http.StatusOK)
	return nil
}

// sendUpdates sends the watcher's updates. It returns nil if the response is complete or cannot be written.
func (g *Group) sendUpdates(s *sender, r *http.Request, w *feed.Watcher) *web.Error {
	var waiting string     // what blocks the feed, according to the last cursor
	var giveUpAt time.Time // when a request with follow=false stops waiting for that, or zero
	for {
		u, err := nextUpdate(r.Context(), w, giveUpAt)
		err = cmp.Or(r.Context().Err(), err) // A watcher may have an update ready although the request has ended.
		if errors.Is(err, context.DeadlineExceeded) && !giveUpAt.IsZero() {
			return web.TryLater(web.Unavailable, fmt.Sprintf("the change feed has been blocked for %v; continue from the last cursor later: %s", maxWait, waiting))
		} else if err != nil {
			return g.explainError(s.q, err)
		}
		if e := s.sendUpdate(r.Context(), &u); e != nil {
			return e
		}
		switch {
		case s.err != nil, u.CaughtUp && !s.q.follow:
			return nil
		case s.q.follow:
		case u.Waiting == "":
			giveUpAt = time.Time{}
		default:
			if waiting = u.Waiting; giveUpAt.IsZero() {
				giveUpAt = time.Now().Add(maxWait)
			}
		}
	}
}

// nextUpdate waits for the watcher's next update, until the deadline unless that is zero.
func nextUpdate(ctx context.Context, w *feed.Watcher, deadline time.Time) (feed.Update, error) {
	if !deadline.IsZero() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline)
		defer cancel()
	}
	return w.Next(ctx)
}

// explainError converts an error of the feed into a response error. Any unexpected error is logged and becomes a 500.
func (g *Group) explainError(q *request, err error) *web.Error {
	_, isGone := errors.AsType[*feed.GoneError](err)
	_, isUnavailable := errors.AsType[*feed.UnavailableError](err)
	_, isRefused := errors.AsType[*coverage.ScopeError](err)
	switch {
	case isRefused:
		return buckets.ListError(err)
	case errors.Is(err, feed.ErrOff):
		e := &web.Error{Status: http.StatusConflict, Code: "feed_off", IsMissing: func() bool { return g.cfg.Feed.IsOff(q.Type, q.Bucket) }}
		return e.Textf("%v; turn it on with POST %s", err, web.Path(q.path()))
	case errors.Is(err, feed.ErrBadCursor):
		return web.BadRequest(web.BadParameter, err.Error()).WithCode("invalid_cursor")
	case isGone:
		return &web.Error{Status: http.StatusGone, Text: err.Error()}
	case isUnavailable:
		return web.TryLater(web.Unavailable, err.Error())
	case errors.Is(err, feed.ErrClosed):
		return web.TryLater(web.Unavailable, err.Error()+"; continue from the last cursor at another node")
	case errors.Is(err, context.Canceled):
		return web.ExplainError(err)
	}
	g.cfg.Logger.Error("a change feed has failed", "type", q.Type, "bucket", q.Bucket, "err", err)
	return &web.Error{Status: http.StatusInternalServerError, Text: err.Error()}
}
