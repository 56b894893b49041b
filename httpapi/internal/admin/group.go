// Package admin serves the HTTP routes for operators: cluster status, membership changes, backups,
// scrubs, data loss reports, health checks, metrics, profiles and the web console.
package admin

import (
	"context"
	"net/http"
	"time"

	"cartwheel/internal/cluster"
	"cartwheel/internal/data/props"
	"cartwheel/internal/monitor/status"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// Coordinator inspects replicas for /cluster/explain and /cluster/latencies. httpapi.Coordinator
// documents the methods.
type Coordinator interface {
	Explain(ctx context.Context, key ring.Key, n int) ([]quorum.OwnerReplica, error)
	Outlook(key ring.Key, read, write quorum.Options, replicas []quorum.OwnerReplica) (r, w quorum.DryRun, err error)
	Latencies() quorum.Latencies
}

// Config holds the dependencies of the admin routes. httpapi.Config documents the fields of the same
// names, and says which of them may be nil.
type Config struct {
	Node        Node
	Clock       cluster.Clock
	Coordinator Coordinator
	Properties  interface{ Set() *props.Set }
	Changes     Changes
	DataLoss    DataLoss
	Reaper      Reaper
	Backups     Backups
	Scrub       func(ctx context.Context, now bool) []MemberScrub
	Collector   *status.Collector
	CheckQuorum func() error
	CheckDisk   func() error

	OpenAPI    []byte // the document that /openapi.yaml serves
	ChaosURL   string
	Version    string
	Durability string
	Memory     int64
	Timeout    time.Duration
	MaxTimeout time.Duration
}

// Group serves the admin routes. It implements web.Group.
type Group struct {
	cfg        Config
	router     *web.Router // set by RegisterRoutes
	v1OpenAPI  func() ([]byte, error)
	exposition http.Handler // serves /metrics
}

// New returns the group of admin routes.
func New(cfg Config) *Group { return &Group{cfg: cfg} }

// RegisterRoutes adds the admin routes, and the collectors for the metrics of the node and its process.
func (g *Group) RegisterRoutes(rt *web.Router) {
	g.router = rt
	g.registerCollectors(rt.Metrics.Registry)
	g.addClusterRoutes(rt)
	g.addRoutingRoutes(rt)
	g.addChangeRoutes(rt)
	g.addBackupRoutes(rt)
	g.addConsoleRoutes(rt)
	g.addScrubRoutes(rt)
	g.addDataLossRoutes(rt)
	g.addServiceRoutes(rt)
	g.addProfileRoutes(rt)
}

// checkDisk refuses a request that is about to write a metadata file while the disk hangs. No timeout
// could interrupt that write.
func (g *Group) checkDisk() *web.Error {
	if g.cfg.CheckDisk == nil {
		return nil
	}
	if err := g.cfg.CheckDisk(); err != nil {
		return web.TryLater(web.Unavailable, err.Error()+"; send the request to another node")
	}
	return nil
}
