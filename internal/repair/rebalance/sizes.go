package rebalance

import (
	"time"

	"cartwheel/internal/cluster/plan"
	"cartwheel/storage"
)

const (
	// sampleObjects gives a mean size that is accurate to a few percent, even if sizes vary widely.
	sampleObjects = 20_000
	sampleTimeout = time.Second
)

// EstimateSizes returns the mean size in bytes of an object, and of a partition's objects for each n_val.
// An unknown size is 0. It scans the store for up to a second.
//
// Keys are hashed, so each partition is a fair sample of all buckets. The size of the database tables
// would be misleading, because they lack the latest objects and still contain overwritten ones.
func (r *Reporter) EstimateSizes() (object float64, partition map[int]float64) {
	v := r.cfg.View()
	if v == nil {
		return 0, nil
	}
	objects, bytes, deadline := 0, 0, time.Now().Add(sampleTimeout)
	objectsAt, bytesAt := map[int]int{}, map[int]int{} // by n_val
	for p := 0; p < v.Ring.Partitions() && objects < sampleObjects && time.Now().Before(deadline); p++ {
		err := r.cfg.Store.Scan(storage.Scan{Partition: uint16(p), Visit: func(i storage.Item) bool {
			n, size := v.N(i.Key.Name), len(i.Key.Name)+i.Object.Size()
			objects, bytes = objects+1, bytes+size
			objectsAt[n], bytesAt[n] = objectsAt[n]+1, bytesAt[n]+size
			return time.Now().Before(deadline)
		}})
		if err != nil {
			return 0, nil // The store is closed, or has already reported its corruption.
		}
	}
	object = float64(bytes) / float64(max(1, objects))
	partition = map[int]float64{}
	for _, n := range v.Levels {
		mean := object // The sample may have ended before it reached a bucket with this n_val.
		if objectsAt[n] > 0 {
			mean = float64(bytesAt[n]) / float64(objectsAt[n])
		}
		partition[n] = mean * r.cfg.AntiEntropy.KeysPerPartitionAt(n)
	}
	return object, partition
}

// PartitionKeys returns the mean number of keys in a partition for each n_val. It does not read the store.
func (r *Reporter) PartitionKeys() map[int]float64 {
	keys := map[int]float64{}
	if v := r.cfg.View(); v != nil {
		for _, n := range v.Levels {
			keys[n] = r.cfg.AntiEntropy.KeysPerPartitionAt(n)
		}
	}
	return keys
}

// DiskUsage returns the disk space that a store uses, and the space that it has left above its
// free-space reserve.
func DiskUsage(store *storage.Store) plan.Disk {
	stats := store.Stats()
	disk := plan.Disk{Used: stats.TableBytes + stats.BlobBytes, Available: -1}
	if stats.FreeBytes >= 0 {
		disk.Available, disk.Reserve = max(0, stats.FreeBytes-stats.FloorBytes), stats.RecoveryBytes
	}
	return disk
}
