package check

import (
	"context"
	"errors"
	"net/http"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/timeutil"
)

const (
	// linearizableRetries is how often the Go client retries a write to a linearizable key.
	linearizableRetries = 2
	// leaseTTL is shorter than most faults, so that leases expire while their holders are cut off.
	leaseTTL = time.Second
	// leasePollInterval is how often a holder confirms that it still has its lease.
	leasePollInterval = 5 * time.Millisecond
	// One in longLeaseOneIn leases is held for longer than leaseTTL, so that it needs renewals. One in
	// abandonedLeaseOneIn leases is not released, so that it has to expire.
	longLeaseOneIn      = 50
	abandonedLeaseOneIn = 50
)

// runCASOp performs a read, a write, or a read that is followed by a write on the version that it
// has returned.
func (w *worker) runCASOp(ctx context.Context, l *loadState) {
	choice := w.rng.Float64()
	if choice < l.readShare {
		w.read(ctx, l, l.keys.reserveKey(w.rng, 1))
		return
	}
	if choice < l.readShare+l.blindShare {
		op := w.startWrite(l, l.keys.reserveKey(w.rng, 1))
		op.IfAbsent = w.rng.IntN(2) == 0
		op.Delete = !op.IfAbsent && w.rng.IntN(2) == 0
		w.sendLinearizableWrite(ctx, l, op)
		return
	}
	key := l.keys.reserveKey(w.rng, 2)
	v := w.read(ctx, l, key)
	if v == nil {
		return
	}
	w.nextOpAt = w.nextOpAt.Add(w.run.opInterval())
	op := w.startWrite(l, key)
	op.Context, op.IfVersion, op.IfAbsent = v.readID, v.version, v.version == 0
	op.Delete = !op.IfAbsent && w.rng.Float64() < l.removeShare
	w.sendLinearizableWrite(ctx, l, op)
}

// callTimeout limits one call of the Go client, with all its retries.
func (r *Run) callTimeout() time.Duration {
	return (linearizableRetries + 1) * (r.cfg.Timeout + responseGrace)
}

// sendLinearizableWrite sends the put or delete that op describes, and records its result.
func (w *worker) sendLinearizableWrite(ctx context.Context, l *loadState, op *Op) {
	ctx, cancel := context.WithTimeout(ctx, w.run.callTimeout())
	defer cancel()
	key, guard := l.bucket.Key(op.Key), client.Quorum{Consistency: client.ConsistencyLinearizable}
	conditions := client.Conditions{IfAbsent: op.IfAbsent}
	if op.IfVersion != 0 {
		conditions.IfVersion = &op.IfVersion
	}
	var receipt client.Receipt
	var err error
	if op.Delete {
		receipt, err = w.run.retrying.Delete(ctx, key, client.DeleteOptions{Quorum: guard, Conditions: conditions})
	} else {
		value := client.Value{ContentType: "text/plain", Meta: map[string]string{idMetaKey: op.ID}, Body: []byte(op.ID)}
		op.Digest = bodyDigest(value.Body)
		var obj *client.Object
		if obj, err = w.run.retrying.Put(ctx, key, value, client.PutOptions{Quorum: guard, Conditions: conditions}); err == nil {
			receipt = obj.Receipt
		}
	}
	op.End = w.run.elapsedMicros()
	if op.setLinearizableOutcome(err); err == nil {
		op.Version, op.Receipt = receipt.Version, receipt.String()
	}
	w.run.history.add(op)
}

// setLinearizableOutcome stores the outcome of a whole call that has returned err. A refused write
// has the outcome "fail", with the status 412 or 404.
func (o *Op) setLinearizableOutcome(err error) {
	if err == nil {
		o.Outcome, o.Status = outcomeOK, http.StatusNoContent
		return
	}
	o.Error = firstLine(err)
	o.Outcome, o.Status = classifyError(err)
	_, unknown := errors.AsType[*client.IndeterminateError](err)
	refusal, refused := errors.AsType[*client.ConditionError](err)
	switch {
	case unknown:
		o.Outcome = outcomeUnknown
	case refused:
		o.Outcome, o.Status, o.Version = outcomeFail, http.StatusPreconditionFailed, refusal.Version
	case errors.Is(err, client.ErrLocked):
		o.Outcome, o.Status = outcomeFail, http.StatusPreconditionFailed
	case errors.Is(err, client.ErrNotFound):
		o.Outcome = outcomeFail
	}
}

// runLockOp tries to acquire a lock, holds the lease for a random time, and records the acquisition
// together with the time for which the lease was certainly held.
func (w *worker) runLockOp(ctx context.Context, l *loadState) {
	op := w.startWrite(l, l.keys.reserveKey(w.rng, 1))
	defer w.run.history.add(op)
	hold, abandon := time.Duration(w.rng.Int64N(int64(4*leasePollInterval))), w.rng.IntN(abandonedLeaseOneIn) == 0
	if w.rng.IntN(longLeaseOneIn) == 0 {
		hold += leaseTTL * 3 / 2
	}
	lockCtx, cancel := context.WithTimeout(ctx, w.run.callTimeout())
	defer cancel()
	lease, err := w.run.retrying.TryLock(lockCtx, l.bucket.Key(op.Key), leaseTTL)
	op.End = w.run.elapsedMicros()
	if op.setLinearizableOutcome(err); err != nil {
		return
	}
	op.Version = lease.Token()
	// The clock is read before the lease, so a pause of this process cannot lengthen the recorded time.
	for now := op.End; lease.Err() == nil; now = w.run.elapsedMicros() {
		if op.HeldUntil = now; now-op.End >= hold.Microseconds() || timeutil.Sleep(ctx, leasePollInterval) != nil {
			break
		}
	}
	unlockCtx, cancelUnlock := context.WithTimeout(ctx, w.run.cfg.Timeout)
	defer cancelUnlock()
	if abandon {
		cancelUnlock() // Unlock then stops the renewals, but cannot delete the lock.
	}
	if err := lease.Unlock(unlockCtx); err != nil {
		op.Error = "the lock was not released: " + firstLine(err)
	}
}
