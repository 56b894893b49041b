package client

import (
	"context"
	"errors"
	"slices"
)

// failOver resends the operations in [from, end) that have failed with 503 to the other endpoints, as a single call would.
func (b *batch) failOver(ctx context.Context, from, end int) {
	var refusedBy []string
	var overloads refusals
	for range b.c.cfg.Retries {
		maybeExecuted, linearizable := false, false
		isOverloaded := false
		retry, indices := b.selectForRetry(from, end, func(op BatchOp, err error) bool {
			refusal, ok := errors.AsType[*QuorumError](err)
			if !ok || refusal.timedOut() {
				return false
			}
			if !slices.Contains(refusedBy, refusal.Endpoint) {
				refusedBy = append(refusedBy, refusal.Endpoint)
			}
			if refusal.Is(ErrOverloaded) {
				isOverloaded = true
				b.c.endpoints.recordRefusal(refusal.Endpoint, refusal.RetryAfter)
			}
			maybeExecuted = maybeExecuted || op.Kind != BatchGet && !refusal.NotApplied
			linearizable = linearizable || refusal.NotApplied
			return true
		})
		if retry.avoid = refusedBy; len(indices) == 0 {
			return
		}
		excluded := b.c.endpoints.excludeForAttempt(ctx, b.c.endpoints.mark(refusedBy), true)
		if !slices.Contains(excluded, false) {
			return
		}
		if isOverloaded {
			overloads.add(minRetryAfter)
		}
		retry.refusals = overloads
		if linearizable { // Any attempt that may have run then results in an IndeterminateError.
			retry.opts.Consistency = ConsistencyLinearizable
		}
		settled, err := retry.sendOnce(ctx, 0, len(indices), maybeExecuted)
		for j, i := range indices {
			old, result := &b.results[i], retry.results[j]
			refusal, _ := errors.AsType[*QuorumError](old.Err)
			switch {
			case j >= settled && refusal.NotApplied && mayHaveRun(err):
				old.Err = &IndeterminateError{RequestID: old.RequestID, Err: err, Linearizable: true}
			case b.ops[i].Kind == BatchGet || refusal.NotApplied || !isRejection(result.Err):
				*old = result
			}
		}
		if err != nil {
			return
		}
	}
}

// mayHaveRun reports whether the writes of a linearizable batch request that has failed with err may have been executed.
func mayHaveRun(err error) bool {
	return errors.As(err, new(*interruptedBatchError)) || errors.As(err, new(*IndeterminateError))
}

// isRejection reports whether err is an error status that says nothing about an earlier attempt of a write.
func isRejection(err error) bool {
	_, ok := err.(*StatusError) // An error that wraps the status accounts for all attempts.
	return ok
}

// retryUnknownWrites resends the writes in [from, end) whose outcome a consistent type has reported as
// unknown. If no retry settles a write, its result remains an *IndeterminateError.
func (b *batch) retryUnknownWrites(ctx context.Context, from, end int) {
	for round := range b.c.cfg.Retries {
		retry, indices := b.selectForRetry(from, end, func(_ BatchOp, err error) bool {
			unknown, ok := errors.AsType[*IndeterminateError](err)
			return ok && unknown.Linearizable && !unknown.Forgotten
		})
		if len(indices) == 0 || sleepBackoff(ctx, round) != nil {
			return
		}
		retry.opts.Consistency = ConsistencyLinearizable
		// If this request fails, the writes without a new result keep the error that says more about them.
		settled, _ := retry.sendOnce(ctx, 0, len(indices), true)
		for j, i := range indices[:settled] {
			b.results[i] = retry.results[j]
		}
	}
}

// selectForRetry returns a batch of the failed operations in [from, end) that wanted accepts, and their indices in b. It
// leaves out an operation that another operation on its key has followed, because the retry would run out of order.
func (b *batch) selectForRetry(from, end int, wanted func(BatchOp, error) bool) (retry batch, indices []int) {
	retry = batch{c: b.c, bucket: b.bucket, path: b.path, opts: b.opts}
	for i := from; i < end; i++ {
		hasSameKey := func(op BatchOp) bool { return op.Key == b.ops[i].Key }
		if err := b.results[i].Err; err != nil && !slices.ContainsFunc(b.ops[i+1:end], hasSameKey) && wanted(b.ops[i], err) {
			indices = append(indices, i)
			retry.ops, retry.lines = append(retry.ops, b.ops[i]), append(retry.lines, b.lines[i])
			retry.results = append(retry.results, b.results[i])
		}
	}
	return retry, indices
}
