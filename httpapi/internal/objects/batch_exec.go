package objects

import (
	"context"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// executeLine runs one line, and stores its result in reply.
func (b *batch) executeLine(ctx context.Context, l *batchLine, reply *batchReply) {
	result := b.runLine(ctx, l)
	if reply.reserved = result.reserved; result.streamed != nil {
		reply.large = &result
	} else {
		reply.text = result.encode()
	}
}

// runLine runs one line, and records it in the metrics. A panic is logged and fails only this line.
func (b *batch) runLine(ctx context.Context, l *batchLine) (result Result) {
	start := time.Now()
	op, act := web.OpGet, b.doGet
	switch l.op {
	case batchPut:
		op, act = web.OpPut, b.doPut
	case batchDelete:
		op, act = web.OpDelete, b.doDelete
	case batchUpdate:
		op, act = web.OpUpdate, b.doUpdate
	}
	if b.template.kind != ordinaryType {
		act = b.doConsistent
	}
	defer func() {
		if v := recover(); v != nil {
			b.group.cfg.Logger.Error("panic", "method", l.op, "key", l.key, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			result = errorResult(l.key, &web.Error{Status: http.StatusInternalServerError, Text: "Error:\ninternal error\n"})
		}
		b.group.router.Metrics.Count(op, result.Status, time.Since(start))
	}()
	o := b.requestOf(l)
	if e := b.openSession(&o, l); e != nil {
		result = b.rejectLine(l.key, e)
	} else {
		result = act(ctx, &o, l)
		b.closeSession(o.session, &result)
	}
	return result
}

// requestOf returns the batch's request with the key of a line.
func (b *batch) requestOf(l *batchLine) objectRequest {
	o := b.template
	o.key = b.keyOf(l)
	o.bind.keyHash = ring.Hash(b.realm, o.key.Name())
	return o
}

// withRemainingTimeout returns the options with the time that is left until the batch's deadline.
func (b *batch) withRemainingTimeout(options quorum.Options) quorum.Options {
	options.Timeout = time.Until(b.deadline)
	return options
}

// doGet runs a get line as a quorum read, and records the number of siblings in the metrics. The
// result has the value or the siblings, a 404, or an error.
func (b *batch) doGet(ctx context.Context, o *objectRequest, _ *batchLine) Result {
	options := b.withRemainingTimeout(b.putOptions)
	got, err := b.group.coordinatorFor(o).Get(ctx, quorum.GetRequest{Key: o.key, Room: &b.group.router.ResponseBudget, Options: options})
	if err != nil {
		return b.coordinatorErrorResult(o, web.OpGet, err, got.Receipt, false)
	}
	v := o.view(got.Object, options.Lossy, got.Receipt)
	if v.exists() {
		b.group.siblings.Observe(float64(len(v.visible)))
	}
	return b.valueResult(o, &v)
}

// valueResult returns the result of a get, or of a put with returnbody, after merging the siblings
// of v as o.resolve specifies. For a large object it reserves memory from the response budget,
// which the caller must release (see Result.reserved). It returns a 503 result if the budget is
// exhausted.
func (b *batch) valueResult(o *objectRequest, v *view) Result {
	v.encodeTyped(true, o.params.includeSketch)
	notes, reserved := b.notes+v.expiredNote()+v.mergeSiblings(o.resolve), v.valueBytes()
	if reserved <= web.UncountedBytes {
		reserved = 0
	} else if !b.group.router.ResponseBudget.Take(reserved) {
		return b.rejectLine(o.key.Key, web.OutOfMemory())
	}
	result := resultFromView(v, notes)
	result.reserved = reserved
	return result
}

// doPut runs a put line, with the same checks for retries and require_context as a single put. Any
// failure is reported in the result.
func (b *batch) doPut(ctx context.Context, o *objectRequest, l *batchLine) Result {
	if o.dataType != crdt.None {
		return b.rejectLine(o.key.Key, plainWriteError(o.dataType))
	}
	put := quorum.PutRequest{Key: o.key, Attempt: b.attempt, ContentType: l.contentType, Value: l.value,
		ReturnBody: o.params.returnBody, Options: b.withRemainingTimeout(b.putOptions)}
	if e := b.group.applyLineHeaders(&put, l.header, o); e != nil {
		return b.rejectLine(o.key.Key, e)
	}
	if e := b.group.checkDeclaredTerms(o.key, put.Value); e != nil {
		return b.rejectLine(o.key.Key, e)
	}
	if o.idempotencyKey != "" {
		put.RequestID = deriveRequestID(purposePut, o.key, o.idempotencyKey)
	}
	n := precheckReasons{idempotent: o.idempotencyKey != "", contextMissing: !b.allowBlind && len(put.Context) == 0}
	outcome, rejection, got := b.precheckLine(ctx, o, web.OpPut, pendingWrite{n, put.RequestID, &put.Options})
	switch outcome {
	case writeRejected:
		return rejection
	case writeSuperseded:
		if e := checkRequestIDReuse(got.Object, &put); e != nil {
			return b.rejectLine(o.key.Key, e)
		}
		done, err := b.group.supersededPutResult(ctx, o, &put, got.Receipt)
		if err != nil {
			return b.coordinatorErrorResult(o, web.OpPut, err, done.Receipt, false)
		}
		return b.putResult(o, &put, done)
	}
	if n := precheckReservation(got.Object); n > 0 {
		if !b.group.router.BodyBudget.Take(n) {
			return b.rejectLine(o.key.Key, web.OutOfMemory())
		}
		defer b.group.router.BodyBudget.Give(n)
	}
	done, err := b.group.write(ctx, o, put)
	if err != nil {
		return b.coordinatorErrorResult(o, web.OpPut, b.group.withWriteHint(err, web.OpPut, o, put.Options), done.Receipt, put.Timeout > 0)
	}
	result := b.putResult(o, &put, done)
	result.Receipt += expiresNote(&put, got.Object, done.Object)
	return result
}

// applyLineHeaders sets the metadata, request id, expiry and context of a put from the headers of a
// batch line.
func (g *Group) applyLineHeaders(put *quorum.PutRequest, h http.Header, o *objectRequest) (e *web.Error) {
	if put.Meta, e = parseMetadata(h, g.cfg.MaxMetadataBytes); e != nil {
		return e
	}
	if put.RequestID, e = parseRequestID(h); e != nil {
		return e
	}
	if put.Expiry, e = computeExpiry(h, o.ttl); e != nil {
		return e
	}
	put.Context, _, e = parseContext(h, o.bind)
	return e
}

// precheckLine is the equivalent of precheckWrite for a batch line. If the outcome is
// writeRejected, rejection is the result of the line.
func (b *batch) precheckLine(ctx context.Context, o *objectRequest, op *web.Op, w pendingWrite) (outcome precheckResult, rejection Result, got quorum.GetResult) {
	if w.precheckReasons == (precheckReasons{}) {
		return writeAllowed, rejection, got
	}
	outcome, got, err := b.group.readBeforeWrite(ctx, o, w)
	if err != nil {
		return outcome, b.coordinatorErrorResult(o, op, err, got.Receipt, false), got
	}
	if outcome != writeAllowed {
		return outcome, rejection, got
	}
	v := o.view(got.Object, w.options.Lossy, got.Receipt)
	switch w.rejectionStatus(&v) {
	case http.StatusNotFound:
		return writeRejected, b.valueResult(o, &v), got
	case http.StatusPreconditionRequired:
		rejection = b.rejectLine(o.key.Key, contextRequiredError())
		rejection.setReceipt(got.Receipt, b.notes)
		return writeRejected, rejection, got
	}
	return writeAllowed, rejection, got
}

// putResult returns the result of an acknowledged put: the resulting object if returnbody is set
// and a live value remains, and otherwise 204.
func (b *batch) putResult(o *objectRequest, put *quorum.PutRequest, done writeResult) Result {
	if done.outdated != nil {
		result := b.rejectLine(o.key.Key, done.outdatedError())
		result.setReceipt(done.Receipt, b.notes)
		return result
	}
	if put.ReturnBody {
		v := o.view(done.Object, put.Lossy, done.Receipt)
		// Without a live value the put has still succeeded, although the value has expired or lost
		// against a concurrent delete.
		if v.exists() {
			result := b.valueResult(o, &v)
			if result.Status == http.StatusServiceUnavailable {
				result.Error += "\n" + writeWasStored
			}
			result.Warning = done.warningText()
			return result
		}
	}
	answer := Result{Key: o.key.Key, Status: http.StatusNoContent, Context: contextAfterPut(done.Object, put.RequestID, o.bind)}
	answer.setReceipt(done.Receipt, b.notes)
	answer.Warning = done.warningText()
	return answer
}

// doDelete runs a delete line, with the same check for retries as a single delete. The result is
// 204, an error, or 404 if the delete has found no live value.
func (b *batch) doDelete(ctx context.Context, o *objectRequest, l *batchLine) Result {
	del, n, e := b.group.parseDelete(o, l.header, b.withRemainingTimeout(b.deleteOptions))
	if e != nil {
		return b.rejectLine(o.key.Key, e)
	}
	del.Attempt = b.attempt
	result := Result{Key: o.key.Key, Status: http.StatusNoContent}
	outcome, rejection, got := b.precheckLine(ctx, o, web.OpDelete, pendingWrite{n, del.RequestID, &del.Options})
	switch outcome {
	case writeRejected:
		return rejection
	case writeSuperseded:
		result.setReceipt(got.Receipt, b.notes)
		result.Warning = replayWarning
		return result
	case writeAllowed:
		del.Context = effectiveContext(http.MethodDelete, l.header, del.Context, got.Object.Context())
	}
	del.HasContext = del.HasContext || n.deletesCurrent
	done, err := b.group.coordinatorFor(o).Delete(ctx, del)
	if err != nil {
		return b.coordinatorErrorResult(o, web.OpDelete, b.group.withWriteHint(err, web.OpDelete, o, del.Options), done.Receipt, del.Timeout > 0)
	}
	if v, ok := viewIfNothingDeleted(o, del.Lossy, n.deletesCurrent && outcome == writeAllowed, got, done); ok {
		return b.valueResult(o, &v)
	}
	if isOutdatedDelete(&del, outcome, done.Written, time.Now()) {
		result.Warning = replayWarning
	}
	result.setReceipt(done.Receipt, b.notes)
	return result
}

// rejectLine counts e as a rejection and returns it as the result of a line.
func (b *batch) rejectLine(key string, e *web.Error) Result {
	b.group.router.CountRejection(e)
	return errorResult(key, e)
}

// coordinatorErrorResult returns the result of a line for which the coordinator returned err.
// written must be true if the write may have been sent to replicas.
func (b *batch) coordinatorErrorResult(o *objectRequest, op *web.Op, err error, receipt quorum.Receipt, written bool) Result {
	e, receipt := b.group.router.CoordinatorError(op, err, receipt, written)
	result := b.rejectLine(o.key.Key, e)
	result.setReceipt(receipt, b.notes)
	return result
}
