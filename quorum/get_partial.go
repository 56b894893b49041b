package quorum

import "time"

// untilNextSilence returns the time until another replica can count as unresponsive.
func (g *getCore) untilNextSilence() time.Duration {
	wait := g.fallbackAfter
	for i, c := range g.replicas {
		if c.state != stateReading && c.state != stateRepairing {
			continue
		}
		if left := g.unresponsiveAt(i) - g.now; left > 0 {
			wait = min(wait, left)
		}
	}
	return max(wait, minHedgeDelay)
}

// mayStopEarly reports whether a partial read has heard from as many replicas as its write needs, and waits only for replicas
// that are down or unresponsive. With fewer replies the write would have to wait too, so stopping would gain nothing.
func (g *getCore) mayStopEarly() bool {
	if !g.partial || g.awaitsLargeObject() {
		return false
	}
	needed := len(g.route.owners)/2 + 1
	if g.options.W > 0 {
		needed = int(g.options.W)
	}
	awaited := false
	for i, c := range g.replicas {
		switch {
		case c.state == stateFound || c.state == stateNotFound:
			needed--
		case c.state == stateFailed:
		case c.down:
			awaited = awaited || c.state != stateIdle
		case c.state == stateIdle || g.now < g.unresponsiveAt(i):
			return false
		default:
			awaited = true
		}
	}
	return awaited && needed <= 0
}
