package objects

import (
	"context"
	"errors"
	"net/http"
	"strconv"
	"time"

	"cartwheel/internal/data/cas"
	"cartwheel/internal/data/register"
	"cartwheel/internal/server/web"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// This file runs one operation on a key of a consistent type. Single requests and batch lines share it.

// Linearizable serves the keys of consistent bucket types. *cas.Service implements it.
type Linearizable interface {
	// Do runs a request. Every error is a *cas.UnavailableError.
	Do(context.Context, cas.Request) (cas.Response, error)
}

// These are the values of the header X-Cartwheel-Outcome, which a failed write has.
const (
	outcomeNotApplied = web.OutcomeNotApplied
	outcomeUnknown    = "unknown"
)

// readBackTimeout limits the read with which a possible retry finds out what its first attempt has stored.
const readBackTimeout = time.Second

// consistentCall is a validated operation on a key of a consistent type.
type consistentCall struct {
	o          objectRequest
	request    cas.Request
	conditions versionConditions
	// outlivesTTL says that the value expires later than the bucket's ttl would allow.
	outlivesTTL bool
}

// consistentReply is the result of a consistentCall.
type consistentReply struct {
	// view has the receipt. It also has the context unless err is set, and the value after a read or a put.
	view
	notes   string     // for the receipt
	err     *web.Error // nil for a success and for a 404
	missing bool       // a read or a delete has found no value
	outcome string     // "" unless a write has failed
}

// newConsistentRead returns the call that reads the key of o.
func newConsistentRead(o objectRequest) *consistentCall {
	return &consistentCall{o: o, request: cas.Request{Key: o.key, Kind: register.Get}}
}

// newConsistentWrite returns the call for a put of value, or for a delete if value is nil. It takes the request id, the
// conditions and the expiry from the headers h and from the bucket's current properties.
func (g *Group) newConsistentWrite(o objectRequest, h http.Header, attempt int, value *register.Value) (*consistentCall, *web.Error) {
	call := &consistentCall{o: o, request: cas.Request{Key: o.key, Kind: register.Delete, Attempt: attempt}}
	q, bucket, purpose := &call.request, g.cfg.Properties.Set().Bucket(o.key.Type, o.key.Bucket), byte(purposeDelete)
	var e *web.Error
	if value != nil {
		q.Kind, q.Value, purpose = register.Put, *value, purposePut
		if e = g.checkDeclaredTerms(o.key, value.Body); e != nil {
			return nil, e
		}
	}
	if q.ID, e = parseRequestID(h); e != nil {
		return nil, e
	}
	if o.idempotencyKey != "" {
		q.ID = deriveRequestID(purpose, o.key, o.idempotencyKey)
	}
	if call.conditions, e = parseVersionConditions(h, o.bind, value != nil && bucket.RequireContext); e != nil {
		return nil, e
	}
	q.Conditions = call.conditions.list
	if value != nil {
		if e = call.setExpiry(h, bucket.TTL); e != nil {
			return nil, e
		}
	}
	return call, nil
}

// setExpiry sets the expiry of a put. A conditional put with its own expiry may acquire or renew a lease, whose holder relies
// on the time that it has asked for. The bucket's ttl therefore does not apply to such a put.
func (call *consistentCall) setExpiry(h http.Header, ttl time.Duration) (e *web.Error) {
	q, limit := &call.request, ttl
	if len(q.Conditions) > 0 && web.HeaderValue(h, web.ExpiresHeader) != "" {
		limit = 0
	}
	q.Value.Expiry, e = computeExpiry(h, limit)
	call.outlivesTTL = limit != ttl && q.Value.Expiry > time.Now().Add(ttl).UnixMilli()
	return e
}

// mayBeRetry reports whether the client may have sent the write before.
func (call *consistentCall) mayBeRetry() bool {
	return call.request.ID != vclock.RequestID{} && call.request.Attempt != 1
}

// resultWithoutType returns the result of the call if its type has not been created and the call would store nothing. Such
// a call does not create the type, which could never be removed again.
func (call *consistentCall) resultWithoutType() (result register.Result, ok bool) {
	if call.o.kind != uncreatedType {
		return result, false
	}
	q := &call.request
	return new(register.State).ResultWithoutChange(
		&register.Request{Kind: q.Kind, Conditions: q.Conditions, ID: q.ID, MayBeRepeated: call.mayBeRetry(), Stamp: time.Now().UnixMilli()}, time.Now())
}

// needsTypeCreated reports whether the built-in consistent type must be created before the call runs.
func (call *consistentCall) needsTypeCreated() bool {
	_, ok := call.resultWithoutType()
	return call.o.kind == uncreatedType && !ok
}

// runConsistent runs the call, and reports any failure in the reply.
func (g *Group) runConsistent(ctx context.Context, call *consistentCall, timeout time.Duration) (reply consistentReply) {
	var response cas.Response
	var err error
	var ok bool
	call.request.Timeout = timeout
	if response.Result, ok = call.resultWithoutType(); !ok {
		response, err = g.cfg.Linearizable.Do(ctx, call.request)
	}
	reply.key, reply.receipt = call.o.key, response.Receipt
	reply.notes = consistencyLinearizable.receiptNote() + " rounds=" + strconv.Itoa(response.Rounds)
	if err != nil {
		reply.err, reply.outcome = call.unavailableError(ctx, err)
		return reply
	}
	if response.Version != 0 {
		reply.version = strconv.FormatUint(response.Version, 10)
	}
	switch response.Outcome {
	case register.Read:
		reply.missing = response.Value == nil
		reply.showVersion(call.o.bind, response.Version, response.Value)
	case register.NotFound:
		reply.missing, reply.outcome = true, outcomeNotApplied
		reply.showVersion(call.o.bind, 0, nil)
	case register.Applied:
		if call.request.Kind == register.Put {
			value := g.storedValue(ctx, call, response.Version)
			if reply.showVersion(call.o.bind, response.Version, &value); value.Expiry != 0 {
				reply.notes += " expires=" + FormatExpiry(value.Expiry)
			}
		}
	case register.Refused:
		reply.err, reply.outcome = call.refusalError(response.Condition, reply.version), outcomeNotApplied
	case register.Reused:
		reply.outcome = outcomeNotApplied
		reply.err = web.NewError(http.StatusUnprocessableEntity, web.BadHeader, "this X-Cartwheel-Request-Id or Idempotency-Key was "+
			"already used for a write to this key with a different value, metadata or conditions; use a new id for each write\n")
	default: // register.Forgotten
		reply.outcome = outcomeUnknown
		reply.err = &web.Error{Status: http.StatusConflict, Text: "the outcome of this write is unknown: it may repeat an earlier attempt, " +
			"and the key no longer remembers whether that attempt was applied; read the key, and decide whether to write again with a new id\n"}
		if call.mayBeRetry() && call.request.Attempt == 0 {
			reply.err.Text += "To get a definite response to a first attempt, send it with X-Cartwheel-Attempt: 1.\n"
		}
	}
	return reply
}

// showVersion makes v show a version with its value, or no value if the version is 0.
func (v *view) showVersion(bind contextBinding, version uint64, value *register.Value) {
	v.context, v.linearizable = bind.encode(register.VersionClock(version)), true
	if value == nil {
		return
	}
	v.visible = []vclock.Sibling{{Time: value.Time, Expiry: value.Expiry, ContentType: value.ContentType, Meta: value.Meta, Value: value.Body}}
	v.object.Siblings, v.mergedETag = v.visible, `"`+v.version+`"`
}

// storedValue returns the value that an applied put has stored as the given version.
//
// A retry keeps the expiry of its first attempt, which is earlier than its own. The holder of a lease must not be told the
// later time, so a possible retry reads the key. If the key no longer has the version, the result has no expiry.
func (g *Group) storedValue(ctx context.Context, call *consistentCall, version uint64) register.Value {
	value := call.request.Value
	value.Time = vclock.TimeOf(time.Now())
	if !call.mayBeRetry() || value.Expiry == 0 && !call.o.params.returnBody {
		return value
	}
	got, err := g.cfg.Linearizable.Do(ctx, cas.Request{Key: call.o.key, Kind: register.Get, Timeout: min(call.request.Timeout, readBackTimeout)})
	if err == nil && got.Version == version && got.Value != nil {
		return *got.Value
	}
	value.Expiry = 0 // The write has succeeded even if the read has failed.
	return value
}

// refusalError returns the error for a write whose condition with the given index does not hold. version is "" if the key
// has no value.
func (call *consistentCall) refusalError(condition int, version string) *web.Error {
	status := http.StatusPreconditionFailed
	if condition < len(call.conditions.statuses) {
		status = call.conditions.statuses[condition]
	}
	if status == http.StatusPreconditionRequired {
		return contextRequiredError()
	}
	text := "precondition failed: the key has no value"
	if version != "" {
		text = "precondition failed: the key has version " + version
	}
	text += ", so the write was not applied; read the key, and decide whether to write again\n"
	if call.mayBeRetry() {
		text += "This does not rule out an earlier attempt whose id has expired, after 5 minutes or after a day for an Idempotency-Key.\n"
	}
	if call.conditions.hasInvalidTag {
		text += `If-Match has a tag that is not a version and never matches. Send the version as in "1048577", without the prefix W/.` + "\n"
	}
	return &web.Error{Status: status, Text: text}
}

// unavailableError returns the error for a call without a result, and the outcome if the call is a write.
func (call *consistentCall) unavailableError(ctx context.Context, err error) (e *web.Error, outcome string) {
	failure, ok := errors.AsType[*cas.UnavailableError](err)
	if !ok {
		failure = &cas.UnavailableError{MayBeApplied: true, Causes: []error{err}}
	}
	hasID := call.request.ID != vclock.RequestID{}
	var text string
	switch {
	case call.request.Kind == register.Get:
		text = "the key is unavailable, because a linearizable read needs a majority of its owners\n"
	case failure.MayBeApplied && hasID:
		outcome, text = outcomeUnknown, "the outcome of this write is unknown, and it may still take effect; "+
			"to find out, repeat the request with the same Idempotency-Key or request id\n"
	case failure.MayBeApplied:
		outcome, text = outcomeUnknown, "the outcome of this write is unknown, and it may still take effect, even if a read "+
			"does not show it yet; send an Idempotency-Key with future writes so that a retry can find out\n"
	case call.mayBeRetry():
		outcome, text = outcomeNotApplied, "the key is unavailable, and this attempt of the write was not applied; "+
			"try again with the same Idempotency-Key or request id, in case an earlier attempt was applied\n"
	default:
		outcome, text = outcomeNotApplied, "the key is unavailable, and the write was not applied; try again\n"
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return web.ExplainError(ctx.Err()), outcome
	}
	reason := web.Unavailable
	if errors.Is(err, quorum.ErrOverloaded) {
		reason = web.Overloaded
	}
	return web.TryLater(reason, text+web.FormatCauses(summarizeCauses(failure.Causes))), outcome
}
