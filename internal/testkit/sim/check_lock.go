package sim

import (
	"fmt"
	"slices"
	"time"
)

// span is the time from the start of a request to its response.
type span struct{ start, end time.Time }

func (s span) String() string { return s.start.Format(timeFormat) + " to " + s.end.Format(timeFormat) }

// bucketDrop is one attempt to drop a bucket, which may have failed.
type bucketDrop struct {
	span
	bucket string
	cutoff time.Time // later writes are kept
}

// mayDelete reports whether the drop may have deleted, by the given time, a write that began at writtenAt.
func (d bucketDrop) mayDelete(bucket string, writtenAt, by time.Time) bool {
	return d.bucket == bucket && !writtenAt.After(d.cutoff) && !d.start.After(by)
}

// lockHold is one acquisition of the lock. The client relied on the lock from call.end until releasedAt.
type lockHold struct {
	call       span
	releasedAt time.Time // when the client began to unlock, or was told that its lease was lost
	token      uint64
}

func (h lockHold) String() string {
	return fmt.Sprintf("token %d (held from %v)", h.token, span{h.call.end, h.releasedAt})
}

const exemptLockDropped = "held lock dropped"

// checkLocks verifies that fencing tokens rise, and that no two clients hold the lock at once. The exception
// is a holder whose lock a drop may have deleted, and that stops within one lease. exempt counts those cases.
func checkLocks(holds []lockHold, drops []bucketDrop) (violations []string, exempt int) {
	for i, first := range holds {
		for _, second := range holds[i+1:] {
			low, high := first, second
			if low.token > high.token {
				low, high = high, low
			}
			explains := func(d bucketDrop) bool {
				return d.mayDelete(lockBucket.Name, low.call.start, high.call.end) && !low.releasedAt.After(d.end.Add(lockLease))
			}
			switch {
			case low.token == high.token || high.call.end.Before(low.call.start):
				violations = append(violations, fmt.Sprintf("the fencing token did not rise: %v and %v", high, low))
			case !low.releasedAt.After(high.call.end):
			case slices.ContainsFunc(drops, explains):
				exempt++
			default:
				violations = append(violations, fmt.Sprintf("two clients held the lock: %v and %v", low, high))
			}
		}
	}
	return violations, exempt
}
