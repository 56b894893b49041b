package httpapi

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gorilla/mux"

	"cartwheel/internal/monitor/timeseries"
)

// API serves the HTTP interface of one node. It is an http.Handler, safe for concurrent use,
// with no goroutine that outlives its request and nothing to close.
type API struct {
	cfg         Config
	routes      *routes
	metrics     *metrics
	exposition  http.Handler // of the metrics
	exchanges   sync.Pool
	batches     atomic.Int64 // under way
	bodies      budget
	answers     budget
	lists       chan struct{} // one for each list under way
	compressors *compressors
	log         timeseries.Log
	hearsay     hearsay
}

// New returns an API over the parts that cfg names.
func New(cfg Config) (*API, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.WithDefaults()
	a := &API{cfg: cfg, metrics: newMetrics(cfg.Node, cfg.Version), lists: make(chan struct{}, maxLists), compressors: newCompressors()}
	a.bodies.most, a.answers.most = cfg.MaxBodies, cfg.MaxAnswers
	a.exposition = a.metrics.handler()
	a.exchanges.New = func() any { return &exchange{api: a, match: mux.RouteMatch{Vars: map[string]string{}}} }
	a.routes = newRoutes(a)
	// A new route has its line in the function of its group. The router tries one route after the other, so
	// objects come first.
	for _, register := range [...]func(*routes){
		a.objectRoutes, // object*.go
		a.batchRoutes,  // batch*.go
		a.listRoutes,   // list*.go
		a.dropRoutes,   // drop.go
		a.propsRoutes,  // props*.go
		a.oldRoutes,    // oldpaths.go
		a.clusterRoutes,
		a.changeRoutes,
		a.backupRoutes,
		a.pageRoutes,
		a.scrubRoutes,
		a.dataLossRoutes,
		a.serviceRoutes,
		a.profileRoutes,
	} {
		register(a.routes)
	}
	return a, nil
}

// ServeHTTP answers one request and counts it.
func (a *API) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	x := a.exchanges.Get().(*exchange)
	x.ResponseWriter, x.start, x.head = w, time.Now(), r.Method == http.MethodHead
	x.unread = unwanted(r)
	defer x.finish(r)
	x.cors = len(a.cfg.Guard.CORSOrigins) > 0
	if x.origin = a.cfg.Guard.CORSOrigin(r); x.origin != "" && isPreflight(r) {
		x.preflight(r)
		return
	}
	x.caller = a.identify(r)
	if span := x.beginSpan(r); span != nil {
		r = r.WithContext(span.Into(r.Context()))
		defer x.endSpan(span, r.Method)
	}
	r, err := canonical(r)
	if err != nil {
		x.refuse(bad(badPath, err.Error()))
		return
	}
	a.routes.serve(x, r)
}
