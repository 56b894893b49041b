package feed

import (
	"hash/fnv"
	"time"
)

// A quorum read needs the object from one owner, and matching digests from a majority. A log entry has such a digest, so
// the entry can count as its member's vote, and save a round trip. An entry is a vote under these conditions:
//
//   - It was the member's current version: the poll reached the end of the log, and no later entry has the same key.
//   - It was logged while the reader was following the log. An older entry may be left from a crash, without its change.
//   - The poll started after the last quorum read of the key, which could otherwise have sent a later version already.

// maxPollGap is the longest pause between two polls during which a member is assumed not to have restarted.
const maxPollGap = 100 * time.Millisecond

// epoch orders the polls of a reader relative to its quorum reads. The first epoch is 1, and 0 is before all others.
type epoch uint64

// readHistory remembers when keys last had a quorum read. Keys share its slots, and a collision only costs a quorum read.
// The zero value is ready to use.
type readHistory struct {
	ended    epoch
	lastRead [1024]epoch
}

func (h *readHistory) currentEpoch() epoch { return h.ended + 1 }

func (h *readHistory) slotOf(key string) *epoch {
	hash := fnv.New32a()
	hash.Write([]byte(key))
	return &h.lastRead[hash.Sum32()%uint32(len(h.lastRead))]
}

// recordRead notes that a quorum read of the key has finished, and ends the current epoch.
func (h *readHistory) recordRead(key string) {
	h.ended++
	*h.slotOf(key) = h.ended
}

// isAfterLastRead reports whether an epoch began after the last quorum read of the key.
func (h *readHistory) isAfterLastRead(e epoch, key string) bool { return e > *h.slotOf(key) }

// admitVotes returns the epoch in which the entries of a successful poll are votes, or 0 if they are not. It must be called
// for each such poll, in order.
func (q *queue) admitVotes(result *pollResult) epoch {
	wasFollowing := result.startedAt.Before(q.reachedEndAt.Add(maxPollGap))
	resp := &result.response
	if resp.through < resp.end {
		q.reachedEndAt = time.Time{}
		return 0
	}
	q.reachedEndAt = result.finishedAt
	if !wasFollowing || resp.refilling { // A member that is refilling does not log all of its changes.
		return 0
	}
	return result.epoch
}
