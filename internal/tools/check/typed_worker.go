package check

import (
	"context"
	"errors"
	"net/http"
	"time"

	"cartwheel/client"
	"cartwheel/internal/base/concurrent"
	"cartwheel/internal/base/timeutil"
)

// typedStore is the part of *client.Client that the workloads on data types use.
type typedStore interface {
	GetTyped(context.Context, client.Key, client.TypedGetOptions) (*client.TypedValue, error)
	Apply(context.Context, client.Key, client.Operation, client.ApplyOptions) (*client.TypedValue, error)
}

const (
	// maxLoadAttempts limits the attempts of one update during the load phase.
	maxLoadAttempts = 3
	// An acknowledged update is sent again in one of repeatOneIn cases, as if its response had been
	// lost. Even a run without faults therefore tests retries.
	repeatOneIn = 10
	// retryClient is the client number under which the history records the retries after the load.
	retryClient = -3
)

// update is a write to a counter or a set, with everything that a retry needs.
type update struct {
	load    *loadState
	op      *Op
	context string // the context of a remove
}

// runTypedWrite increments a counter, adds a new element to a set, or removes an element that it
// has just read from a set.
func (w *worker) runTypedWrite(ctx context.Context, l *loadState, key string) {
	var read *readResult
	if w.rng.Float64() < l.removeShare {
		read = w.read(ctx, l, key) // If there is nothing to remove, the write is an add.
		w.nextOpAt = w.nextOpAt.Add(w.run.opInterval())
	}
	u := update{load: l, op: w.startWrite(l, key)}
	u.op.RequestID = client.NewRequestID()
	if read != nil && len(read.elements) > 0 {
		u.op.Remove, u.op.Context, u.context = read.elements[w.rng.IntN(len(read.elements))], read.readID, read.context
	}
	w.sendWithRetries(ctx, u)
	w.run.history.add(u.op)
	if u.op.Outcome == outcomeUnknown {
		w.unknown = append(w.unknown, u)
	}
}

// sendWithRetries sends an update to random endpoints until it is acknowledged, or until it has had
// maxLoadAttempts attempts. It stores the combined outcome in u.op.
func (w *worker) sendWithRetries(ctx context.Context, u update) {
	op, mayBeApplied := u.op, false
	for op.Outcome != outcomeOK && op.Attempts < maxLoadAttempts && (op.Attempts == 0 || ctx.Err() == nil) {
		w.run.sendUpdate(ctx, u, op, w.run.pickEndpoint(w.rng), op.Attempts == 0)
		op.Attempts++
		mayBeApplied = mayBeApplied || op.Outcome == outcomeUnknown
	}
	switch {
	case op.Outcome == outcomeFail && mayBeApplied:
		op.Outcome = outcomeUnknown
	case op.Outcome == outcomeOK && w.rng.IntN(repeatOneIn) == 0:
		// The update stays acknowledged, whatever the outcome of this attempt is.
		w.run.sendUpdate(ctx, u, new(Op), w.run.pickEndpoint(w.rng), false)
		op.Attempts++
	}
}

// sendUpdate sends one attempt of u to e, and stores the outcome of that attempt in result.
func (r *Run) sendUpdate(ctx context.Context, u update, result *Op, e *endpoint, first bool) {
	ctx, cancel := context.WithTimeout(ctx, r.cfg.Timeout+responseGrace)
	defer cancel()
	var operation client.Operation
	switch {
	case u.load.kind == kindTypedCounter:
		operation = client.CounterOp(1)
	case u.op.Remove != "":
		operation = client.SetOp{Remove: []string{u.op.Remove}}
	default:
		operation = client.SetOp{Add: []string{u.op.ID}}
	}
	v, err := e.typed.Apply(ctx, u.load.bucket.Key(u.op.Key), operation, client.ApplyOptions{
		Quorum: writeQuorum(u.op.Level, r.cfg.Timeout), Context: u.context, RequestID: u.op.RequestID, FirstAttempt: first,
	})
	r.finishAttempt(result, e, err)
	if err == nil {
		result.Status, result.Receipt = http.StatusNoContent, v.Receipt.String()
	}
}

// sendTypedGet is like sendGet for a counter or a set. A missing counter has the value 0.
func (r *Run) sendTypedGet(ctx context.Context, l *loadState, op *Op, e *endpoint) *readResult {
	v, err := e.typed.GetTyped(ctx, l.bucket.Key(op.Key), client.TypedGetOptions{Quorum: readQuorum(op.Level, r.cfg.Timeout)})
	switch {
	case err != nil:
	case l.kind == kindTypedCounter:
		op.Value, err = v.Counter()
	default:
		op.Elements, err = v.Set()
	}
	r.finishAttempt(op, e, err)
	if missing, ok := errors.AsType[*client.NotFoundError](err); ok {
		op.Outcome, op.Error, op.Receipt = outcomeOK, "", missing.Receipt.String()
		return &readResult{key: op.Key, readID: op.id()}
	}
	if err != nil {
		return nil
	}
	op.Status, op.Receipt = http.StatusOK, v.Receipt.String()
	return &readResult{key: op.Key, readID: op.id(), context: v.Context, elements: op.Elements}
}

// retryUnknownUpdates retries each update whose outcome is still unknown, until the update is
// acknowledged or the deadline has passed. It records one line for each update.
func (r *Run) retryUnknownUpdates(ctx context.Context, deadline time.Time) {
	_ = concurrent.Each(ctx, len(r.unknown), finalReadConcurrency, func(ctx context.Context, i int) error {
		r.history.add(r.retryUpdate(ctx, i, deadline))
		return nil
	}) // The final reads report a cancellation.
}

// retryUpdate sends r.unknown[i] to one endpoint after the other, and returns the line for the
// history.
func (r *Run) retryUpdate(ctx context.Context, i int, deadline time.Time) *Op {
	u := r.unknown[i]
	retry := &Op{
		Type: typeRetry, Workload: u.op.Workload, Client: retryClient, Seq: i + 1, Key: u.op.Key, Level: u.op.Level, ID: u.op.ID,
		Start: r.elapsedMicros(), Outcome: outcomeUnknown,
	}
	for retry.End = retry.Start; time.Now().Before(deadline); {
		r.sendUpdate(ctx, u, retry, r.endpoints[(i+retry.Attempts)%len(r.endpoints)], false)
		if retry.Attempts++; retry.Outcome == outcomeOK || timeutil.Sleep(ctx, pollInterval) != nil {
			break
		}
	}
	return retry
}
