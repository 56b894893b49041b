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

// repliesToStop returns EnoughReplies or its default, with 0 for a majority. With fewer replies than
// the following write needs, that write would have to wait too, so stopping would gain nothing.
func (r *GetRequest) repliesToStop() int {
	if r.EnoughReplies > 0 {
		return r.EnoughReplies
	}
	return max(0, int(r.W))
}

// repliesToStop returns the number of replies after which a partial read may stop early.
func (g *getCore) repliesToStop() int {
	switch {
	case g.isPatient:
		return 0 // An earlier round has the result.
	case g.enoughReplies > 0:
		return g.enoughReplies
	}
	return len(g.route.owners)/2 + 1
}

// mayStopEarly reports whether a partial read has enough replies, and waits only for replicas that
// are down or unresponsive.
func (g *getCore) mayStopEarly() bool {
	if !g.partial || g.awaitsLargeObject() {
		return false
	}
	needed := g.repliesToStop()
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
