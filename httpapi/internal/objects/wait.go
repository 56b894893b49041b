package objects

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cartwheel/internal/data/keyops"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
)

// The size of an object is known only after it has been read. An operation therefore first runs without waiting. If it lacks
// memory before it has changed anything, it drops what it has read, waits for that much memory, and starts again.

// runWithMemory runs the operation. After a successful read, the response reservation covers what will be sent.
func (q *Request) runWithMemory(ctx context.Context) error {
	initial := q.Op
	var initialSession keyops.Session
	if q.Session != nil {
		initialSession = *q.Session
	}

	err := q.runOnce(ctx)
	if !q.lacksMemory(err) {
		return err
	}
	if q.declaresOversizedBody() {
		_, err = q.Body()
		return err
	}

	reservation, budget := q.placeToWait()
	needed := cmp.Or(q.neededBytes, q.Result.RefusedBytes)
	if needed == 0 { // The read before a write does not say which size was refused.
		needed = budget.Clamp(max(q.group.cfg.MaxValueBytes, int64(q.Bucket.MaxValueBytes)))
	}

	deadline := q.start.Add(initial.Options.Timeout)
	for {
		q.Op = initial
		if q.Session != nil {
			*q.Session = initialSession
		}

		deadline = deadline.Add(q.turn.await())
		isLookup := reservation == &q.memory().Response && q.mayBeLookup() && !q.isDownload
		var failure error
		if isLookup {
			failure = q.memory().AwaitLookup(ctx, needed, time.Until(deadline))
		} else {
			failure = q.memory().Wait(ctx, reservation, needed, time.Until(deadline))
		}
		if errors.Is(failure, web.ErrBudgetExhausted) {
			return err
		} else if failure != nil {
			return failure
		}

		quota := q.prepay(needed)
		q.Options.Timeout = time.Until(deadline)
		err = q.runOnce(ctx)
		q.Config = initial.Config

		needed = max(q.neededBytes, quota.refused.Load())
		needsMore := needed > quota.size || isLookup && q.isDownload
		if !q.lacksMemory(err) || !needsMore {
			return err
		}
	}
}

// runOnce runs the operation without waiting for memory, except for that of its body.
func (q *Request) runOnce(ctx context.Context) error {
	defer q.releaseBody()
	q.neededBytes = 0
	if err := q.Run(ctx); err != nil || q.Action.IsWrite() {
		return err
	}

	n := q.responseBytes()
	if n <= web.UncountedBytes {
		q.memory().Response.Release()
	} else if !q.resizeResponse(n) {
		q.neededBytes = q.Result.Object.ValueBytes()
		q.isDownload = q.isDownload || n == q.neededBytes
		return web.OutOfMemory()
	}
	return nil
}

// lacksMemory reports whether err is a lack of memory that has stopped the operation before it could change anything.
// A delete or an update counts as submitted even during the read that precedes it.
func (q *Request) lacksMemory(err error) bool {
	mayHaveWritten := q.Result.Stored || q.Action == keyops.Put && q.Result.Submitted
	if err == nil || mayHaveWritten {
		return false
	}
	return q.neededBytes > 0 || errors.Is(err, quorum.ErrQuotaExceeded)
}

func (q *Request) declaresOversizedBody() bool {
	return q.Action == keyops.Put && !q.hasBody && q.r.ContentLength > q.valueLimit()
}

// placeToWait returns the reservation with which the operation waits, and its budget. A write that may already hold a part of
// the body budget, as every line of a batch may, must not wait for more of that budget.
func (q *Request) placeToWait() (*web.Reservation, *web.Budget) {
	m := q.memory()
	mayHoldBody := q.c == nil || m.Body.Size() > 0
	if q.Action.IsWrite() && !mayHoldBody {
		return &m.Body, &q.group.router.BodyBudget
	}
	return &m.Response, &q.group.router.ResponseBudget
}

// prepay lets the next run use n bytes that have been reserved for it.
func (q *Request) prepay(n int64) *prepaidQuota {
	quota := &prepaidQuota{size: n}
	cfg := *q.Config
	cfg.WriteQuota = quota
	if q.Action != keyops.Put { // A put uses this quota only after its write, when it cannot start again.
		cfg.ResultQuota = quota
	}
	q.Config = &cfg
	q.prepaidBytes = n
	return quota
}

// prepaidQuota is a [quorum.Quota] that admits an object up to a size that is already reserved. It needs no sum, because an
// operation reads one object at a time.
type prepaidQuota struct {
	size    int64
	refused atomic.Int64 // the size of an object that did not fit
}

// Take implements [quorum.Quota].
func (p *prepaidQuota) Take(n int64) bool {
	if n > p.size {
		p.refused.Store(n)
	}
	return n <= p.size
}

// Give implements [quorum.Quota]. The reservation outlasts the read.
func (p *prepaidQuota) Give(int64) {}
