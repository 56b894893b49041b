package access

import (
	"maps"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

// maxLimited is how many clients have a limit of their own at one time; see entry for more.
const maxLimited = 10_000

type limits struct {
	mu      sync.Mutex
	clients map[Client]*allowance
}

// allowance fills at the rate, and holds the requests of one second.
type allowance struct{ *rate.Limiter }

// Admit counts a request and returns 0, or returns how long the client must wait.
func (g *Gate) Admit(c Client, now time.Time) time.Duration {
	l := g.limiter(c)
	if l == nil || l.AllowN(now, 1) {
		return 0
	}
	return max(1, time.Duration((1-l.TokensAt(now))/float64(l.Limit())*float64(time.Second)))
}

// Charge counts n more requests, which are served in any case: a batch may be larger than the rate. The client's next
// requests wait for them.
func (g *Gate) Charge(c Client, now time.Time, n int) {
	for l := g.limiter(c); l != nil && n > 0; n -= l.Burst() {
		l.ReserveN(now, min(n, l.Burst()))
	}
}

// limiter returns nil if there is no limit. A token has one limiter for all its addresses.
func (g *Gate) limiter(c Client) *rate.Limiter {
	perSecond := g.policy.Load().Rate
	if perSecond == 0 {
		return nil
	}
	if c.Name != "" {
		c.Address = others
	}
	g.limits.mu.Lock()
	defer g.limits.mu.Unlock()
	a := entry(g.limits.clients, c, maxLimited)
	if a.Limiter == nil || a.Burst() != perSecond {
		a.Limiter = rate.NewLimiter(rate.Limit(perSecond), perSecond)
	}
	return a.Limiter
}

// forget drops the allowances that are full: new ones would be the same.
func (l *limits) forget(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.clients, func(_ Client, a *allowance) bool { return a.TokensAt(now) >= float64(a.Burst()) })
}
