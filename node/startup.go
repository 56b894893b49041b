package node

import (
	"context"
	"fmt"
	"net/http"
	"sync/atomic"
	"time"

	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
	"cartwheel/internal/server/web"
	"cartwheel/storage"
)

// A node listens while it opens its store only if that is slow: after startupInterval, or at once if a step covers slowStepBytes.
// After a quick start, a program that has waited for the port therefore finds the whole API.
const (
	startupInterval    = time.Second // also the interval between reports of progress
	slowStepBytes      = 64 << 20
	startupLogInterval = 10 * time.Second
)

// startup holds the progress of a node that is opening its store, and routes HTTP requests.
type startup struct {
	progress atomic.Pointer[storage.OpenProgress]
	starting http.Handler                 // serves requests until api is set
	api      atomic.Pointer[http.Handler] // set by Run
}

func (s *startup) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if api := s.api.Load(); api != nil {
		(*api).ServeHTTP(w, r)
	} else {
		s.starting.ServeHTTP(w, r)
	}
}

// describe returns the current step. The text has no names or sizes, because clients without a token see it.
func (s *startup) describe() string {
	if p := s.progress.Load(); p != nil && p.Done < p.Total {
		return fmt.Sprintf("%s, %d%% done", p.Step, 100*p.Done/p.Total)
	}
	return "opening the store"
}

// openStoreWithProgress is like openStore, but implements what [Open] adds to [New].
func (n *Node) openStoreWithProgress(ctx context.Context, report func(status string)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	isSlow := make(chan struct{}, 1)
	defer concurrent.Start(ctx, func(ctx context.Context) {
		select {
		case <-ctx.Done():
			return
		case <-isSlow:
		case <-time.After(startupInterval):
		}
		if err := n.listenHTTP(); err != nil {
			fail(err)
			return
		}
		n.startup.starting = web.NewStartingRouter(web.Config{Guard: n.browserGuard(), Logger: n.log}, n.startup.describe)
		n.startHTTP()
		n.reportStartup(ctx, report)
	})()
	return n.openStore(func(p storage.OpenProgress) error {
		n.startup.progress.Store(&p)
		if p.Total >= slowStepBytes {
			concurrent.Wake(isSlow)
		}
		if observe := n.cfg.Storage.Progress; observe != nil {
			if err := observe(p); err != nil {
				return err
			}
		}
		return context.Cause(ctx)
	})
}

// reportStartup logs the progress, and calls report after each interval in which the store has advanced, until ctx is canceled.
func (n *Node) reportStartup(ctx context.Context, report func(status string)) {
	var reported *storage.OpenProgress
	var loggedAt time.Time
	for timeutil.Sleep(ctx, startupInterval) == nil {
		if p := n.startup.progress.Load(); p != reported {
			reported = p
			report(n.startup.describe())
		}
		if time.Since(loggedAt) >= startupLogInterval {
			loggedAt = time.Now()
			n.cfg.Logger.Info("the store is not open yet", "node", n.cfg.Name, "progress", n.startup.describe())
		}
	}
}
