package objects

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// need says why the object must be read before a write.
type need struct {
	conditions bool // the write has conditional headers
	context    bool // the write has no context, and the bucket requires one
	named      bool // the write has an Idempotency-Key, and may have been done before
	target     bool // the write deletes the values that the read finds
}

// intent is a write that is about to be done, as far as the read before it must know the write.
type intent struct {
	need
	id      vclock.RequestID
	options *quorum.Options // the read takes its time off their timeout
}

// needs returns what a write needs. blind means that it comes without a context.
func (g *Group) needs(r *http.Request, o *object, blind bool) need {
	n := need{named: o.name != ""}
	if o.chosen { // only this request can have written to the key
		return n
	}
	n.conditions = conditional(r.Method, r.Header)
	n.context = blind && g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket).RequireContext
	return n
}

// standing says how a write stands to the object that was read before it.
type standing uint8

const (
	unhindered standing = iota // the write may be done
	repeated                   // the write was done before, and its value is still there
	overtaken                  // the write was done before, and its value was replaced since
	answered                   // the write must not be done, and the request has its answer
)

// retryCheckTime bounds a read that only asks whether a write was done before. Without an answer the write goes on to an
// owner: a store that knows the write does not do it twice.
const retryCheckTime = time.Second

// readFirst reads the object that a write is for, and finds out whether the write was done before. It is a check and no
// lock: two writers may both pass. The write gets only the time that the read has left. An error is returned only if the
// write depends on the read.
//
// A repeated write passes whatever its conditions are: they speak of the object as it was before the first try. The write
// should be sent on all the same. The store that has it mints nothing, and sends the object to replicas that the first try
// may have missed.
func (g *Group) readFirst(ctx context.Context, o *object, w intent) (standing, quorum.GetResult, error) {
	q := quorum.GetRequest{Key: o.key, RequestID: w.id, Room: &g.router.BodyBudget, Options: precheckOptions(*w.options, w.need)}
	start := time.Now()
	got, err := g.cfg.Coordinator.Get(ctx, q)
	w.options.Timeout -= time.Since(start)
	if short, ok := errors.AsType[*quorum.UnsatisfiedError](err); ok && w.named {
		short.R1Suffices = false // precheckOptions would raise r=1 to a majority again.
	}
	switch {
	case err != nil && w.need == need{named: true}:
		// Owners know which writes they have stored, and fallbacks do not. With a PW no fallback mints.
		w.options.PW = cmp.Or(w.options.PW, 1)
		return unhindered, got, nil
	case err != nil:
		return answered, got, err
	case got.Object.HasRequest(w.id):
		return repeated, got, nil
	case got.Did, o.chosen && !got.Object.Missing():
		return overtaken, got, nil
	}
	return unhindered, got, nil
}

// precheck reads the object if the write depends on it, and judges the write by what it has read. If the write must not be
// done, precheck answers the request, or returns the failure.
func (g *Group) precheck(c *web.Context, r *http.Request, o *object, w intent) (standing, quorum.GetResult, *web.Error) {
	if w.need == (need{}) {
		return unhindered, quorum.GetResult{}, nil
	}
	found, got, err := g.readFirst(r.Context(), o, w)
	if err != nil {
		return answered, got, c.CoordinatorError(err, got.Receipt, false)
	}
	if found != unhindered {
		return found, got, nil
	}
	v := newView(o.key, got.Object, w.options.Lossy, o.bind, got.Receipt)
	if w.conditions {
		switch status := writeStatus(r, v.validators()); status {
		case 0:
		case http.StatusNotFound:
			notFound(c, &v)
			return answered, got, nil
		default:
			plain(c, &v, status, conditionFailed)
			return answered, got, nil
		}
	}
	switch w.against(&v) {
	case http.StatusNotFound:
		notFound(c, &v)
		return answered, got, nil
	case http.StatusPreconditionRequired:
		c.SetReceipt(v.receipt)
		return answered, got, refuseBlind()
	}
	return unhindered, got, nil
}

// against returns the status that refuses a write to the object in v, or 0 if the write may be done. It does not judge
// conditional headers: lines of batches have none.
func (n need) against(v *view) int {
	switch {
	case n.target && !n.named && !v.exists(): // a named delete is written all the same: see foundNothing
		return http.StatusNotFound
	case n.context && v.exists():
		return http.StatusPreconditionRequired
	}
	return 0
}

// precheckOptions returns the options of the read before a write with options o. To find an earlier try, the read asks at
// least a majority. It also brings the stores that it asks up to date, as one of them will most likely mint the write.
func precheckOptions(o quorum.Options, n need) quorum.Options {
	if !n.named {
		return o
	}
	if o.R != quorum.LevelAll && int(o.R) <= o.N/2 {
		o.R = quorum.LevelQuorum
	}
	o.RepairBefore = true
	if n == (need{named: true}) {
		o.Timeout = min(o.Timeout/2, retryCheckTime)
	}
	return o
}

// contextMissing is the answer to a blind write where a context is required.
const contextMissing = "the key already has a value, and this bucket requires a context to overwrite it (require_context); " +
	"read the key, and send its X-Riak-Vclock with the write\n"

func refuseBlind() *web.Error {
	return web.NewError(http.StatusPreconditionRequired, web.ContextRequired, contextMissing)
}
