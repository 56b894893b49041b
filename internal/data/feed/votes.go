package feed

import "hash/fnv"

// A quorum read needs the object from one owner, and matching digests from a majority. A log entry has such a digest, so
// the entry can count as its member's vote, and save a round trip. An entry is a vote under these conditions:
//
//   - It was the member's current version: the poll reached the end of the log, and no later entry has the same key.
//   - The member was in sync and had the same ring at that poll and the previous one. A recovering member serves no reads,
//     and the copies that a member receives during a recovery or a membership change may be missing from its log.
//   - The poll started after the last quorum read of the key, which could otherwise have sent a later version already.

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
	resp := &result.response
	if resp.through < resp.end || !resp.isInSync() {
		q.inSyncRing = 0
		return 0
	}
	if q.inSyncRing != resp.ringVersion {
		q.inSyncRing = resp.ringVersion
		return 0
	}
	return result.epoch
}

// isInSync reports whether the member has said that it is not recovering. A response without a time does not say.
func (p *pollResponse) isInSync() bool { return p.now != 0 && !p.recovering }
