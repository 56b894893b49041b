// Package changes serves the change feed of a bucket over HTTP, as lines of JSON or as server-sent events. Package feed
// produces the events.
//
// # Resources of a watcher
//
// A watcher is one connection and its handler, which blocks in feed.Watcher.Next. An idle watcher has no buffer and no
// timer of its own. An update is assembled in a pooled buffer from encodings that all watchers share, and is sent with one
// write, or in pieces if it exceeds pieceBytes. A client that stalls therefore holds one piece and the rest of one update,
// until the write times out. The large events in that rest are charged to the response budget.
//
// # Where to read
//
//	request.go   the parameters and headers of a request
//	watch.go     the handler: turning the feed on, following it, and its errors
//	format.go    the framing of lines and of server-sent events
//	sender.go    encoding and writing, and the deadlines of writes
//	memory.go    the reservations for large events
package changes

import (
	"context"
	"log/slog"
	"net/http"
	"sync/atomic"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/feed"
	"cartwheel/internal/data/props"
	"cartwheel/internal/server/web"
)

// Feed follows the changes of buckets. *feed.Service implements it, and documents the methods.
type Feed interface {
	Watch(ctx context.Context, o feed.Options) (*feed.Watcher, error)
	IsOff(typ, bucket string) bool
	AfterStop(f func()) (cancel func() bool)
}

// Config holds the dependencies and limits of the routes.
type Config struct {
	// Feed may be nil, in which case all requests fail with 501.
	Feed       Feed
	Properties interface {
		Apply(context.Context, props.Change) error
	}
	Objects *objects.Group // shows the objects of events
	Logger  *slog.Logger
	// MaxWatchers limits the open feeds, so that connections remain for other requests.
	MaxWatchers int64
	// MaxEventBytes is the part of the response budget that all watchers together may use for large events.
	MaxEventBytes int64
}

// Group serves change feeds. It implements web.Group.
type Group struct {
	cfg      Config
	router   *web.Router // set by RegisterRoutes
	watchers atomic.Int64
	memory   eventMemory
}

// New returns the group of routes for change feeds.
func New(cfg Config) *Group { return &Group{cfg: cfg} }

var (
	opChanges = &web.Op{Label: "changes", SendTemporary: sendToEventSource}

	queryRules = &web.QueryRules{Request: "a change feed", Names: paramNames[:], ResolvesWithoutValues: true,
		Counterparts: map[string]string{"cursor": "since", "continuation": "since", "start": "since"}}
)

// RegisterRoutes adds the routes that follow a feed. A POST needs the admin role only if it has to turn the feed on.
func (g *Group) RegisterRoutes(rt *web.Router) {
	g.router = rt
	g.memory.init(&rt.ResponseBudget, g.cfg.MaxEventBytes)
	for _, method := range [...]string{http.MethodGet, http.MethodPost} {
		rt.AddTyped(web.Route{Method: method, Path: "/buckets/{bucket}/changes", Handler: g.serveFeed,
			Op: opChanges, Permission: web.ReadBucket, Query: queryRules, UsesTime: true})
	}
}
