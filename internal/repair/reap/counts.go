package reap

import (
	"cmp"
	"encoding/json"
	"sync"
	"sync/atomic"

	"cartwheel/internal/model/register"
	"cartwheel/vclock"
)

// recordCounts holds the numbers of reapable records in a partition.
type recordCounts struct {
	Tombstones int64 `json:"Tombstones"`
	Expiring   int64 `json:"Expiring"` // records with a value that has an expiry time, past or future
	// IDs counts those tombstones and expiring records that hold the claims of a request id.
	IDs int64 `json:"IDs,omitempty"`
}

// addObject adds n to the count of tombstones or of expiring records, if o is one of those.
func (c *recordCounts) addObject(holdsID bool, o vclock.Object, n int64) {
	if holdsID && !o.Missing() {
		c.IDs += n
	}

	switch {
	case isTombstone(o):
		c.Tombstones += n
	case o.Expires():
		c.Expiring += n
	}
}

// reapTimes holds the times that govern the reaping of a record, in Unix milliseconds. For a set of
// records, it holds the earliest time of each kind.
type reapTimes struct {
	// Deleted is when a tombstone was written, or never for other records.
	Deleted int64 `json:"Deleted"`
	// Due is the result of Bucket.dueTime, or the time to free the values if that is earlier.
	Due int64 `json:"Due"`
	// TTLDrop is the result of Bucket.ttlDropTime.
	TTLDrop int64 `json:"Lapse"`
}

var noRecords = reapTimes{never, never, never}

// keepEarliest lowers each time in e to the corresponding time in f, if that is earlier.
func (e *reapTimes) keepEarliest(f reapTimes) {
	*e = reapTimes{min(e.Deleted, f.Deleted), min(e.Due, f.Due), min(e.TTLDrop, f.TTLDrop)}
}

// reapTimesOf computes the reap times of an object.
func (b Bucket) reapTimesOf(o vclock.Object) reapTimes {
	return b.reapTimesWithDue(o, b.dueTime(o))
}

// earliestReapTimesOf returns a lower bound for the times that a search computes. It runs for
// commits, so it does not decode the request table of a linearizable key.
func (b Bucket) earliestReapTimesOf(o vclock.Object) reapTimes {
	if register.Is(o) {
		return b.reapTimesWithDue(o, b.deadFrom(o))
	}
	return b.reapTimesWithDue(o, min(b.dueTime(o), freeTime(o)))
}

func (b Bucket) reapTimesWithDue(o vclock.Object, due int64) reapTimes {
	e := reapTimes{never, due, b.ttlDropTime(o)}
	if isTombstone(o) {
		e.Deleted = cmp.Or(Bucket{}.deadFrom(o), never) // A linearizable key that never had a value has no time.
	}
	return e
}

// partitionCounts holds the counts, the earliest reap times and the candidates of one partition.
type partitionCounts struct {
	Counted  bool         `json:"Counted"`
	Counts   recordCounts `json:"Counts"`            // exact once Counted is true
	Earliest reapTimes    `json:"First"`             // a lower bound, because removing a record does not raise it
	Scanned  int64        `json:"Scanned,omitempty"` // the number of all records when the candidates were last refilled

	scanCounts  recordCounts // the counts of the running scan, plus the commits since its snapshot
	candidates  candidates
	isSearching bool            // a search has taken candidates, which only Earliest covers in the meantime
	selected    map[string]bool // the names that this search has selected, and that no commit has changed since
}

// Counts tracks the tombstones and expiring records of each partition, so that the reaper reads
// only the records that it may remove. It observes the store's commits, and the scans that
// build the Merkle trees. It is safe for concurrent use.
type Counts struct {
	bucketOf func(name string) Bucket
	maxBytes int // for the candidates of all partitions
	ids      atomic.Int64

	mu         sync.Mutex
	partitions map[uint16]*partitionCounts
}

// NewCounts returns a Counts in which no partition has been counted yet. bucket returns the
// properties for a key's name, and must not block. maxBytes limits the memory for candidates.
func NewCounts(bucket func(name string) Bucket, maxBytes int) *Counts {
	return &Counts{bucketOf: bucket, maxBytes: maxBytes, partitions: map[uint16]*partitionCounts{}}
}

// updatePartition calls f with the counts of a partition, while holding the lock.
func (c *Counts) updatePartition(partition uint16, f func(*partitionCounts)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.partitions[partition] == nil {
		c.partitions[partition] = &partitionCounts{Earliest: noRecords, candidates: candidates{unlisted: noRecords}}
	}

	t := c.partitions[partition]
	before := t.Counts.IDs
	f(t)
	c.ids.Add(t.Counts.IDs - before)
}

// StoredIDs returns the number of request ids in all partitions. After a crash, it is too low until they have been counted again.
func (c *Counts) StoredIDs() int64 { return c.ids.Load() }

// forPartition returns a copy of the counts of a partition, without the listed and the selected names.
func (c *Counts) forPartition(partition uint16) (t partitionCounts) {
	c.updatePartition(partition, func(now *partitionCounts) { t = *now })
	t.candidates.listed, t.selected = nil, nil
	return t
}

// ObserveCommit updates the counts for a commit that changed a record from before to after. It must
// not be called for hints. It does not block.
func (c *Counts) ObserveCommit(partition uint16, name string, before, after vclock.Object) {
	if !mayBecomeReapable(before) && !mayBecomeReapable(after) {
		return
	}

	holdsID := c.bucketOf(name).HoldsIDs
	c.updatePartition(partition, func(t *partitionCounts) {
		if t.Counts.addObject(holdsID, before, -1); t.Counted && t.Counts.Tombstones == 0 {
			t.Earliest.Deleted, t.candidates.unlisted.Deleted = never, never
		}
		t.Counts.addObject(holdsID, after, 1)
		t.scanCounts.addObject(holdsID, before, -1)
		t.candidates.remove(name)
		delete(t.selected, name)
		c.addLocked(t, name, after)
	})
}

// addLocked adds an object to the scan counts and the candidates of its partition.
func (c *Counts) addLocked(t *partitionCounts, name string, o vclock.Object) {
	if mayBecomeReapable(o) {
		bucket := c.bucketOf(name)
		e := bucket.earliestReapTimesOf(o)
		e.Due = min(e.Due, recheckTime(o, 0))
		t.scanCounts.addObject(bucket.HoldsIDs, o, 1)
		c.addCandidateLocked(t, name, e)
	}
}

func (c *Counts) addCandidateLocked(t *partitionCounts, name string, e reapTimes) {
	records := int(max(t.Scanned, t.Counts.Tombstones+t.Counts.Expiring, t.scanCounts.Tombstones+t.scanCounts.Expiring))
	t.candidates.add(name, e, min(max(minCandidateBytes, records*candidateBytesPerRecord), c.maxBytes/len(c.partitions)))
	t.Earliest.keepEarliest(e)
}

// StartScan starts to recount a partition. Call it between two commits, when a scan of the whole
// partition takes its snapshot. Then call AddScanned with each record, and FinishScan if the scan
// was complete. Only one such scan may run per partition.
func (c *Counts) StartScan(partition uint16) {
	c.updatePartition(partition, func(t *partitionCounts) { t.scanCounts = recordCounts{} })
}

// AddScanned counts a record of the running scan.
func (c *Counts) AddScanned(partition uint16, name string, o vclock.Object) {
	if mayBecomeReapable(o) {
		c.updatePartition(partition, func(t *partitionCounts) { c.addLocked(t, name, o) })
	}
}

// FinishScan replaces the counts of a partition with those of the completed scan.
func (c *Counts) FinishScan(partition uint16) {
	c.updatePartition(partition, func(t *partitionCounts) { t.Counted, t.Counts = true, t.scanCounts })
}

// canDropByTTL reports whether an owner may drop the object without a round at the given time.
func (c *Counts) canDropByTTL(name string, o vclock.Object, now int64) bool {
	return mayBecomeReapable(o) && c.bucketOf(name).ttlDropTime(o) <= now
}

// savedCounts is the persisted form of Counts, which is written after the store was closed cleanly.
type savedCounts struct {
	Run        uint64                     `json:"Run"`
	Partitions map[uint16]partitionCounts `json:"Tallies"`
	Candidates map[uint16][]byte          `json:"Candidates,omitempty"`
}

// Save encodes the counts for [Counts.Load] after a restart. The store must be closed, and run is
// its run ID. If withLists is false, it leaves out the candidates to save disk space.
func (c *Counts) Save(run uint64, withLists bool) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	saved := savedCounts{run, make(map[uint16]partitionCounts, len(c.partitions)), map[uint16][]byte{}}
	for p, t := range c.partitions {
		saved.Partitions[p] = *t
		if withLists && !t.isSearching {
			saved.Candidates[p] = t.candidates.shortened(maxSavedCandidateBytes / len(c.partitions)).encode()
		}
	}
	return json.Marshal(saved)
}

// Load restores the counts that Save returned, and must be called before the first commit. It
// returns false if the data is corrupt, or was not saved by formerRun, the run that last used the
// store.
func (c *Counts) Load(data []byte, formerRun uint64) bool {
	var saved savedCounts
	if json.Unmarshal(data, &saved) != nil || saved.Run != formerRun {
		return false
	}
	for p, counts := range saved.Partitions {
		var err error
		if counts.candidates, err = decodeCandidates(saved.Candidates[p], c.maxBytes/len(saved.Partitions)); err != nil {
			counts.candidates = candidates{unlisted: counts.Earliest} // For example, an older version has saved none.
		}
		c.updatePartition(p, func(t *partitionCounts) { *t = counts })
	}
	return true
}
