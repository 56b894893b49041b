package auth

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
type allowance struct {
	*rate.Limiter
	now time.Time // never goes back, or the limiter would fill twice for the same time
}

// Admit counts a request and returns 0, or returns how long the client must wait.
func (g *Gate) Admit(c Client, now time.Time) (wait time.Duration) {
	g.spend(c, now, func(a *allowance) {
		if !a.AllowN(a.now, 1) {
			wait = max(1, time.Duration((1-a.TokensAt(a.now))/float64(a.Limit())*float64(time.Second)))
		}
	})
	return wait
}

// Charge counts n more requests, which are served in any case: a batch may be larger than the rate. The client's next
// requests wait for them.
func (g *Gate) Charge(c Client, now time.Time, n int) {
	g.spend(c, now, func(a *allowance) {
		for ; n > 0; n -= a.Burst() {
			a.ReserveN(a.now, min(n, a.Burst()))
		}
	})
}

// spend calls take with the client's allowance, if there is a limit. A token has one for all its addresses.
func (g *Gate) spend(c Client, now time.Time, take func(*allowance)) {
	perSecond := g.policy.Load().Rate
	if perSecond == 0 {
		return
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
	if now.After(a.now) {
		a.now = now
	}
	take(a)
}

// forget drops the allowances that are full: new ones would be the same.
func (l *limits) forget(now time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.clients, func(_ Client, a *allowance) bool { return a.TokensAt(now) >= float64(a.Burst()) })
}
