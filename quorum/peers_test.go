package quorum

import (
	"testing"
	"time"
)

// If a peer's acknowledgements are alternately a little and very late, its timeout follows the
// slowest recent one and not the latest.
func TestUnresponsiveTimeoutFollowsSlowestAck(t *testing.T) {
	const minWait = 250 * time.Millisecond
	var p peer
	p.pendingWrites.Store(1)
	p.recordAck(450*time.Millisecond, minWait, time.Second)
	p.recordAck(260*time.Millisecond, minWait, 2*time.Second)
	if got := p.unresponsiveAt(3*time.Second, minWait, 0, 0, 3*time.Second); got != 3900*time.Millisecond {
		t.Errorf("unresponsive at %v, want twice the slowest latency after the write was sent", got)
	}
	p.recordAck(260*time.Millisecond, minWait, 12*time.Second)
	if got := p.unresponsiveAt(13*time.Second, minWait, 0, 0, 13*time.Second); got != 13520*time.Millisecond {
		t.Errorf("unresponsive at %v, want the old slow acknowledgement to be forgotten", got)
	}
}
