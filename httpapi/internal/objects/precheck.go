package objects

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// precheckReasons says why the object must be read before a write. The zero value means that no
// read is needed.
type precheckReasons struct {
	conditional    bool // the write has conditional headers
	contextMissing bool // the write has no context, and the bucket requires one
	idempotent     bool // the write has an idempotency key, and may be a retry
	deletesCurrent bool // the write deletes the values that the read finds
}

// pendingWrite describes a write for its precheck.
type pendingWrite struct {
	precheckReasons
	id      vclock.RequestID
	options *quorum.Options // the precheck subtracts its duration from the timeout
}

// precheckReasonsForPut returns why a put must read the object first. blind means that the put has
// no context.
func (g *Group) precheckReasonsForPut(r *http.Request, o *objectRequest, blind bool) precheckReasons {
	n := precheckReasons{idempotent: o.idempotencyKey != ""}
	if o.keyGenerated { // Only this request and its retries can have written to a generated key.
		return n
	}
	n.conditional = isConditional(r.Method, r.Header)
	n.contextMissing = blind && g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket).RequireContext
	return n
}

// precheckResult is the outcome of the read before a write.
type precheckResult uint8

const (
	writeAllowed    precheckResult = iota // the write should proceed
	writeRepeated                         // the write is a retry, and its value is still stored
	writeSuperseded                       // the write is a retry, and its value has been replaced
	writeRejected                         // the write must not proceed
)

// retryCheckTime limits a precheck whose only purpose is to detect a retry. If that read fails, the
// write still goes to an owner, and an owner that has the write does not apply it twice.
const retryCheckTime = time.Second

// readBeforeWrite reads the object and determines whether the write is a retry. It takes no lock,
// so two concurrent writers can both pass. It subtracts its duration from the write's timeout, and
// returns an error only if the write cannot proceed without the read. If a failed read served only
// to detect a retry, it instead raises the write's PW to at least 1 and allows the write.
//
// The conditions of a repeated write must be skipped, because they referred to the object before
// the first attempt. The write should still be sent. The replica that has it assigns no new dot,
// and forwards the object to any replicas that the first attempt missed.
func (g *Group) readBeforeWrite(ctx context.Context, o *objectRequest, w pendingWrite) (precheckResult, quorum.GetResult, error) {
	q := quorum.GetRequest{Key: o.key, RequestID: w.id, Room: &g.router.BodyBudget, Options: precheckOptions(*w.options, w.precheckReasons)}
	start := time.Now()
	got, err := g.precheckGet(ctx, o, w.precheckReasons, q)
	w.options.Timeout -= time.Since(start)
	if missed, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok && w.idempotent {
		missed.R1Suffices = false // precheckOptions would raise r=1 to a majority again.
	}
	switch {
	case err != nil && w.precheckReasons == precheckReasons{idempotent: true}:
		// Only owners remember request ids. With PW >= 1, an owner assigns the dot, so a retry is
		// still detected.
		w.options.PW = cmp.Or(w.options.PW, 1)
		return writeAllowed, got, nil
	case err != nil:
		return writeRejected, got, err
	case got.Object.HasRequest(w.id), o.dataType != crdt.None && crdt.HasRequest(got.Object, w.id):
		return writeRepeated, got, nil
	case got.Did, o.keyGenerated && !got.Object.Missing():
		return writeSuperseded, got, nil
	}
	return writeAllowed, got, nil
}

// precheckWrite reads the object if the write requires it, and evaluates conditional headers,
// require_context and retries. If the result is writeRejected, it has either sent the response or
// returns the error to send.
func (g *Group) precheckWrite(c *web.Context, r *http.Request, o *objectRequest, w pendingWrite) (precheckResult, quorum.GetResult, *web.Error) {
	if w.precheckReasons == (precheckReasons{}) {
		return writeAllowed, quorum.GetResult{}, nil
	}
	if w.conditional {
		c.Warn(nonAtomicWarning)
	}
	outcome, got, err := g.readBeforeWrite(r.Context(), o, w)
	if err != nil {
		return writeRejected, got, c.CoordinatorError(err, got.Receipt, false)
	}
	if outcome != writeAllowed {
		return outcome, got, nil
	}
	v := o.view(got.Object, w.options.Lossy, got.Receipt)
	if w.conditional {
		switch status := checkWriteConditions(r, v.writeValidators()); status {
		case 0:
		case http.StatusNotFound:
			sendNotFound(c, &v)
			return writeRejected, got, nil
		default:
			sendTextWithReceipt(c, &v, status, conditionFailed)
			return writeRejected, got, nil
		}
	}
	switch w.rejectionStatus(&v) {
	case http.StatusNotFound:
		sendNotFound(c, &v)
		return writeRejected, got, nil
	case http.StatusPreconditionRequired:
		c.SetReceipt(v.receipt)
		return writeRejected, got, contextRequiredError()
	}
	return writeAllowed, got, nil
}

// rejectionStatus returns 404 for a delete of a missing object, 428 for a blind overwrite that the
// bucket forbids, or 0 if the write may proceed. It ignores conditional headers, because batch
// lines have none.
func (n precheckReasons) rejectionStatus(v *view) int {
	switch {
	case n.deletesCurrent && !n.idempotent && !v.exists(): // An idempotent delete writes its tombstone anyway; see viewIfNothingDeleted.
		return http.StatusNotFound
	case n.contextMissing && v.exists():
		return http.StatusPreconditionRequired
	}
	return 0
}

// precheckOptions returns the options of the read before a write that has the options o. To detect
// a retry, the read uses at least a majority. It also repairs the replicas before it returns,
// because one of them will probably assign the write's dot.
func precheckOptions(o quorum.Options, n precheckReasons) quorum.Options {
	if !n.idempotent {
		return o
	}
	if o.R != quorum.LevelAll && int(o.R) <= o.N/2 {
		o.R = quorum.LevelQuorum
	}
	o.RepairBefore = true
	if n == (precheckReasons{idempotent: true}) {
		o.Timeout = min(o.Timeout/2, retryCheckTime)
	}
	return o
}

// contextRequiredText is the error message for a blind overwrite in a bucket with require_context.
const contextRequiredText = "the key already has a value, and this bucket requires a context to overwrite it (require_context); " +
	"read the key, and send its X-Riak-Vclock with the write\n"

func contextRequiredError() *web.Error {
	return web.NewError(http.StatusPreconditionRequired, web.ContextRequired, contextRequiredText)
}
