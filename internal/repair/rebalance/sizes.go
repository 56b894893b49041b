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

// EstimateSizes returns the mean size in bytes of an object and of a partition, or zeros if they are
// unknown. It scans the store for up to a second.
//
// Keys are hashed, so each partition is a fair sample of all buckets. The size of the database tables
// would be misleading, because they lack the latest objects and still contain overwritten ones.
func (r *Reporter) EstimateSizes() (object, partition float64) {
	v := r.cfg.View()
	if v == nil {
		return 0, 0
	}
	objects, bytes, deadline := 0, 0, time.Now().Add(sampleTimeout)
	for p := 0; p < v.Ring.Partitions() && objects < sampleObjects && time.Now().Before(deadline); p++ {
		err := r.cfg.Store.Scan(storage.Scan{Partition: uint16(p), Visit: func(i storage.Item) bool {
			objects, bytes = objects+1, bytes+len(i.Key.Name)+i.Object.Size()
			return time.Now().Before(deadline)
		}})
		if err != nil {
			return 0, 0 // The store is closed, or has already reported its corruption.
		}
	}
	object = float64(bytes) / float64(max(1, objects))
	return object, object * r.cfg.AntiEntropy.KeysPerPartition()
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
