package gossip

import (
	"testing"

	"github.com/hashicorp/memberlist"

	"cartwheel/internal/cluster"
)

func TestOlderMemberCountsAsDownUntilItAnnouncesANewerRelease(t *testing.T) {
	// These are the numbers that the releases send, so they must not come from the constants.
	const release13, release14 cluster.Release = 8388600, 33554424

	a, b, _ := newSteppedNodes(t)
	for _, step := range []struct {
		release           cluster.Release
		isRunning         bool
		isAlive, isTooOld bool
	}{
		{release: 0, isRunning: true, isTooOld: true},
		{release: release13, isRunning: true, isTooOld: true},
		{release: release13, isRunning: false, isTooOld: true}, // Gossip may suspect a member that still serves requests.
		{release: release14, isRunning: true, isAlive: true},
		{release: release14, isRunning: false},
		{release: cluster.ThisRelease, isRunning: true, isAlive: true},
	} {
		meta := a.localMetadata()
		meta.Release = step.release
		(*delegate)(b.Gossip).recordState(&memberlist.Node{Name: a.cfg.Self.UUID, Meta: meta.encode()}, step.isRunning)
		b.rebuildPeers()

		if got := b.Peers()[0]; got.Alive != step.isAlive || got.TooOld != step.isTooOld || got.Release != step.release {
			t.Errorf("after %+v, the member is %+v", step, got)
		}
	}
}

func TestUnknownMemberIsNotTooOld(t *testing.T) {
	_, b, _ := newSteppedNodes(t)
	b.mu.states["a"] = memberState{meta: metadata{Peer: "saved:7000"}} // A restart restores only the address.
	b.rebuildPeers()

	for _, p := range b.Peers() {
		if p.TooOld {
			t.Errorf("got %+v", p)
		}
	}
}
