package objects

import (
	"context"
	"fmt"
	"net/http"
	"runtime/debug"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/ring"
)

// do carries out one line and puts its answer into reply. A
// panic is a bug and ends no more than the line, as in exchange.finish.
func (b *batch) do(ctx context.Context, l *batchLine, reply *batchReply) {
	start := time.Now()
	as, act := web.OpGet, b.doGet
	switch l.op {
	case batchPut:
		as, act = web.OpPut, b.doPut
	case batchDelete:
		as, act = web.OpDelete, b.doDelete
	}
	status := http.StatusInternalServerError
	defer func() {
		if v := recover(); v != nil {
			b.group.cfg.Logger.Error("panic", "method", l.op, "key", l.key, "err", fmt.Sprint(v), "stack", string(debug.Stack()))
			broken := refused(l.key, &web.Error{Status: status, Text: "Error:\ninternal error\n"})
			reply.text = broken.encode()
		}
		b.group.router.Metrics.Count(as, status, time.Since(start))
	}()
	o := b.object
	o.key = b.key(l)
	o.bind.to = ring.Hash(b.cluster, o.key.Name())
	result := act(ctx, &o, l)
	reply.held, status = result.held, result.Status
	if result.values != nil {
		reply.large = &result
	} else {
		reply.text = result.encode()
	}
}

// options are those of a line that begins now: the batch has one timeout for all.
func (b *batch) options(of quorum.Options) quorum.Options {
	of.Timeout = time.Until(b.deadline)
	return of
}

func (b *batch) doGet(ctx context.Context, o *object, _ *batchLine) Result {
	options := b.options(b.put)
	got, err := b.group.cfg.Coordinator.Get(ctx, quorum.GetRequest{Key: o.key, Room: &b.group.router.ResponseBudget, Options: options})
	if err != nil {
		return b.failed(o, web.OpGet, err, got.Receipt, false)
	}
	v := newView(o.key, got.Object, options.Lossy, o.bind, got.Receipt)
	if v.exists() {
		b.group.siblings.Observe(float64(len(v.shown)))
	}
	return b.show(o, &v)
}

// show is the answer to a get, or to a put that returns its body. A large one holds its memory.
func (b *batch) show(o *object, v *view) Result {
	notes, held := b.notes+v.expiredNote()+v.resolve(o.how), v.bytes()
	if held <= web.UncountedBytes {
		held = 0
	} else if !b.group.router.ResponseBudget.Take(held) {
		return b.refuse(o.key.Key, web.OutOfMemory())
	}
	answer := shownValue(v, notes)
	answer.held = held
	return answer
}

func (b *batch) doPut(ctx context.Context, o *object, l *batchLine) Result {
	put := quorum.PutRequest{Key: o.key, Attempt: b.attempt, ContentType: l.contentType, Value: l.value,
		ReturnBody: o.params.returnBody, Options: b.options(b.put)}
	if e := b.group.readHeader(&put, l.header, o); e != nil {
		return b.refuse(o.key.Key, e)
	}
	if o.name != "" {
		put.RequestID = namedRequest(namesPut, o.key, o.name)
	}
	n := need{named: o.name != "", context: !b.blind && len(put.Context) == 0}
	found, refusal, got := b.precheck(ctx, o, web.OpPut, intent{n, put.RequestID, &put.Options})
	switch found {
	case answered:
		return refusal
	case overtaken:
		if e := anotherWrite(got.Object, &put); e != nil {
			return b.refuse(o.key.Key, e)
		}
		done, err := b.group.doneBefore(ctx, &put, got.Receipt)
		if err != nil {
			return b.failed(o, web.OpPut, err, done.Receipt, false)
		}
		return b.stored(o, &put, done)
	}
	if n := keptBytes(got.Object); n > 0 {
		if !b.group.router.BodyBudget.Take(n) {
			return b.refuse(o.key.Key, web.OutOfMemory())
		}
		defer b.group.router.BodyBudget.Give(n)
	}
	done, err := b.group.cfg.Coordinator.Put(ctx, put)
	if err != nil {
		return b.failed(o, web.OpPut, b.group.withWriteHint(err, web.OpPut, o, put.Options), done.Receipt, put.Timeout > 0)
	}
	answer := b.stored(o, &put, done)
	answer.Receipt += expiresNote(&put, got.Object, done.Object)
	return answer
}

// readHeader reads what the header of a line says of a put.
func (g *Group) readHeader(put *quorum.PutRequest, h http.Header, o *object) (e *web.Error) {
	if put.Meta, e = metadata(h, g.cfg.MaxMetadataBytes); e != nil {
		return e
	}
	if put.RequestID, e = requestID(h); e != nil {
		return e
	}
	if put.Expiry, e = expiry(h, o.ttl); e != nil {
		return e
	}
	put.Context, _, e = causalContext(h, o.bind)
	return e
}

// precheck is API.precheck for a line. If the write must not be done, refusal is the answer to the line.
func (b *batch) precheck(ctx context.Context, o *object, as *web.Op, w intent) (found standing, refusal Result, got quorum.GetResult) {
	if w.need == (need{}) {
		return unhindered, refusal, got
	}
	found, got, err := b.group.readFirst(ctx, o, w)
	if err != nil {
		return found, b.failed(o, as, err, got.Receipt, false), got
	}
	if found != unhindered {
		return found, refusal, got
	}
	v := newView(o.key, got.Object, w.options.Lossy, o.bind, got.Receipt)
	switch w.against(&v) {
	case http.StatusNotFound:
		return answered, b.show(o, &v), got
	case http.StatusPreconditionRequired:
		refusal = b.refuse(o.key.Key, refuseBlind())
		refusal.attest(got.Receipt, b.notes)
		return answered, refusal, got
	}
	return unhindered, refusal, got
}

// stored is the answer to a put that was acknowledged.
func (b *batch) stored(o *object, put *quorum.PutRequest, done quorum.PutResult) Result {
	if put.ReturnBody {
		v := newView(o.key, done.Object, put.Lossy, o.bind, done.Receipt)
		if v.exists() { // else a concurrent delete won in a bucket that shows one value; stored it is all the same
			answer := b.show(o, &v)
			if answer.Status == http.StatusServiceUnavailable {
				answer.Error += "\n" + isStored
			}
			return answer
		}
	}
	answer := Result{Key: o.key.Key, Status: http.StatusNoContent, Context: contextAfter(done.Object, put.RequestID, o.bind)}
	answer.attest(done.Receipt, b.notes)
	return answer
}

func (b *batch) doDelete(ctx context.Context, o *object, l *batchLine) Result {
	del, n, e := b.group.deletion(o, l.header, b.options(b.delete))
	if e != nil {
		return b.refuse(o.key.Key, e)
	}
	del.Attempt = b.attempt
	answer := Result{Key: o.key.Key, Status: http.StatusNoContent}
	found, refusal, got := b.precheck(ctx, o, web.OpDelete, intent{n, del.RequestID, &del.Options})
	switch found {
	case answered:
		return refusal
	case overtaken:
		answer.attest(got.Receipt, b.notes)
		return answer
	case unhindered:
		del.Context = writeContext(http.MethodDelete, l.header, del.Context, got.Object.Context())
	}
	del.HasContext = del.HasContext || n.target
	done, err := b.group.cfg.Coordinator.Delete(ctx, del)
	if err != nil {
		return b.failed(o, web.OpDelete, b.group.withWriteHint(err, web.OpDelete, o, del.Options), done.Receipt, del.Timeout > 0)
	}
	if v, ok := foundNothing(o, del.Lossy, n.target && found == unhindered, got, done); ok {
		return b.show(o, &v)
	}
	answer.attest(done.Receipt, b.notes)
	return answer
}

// refuse is the answer to a line that was not begun.
func (b *batch) refuse(key string, e *web.Error) Result {
	b.group.router.CountRejection(e)
	return refused(key, e)
}

// failed is the answer to a line that the coordinator did not fulfill.
func (b *batch) failed(o *object, as *web.Op, err error, receipt quorum.Receipt, written bool) Result {
	e, receipt := b.group.router.CoordinatorError(as, err, receipt, written)
	answer := b.refuse(o.key.Key, e)
	answer.attest(receipt, b.notes)
	return answer
}
