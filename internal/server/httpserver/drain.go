package httpserver

import (
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"time"

	"cartwheel/internal/base/timeutil"
)

const (
	// DefaultDrain is long enough for a load balancer that probes every second or two.
	DefaultDrain = 5 * time.Second
	// ProbeUserAgent marks the requests of "cartwheel probe", which do not indicate a load balancer.
	ProbeUserAgent = "cartwheel-probe"
	// balancerMinProbes is the number of successful readiness probes that indicates a load balancer.
	// A script that waits for the node stops at the first success, whereas a balancer keeps probing.
	balancerMinProbes = 2
	// balancerMaxInterval is the longest expected interval between the probes of a load balancer.
	balancerMaxInterval = time.Minute
)

// Drainer moves clients away from a node before the node stops serving them. While it drains,
// /readyz must fail and all other requests are still served:
//
//	SIGTERM   /readyz starts to return 503
//	  1 s     the load balancer notices, and sends its requests to other nodes
//	  5 s     Drain returns and the node stops, so no request reaches a closed port
//
// A Drainer is safe for concurrent use.
type Drainer struct {
	period time.Duration
	ready  func() error
	log    *slog.Logger

	mu        sync.RWMutex
	draining  bool
	retireAt  time.Time // when a member that has left stops serving; zero before Retire
	probes    int       // successful requests for /readyz
	lastProbe time.Time
}

// NewDrainer returns a Drainer that drains for the given period. A negative period disables draining,
// and zero means DefaultDrain if a load balancer has been detected. ready returns nil if the node can
// serve clients, and must not call the Drainer.
func NewDrainer(period time.Duration, ready func() error, log *slog.Logger) *Drainer {
	return &Drainer{period: period, ready: ready, log: log}
}

// drainPeriod returns how long to drain. That is the configured period if it is positive, and 0 if
// it is negative. Otherwise it is DefaultDrain if the readiness probes so far indicate a load
// balancer, and 0 if they do not.
func drainPeriod(configured time.Duration, probes int, lastProbe, now time.Time) time.Duration {
	switch {
	case configured != 0:
		return max(configured, 0)
	case probes >= balancerMinProbes && now.Sub(lastProbe) <= balancerMaxInterval:
		return DefaultDrain
	}
	return 0
}

// Wrap returns a handler that counts successful readiness probes. While the node drains, the handler
// instead closes each connection after its next response.
func (d *Drainer) Wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if d.IsDraining() {
			// The client learns of the close from this response, so it loses no request.
			w.Header()["Connection"] = []string{"close"}
		} else if strings.TrimPrefix(r.URL.Path, "/v1") == "/readyz" && r.UserAgent() != ProbeUserAgent && d.ready() == nil {
			d.recordProbe(time.Now())
		}
		next.ServeHTTP(w, r)
	})
}

// IsDraining reports whether clients should move to other nodes.
func (d *Drainer) IsDraining() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return d.draining
}

// recordProbe counts a successful readiness probe and stores its time. The probes reveal whether a
// load balancer is in use.
func (d *Drainer) recordProbe(now time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.probes++
	d.lastProbe = now
}

// Drain starts draining before a shutdown. It blocks until the drain period has passed or ctx is
// canceled. It returns at once, without draining, if the node is not ready or the period is zero
// (see [NewDrainer]).
func (d *Drainer) Drain(ctx context.Context) {
	d.mu.Lock()
	period := drainPeriod(d.period, d.probes, d.lastProbe, time.Now())
	if d.ready() != nil {
		period = 0 // A load balancer sends no requests to a node that is not ready.
	}
	d.draining = d.draining || period > 0
	d.mu.Unlock()
	if period == 0 {
		return
	}
	d.log.Info("draining: the node still serves requests, but /readyz fails so that load balancers stop using it", "for", period)
	_ = timeutil.Sleep(ctx, period) // A cancellation only ends the period early.
}

// Retire starts draining a member that has left the cluster, and reports whether the drain period
// has passed. It does not block, so the caller repeats the call until it returns true.
func (d *Drainer) Retire(now time.Time) (drained bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.retireAt.IsZero() {
		d.draining = true
		d.retireAt = now.Add(drainPeriod(d.period, d.probes, d.lastProbe, now))
	}
	return !now.Before(d.retireAt)
}

// IsRetiring reports whether Retire has been called.
func (d *Drainer) IsRetiring() bool {
	d.mu.RLock()
	defer d.mu.RUnlock()
	return !d.retireAt.IsZero()
}
