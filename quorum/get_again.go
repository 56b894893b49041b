package quorum

import (
	"time"

	"cartwheel/vclock"
)

// A replica holds only a few large objects for each peer, and drops further responses. The read then asks that replica again,
// so that it waits without holding memory on either node. To the core, the replica is merely slow.
const (
	minReadAgainPause = 20 * time.Millisecond
	maxReadAgainPause = 2 * time.Second
)

// readAgainLater repeats a call after a pause, which grows with the wait, because each attempt reads the replica's disk. The
// refusal becomes the call's result if the read no longer needs the replica.
func (g *getOp) readAgainLater(c getCall, refusal ReadReply) {
	now := g.c.peers.now()
	pause := min(max((now-c.at)/2, minReadAgainPause), maxReadAgainPause)
	if !g.isAwaitedAt(now + pause) {
		g.onReadReply(c, refusal)
		return
	}

	time.AfterFunc(pause, func() {
		if !g.isAwaitedAt(g.c.peers.now()) {
			g.onReadReply(c, refusal)
			return
		}
		g.sendCall(c, vclock.Object{})
	})
}

// isAwaitedAt reports whether the caller can still use a reply that arrives at the given time.
func (g *getOp) isAwaitedAt(at time.Duration) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return !g.core.responded && !g.core.abandoned && at < g.core.deadline
}
