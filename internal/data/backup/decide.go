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

// Outcome is what a restore does to a key.
type Outcome string

// Keys with any but the first two outcomes are listed.
const (
	Restored  Outcome = "restored"  // the cluster lacked something, and has it now
	Unchanged Outcome = "unchanged" // the cluster has the same, or something later
	Deleted   Outcome = "deleted"   // the key was deleted since, and stays so
	Reaped    Outcome = "reaped"    // the key may have been deleted and reaped since, and stays away
	Rewritten Outcome = "rewritten" // the same, but the key has another value now
	Revived   Outcome = "revived"   // the key was deleted or reaped, and its values were written anew
)

// A judge decides about the keys of one partition.
type judge struct {
	revive     bool
	foreign    bool   // the backup is of another cluster, so the reap numbers do not compare
	then, reap uint64 // the reap numbers of the backup and of the cluster
	now        time.Time
	stamp      vclock.Time   // of a moment before the present copies were read
	run        func() uint64 // random
}

// decide returns what the owners of a key are to merge: nothing, or an object that knows all that the present one does.
func (j *judge) decide(saved, present vclock.Object, lossy bool) (vclock.Object, Outcome) {
	joined, changed := vclock.MergeOrLater(present, saved)
	lived, reaped := saved.Lives(j.now, lossy), j.mayHaveReaped(saved, present)
	unseen := func(s vclock.Sibling) bool { return !s.Deleted && !present.Clock.Replaces(&s) }
	stillThere := func(s vclock.Sibling) bool {
		return slices.ContainsFunc(joined.Siblings, func(t vclock.Sibling) bool { return !t.Deleted && bytes.Equal(t.Value, s.Value) })
	}
	switch {
	case lived && reaped && slices.ContainsFunc(saved.At(j.now).Siblings, unseen):
		// Not even the clock is merged: it would replace a value that was only lost, and that a replica may still have.
		if present.Lives(j.now, lossy) {
			return vclock.Object{}, Rewritten
		}
		if !j.revive {
			return vclock.Object{}, Reaped
		}
	case lived && !joined.Lives(j.now, lossy):
		if !j.revive {
			return joined, Deleted
		}
	case lived && j.revive && j.foreign && j.reap > 0 && present.Missing():
		// An earlier restore may have brought the key, and an owner that is away may still have its tombstone.
	case !lived && reaped:
		return vclock.Object{}, Unchanged // the tombstone has done its work
	case lived && j.revive && !slices.ContainsFunc(saved.Shown(), stillThere):
		return joined, Rewritten // it may have been deleted before it got its present value
	case changed:
		return joined, Restored
	default:
		return joined, Unchanged
	}
	return j.anew(saved, present, lossy), Revived
}

// mayHaveReaped reports whether the key may have been deleted and reaped since the backup.
//
// Reaping removes the whole record. If the present record still has a sibling that the backup has
// seen, the record has therefore not been reaped, whatever happened to other keys of the partition.
// Only siblings prove this. A client can put an old clock into a new record by sending an old
// context, and a request that is repeated after the reaping is a new write with a new dot.
func (j *judge) mayHaveReaped(saved, present vclock.Object) bool {
	predatesBackup := func(s vclock.Sibling) bool { return saved.Clock.Covers(s.Dot) }
	return !j.foreign && j.reap > j.then && !slices.ContainsFunc(present.Siblings, predatesBackup)
}

// anew returns the values of saved under the dots of a new actor, which no tombstone covers. They replace their old selves and
// the present tombstones.
func (j *judge) anew(saved, present vclock.Object, lossy bool) vclock.Object {
	seen := saved.At(j.now)
	values := slices.Clone(seen.Shown())
	if lossy {
		last, _ := seen.Winner()
		values = []vclock.Sibling{last}
	}
	slices.SortStableFunc(values, func(a, b vclock.Sibling) int { return cmp.Compare(a.Time, b.Time) })
	// Where the last write wins, the values must be later than the tombstone and no later than needed: a client may be writing.
	at := max(saved.LatestTime(), cmp.Or(present.LatestTime(), j.stamp))
	dot := vclock.Dot{Actor: vclock.Actor{Run: j.run() | 1, Epoch: 1}}
	for i := range values {
		s := &values[i]
		// Two restores that do not see each other make the same request, which readers are shown once. After the next delete
		// it is another request, or the mark in that tombstone would replace it.
		id := sha256.Sum256(fmt.Appendf(nil, "%v %d %d", s.Dot, present.Digest(), j.reap))
		dot.Counter++
		at++
		s.Dot, s.Time, s.RequestID = dot, at, vclock.RequestID(id[:16])
	}
	both, _ := vclock.Merge(present, saved)
	return vclock.Object{Clock: both.Clock.Join(vclock.Clock{dot}), Siblings: values}
}
