package keyops

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"
	"time"

	"cartwheel/internal/base/attempt"
	"cartwheel/internal/model/crdt"
	"cartwheel/quorum"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// These bytes separate the hashes that are derived from one Idempotency-Key, so that a put and a
// delete with the same key are different writes. They must not change, because all releases must
// derive the same ids.
const (
	purposePut    = 'p'
	purposeDelete = 'd'
	purposeUpdate = 'u'
	purposeKey    = 'k' // the generated key of an object
	purposePost   = 'c' // the same for a request id, which is hashed together with the content
)

// hashIdempotencyKey hashes an Idempotency-Key together with its purpose and the object's key.
// Every node computes the same hash, so no state is needed to recognize a retry.
func hashIdempotencyKey(purpose byte, key ring.Key, idempotencyKey string) [sha256.Size]byte {
	object := key.Name()
	b := make([]byte, 0, 1+binary.MaxVarintLen64+len(object)+len(idempotencyKey))
	b = binary.AppendUvarint(append(b, purpose), uint64(len(object)))
	return sha256.Sum256(append(append(b, object...), idempotencyKey...))
}

// deriveRequestID returns the request id for a write with an Idempotency-Key. Replicas remember
// such an id for a while after its value has been replaced.
func deriveRequestID(purpose byte, key ring.Key, idempotencyKey string) vclock.RequestID {
	sum := hashIdempotencyKey(purpose, key, idempotencyKey)
	return vclock.RequestID(sum[:16]).Lasting()
}

// applyIdempotencyKey derives the request id from the idempotency key, if the write has one.
func (op *Op) applyIdempotencyKey(purpose byte) {
	if op.IdempotencyKey != "" {
		op.RequestID = deriveRequestID(purpose, op.Key, op.IdempotencyKey)
	}
}

// A node cannot tell a late retry from a deliberate replay, such as one that rebuilds a dropped bucket. It must apply
// neither, because a retry would count twice or bring back deleted data. It warns instead, unless the first attempt
// is still current.
const replayWarning = "A write with this request id or Idempotency-Key was applied earlier, so it was not applied again, " +
	"although the value has since changed, expired or been deleted. If this is a new write and not a retry, give it a new id."

// mayBeReplay reports whether the client may have sent the put's request id before. An idempotency key often names
// an event, so a replay may call itself a first attempt.
func mayBeReplay(put *quorum.PutRequest) bool {
	return put.RequestID != (vclock.RequestID{}) && (attempt.Of(put.Attempt) != attempt.First || put.RequestID.IsLasting())
}

// isOutdatedReplay reports whether the object o, which an acknowledged put has returned, shows that the put is a
// replay whose first attempt has been replaced or has expired. A put that was just applied is always a sibling of o.
func isOutdatedReplay(put *quorum.PutRequest, o vclock.Object, now time.Time) bool {
	var dots []vclock.Dot
	if put.Update != nil {
		dots = crdt.DotsOfRequest(o, put.RequestID)
	}
	return !o.Missing() && !slices.ContainsFunc(o.Siblings, func(s vclock.Sibling) bool {
		// An expiry that this attempt has asked for is no surprise, even if it is in the past.
		expired := s.Expiry != 0 && s.Expiry <= now.UnixMilli() && s.Expiry != put.Expiry
		return !expired && (s.RequestID == put.RequestID || slices.Contains(dots, s.Dot))
	})
}

// isOutdatedDelete reports whether an acknowledged delete is a replay that has left a newer value in place. written
// is the object that the delete has returned, and state is the result of its precheck.
func isOutdatedDelete(del *quorum.DeleteRequest, state retryState, written vclock.Object, now time.Time) bool {
	if !del.ReturnBody || !written.Lives(now, del.Lossy) {
		return false
	}
	if del.DataType == crdt.None {
		return state == writeRepeated
	}
	dots := crdt.DotsOfRequest(written, del.RequestID)
	return !slices.ContainsFunc(written.Siblings, func(s vclock.Sibling) bool { return slices.Contains(dots, s.Dot) })
}
