package reap

import (
	"hash/crc32"
	"maps"
	"slices"

	"cartwheel/ring"
)

// This file remembers in which buckets the rounds have reaped. A retry, or a job that continues after a pause, can then tell
// whether a key without a record was never written. Reaping itself does not depend on this.

// bucketSlots limits the size of the saved state. Buckets with the same slot share their epoch.
const bucketSlots = 4096

func bucketSlot(key ring.Key) uint16 {
	key.Key = ""
	return uint16(crc32.ChecksumIEEE([]byte(key.Name())) % bucketSlots)
}

// bucketSlotsOf returns the slots of the buckets that have records in results, or nil if they are unknown.
func bucketSlotsOf(results []*searchResult) []uint16 {
	slots := map[uint16]bool{}
	for _, f := range results {
		for _, rec := range f.records {
			key, err := ring.ParseName(rec.name)
			if err != nil {
				return nil
			}
			slots[bucketSlot(key)] = true
		}
	}
	return slices.Sorted(maps.Keys(slots))
}

// noteBuckets records that the round with this epoch reaps in the given slots. Without slots, it may reap in any bucket.
func (s *epochState) noteBuckets(slots []uint16, epoch uint64) {
	if len(slots) == 0 {
		s.AnyBucket = max(s.AnyBucket, epoch)
	}
	for _, slot := range slots {
		s.Buckets[slot] = max(s.Buckets[slot], epoch)
	}
}

// forBucket returns an upper bound for the epoch of the last round that has reaped in the bucket of key. Like
// [Epochs.ForPartition], it rises on all members before any record is dropped.
func (ep *Epochs) forBucket(key ring.Key) uint64 {
	state, _ := ep.snapshot()
	if latest := ep.Latest(); latest > state.lastReaped {
		return max(latest, state.Unaccounted) // It is not known yet what the latest round has reaped.
	}
	return max(state.Buckets[bucketSlot(key)], state.AnyBucket, state.Unaccounted)
}

// BucketEpochs says whether a bucket may have lost tombstones since an earlier time. That is the case if Bucket exceeds
// the Latest of that time. The JSON form is part of the admin API.
type BucketEpochs struct {
	Latest uint64 `json:"epoch"`
	Bucket uint64 `json:"bucket_epoch"`
}

// BucketEpochs returns the epochs for the bucket of key, without accessing the disk or other nodes.
func (r *Reaper) BucketEpochs(key ring.Key) BucketEpochs {
	return BucketEpochs{Bucket: r.cfg.Epochs.forBucket(key), Latest: r.cfg.Epochs.Latest()}
}
