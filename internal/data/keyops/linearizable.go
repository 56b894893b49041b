package keyops

import (
	"context"
	"errors"
	"strconv"
	"time"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/data/cas"
	"cartwheel/internal/model/register"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// These are the values of Result.Outcome.
const (
	OutcomeNotApplied = "not-applied"
	OutcomeUnknown    = "unknown"
)

// readBackTimeout limits the read with which a possible retry finds out what its first attempt has stored.
const readBackTimeout = time.Second

// VersionConditions holds the conditions of a write.
type VersionConditions struct {
	list []register.Condition
	// codes has the code with which each condition refuses the write. Every attempt of a write has the same
	// conditions in the same order, so the index that the key remembers for a refusal also applies to a retry.
	codes []Code
	// HasInvalidTag says that If-Match has a tag which is no version, and which therefore never matches.
	HasInvalidTag bool
}

// Add appends a condition, and the code of the error if it does not hold.
func (v *VersionConditions) Add(c register.Condition, code Code) {
	v.list = append(v.list, c)
	v.codes = append(v.codes, code)
}

// IsEmpty reports whether the write is unconditional.
func (v *VersionConditions) IsEmpty() bool { return len(v.list) == 0 }

// HasVersion returns the condition that the key has the given version, or has no value if the version is 0.
func HasVersion(version uint64) register.Condition {
	if version == 0 {
		return register.Condition{Negated: true}
	}
	return register.Condition{Versions: []uint64{version}}
}

// runLinearizable runs a get, put or delete of a key in a consistent type. The result of a put shows the value that the put
// has written, even if another write has already replaced it.
func (op *Op) runLinearizable(ctx context.Context) (err error) {
	request := cas.Request{Key: op.Key, Kind: register.Get, Timeout: op.Options.Timeout}
	var conditions VersionConditions
	if op.Action.IsWrite() {
		if conditions, err = op.prepareLinearizableWrite(&request); err != nil {
			return err
		}
		if err = op.awaitClaim(); err != nil {
			return err
		}
		request.Timeout = op.Options.Timeout
	}
	ttl := op.Bucket.TTL
	outlivesTTL := ttl != 0 && request.Value.Expiry > op.now().Add(ttl).UnixMilli()
	response, err := op.sendLinearizable(ctx, request)
	if err != nil {
		return err
	}
	r := &op.Result
	if response.Version != 0 {
		r.Version = strconv.FormatUint(response.Version, 10)
	}
	switch {
	case response.Outcome == register.Read:
		op.showVersion(&r.View, response.Version, response.Value)
	case response.Outcome != register.Applied:
		return op.failLinearizableWrite(response, conditions, request.Since != 0)
	case op.Action == Put:
		value := op.storedValue(ctx, request.Value, response.Version)
		op.showVersion(&r.View, response.Version, &value)
		op.noteExpiry(value.Expiry)
		if outlivesTTL {
			op.warn("The value outlives the bucket's ttl, because a conditional write in a consistent bucket type keeps its own expiry time.")
		}
	}
	return nil
}

// prepareLinearizableWrite validates a put or delete, and turns q into its request.
func (op *Op) prepareLinearizableWrite(q *cas.Request) (conditions VersionConditions, err error) {
	body, err := op.admitWrite()
	if err != nil {
		return conditions, err
	}
	if conditions, err = op.Source.VersionConditions(); err != nil {
		return conditions, err
	}
	q.Since = op.since()
	if op.Action == Delete {
		q.Kind = register.Delete
		op.applyIdempotencyKey(purposeDelete)
	} else {
		q.Kind = register.Put
		op.applyIdempotencyKey(purposePut)
		if op.Bucket.RequireContext && conditions.IsEmpty() {
			conditions.Add(HasVersion(0), ContextRequired)
		}
		// A conditional put with its own expiry may acquire or renew a lease, whose holder relies on the time that it has
		// asked for. The bucket's ttl therefore does not apply to such a put.
		limit := op.Bucket.TTL
		if !conditions.IsEmpty() && op.Expires != "" {
			limit = 0
		}
		q.Value = register.Value{ContentType: op.ContentType, Meta: op.Meta, Body: body}
		q.Value.Expiry, err = op.computeExpiry(op.Expires, limit)
	}
	q.ID, q.Attempt, q.Conditions = op.RequestID, op.Attempt, conditions.list
	return conditions, err
}

// sendLinearizable runs a request, and sets the receipt. A request that would store nothing does not need a missing type to
// be created, which could never be removed again.
func (op *Op) sendLinearizable(ctx context.Context, q cas.Request) (response cas.Response, err error) {
	if op.IsTypeMissing() {
		request := register.Request{Kind: q.Kind, Conditions: q.Conditions, ID: q.ID, MayBeRepeated: op.mayBeRetry(), Stamp: op.now().UnixMilli()}
		var unchanged bool
		if response.Result, unchanged = new(register.State).ResultWithoutChange(&request, op.now()); !unchanged {
			return response, ErrTypeMissing
		}
	} else if response, err = op.Config.Linearizable.Do(ctx, q); err != nil {
		op.Result.Outcome, err = op.explainUnavailable(ctx, err)
	}
	op.Result.Receipt = response.Receipt
	op.Result.Notes = op.Notes + " rounds=" + strconv.Itoa(response.Rounds)
	return response, err
}

// mayBeRetry reports whether the client may have sent the write before.
func (op *Op) mayBeRetry() bool {
	return op.RequestID != vclock.RequestID{} && attempt.Of(op.Attempt) != attempt.First
}

// showVersion makes v show a version with its value, or no value if the version is 0.
func (op *Op) showVersion(v *View, version uint64, value *register.Value) {
	v.Context = op.EncodeContext(register.VersionClock(version))
	v.linearizable = true
	if value == nil {
		return
	}
	v.Visible = []vclock.Sibling{{Time: value.Time, Expiry: value.Expiry, ContentType: value.ContentType, Meta: value.Meta, Value: value.Body}}
	v.Object.Siblings = v.Visible
	v.MergedETag = `"` + v.Version + `"`
}

// storedValue returns the value that an applied put has stored as the given version.
//
// A retry keeps the expiry of its first attempt, which is earlier than its own. The holder of a lease must not be told the
// later time, so a possible retry reads the key. If the key no longer has the version, the result has no expiry.
func (op *Op) storedValue(ctx context.Context, value register.Value, version uint64) register.Value {
	value.Time = vclock.TimeOf(op.now())
	if !op.mayBeRetry() || value.Expiry == 0 && !op.ReturnBody {
		return value
	}
	timeout := readBackTimeout + cas.TransferTime(len(value.Body)) + op.Config.TimeFor(cas.ReadRoundTrips)
	got, err := op.Config.Linearizable.Do(ctx, cas.Request{Key: op.Key, Kind: register.Get, Timeout: min(op.Options.Timeout, timeout)})
	if err == nil && got.Version == version && got.Value != nil {
		return *got.Value
	}
	value.Expiry = 0 // The write has succeeded even if the read has failed.
	return value
}

// failLinearizableWrite sets the outcome of a write that the key has not applied, and returns its error.
func (op *Op) failLinearizableWrite(result cas.Response, conditions VersionConditions, isTimed bool) error {
	op.Result.Outcome = OutcomeNotApplied
	switch result.Outcome {
	case register.NotFound:
		op.showVersion(&op.Result.View, 0, nil)
		return ErrNotFound
	case register.Refused:
		return op.refusalError(conditions, result.Condition, isTimed)
	case register.Reused:
		if result.MayBeApplied {
			op.Result.Outcome = OutcomeUnknown
		}
		return reject(RequestIDReused, "this X-Cartwheel-Request-Id or Idempotency-Key was "+
			"already used for a write to this key with a different value, metadata or conditions; use a new id for each write\n")
	}
	op.Result.Outcome = OutcomeUnknown // The key reports register.Forgotten.
	text := "the outcome of this write is unknown: it may repeat an earlier attempt, " +
		"and the key no longer remembers whether that attempt was applied; read the key, and decide whether to write again with a new id\n"
	if !isTimed && op.mayBeRetry() && attempt.Of(op.Attempt) == attempt.PossibleRetry {
		text += "To get a definite response to a first attempt, send it with X-Cartwheel-Attempt: 1.\n"
	}
	return reject(Conflict, text)
}

// refusalError returns the error for a write whose condition with the given index does not hold.
func (op *Op) refusalError(conditions VersionConditions, condition int, isTimed bool) error {
	code := ConditionFailed
	if condition < len(conditions.codes) {
		code = conditions.codes[condition]
	}
	if code == ContextRequired {
		return errContextRequired
	}
	text := "precondition failed: the key has no value"
	if op.Result.Version != "" {
		text = "precondition failed: the key has version " + op.Result.Version
	}
	text += ", so the write was not applied; read the key, and decide whether to write again\n"
	if op.mayBeRetry() && !isTimed {
		text += "This does not rule out an earlier attempt whose id has expired, after 5 minutes or after a day for an Idempotency-Key.\n"
	}
	if conditions.HasInvalidTag {
		text += `If-Match has a tag that is not a version and never matches. Send the version as in "1048577", without the prefix W/.` + "\n"
	}
	return reject(code, text)
}

// explainUnavailable returns the error for a request without a result, and the outcome if the request is a write.
func (op *Op) explainUnavailable(ctx context.Context, err error) (outcome string, _ error) {
	failure, ok := errors.AsType[*cas.UnavailableError](err)
	if !ok {
		failure = &cas.UnavailableError{MayBeApplied: true, Causes: []error{err}}
	}
	hasID := op.RequestID != vclock.RequestID{}
	var text string
	switch {
	case op.Action == Get:
		text = "the key is unavailable, because a linearizable read needs a majority of its owners\n"
	case failure.MayBeApplied && hasID:
		outcome, text = OutcomeUnknown, "the outcome of this write is unknown, and it may still take effect; "+
			"to find out, repeat the request with the same Idempotency-Key or request id\n"
	case failure.MayBeApplied:
		outcome, text = OutcomeUnknown, "the outcome of this write is unknown, and it may still take effect, even if a read "+
			"does not show it yet; send an Idempotency-Key with future writes so that a retry can find out\n"
	case op.mayBeRetry():
		outcome, text = OutcomeNotApplied, "the key is unavailable, and this attempt of the write was not applied; "+
			"try again with the same Idempotency-Key or request id, in case an earlier attempt was applied\n"
	default:
		outcome, text = OutcomeNotApplied, "the key is unavailable, and the write was not applied; try again\n"
	}
	if errors.Is(ctx.Err(), context.Canceled) {
		return outcome, ctx.Err()
	}
	code := Unavailable
	if errors.Is(err, quorum.ErrOverloaded) {
		code = Overloaded
	}
	return outcome, &Error{Code: code, Text: text, Causes: failure.Causes}
}
