package quorum

import (
	"testing"
	"time"
)

// TestPatienceFollowsTheSlowest: of a peer whose acknowledgements come late by turns a little and a lot, the
// latest one does not say how long the next may take.
func TestPatienceFollowsTheSlowest(t *testing.T) {
	const least = 250 * time.Millisecond
	var p peer
	p.pendingWrites.Store(1)
	p.recordAck(450*time.Millisecond, least, time.Second)
	p.recordAck(260*time.Millisecond, least, 2*time.Second)
	if got := p.unresponsiveAt(3*time.Second, least, 0, 3*time.Second); got != 3900*time.Millisecond {
		t.Errorf("silent at %v, want twice the slowest after it was asked", got)
	}
	p.recordAck(260*time.Millisecond, least, 12*time.Second)
	if got := p.unresponsiveAt(13*time.Second, least, 0, 13*time.Second); got != 13520*time.Millisecond {
		t.Errorf("silent at %v, want that an old one is forgotten", got)
	}
}
