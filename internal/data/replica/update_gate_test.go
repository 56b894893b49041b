package replica

import (
	"slices"
	"testing"

	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/storage"
	"cartwheel/vclock"
)

type fixedSender bool

func (hasLeft fixedSender) HasLeft() bool { return bool(hasLeft) }

// gateFixture is a gate in front of a store that applies an update only when the test says so.
type gateFixture struct {
	updateGate
	queue    []quorum.Mint
	refusals []quorum.Reason
}

func newGateFixture() *gateFixture {
	f := &gateFixture{}
	f.keys, f.submit = map[storage.Key]*gatedKey{}, func(m quorum.Mint) { f.queue = append(f.queue, m) }
	return f
}

func (f *gateFixture) update(key string, times int, s fixedSender) {
	for range times {
		f.enter(quorum.Mint{
			Target: quorum.Target{Name: key}, Update: &crdt.Update{Operation: crdt.Delete(crdt.Set)}, Sender: s, Minted: func(vclock.Object) {},
			Done: func(_ vclock.Object, w quorum.WriteReply) {
				if w.Err != nil {
					f.refusals = append(f.refusals, reasonOf(w.Err))
				}
			},
		})
	}
}

// applyFirst applies the first update in the queue, which leaves a value of the given size. It returns the key.
func (f *gateFixture) applyFirst(size int) string {
	m, o := f.queue[0], vclock.Object{Clock: vclock.Clock{placeholderDot}, Siblings: []vclock.Sibling{{Value: make([]byte, size)}}}
	f.queue = f.queue[1:]
	m.Minted(o)
	m.Done(o, quorum.WriteReply{})
	return m.Name
}

func (f *gateFixture) wantEmpty(t *testing.T) {
	t.Helper()
	if len(f.queue)+len(f.keys) > 0 || f.waitingBytes != 0 {
		t.Errorf("%d updates, %d keys and %d bytes are left", len(f.queue), len(f.keys), f.waitingBytes)
	}
}

func TestBurstOnALargeValueLetsOtherKeysPass(t *testing.T) {
	f := newGateFixture()
	f.update("large", 3, false)
	f.update("other", 1, false)
	var order []string
	for len(f.queue) > 0 {
		order = append(order, f.applyFirst(1<<20))
	}
	if want := []string{"large", "other", "large", "large"}; !slices.Equal(order, want) {
		t.Errorf("the store has applied %v, want %v", order, want)
	}
	f.wantEmpty(t)
}

func TestUpdatesOfASmallValueAreQueuedTogether(t *testing.T) {
	f := newGateFixture()
	f.update("counter", 50, false)
	if f.applyFirst(100); len(f.queue) != 49 {
		t.Errorf("%d of 49 updates are queued", len(f.queue))
	}
}

func TestGateDropsAbandonedUpdates(t *testing.T) {
	f := newGateFixture()
	f.update("large", 1, false)
	f.update("large", 100, true)
	f.update("large", 1, false)
	if f.applyFirst(1 << 20); len(f.queue) != 1 || !slices.Equal(f.refusals, slices.Repeat([]quorum.Reason{quorum.Abandoned}, 100)) {
		t.Fatalf("%d updates are queued, and the refusals are %v", len(f.queue), f.refusals)
	}
	f.applyFirst(1 << 20)
	f.wantEmpty(t)
}

func TestGateIsBoundedAndSurvivesAFailedStore(t *testing.T) {
	const updates = 2 * maxWaitingBytes / waitingUpdateOverhead
	f := newGateFixture()
	f.update("counter", 2, false)
	f.applyFirst(100)
	f.update("large", updates, false)
	f.update("counter", 1, false)
	if len(f.queue) != 3 || len(f.refusals) < updates/2-1 || f.refusals[0] != quorum.Busy {
		t.Fatalf("%d updates are queued, and %d were refused", len(f.queue), len(f.refusals))
	}
	fail := func(m quorum.Mint) {
		m.Done(vclock.Object{}, quorum.WriteReply{Err: toRefusedError(storage.ErrFenced)})
	}
	queued := f.queue
	f.queue, f.submit = nil, fail
	for _, m := range queued {
		fail(m)
	}
	if f.wantEmpty(t); len(f.refusals) != updates+2 {
		t.Errorf("%d of %d updates have failed", len(f.refusals), updates+2)
	}
}
