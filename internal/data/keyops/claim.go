package keyops

import (
	"context"
	"encoding/hex"
	"errors"
	"time"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/data/claims"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// A write whose id has no time gets one from its claims. The write starts as if it were new while its claim is being stored,
// so that its precheck costs no further round trip. If the claims show an earlier attempt, it starts again as a timed retry.
//
// The same applies to a timed id that arrives before its time. A later attempt cannot know whether that has happened, so
// every timed retry reads the claims too.

// errMayBeRetry stops the first run of such a write before it has changed anything.
var errMayBeRetry = errors.New("keyops: the write has an earlier claim")

const unclaimedText = "this attempt was not applied, because too few nodes could store or look up its id, which is needed to " +
	"recognize a retry; try again with the same id\n"

var errTooManyIDs = reject(Unavailable, "this attempt was not applied, because an owner of the key has reached its limit of stored ids; "+
	"try again when older ids have expired, or use timed ids, which are not stored (docs/develop/retries.md)\n")

// needsClaims reports whether the write must look for the claims of other attempts. The PreviousRelease would put the
// claims into its backups.
func (op *Op) needsClaims() bool {
	hasID := op.IdempotencyKey != "" || op.RequestID != vclock.RequestID{}
	if !op.Action.IsWrite() || !hasID || op.Config.Claims == nil {
		return false
	}

	isTimedFirstAttempt := attempt.Of(op.Attempt) == attempt.First && !op.mustStoreID()
	return !isTimedFirstAttempt && !op.IsTypeMissing() && !op.Config.HasPreviousRelease()
}

// mustStoreID reports whether a later attempt could not tell from the id alone when this attempt has arrived.
func (op *Op) mustStoreID() bool {
	id, now := op.sentID(), op.now()
	return id.Since(now) == 0 || id.IsEarly(now)
}

// claimedWrite identifies the write by what the client has sent, because the derived ids of its attempts can differ.
func (op *Op) claimedWrite() claims.Write {
	id := op.IdempotencyKey
	if id == "" {
		id = hex.EncodeToString(op.RequestID[:])
	}

	purpose := map[Action]byte{Put: purposePut, Delete: purposeDelete, Update: purposeUpdate}[op.Action]
	sum := hashIdempotencyKey(purpose, op.Key, id)
	return claims.Write{Key: op.Key, Hash: [16]byte(sum[16:])}
}

// dispatchWithClaim is like dispatch for a write that needs the claims.
func (op *Op) dispatchWithClaim(ctx context.Context) error {
	if op.timeErr != nil {
		return op.timeErr
	}

	unchanged := *op
	options := op.Options
	if op.Kind != OrdinaryType {
		options = quorum.Options{Timeout: options.Timeout} // A linearizable write ignores the quorums of its request.
	}
	start, mustStore := op.Config.Claims.Find, op.mustStoreID()
	if mustStore {
		start = op.Config.Claims.Start
	}
	claim := start(ctx, op.claimedWrite(), options)

	op.claim = claim
	err := op.dispatch(ctx)
	op.claim = nil

	history, claimErr := claim.Wait()

	// A precheck that has missed another zone may not have needed that zone, which only the mark can tell.
	mayMarkSuffice := errors.Is(err, errRetryUnconfirmed) && history.WasApplied()

	// An earlier attempt may itself be the reason why the key rules out the write.
	dependsOnHistory := errors.Is(err, errMayBeRetry) || op.isRuledOut || mayMarkSuffice
	switch {
	case dependsOnHistory && claimErr != nil:
		err = op.explainUnclaimed(claimErr)
	case dependsOnHistory && history.Since != 0:
		unchanged.Options.Timeout = op.Options.Timeout
		unchanged.Attempt = max(op.Attempt, attempt.CertainRetry.Number())
		unchanged.history = history
		*op = unchanged
		err = op.dispatch(ctx)
	}

	switch {
	case !mustStore:
	case op.isAcknowledged(err):
		claim.MarkApplied(op.markOfAcknowledgement())
	case !op.mayBeStored(err):
		claim.Release()
	}
	return err
}

// awaitClaim returns an error unless the write may proceed. Every write calls it immediately before it is submitted.
func (op *Op) awaitClaim() error {
	if op.claim == nil {
		return nil
	}

	start := time.Now()
	history, err := op.claim.Wait()
	op.Options.Timeout -= time.Since(start)

	switch {
	case err != nil:
		return op.explainUnclaimed(err)
	case history.Since != 0:
		return errMayBeRetry
	}
	return nil
}

func (op *Op) explainUnclaimed(err error) error {
	op.Result.Warnings = nil // They concern a write that is stored.
	if errors.Is(err, claims.ErrTooManyAttempts) {
		op.Result.Outcome = OutcomeUnknown
		return errForgotten
	}

	if op.Kind != OrdinaryType {
		op.Result.Outcome = OutcomeNotApplied
	}
	if errors.Is(err, claims.ErrTooManyIDs) {
		return errTooManyIDs
	}
	if missed, hasMissedQuorum := errors.AsType[*quorum.UnsatisfiedError](err); hasMissedQuorum {
		return &Error{Code: Unavailable, Text: unclaimedText, Causes: missed.Causes}
	}
	return err
}

// isAcknowledged reports whether the write has taken effect, given the error of dispatch. A delete that has found no
// value counts too, because its retry must not delete a later value.
func (op *Op) isAcknowledged(err error) bool {
	isEmptyDelete := errors.Is(err, ErrNotFound) && (op.Result.Submitted || op.Kind != OrdinaryType)
	return err == nil || op.Result.Stored || isEmptyDelete
}

// mayBeStored reports whether this attempt may still take effect, although dispatch has returned err.
func (op *Op) mayBeStored(err error) bool {
	if op.Kind != OrdinaryType {
		return op.Result.Outcome == OutcomeUnknown
	}

	return op.Result.Submitted && quorum.MayHaveWritten(err)
}
