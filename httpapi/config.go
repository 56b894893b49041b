package httpapi

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"cartwheel/httpapi/internal/objects"
	"cartwheel/internal/base/tracing"
	"cartwheel/internal/data/listing"
	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/server/auth"
	"cartwheel/internal/server/httpserver"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// Coordinator runs object requests against the replicas; *quorum.Coordinator is one. Every method may be called by any
// number of goroutines, blocks until the request is decided or its timeout has passed, and
// answers with the errors of package quorum. Where the receipt of a result is not zero it is
// valid also beside an error.
type Coordinator interface {
	Get(context.Context, quorum.GetRequest) (quorum.GetResult, error)
	Put(context.Context, quorum.PutRequest) (quorum.PutResult, error)
	Delete(context.Context, quorum.DeleteRequest) (quorum.DeleteResult, error)
	// Explain asks every owner of a key for its copy, for a bucket with n_val n. The
	// answers are in the order of the preference list.
	Explain(ctx context.Context, key ring.Key, n int) ([]quorum.OwnerReplica, error)
	// Outlook says what a read and a write of a key would come to now, from the copies that Explain has returned.
	Outlook(key ring.Key, read, write quorum.Options, copies []quorum.OwnerReplica) (r, w quorum.DryRun, err error)
	// Latencies returns what replicas took lately. It never blocks.
	Latencies() quorum.Latencies
}

// Properties holds the properties of all buckets and agrees on them with the other nodes.
// Its methods may be called by any number of goroutines.
type Properties interface {
	// Set returns the current properties. It blocks only briefly, while the node catches up with the cluster.
	Set() *props.Set
	// Apply carries out a checked change. When it returns nil the change is durable here
	// and on its way to the other nodes.
	Apply(context.Context, props.Change) error
	// BucketEmpty reports whether no node holds an object of the bucket, or with an
	// empty bucket of any bucket of the type, tombstones included. An error means that this cannot be told now. The answer may be
	// outdated by a concurrent write when it arrives.
	BucketEmpty(ctx context.Context, typ, bucket string) (bool, error)
}

// Background runs the reads and deletes of a bucket drop at a lower priority than client requests.
type Background struct {
	// Coordinator serves the drop. Its requests are not counted as client requests.
	Coordinator Coordinator
	// Wait blocks until the repair throttle allows work equivalent to transferring n replicas.
	Wait func(ctx context.Context, n int) error
}

// Config is what an API needs. A zero field means its default.
type Config struct {
	Coordinator Coordinator      // required
	Properties  Properties       // required
	Node        Node             // required
	Lister      listing.Lister   // of keys and buckets; nil answers such requests 503
	Background  *Background      // for drops of buckets; nil answers them 503
	Changes     Changes          // of the members; nil answers such requests 501
	DataLoss    DataLoss         // nil answers requests about data loss 501
	Reaper      Reaper           // nil answers questions about tombstones 503
	Backups     Backups          // nil answers such requests 501
	Guard       httpserver.Guard // against web pages
	Access      *auth.Gate       // tokens, limits, audit log; nil lets everybody in
	Logger      *slog.Logger
	// Scrub asks all members about their scrubs, until ctx ends. With now each begins a round first. Nil answers such
	// requests 501.
	Scrub func(ctx context.Context, now bool) []MemberScrub
	// Collector gathers the status of all members. If it is nil, the API makes one that uses Node.Ask.
	Collector *status.Collector
	// Usage returns how much this node stores. If it is nil, /cluster/nodes reports these figures as unknown.
	// It is used only if Collector is nil.
	Usage func() Usage
	// Tracer makes the spans of requests. Nil traces none.
	Tracer *tracing.Tracer
	// PlainContexts reports whether contexts must be as the first version wrote them, because a member still is
	// of it and takes no others. It is called for each request and never blocks. Nil: no.
	PlainContexts func() bool
	// ClientName returns the name that a client has proved by its certificate, or "". Nil: none does.
	ClientName func(*tls.ConnectionState) string
	// Groups are additional route groups, which are registered after the built-in ones.
	Groups []web.Group

	Version          string        // of this program; default "dev"
	Durability       string        // when a write counts, "fsync" or "os"; for /cluster
	MaxValueBytes    int64         // of one value; default 1 MiB, more is 413
	MaxMetadataBytes int64         // of one value's metadata, names included; default 64 KiB, more is 431
	Timeout          time.Duration // of a request that names none; default 60 s
	MaxTimeout       time.Duration // upper bound of the timeout parameter; default 5 min

	Memory     int64 // that the node may take, 0 if nobody has said; for /cluster
	MaxBodies  int64 // bytes of large bodies under way; default 512 MiB, more is 503
	MaxAnswers int64 // likewise of answers; default 256 MiB
	MaxBatches int64 // under way; default 32, more is 503
}

// WithDefaults returns c with the defaults in place of zero fields.
func (c Config) WithDefaults() Config {
	if c.PlainContexts == nil {
		c.PlainContexts = func() bool { return false }
	}
	c.Logger = cmp.Or(c.Logger, slog.New(slog.DiscardHandler))
	c.Version = cmp.Or(c.Version, "dev")
	c.MaxValueBytes = cmp.Or(c.MaxValueBytes, 1<<20)
	c.MaxMetadataBytes = cmp.Or(c.MaxMetadataBytes, 64<<10)
	c.MaxBodies = cmp.Or(c.MaxBodies, web.DefaultMaxBodyBytes)
	c.MaxAnswers = cmp.Or(c.MaxAnswers, web.DefaultMaxResponseBytes)
	c.MaxBatches = cmp.Or(c.MaxBatches, objects.DefaultMaxBatches)
	c.Timeout = cmp.Or(c.Timeout, time.Minute)
	c.MaxTimeout = cmp.Or(c.MaxTimeout, 5*time.Minute)
	return c
}

// Validate returns everything that is wrong with c, nil if nothing is.
func (c Config) Validate() error {
	var errs []error
	if c.Coordinator == nil || c.Properties == nil || c.Node == nil {
		errs = append(errs, errors.New("httpapi: Coordinator, Properties and Node are required"))
	}
	for _, v := range []struct {
		name  string
		value int64
	}{
		{"MaxValueBytes", c.MaxValueBytes}, {"MaxMetadataBytes", c.MaxMetadataBytes},
		{"MaxBodies", c.MaxBodies}, {"MaxAnswers", c.MaxAnswers}, {"MaxBatches", c.MaxBatches},
		{"Timeout", int64(c.Timeout)}, {"MaxTimeout", int64(c.MaxTimeout)},
	} {
		if v.value < 0 {
			errs = append(errs, fmt.Errorf("httpapi: %s is negative: %d", v.name, v.value))
		}
	}
	return errors.Join(errs...)
}
