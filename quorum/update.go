package quorum

import (
	"context"
	"errors"
	"slices"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/vclock"
)

// An update is a put that carries an operation on a data type instead of a value. It differs from
// other puts in two ways:
//
//   - The first owner that is healthy and not slow coordinates it, even if the receiving node is an owner
//     too. A healthy cluster then keeps one sibling and one actor for the key, and a retry meets its
//     first attempt. Correctness does not depend on this.
//   - In some cases the coordinator first reads the key, and its store merges the result before it
//     applies the operation. The store asks for that read by refusing the update with ReadFirst.

// runUpdate is like runPut for a put with an Update. It repeats the put once if the local store
// asks for a read.
func (c *Coordinator) runUpdate(ctx context.Context, r PutRequest, mayForward, asFallback bool) (PutResult, error) {
	// The hold spans the read and the write. Otherwise a value that was read could be deleted and
	// reaped before it is merged.
	defer c.cfg.Grace.Hold().Release()
	if r.RequestID == (vclock.RequestID{}) {
		// The update may be sent to several nodes, which must recognize it as one operation.
		r.RequestID, r.Attempt = vclock.NewRequestID(), 1
	}
	deadline := c.peers.now() + r.Timeout
	result, err := c.runPut(ctx, &putOp{request: r, mayForward: mayForward, asFallback: asFallback})
	if !hasReason(err, ReadFirst) {
		return result, err
	}
	// The error is an UnsatisfiedError if another node may have applied the update in the meantime.
	unknown, mayBeWritten := errors.AsType[*UnsatisfiedError](err)
	if r.Timeout = deadline - c.peers.now(); mayBeWritten {
		r.Attempt = max(r.Attempt, 2)
	}
	result, err = c.runPut(ctx, &putOp{request: r, mayForward: mayForward, asFallback: asFallback, mustRead: true})
	if err != nil && mayBeWritten {
		failure := afterUnknownOutcome(unknown, err)
		return PutResult{Receipt: failure.Receipt}, failure
	}
	return result, err
}

// afterUnknownOutcome returns the error of an update whose second pass has failed with err. The first
// pass has failed with first, and may have applied the update, so the outcome is unknown in any case.
func afterUnknownOutcome(first *UnsatisfiedError, err error) *UnsatisfiedError {
	if second, ok := errors.AsType[*UnsatisfiedError](err); ok {
		failure := *second
		failure.Written = true
		return &failure
	}
	// err takes the place of the ReadFirst refusal, which means nothing to a client.
	failure := *first
	failure.Causes = append(slices.Clone(first.Causes[:len(first.Causes)-1]), err)
	return &failure
}

// hasReason reports whether err is a refusal with the given reason, or has such a refusal as its
// last cause.
func hasReason(err error, reason Reason) bool {
	if e, ok := err.(*UnsatisfiedError); ok && len(e.Causes) > 0 {
		err = e.Causes[len(e.Causes)-1]
	}
	e, ok := err.(*RefusedError)
	return ok && e.Reason == reason
}

// needsBase reports whether the coordinator should read the key before it submits the update p to
// its store. A possible retry is read first too, because another replica may have its first attempt.
func (p *putOp) needsBase() bool {
	r := &p.request
	if r.Update == nil || p.mustRead {
		return p.mustRead
	}
	return (r.Update.RequiresRead() || r.Attempt > 1 || r.RequestID.IsLasting()) && p.chooseLocalSlot() >= 0 && !p.passOn
}

// readBase reads the key at R into p.base, and deducts the time from the put's timeout. If the read
// fails, only an update that requires it fails too. Any other update goes on with an empty base.
func (p *putOp) readBase(ctx context.Context) error {
	r, required := GetRequest{Key: p.request.Key, Options: p.request.Options}, p.request.Update.RequiresRead()
	if r.RepairBefore = false; !required {
		r.Timeout = min(r.Timeout/2, maxPrecheckTime)
	} else {
		r.Session = p.request.Update.Context
	}
	startedAt := p.c.peers.now()
	got, err := p.c.runSessionGet(ctx, &r)
	if errors.Is(err, ErrSessionUnsatisfied) {
		// After a refusal, a node that has forwarded the update tries the next owner.
		err = &RefusedError{Reason: Failed, Text: "the owner that coordinates the update cannot reach the writes that this session has seen"}
	}
	p.request.Timeout -= p.c.peers.now() - startedAt
	if err != nil && (required || ctx.Err() != nil) {
		return err
	}
	if p.base != nil { // Keep what catchUp has found.
		got.Object, _ = vclock.Merge(*p.base, got.Object)
	}
	p.base = &got.Object
	return nil
}

// toUpdate returns the update for the local replica, or nil if the request is a plain put.
func (r *PutRequest) toUpdate() *crdt.Update {
	if r.Update == nil {
		return nil
	}
	u := *r.Update
	u.RequestID, u.Retry, u.Expiry = r.RequestID, r.Attempt > 1, r.Expiry
	return &u
}

// errPlainWrite rejects a plain value in a bucket with a data type.
func errPlainWrite(t crdt.Type) error {
	return &RefusedError{Reason: WrongType, Text: "this bucket has the data type " + t.String() +
		", so it does not accept plain values; POST an operation to .../datatypes/KEY instead"}
}

// deleteTyped is Delete for a bucket with a data type, where a delete is an update that removes the
// whole value. Of a concurrent update, only that update survives.
func (c *Coordinator) deleteTyped(ctx context.Context, r DeleteRequest) (DeleteResult, error) {
	w := PutRequest{
		Key: r.Key, RequestID: r.RequestID, Attempt: r.Attempt, ReturnBody: r.ReturnBody, Options: r.Options,
		Update: &crdt.Update{Operation: crdt.Delete(r.DataType), Context: r.Context.Unmarked(), HasContext: r.HasContext},
	}
	var result DeleteResult
	if !r.HasContext {
		deadline := time.Now().Add(r.Timeout)
		read, err := c.readBeforeDelete(ctx, &r, w)
		if err != nil {
			return DeleteResult{Receipt: read.Receipt}, err
		}
		now := time.Now()
		if result.Session = read.Session; read.Session != SessionLapsed {
			w.Update.Context = r.Session
		}
		value, err := crdt.Read(r.DataType, read.Object, now)
		if err == nil && !value.Exists() && !crdt.HasRequest(read.Object, r.RequestID) {
			result = DeleteResult{NotFound: true, Session: read.Session, Object: read.Object, Receipt: read.Receipt}
			// A sibling can be live although the join is empty, and keeps the key in lists. A delete with
			// a request id is written in any case, so that its retry cannot remove a newer value.
			if !read.Object.Lives(now, false) && r.RequestID == (vclock.RequestID{}) {
				return result, nil
			}
		}
		w.Timeout = time.Until(deadline)
	}
	written, err := c.runUpdate(ctx, w, true, false)
	if err != nil {
		return DeleteResult{Receipt: written.Receipt}, err
	}
	result.Written, result.Receipt = written.Object, written.Receipt
	return result, nil
}
