package node

import (
	"context"
	"net/http"
	"sync"
	"time"
)

const (
	// defaultDrain is enough for a balancer that asks every second or two to notice.
	defaultDrain = 5 * time.Second
	// balancerAsks is after how many answers "ready" the asker counts as a balancer. A script that waits for the node
	// stops at the first such answer, and a balancer goes on asking.
	balancerAsks = 2
	// balancerPauses is the longest pause between two questions of a balancer.
	balancerPauses = time.Minute
)

// front knows whether a balancer asks for the node's health, and whether the node drains. It is safe for concurrent use.
type front struct {
	mu       sync.RWMutex
	draining bool
	until    time.Time // the end of the time in which a member that has left serves on; zero before it
	asked    int       // how often /readyz was answered that the node is ready
	last     time.Time
}

// drainFor returns how long a node serves on that is told to stop now. A set time decides; a negative one means not at
// all. Without one the node serves on if a balancer has asked for its health.
func drainFor(set time.Duration, asked int, last, now time.Time) time.Duration {
	switch {
	case set != 0:
		return max(set, 0)
	case asked >= balancerAsks && now.Sub(last) <= balancerPauses:
		return defaultDrain
	}
	return 0
}

// drainable wraps the API. While the node drains, it closes the clients' connections after their next answer. Before that
// it counts the answers "ready" of /readyz.
func (n *Node) drainable(api http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if n.front.drains() {
			// The server closes the connection after this answer, so no request is lost with it.
			w.Header()["Connection"] = []string{"close"}
		} else if r.URL.Path == "/readyz" && n.Ready() == nil {
			n.front.ask(time.Now())
		}
		api.ServeHTTP(w, r)
	})
}

func (f *front) drains() bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.draining
}

func (f *front) ask(now time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.asked++
	f.last = now
}

// drain waits until told ends, and then for as long as the node is to serve on. It returns early when ctx ends. While the
// node drains, /readyz says that it stops.
//
//	SIGTERM   /readyz answers 503, and everything else goes on
//	  1 s     the balancer notices, and sends its requests elsewhere
//	  5 s     drain returns: the node stops, and no request meets a closed port
func (n *Node) drain(told, ctx context.Context) {
	select {
	case <-told.Done():
	case <-ctx.Done():
		return
	}
	n.front.mu.Lock()
	within := drainFor(n.cfg.Drain, n.front.asked, n.front.last, time.Now())
	if n.Ready() != nil {
		within = 0 // no balancer sends requests here
	}
	n.front.draining = n.front.draining || within > 0
	n.front.mu.Unlock()
	if within == 0 {
		return
	}
	n.log.Info("draining: the node still serves requests, but /readyz fails so that load balancers stop using it", "for", within)
	t := time.NewTimer(within)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

// retire sends the clients of a member that has left to the others, and reports whether it serves none any more. It is asked
// again until then. Once the member is removed, others refuse what it asks them for its clients.
func (n *Node) retire(now time.Time) bool {
	n.front.mu.Lock()
	if n.front.until.IsZero() {
		n.front.draining = true
		n.front.until = now.Add(drainFor(n.cfg.Drain, n.front.asked, n.front.last, now))
	}
	serves := now.Before(n.front.until)
	n.front.mu.Unlock()
	if !serves {
		n.coord.Close() // further requests are refused, and those under way end
	}
	return !serves
}
