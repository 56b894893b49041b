package catchup

import (
	"context"
	"time"
)

// fetchRoundTrips covers a new connection with TLS, and one request for each document.
const fetchRoundTrips = 8

// timeForDistance returns what the distance of the members adds to FetchTimeout.
func (g *Gate) timeForDistance() time.Duration {
	if g.RoundTrip == nil {
		return 0
	}
	return fetchRoundTrips * g.RoundTrip()
}

// WithTimeout returns the context for a fetch, which ends after the base timeout and the time that
// distant members need. It asks for the distance only after the base timeout, because a node that
// has just started learns the distance during the fetch. The caller must call the returned function.
func (g *Gate) WithTimeout(ctx context.Context, base time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	timer := time.AfterFunc(base, func() { time.AfterFunc(g.timeForDistance(), cancel) })

	return ctx, func() {
		timer.Stop()
		cancel()
	}
}
