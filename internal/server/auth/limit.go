package auth

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxLimitedClients is the number of clients that can have separate rate limits at once. See
// clientEntry for further clients.
const maxLimitedClients = 10_000

type rateLimits struct {
	mu      sync.Mutex
	clients map[Client]*clientLimiter
}

// clientLimiter is a token bucket for one client, whose capacity is one second's worth of requests.
type clientLimiter struct {
	*rate.Limiter
	now time.Time // the latest time seen; going backwards would refill the bucket twice
}

// Admit counts a request against the client's rate limit and returns 0. If the client is over its
// limit, Admit instead returns how long the client must wait.
func (g *Gate) Admit(c Client, now time.Time) (wait time.Duration) {
	g.withLimiter(c, now, func(a *clientLimiter) {
		if !a.AllowN(a.now, 1) {
			wait = max(1, time.Duration((1-a.TokensAt(a.now))/float64(a.Limit())*float64(time.Second)))
		}
	})
	return wait
}

// Charge counts n more requests against the client's rate limit without rejecting them, because a
// batch may exceed the rate. The client's following requests must wait until this debt is paid.
func (g *Gate) Charge(c Client, now time.Time, n int) {
	g.withLimiter(c, now, func(a *clientLimiter) {
		for ; n > 0; n -= a.Burst() {
			a.ReserveN(a.now, min(n, a.Burst()))
		}
	})
}

// withLimiter calls use with the client's limiter while holding the lock. It does nothing if there
// is no rate limit. All addresses that use the same token share one limiter.
func (g *Gate) withLimiter(c Client, now time.Time, use func(*clientLimiter)) {
	perSecond := g.policy.Load().Rate
	if perSecond == 0 {
		return
	}
	if c.Name != "" {
		c.Address = sharedAddress
	}
	g.limits.mu.Lock()
	defer g.limits.mu.Unlock()
	a := clientEntry(g.limits.clients, c, maxLimitedClients)
	if a.Limiter == nil || a.Burst() != perSecond {
		a.Limiter = rate.NewLimiter(rate.Limit(perSecond), perSecond)
	}
	if now.After(a.now) {
		a.now = now
	}
	use(a)
}

// pruneIdle removes the limiters whose buckets are full, because they are equivalent to new ones.
func (l *rateLimits) pruneIdle(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.clients, func(_ Client, a *clientLimiter) bool { return a.TokensAt(now) >= float64(a.Burst()) })
}
