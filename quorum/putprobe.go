package quorum

import (
	"context"
	"errors"
	"time"

	"cartwheel/vclock"
)

// maxProbe bounds how long a write waits for replicas that seem to be away, before it is refused.
const maxProbe = time.Second

// A probe is a read before a write. The probe keeps a replaced value from coming back:
//  1. n1 is cut off. It stores a write, and cannot meet the levels.
//  2. The client repeats the write at n2, with the same id.
//  3. Another client replaces the value at n2.
//  4. The cut heals, and n1 brings the first value back.
//
// So enough replicas must answer a read first, if the client repeats a write, or if the write has an id and
// this node seems to be cut off.

// mustProbe reports whether the put has to ask first.
//
// It need not if the put was forwarded, as the node before has asked then, or if nobody can repeat
// it.
func (p *put) mustProbe() bool {
	if !p.mayForward || p.request.RequestID == (vclock.RequestID{}) {
		return false
	}
	// The client says that it tries again, or too few nodes seem to be there.
	return p.request.Attempt > 1 || p.answering(p.core.route.owners)+p.answering(p.core.route.fallbacks) < p.acksNeeded()
}

// acksNeeded is how many replicas have to answer: enough for the levels, or a majority. What a majority
// has, readers find also if a level was missed.
//
// With W=3 of three owners that is two: a write of two is found by whoever reads two.
func (p *put) acksNeeded() int {
	return min(max(p.core.levels.w, p.core.levels.pw), len(p.core.route.owners)/2+1)
}

// answering returns how many of the members seem to answer.
func (p *put) answering(members []int) (n int) {
	for _, m := range members {
		if p.core.route.alive(m) && keepsWaiting(p.core.route.view.Replicas[m]) < 2 {
			n++
		}
	}
	return n
}

// probe reads the key at the levels of the write. Replicas that refuse to read it take a write all the
// same. Its time is taken off the write's.
func (p *put) probe(ctx context.Context) error {
	r := GetRequest{Key: p.request.Key, Options: p.request.Options, votesOnly: true}
	// Whoever answers a read is there to acknowledge the write.
	r.R, r.PR, r.RepairBefore = Level(p.core.levels.w), Level(p.core.levels.pw), false
	r.Timeout = min(r.Timeout/2, maxProbe)
	began := p.c.peers.now()
	got, err := p.c.get(ctx, &r)
	p.request.Timeout -= p.c.peers.now() - began
	short, missed := errors.AsType[*UnsatisfiedError](err)
	// Enough have answered; or the read failed for a reason that the write would meet as well.
	if !missed && !errors.Is(err, ErrTimeout) {
		return err
	}
	reached := got.Receipt.Replicas
	var causes []error
	if missed {
		causes = short.Causes
		for _, cause := range causes {
			// A refusal is an answer, too: the node is there. It may not read since its copy is
			// unsure, for example, and takes writes.
			if e, ok := errors.AsType[*RefusedError](cause); ok && e.Reason != Unreachable && e.Reason != StorageDown {
				reached++
			}
		}
	}
	if reached >= p.acksNeeded() {
		return nil
	}
	// Nothing was written. The client reads how many replicas were there, as after a write.
	t := writeTally{slots: len(p.core.route.owners), levels: p.core.levels, acks: reached, failed: len(p.core.route.owners) - reached}
	missing := t.shortfall()
	return &UnsatisfiedError{Level: missing.level, Got: missing.got, Want: missing.want, Receipt: got.Receipt, Causes: causes}
}
