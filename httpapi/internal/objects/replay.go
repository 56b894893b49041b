package objects

import (
	"slices"
	"time"

	"cartwheel/internal/data/crdt"
	"cartwheel/quorum"
	"cartwheel/vclock"
)

// A node cannot tell a late retry from a deliberate replay, such as one that rebuilds a dropped bucket. It must apply
// neither, because a retry would count twice or bring back deleted data. It warns instead, unless the first attempt
// is still current.
const replayWarning = "A write with this request id or Idempotency-Key was applied earlier, so it was not applied again, " +
	"although the value has since changed, expired or been deleted. If this is a new write and not a retry, give it a new id."

// mayBeReplay reports whether the client may have sent the put's request id before. An idempotency key often names
// an event, so a replay may call itself a first attempt.
func mayBeReplay(put *quorum.PutRequest) bool {
	return put.RequestID != (vclock.RequestID{}) && (put.Attempt != 1 || put.RequestID.IsLasting())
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
// is the object that the delete has returned, and outcome is the result of its precheck.
func isOutdatedDelete(del *quorum.DeleteRequest, outcome precheckResult, written vclock.Object, now time.Time) bool {
	if !del.ReturnBody || !written.Lives(now, del.Lossy) {
		return false
	}
	if del.DataType == crdt.None {
		return outcome == writeRepeated
	}
	dots := crdt.DotsOfRequest(written, del.RequestID)
	return !slices.ContainsFunc(written.Siblings, func(s vclock.Sibling) bool { return slices.Contains(dots, s.Dot) })
}
