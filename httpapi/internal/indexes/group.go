// Package indexes serves the HTTP routes that query secondary indexes and show the state of declared indexes.
//
// Package index runs the queries of ordinary fields. The fields $key and $bucket have no index entries, so their queries
// are sorted lists of keys.
//
// # Memory
//
// Results are sent as they arrive, so a long result needs no more memory than a short one. Every query starts with small
// pages, which lets maxQueries of them run at once. A query that needs more than its first pages reserves memory for
// larger ones. If no memory is left, the query continues with small pages, and is only slower.
//
// # Where to read
//
//	request.go    the path and the parameters of a query
//	query.go      admission, and the queries of ordinary fields
//	keys.go       $key and $bucket
//	response.go   the JSON document and the multipart stream
//	status.go     the state of declared indexes
package indexes

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"

	"cartwheel/httpapi/internal/buckets"
	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/data/index"
	"cartwheel/internal/data/props"
	"cartwheel/internal/data/scan"
	"cartwheel/internal/server/web"
)

// Service queries the secondary indexes of the cluster. *index.Service implements it, and documents the methods.
type Service interface {
	Query(ctx context.Context, q index.Query, visit func([]index.Hit) error) error
	Status(ctx context.Context, typ, bucket string, withCounts bool) ([]index.Status, error)
	CountTerms(typ, bucket string, value []byte) int
}

// Config holds the dependencies of the index routes.
type Config struct {
	// Service may be nil, in which case only $key and $bucket can be queried.
	Service Service
	// Lister may be nil, in which case queries of $key and $bucket fail with 503.
	Lister     scan.Lister
	ScanZone   buckets.ScanZone
	Properties interface{ Set() *props.Set }
	Objects    *objects.Group // checks bucket types, and reads and shows the values of hits
	// MaxPageBytes is the part of the response budget that all queries together may use for large pages.
	MaxPageBytes int64
}

// Group serves index queries. It implements web.Group.
type Group struct {
	cfg       Config
	router    *web.Router  // set by RegisterRoutes
	queries   atomic.Int64 // the number of queries in flight
	pageBytes atomic.Int64 // the memory that these queries have reserved for large pages
}

// New returns the group of index routes.
func New(cfg Config) *Group { return &Group{cfg: cfg} }

var (
	// Errors are plain text, because Riak's messages contain quotes that JSON would escape.
	opIndex = &web.Op{Label: "index", TextErrors: true}

	queryRules = &web.QueryRules{Request: "an index query", Names: slices.Concat(paramNames[:], objects.RendererParams),
		Counterparts: map[string]string{"limit": "max_results"}}
	statusRules = &web.QueryRules{Request: "a list of indexes", Names: []string{"count_terms", "timeout"}} // The Go client always sends timeout.
)

// RegisterRoutes adds the routes for index queries and for the state of indexes.
func (g *Group) RegisterRoutes(rt *web.Router) {
	g.router = rt
	for _, path := range [...]string{"/buckets/{bucket}/index/{field}/{term}", "/buckets/{bucket}/index/{field}/{from}/{to}"} {
		rt.AddTyped(web.Route{Method: http.MethodGet, Path: path, Handler: g.getQuery,
			Op: opIndex, Permission: web.ReadBucket, Query: queryRules, Scans: true, UsesTime: true})
	}
	rt.AddTyped(web.Route{Method: http.MethodGet, Path: "/buckets/{bucket}/index", Handler: g.getStatus,
		Op: opIndex, Permission: web.ReadBucket, Query: statusRules, Source: web.FromMetadata})
}

// notSupportedError is the error of a server without a Service. Riak's clients match its first word.
func notSupportedError() *web.Error {
	return &web.Error{Status: http.StatusNotImplemented, Text: "indexes_not_supported: this server does not maintain secondary indexes\n"}
}
