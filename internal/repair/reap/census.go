package reap

import (
	"encoding/json"
	"sync"

	"cartwheel/vclock"
)

// counts are the records of a partition.
type counts struct {
	Tombstones int64 `json:"Tombstones"`
	Expiring   int64 `json:"Expiring"` // with a value that has an end, be it past or not
}

func (c *counts) add(o vclock.Object, n int64) {
	switch {
	case isTombstone(o):
		c.Tombstones += n
	case o.Expires():
		c.Expiring += n
	}
}

// earliest has the least instants over some records.
type earliest struct {
	Deleted int64 `json:"Deleted"`
	Due     int64 `json:"Due"`
	Lapse   int64 `json:"Lapse"`
}

var noRecords = earliest{never, never, never}

func (e *earliest) add(f earliest) {
	*e = earliest{min(e.Deleted, f.Deleted), min(e.Due, f.Due), min(e.Lapse, f.Lapse)}
}

func (b Bucket) instants(o vclock.Object, named bool) earliest {
	e := earliest{never, b.due(o, named), b.lapse(o)}
	if isTombstone(o) {
		e.Deleted = Bucket{}.end(o)
	}
	return e
}

// tally is what is known of one partition.
type tally struct {
	Counted bool     `json:"Counted"`
	Counts  counts   `json:"Counts"` // exact once Counted
	First   earliest `json:"First"`  // may be too early: it does not rise when a record goes

	recount counts   // of the scan that builds the trees, and the changes since its snapshot
	fresh   earliest // of the changes since the reaper began to read the partition
}

// Census counts the records that end, so that nobody has to look for them where there are none. It follows the store's
// commits, and the scans that build trees. It is safe for concurrent use.
type Census struct {
	bucket func(name string) Bucket

	mu      sync.Mutex
	tallies map[uint16]*tally
}

// NewCensus returns a census that has counted nothing. bucket must not block.
func NewCensus(bucket func(name string) Bucket) *Census {
	return &Census{bucket: bucket, tallies: map[uint16]*tally{}}
}

func (c *Census) with(partition uint16, f func(*tally)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tallies[partition] == nil {
		c.tallies[partition] = &tally{First: noRecords}
	}
	f(c.tallies[partition])
}

func (c *Census) of(partition uint16) (t tally) {
	c.with(partition, func(now *tally) { t = *now })
	return t
}

// Change follows the commit of an own record. It does not block.
func (c *Census) Change(partition uint16, name string, before, after vclock.Object) {
	if !mayEnd(before) && !mayEnd(after) {
		return
	}
	c.with(partition, func(t *tally) {
		if t.Counts.add(before, -1); t.Counted && t.Counts.Tombstones == 0 {
			t.First.Deleted = never
		}
		t.Counts.add(after, 1)
		t.recount.add(before, -1)
		c.addLocked(t, name, after)
	})
}

func (c *Census) addLocked(t *tally, name string, o vclock.Object) {
	if mayEnd(o) {
		e := c.bucket(name).instants(o, false)
		t.recount.add(o, 1)
		t.First.add(e)
		t.fresh.add(e)
	}
}

// BeginCount is called at the snapshot of a scan of a whole partition, between two commits. Count gets its records, and
// EndCount follows if these were all. A partition has one such scan at a time.
func (c *Census) BeginCount(partition uint16) {
	c.with(partition, func(t *tally) { t.recount = counts{} })
}

// Count takes a record of the scan.
func (c *Census) Count(partition uint16, name string, o vclock.Object) {
	if mayEnd(o) {
		c.with(partition, func(t *tally) { c.addLocked(t, name, o) })
	}
}

// EndCount puts the counts of the scan in force.
func (c *Census) EndCount(partition uint16) {
	c.with(partition, func(t *tally) { t.Counted, t.Counts = true, t.recount })
}

// lapsed reports whether an owner may drop the object alone at an instant.
func (c *Census) lapsed(name string, o vclock.Object, now int64) bool {
	return mayEnd(o) && c.bucket(name).lapse(o) <= now
}

// savedCensus is the census of a store that was closed in order.
type savedCensus struct {
	Run     uint64           `json:"Run"`
	Tallies map[uint16]tally `json:"Tallies"`
}

// Save returns the census for the next life. run is that of the store, which is closed.
func (c *Census) Save(run uint64) ([]byte, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	saved := savedCensus{run, make(map[uint16]tally, len(c.tallies))}
	for p, t := range c.tallies {
		saved.Tallies[p] = *t
	}
	return json.Marshal(saved)
}

// Load takes over what Save returned, before the first commit. It returns false if the data are damaged, or the store was
// used by another run since.
func (c *Census) Load(data []byte, formerRun uint64) bool {
	var saved savedCensus
	if json.Unmarshal(data, &saved) != nil || saved.Run != formerRun {
		return false
	}
	for p, was := range saved.Tallies {
		c.with(p, func(t *tally) { *t = was })
	}
	return true
}
