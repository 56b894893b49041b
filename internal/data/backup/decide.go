package backup

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"fmt"
	"slices"
	"time"

	"cartwheel/vclock"
)

// Outcome describes the effect of a restore on one key.
type Outcome string

// A [Report] lists the keys for all outcomes except Restored, Unchanged and Expired.
const (
	Restored  Outcome = "restored"  // the cluster lacked part of the object and now has it
	Unchanged Outcome = "unchanged" // the cluster already has the same or a newer version
	Expired   Outcome = "expired"   // like Restored, but the saved values have expired
	Deleted   Outcome = "deleted"   // the key was deleted after the backup and stays deleted
	Reaped    Outcome = "reaped"    // the key may have been deleted and reaped, so it is not restored
	Rewritten Outcome = "rewritten" // the key may have been deleted, and now has another value
	Revived   Outcome = "revived"   // the key was deleted or reaped, and its values were written again
)

// restorePolicy decides how the keys of one partition are restored.
type restorePolicy struct {
	revive                    bool
	foreign                   bool   // the backup is from another cluster, so reap epochs are not comparable
	diverged                  bool   // the backup is from the other side of a split; see hasDiverged
	emptied                   bool   // see Config.IsEmptied
	backupEpoch, currentEpoch uint64 // the partition's reap epoch in the backup and in the cluster
	now                       time.Time
	stamp                     vclock.Time   // a timestamp from before the current replicas were read
	randomID                  func() uint64 // source of new actor IDs
}

// decide compares saved, a plain object from the backup, with the cluster's current object. It returns
// the object that the key's owners must merge, and the outcome to report. That object is either
// empty, in which case nothing is written, or includes all writes of the current object. A key that
// was deleted since the backup stays deleted unless p.revive is set. lastWriteWins is the bucket's
// setting.
func (p *restorePolicy) decide(saved, current vclock.Object, lastWriteWins bool) (vclock.Object, Outcome) {
	joined, changed := vclock.MergeOrLater(current, saved)
	writtenAt := saved.LatestTime()
	for _, s := range saved.Siblings {
		writtenAt = min(writtenAt, s.Time)
	}
	lived, reaped := saved.Lives(p.now, lastWriteWins), p.mayHaveReaped(saved, current, writtenAt)
	unseen := func(s vclock.Sibling) bool { return !s.Deleted && !current.Clock.Replaces(&s) }
	stillThere := func(s vclock.Sibling) bool {
		return slices.ContainsFunc(joined.Siblings, func(t vclock.Sibling) bool { return !t.Deleted && bytes.Equal(t.Value, s.Value) })
	}
	switch {
	case lived && reaped && slices.ContainsFunc(saved.At(p.now).Siblings, unseen):
		// Do not even merge the clock. It would supersede a value that was lost instead of deleted,
		// and that some replica may still have.
		if current.Lives(p.now, lastWriteWins) {
			return vclock.Object{}, Rewritten
		}
		if !p.revive {
			return vclock.Object{}, Reaped
		}
	case lived && !joined.Lives(p.now, lastWriteWins):
		if !p.revive {
			return joined, Deleted
		}
	case lived && p.revive && p.foreign && p.currentEpoch > 0 && current.Missing():
		// Revive the key, because an earlier restore may have created it, and an owner that is down
		// may still have its tombstone.
	case !lived && reaped:
		return vclock.Object{}, Unchanged // The saved tombstone is no longer needed.
	case lived && p.revive && !slices.ContainsFunc(saved.Shown(), stillThere):
		return joined, Rewritten // The key may have been deleted before it got its current value.
	case changed:
		return joined, Restored
	default:
		return joined, Unchanged
	}
	return p.reviveValues(saved, current, lastWriteWins), Revived
}

// hasExpired reports whether o has values, and all of them have expired.
func hasExpired(o vclock.Object, now time.Time) bool {
	isValue := func(s vclock.Sibling) bool { return !s.Deleted }
	return slices.ContainsFunc(o.Siblings, isValue) && !o.Lives(now, false)
}

// mayHaveReaped reports whether the key may have been deleted and reaped since the backup. writtenAt is
// as for mayHaveReapedSince.
//
// Reaping removes the whole record. If the current record still has a sibling that the backup's
// clock covers, the record has therefore not been reaped, whatever happened to other keys of the
// partition. Only siblings prove this. A client can put an old clock into a new record by sending
// an old context, and a request that is retried after the reaping is a new write with a new dot.
func (p *restorePolicy) mayHaveReaped(saved, current vclock.Object, writtenAt vclock.Time) bool {
	predatesBackup := func(s vclock.Sibling) bool { return saved.Clock.Covers(s.Dot) }
	return p.mayHaveReapedSince(writtenAt) && !slices.ContainsFunc(current.Siblings, predatesBackup)
}

// reviveValues returns an object that contains the saved values as new writes. Their dots belong to
// a new actor, so no tombstone covers them. They supersede both the original values and the current
// tombstones.
func (p *restorePolicy) reviveValues(saved, current vclock.Object, lastWriteWins bool) vclock.Object {
	seen := saved.At(p.now)
	values := slices.Clone(seen.Shown())
	if lastWriteWins {
		last, _ := seen.Winner()
		values = []vclock.Sibling{last}
	}
	slices.SortStableFunc(values, func(a, b vclock.Sibling) int { return cmp.Compare(a.Time, b.Time) })
	// With last-write-wins, the values must be newer than the tombstone. They must be only just
	// newer, so that a concurrent client write still wins.
	timestamp := max(saved.LatestTime(), cmp.Or(current.LatestTime(), p.stamp))
	dot := vclock.Dot{Actor: vclock.Actor{Run: p.randomID() | 1, Epoch: 1}}
	for i := range values {
		s := &values[i]
		// Concurrent restores derive the same request ID, so readers see the value only once. The
		// ID must change after the next delete, or the request marker in that tombstone would
		// supersede the revived value.
		id := sha256.Sum256(fmt.Appendf(nil, "%v %d %d", s.Dot, current.Digest(), p.currentEpoch))
		dot.Counter++
		timestamp++
		s.Dot, s.Time, s.RequestID = dot, timestamp, vclock.RequestID(id[:16])
	}
	both, _ := vclock.Merge(current, saved)
	return vclock.Object{Clock: both.Clock.Join(vclock.Clock{dot}), Siblings: values}
}
