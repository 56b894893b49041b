package reap

import (
	"encoding/binary"
	"maps"
	"slices"

	"cartwheel/internal/base/wire"
)

const (
	// A partition's candidates may take candidateBytesPerRecord for each of its records. That is
	// about one record in 32, so the scans that refill the list cost the same per reaped record in
	// a store of any size. A small partition gets minCandidateBytes.
	candidateBytesPerRecord = 4
	minCandidateBytes       = 32 << 10

	// maxSavedCandidateBytes limits the candidates that a shutdown saves. Encoding them takes several
	// times their size in memory, and on a full disk their space comes out of the ballast file.
	maxSavedCandidateBytes = 4 << 20
)

// candidates lists the records of one partition that are due first (docs/design/deletion.md#finding-the-records-that-are-due).
//
// Each reapable record is either listed or covered by unlisted, with times that are no later than
// its own. A listed record may have changed or may be gone, so the reaper reads it before it decides.
type candidates struct {
	listed   map[string]reapTimes // by name
	bytes    int                  // the memory of listed
	unlisted reapTimes            // once one of these times has come, the partition must be scanned
}

func recordBytes(name string) int { return recordOverhead + len(name) }

// add lists a record, or covers it by unlisted if a scan would find it first anyway. It never raises
// the times of a listed record, because the caller may have read an outdated version. If the list
// exceeds maxBytes, the records that are due last become unlisted.
func (c *candidates) add(name string, times reapTimes, maxBytes int) {
	switch old, isListed := c.listed[name]; {
	case isListed:
		times.keepEarliest(old)
	case times.Due >= c.unlisted.Due:
		c.unlisted.keepEarliest(times)
		return
	default:
		c.bytes += recordBytes(name)
	}
	if c.listed == nil {
		c.listed = map[string]reapTimes{}
	}
	c.listed[name] = times
	for c.bytes > maxBytes {
		c.unlistLatest()
	}
}

// unlistLatest removes at least an eighth of the list, so that few additions have to sort it.
func (c *candidates) unlistLatest() {
	due := make([]int64, 0, len(c.listed))
	for _, times := range c.listed {
		due = append(due, times.Due)
	}
	slices.Sort(due)
	for _, rec := range c.take(func(e reapTimes) bool { return e.Due >= due[len(due)*7/8] }) {
		c.unlisted.keepEarliest(rec.times)
	}
}

func (c *candidates) remove(name string) {
	if _, isListed := c.listed[name]; isListed {
		delete(c.listed, name)
		c.bytes -= recordBytes(name)
	}
}

// take removes the listed records whose times satisfy wanted, and returns their names and times.
func (c *candidates) take(wanted func(reapTimes) bool) (taken []record) {
	for name, times := range c.listed {
		if wanted(times) {
			taken = append(taken, record{name: name, times: times})
			c.remove(name)
		}
	}
	return taken
}

// earliest returns the earliest times of all records, listed or not.
func (c *candidates) earliest() reapTimes {
	e := c.unlisted
	for _, times := range c.listed {
		e.keepEarliest(times)
	}
	return e
}

// shortened returns a copy whose list takes at most maxBytes.
func (c *candidates) shortened(maxBytes int) *candidates {
	short := &candidates{unlisted: c.unlisted}
	for name, times := range c.listed {
		short.add(name, times, maxBytes)
	}
	return short
}

// encode returns the unlisted times, the length of the list, and each record's name and times.
func (c *candidates) encode() []byte {
	b := binary.BigEndian.AppendUint64(appendTimes(nil, c.unlisted), uint64(len(c.listed)))
	for _, name := range slices.Sorted(maps.Keys(c.listed)) {
		b = appendTimes(wire.AppendBytes(b, name), c.listed[name])
	}
	return b
}

func appendTimes(b []byte, e reapTimes) []byte {
	for _, t := range []int64{e.Deleted, e.Due, e.TTLDrop} {
		b = binary.BigEndian.AppendUint64(b, uint64(t))
	}
	return b
}

// decodeCandidates is the inverse of encode, for a list of at most maxBytes.
func decodeCandidates(b []byte, maxBytes int) (candidates, error) {
	r := wire.Read(b, errMalformed)
	readTimes := func() reapTimes { return reapTimes{int64(r.Uint64()), int64(r.Uint64()), int64(r.Uint64())} }
	c := candidates{unlisted: readTimes()}
	for n := r.Uint64(); n > 0 && r.Err() == nil; n-- {
		c.add(r.Text(), readTimes(), maxBytes)
	}
	return c, r.End()
}
