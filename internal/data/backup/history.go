package backup

import (
	"slices"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// The two sides of a split cluster keep their realm, but each side has its own history from then on. Their vector clocks
// still merge. Their reap epochs and the versions of their linearizable keys cannot be compared.

// removedMembers returns the UUIDs of the members that have left r or were force-removed. It never returns nil.
func removedMembers(r *ring.Ring) []string {
	uuids := append([]string{}, r.Document().Removed...)
	for _, m := range r.Members() {
		if m.Dead {
			uuids = append(uuids, m.UUID)
		}
	}
	return uuids
}

// hasDiverged reports whether a backup of this realm may have another history than the cluster. savedRemoved and removed are
// the removed members of the backup and of the cluster, and the epochs belong to one partition.
//
// A removal is permanent, so a backup from the cluster's own past has removed no member that the cluster has not removed.
// savedRemoved is nil in a backup of version 0.8.0 or older. Only a round of reaping that the cluster has never had reveals
// the other history then. Without removed members, the cluster has missed that round because it was restored from snapshots.
func hasDiverged(savedRemoved, removed []string, backupEpoch, currentEpoch uint64) bool {
	if savedRemoved == nil {
		return len(removed) > 0 && backupEpoch > currentEpoch
	}
	return slices.ContainsFunc(savedRemoved, func(uuid string) bool { return !slices.Contains(removed, uuid) })
}

// mayHaveReapedSince reports whether the cluster may have reaped a record that had a value which the backup still has.
// writtenAt is the time at which the oldest part of that value was written, or any earlier time.
//
// An epoch identifies its round. It is also a time in Unix milliseconds, and no value that was written after that time has been reaped.
//
// A partition that has lost all its replicas is like one in a new cluster. Its earlier rounds do not explain why a key is missing.
func (p *restorePolicy) mayHaveReapedSince(writtenAt vclock.Time) bool {
	if p.foreign || p.emptied || p.currentEpoch == 0 || p.currentEpoch == p.backupEpoch {
		return false
	}
	return p.currentEpoch > p.backupEpoch || p.diverged && writtenAt.Wall().UnixMilli() <= int64(p.currentEpoch)
}

// missesDeletes reports whether the backup's cluster may have reaped tombstones that this cluster has never had.
func (p *restorePolicy) missesDeletes() bool {
	if p.foreign || p.emptied || p.backupEpoch == 0 || p.backupEpoch == p.currentEpoch {
		return false
	}
	return p.backupEpoch > p.currentEpoch || p.diverged
}

// hasReaped reports whether the cluster has ever reaped a tombstone.
func (s *Service) hasReaped(r *ring.Ring) bool {
	for p := range r.Partitions() {
		if s.cfg.ReapEpoch(uint16(p)) > 0 {
			return true
		}
	}
	return false
}
