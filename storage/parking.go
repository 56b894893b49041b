package storage

import (
	"slices"
	"time"

	"cartwheel/internal/base/concurrent"
)

// While reads wait for the disk, the committer does not risk such a wait itself, because all writes
// would wait with it. It parks an operation whose record is not cached, and another goroutine reads
// that record. The read only fills the page cache, so it cannot make the committer use a stale record.
//
//	committer   park A, park B | apply c | apply d | apply B | apply A
//	readers     read A ......................................|
//	                    read B ....................|
//
// heldOps keeps the parked operations, and says which others overtake them. A plain build does not
// notice its disk reads, and parks nothing. Its page faults hold a processor each, so concurrent
// reads would gain little.

// maxParkedKeys limits the goroutines that read for the committer. At the limit, all writes wait.
const maxParkedKeys = 1024

// parking reads the records of the parked keys. Only the committer's goroutine calls its methods. The
// zero value parks nothing.
type parking struct {
	mayBeCold func(*op) bool
	read      func(Key)

	parked  map[Key]bool
	loaded  chan Key // has space for every parked key
	readers concurrent.Pool
	repairs repairReads

	// oldestRead restarts whenever another key becomes the oldest. The watchdog thus notices one hung
	// read among many that succeed, but does not take a long queue for a hang.
	oldestRead *stopwatch
	order      []Key // the parked keys, oldest first
}

func newParking(mayBeCold func(*op) bool, read func(Key), oldestRead *stopwatch, storeReads int) parking {
	return parking{
		mayBeCold: mayBeCold, read: read, parked: map[Key]bool{}, loaded: make(chan Key, maxParkedKeys),
		repairs: newRepairReads(storeReads), oldestRead: oldestRead,
	}
}

func (p *parking) isFull() bool { return len(p.parked) == maxParkedKeys }

// takeLoaded removes and returns the keys whose records have been read.
func (p *parking) takeLoaded() (keys []Key) {
	for range len(p.loaded) {
		k := <-p.loaded
		keys = append(keys, k)
		delete(p.parked, k)
		p.repairs.release(k)
		p.stopWatching(k)
	}
	return keys
}

func (p *parking) startWatching(k Key) {
	if len(p.order) == 0 {
		p.oldestRead.start()
	}
	p.order = append(p.order, k)
}

func (p *parking) stopWatching(k Key) {
	i := slices.Index(p.order, k)
	p.order = slices.Delete(p.order, i, i+1)

	switch {
	case len(p.order) == 0:
		p.oldestRead.stop()
	case i == 0:
		p.oldestRead.start()
	}
}

// parkIfCold parks the key of o if its record may be only on the disk, and starts to read that record.
func (c *committer) parkIfCold(o *op) {
	p := &c.parking
	if p.mayBeCold == nil || !o.hasRecord() || c.staging.has(o.key) {
		return
	}

	if !p.parked[o.key] {
		if o.isWarm || !p.mayBeCold(o) || c.open.changes(o.key) || c.writing.changes(o.key) {
			return
		}
		read := p.read
		if o.cold {
			read = p.repairs.limit(o.key, read)
		}
		p.parked[o.key] = true
		c.held.block(o.key)
		p.startWatching(o.key)
		p.readers.Go(func() {
			read(o.key)
			p.loaded <- o.key
			c.queue.notify(writerEvents{loaded: true})
		})
	}

	if !o.cold {
		p.repairs.release(o.key) // A client now waits for this read.
	}
	o.isWarm = true
}

// mayBeCold reports whether reading the record of o is likely to wait for the disk.
func (s *Store) mayBeCold(o *op) bool {
	return s.hasColdReads() && s.readCached(o.key).size == 0 && s.readStubFor(o).size == 0
}

func (s *Store) hasColdReads() bool { return s.hooks.hasColdReads || s.db.Disk.WasReadRecently() }

// warmRecord brings the record of k into the page cache. The committer's own read reports any error.
func (s *Store) warmRecord(k Key) {
	at, err := s.db.Snapshots.Acquire()
	if err != nil {
		return
	}
	defer s.db.Snapshots.Release(at)

	start := time.Now()
	s.hooks.lookup(k)
	st := s.readRecord(s.db.At(at), k, waitTurn)
	s.stats.recordLookup(start, st.size)
}
