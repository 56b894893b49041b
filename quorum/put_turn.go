package quorum

import (
	"context"
	"time"

	"cartwheel/internal/base/valuesize"
)

// turnBytes returns the size with which the put takes its turn. A forwarded put has already waited in a queue of the
// caller, which also renews its lease.
func (p *putOp) turnBytes() int64 {
	if !p.mayForward {
		return 0
	}
	return int64(len(p.request.Value))
}

// awaitTurn waits until the put fits into Config.MaxLargeWriteBytes, and deducts that time from the put's timeout.
func (p *putOp) awaitTurn(ctx context.Context) error {
	queue := p.c.largeWrites
	if queue.TryEnter(p.turnBytes()) {
		return nil
	}

	// The wait must not make the put skip a read. It can outlast both of these facts.
	p.wasHeldUp = p.wasHeldUp || p.c.cfg.WasInterrupted()
	p.request.HasReadMajority = false

	start := time.Now()
	hasTurn := queue.Enter(ctx, p.turnBytes(), p.request.Timeout)
	p.request.Timeout -= time.Since(start)

	switch {
	case hasTurn:
		return nil
	case ctx.Err() != nil:
		return contextError(ctx)
	}
	p.c.stats.overloaded.Add(1)
	return ErrOverloaded
}

func (p *putOp) isLarge() bool { return valuesize.IsLarge(int64(len(p.request.Value))) }

// ownersWithoutRoom counts the owners that are not overloaded, but would refuse this large put. Turns do not rule that out,
// because a turn ends with the response, and replication continues afterwards.
func (p *putOp) ownersWithoutRoom() int {
	if !p.isLarge() {
		return 0
	}

	route := &p.core.route
	objectBytes := int64(len(p.request.Value)) + smallObjectBytes // An object also has a clock and metadata.
	count := 0
	for _, owner := range route.owners {
		peer, ok := route.view.Replicas[owner].(LargeAllowance)
		if ok && peer.LacksRoomFor(objectBytes) && !route.isOverloaded(owner) {
			count++
		}
	}
	return count
}
