package storage

import "time"

const (
	// maxRepairReads can keep an ordinary disk busy, but leaves its queue short.
	maxRepairReads = 8
	// maxRepairDelay lets a transfer finish within its timeout, even if clients saturate the disk.
	maxRepairDelay = 5 * time.Second
)

// repairReads limits the concurrent reads for parked merges that have Merge.Cold set. Hints and other
// transfers arrive in batches of hundreds, and the reads of clients would queue behind all of them.
// Only the committer's goroutine calls the methods.
type repairReads struct {
	slots    chan struct{}
	released map[Key]chan struct{}
}

// newRepairReads gives repairs at most a quarter of the reads that the store keeps in flight.
func newRepairReads(storeReads int) repairReads {
	limit := min(maxRepairReads, storeReads/4)
	return repairReads{slots: make(chan struct{}, limit), released: map[Key]chan struct{}{}}
}

// limit returns a form of read that first waits for its turn. The caller must release k later.
func (r repairReads) limit(k Key, read func(Key)) func(Key) {
	released := make(chan struct{})
	r.released[k] = released

	return func(k Key) {
		select {
		case r.slots <- struct{}{}:
			defer func() { <-r.slots }()
		case <-released:
		case <-time.After(maxRepairDelay):
		}
		read(k)
	}
}

// release forgets k. If the read of k is still waiting for its turn, the read starts at once.
func (r repairReads) release(k Key) {
	if released, isLimited := r.released[k]; isLimited {
		close(released)
		delete(r.released, k)
	}
}
