// Package buckets serves the HTTP routes that list keys and buckets, read and change the properties
// of buckets and bucket types, and drop buckets. The bucket type "default" always exists. Any other
// type exists once its properties have been set.
//
// # Lists
//
// Names are sent as the [scan.Lister] produces them, so a long list needs no more memory than a
// short one. Only a few long lists run at once, but many short ones may run in addition, with
// smaller buffers (list_admission.go).
//
//   - keys=true responds with one JSON object. The first 256 KiB are buffered, so a list that fails
//     early gets a 503. After a later failure the connection is closed in mid-response, so that the
//     client cannot mistake the list for a complete one.
//   - keys=stream starts within 1.5 s and sends a sequence of objects, each in its own chunk. The
//     last object has no names. After a failure, an error takes its place, and the connection is closed.
//   - A limit makes the list sorted. The continuation is the last name with a checksum.
//   - values=true sends "objects" instead of "keys".
//   - partial=true adds "gaps" to the last object instead of failing.
//
// Names are JSON strings, in which invalid UTF-8 becomes U+FFFD. With encoding=url, names are
// percent-encoded and keep all their bytes.
package buckets

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
	"cartwheel/ring"
)

// Properties reads and changes bucket properties. httpapi.Properties documents the methods.
type Properties interface {
	Set() *props.Set
	Apply(context.Context, props.Change) error
	BucketEmpty(ctx context.Context, typ, bucket string) (bool, error)
}

// Config holds the dependencies of the bucket routes.
type Config struct {
	Properties Properties
	// Lister lists keys and buckets. If it is nil, lists and drops fail with 503.
	Lister   scan.Lister
	ScanZone ScanZone
	// Background deletes the keys of dropped buckets. If it is nil, drops fail with 503.
	Background *Background
	// Objects checks bucket types, and reads and shows the values of listed keys.
	Objects *objects.Group
	// Ring returns the current ring.
	Ring func() *ring.Ring
	// NotReady returns why the node cannot serve object requests, or "" if it can.
	NotReady func() string
	// Timeout limits each read and delete of a drop.
	Timeout time.Duration
	Clock   cluster.Clock
	Logger  *slog.Logger
}

// Group serves lists, properties and drops. It implements web.Group.
type Group struct {
	cfg    Config
	router *web.Router   // set by RegisterRoutes
	lists  chan struct{} // a semaphore for the lists and drops in flight

	shortLists chan struct{} // a semaphore for the short lists that found no free slot in lists
	drops      atomic.Int64  // the drops that are deleting keys
}

// New returns the group of bucket routes.
func New(cfg Config) *Group {
	return &Group{cfg: cfg, lists: make(chan struct{}, maxLists), shortLists: make(chan struct{}, maxShortLists)}
}

var (
	pagingParams = []string{"timeout", "prefix", "start", "limit", "continuation", "sort", "encoding", "scope", "partial"}

	// Riak's clients send props with lists and with requests for properties, and the Go client always sends timeout.
	keyListRules = &web.QueryRules{Request: "a list of keys",
		Names: slices.Concat(pagingParams, []string{"keys", "props", "values"}, objects.RendererParams, objects.ListReadParams)}
	bucketListRules = &web.QueryRules{Request: "a list of buckets", Names: slices.Concat(pagingParams, []string{"buckets", "props"})}
	typeListRules   = &web.QueryRules{Request: "a list of bucket types", Names: []string{"timeout"}}
	propsRules      = &web.QueryRules{Request: "a request for properties", Names: []string{"timeout", "props"},
		Advice: "to change a property, send it in the JSON body of a PUT."}
)

// RegisterRoutes adds the routes for lists, drops and properties.
func (g *Group) RegisterRoutes(rt *web.Router) {
	g.router = rt
	g.addListRoutes(rt)
	g.addDropRoutes(rt)
	g.addPropsRoutes(rt)
}

// ListsInFlight returns the number of lists and drops that are being served.
func (g *Group) ListsInFlight() int { return len(g.lists) + len(g.shortLists) }
