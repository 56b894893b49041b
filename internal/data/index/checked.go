package index

import (
	"fmt"
	"math"
	"sync"
	"time"

	"cartwheel/vclock"
)

// checkedRecord holds the next terms of a record that a query selects. It does not refer to the record's values.
type checkedRecord struct {
	terms        termWindow
	windowBytes  int // the limit with which terms was built
	digest       uint64
	version      uint64 // see storage.IndexReader.Version; 0 for an object that was merged from several replicas
	isUnverified bool   // the terms come from metadata without a checksum; see storage.IndexReader.Peek
	// No value of the record expires between these times, which are in Unix milliseconds.
	validFrom, validUntil int64
}

// A record's first window has up to 64 short terms, and each further window is eight times as large.
// A query therefore parses a record only a few times, and a record with few hits takes little of the cache.
// A record that the cache has evicted starts with a small window again.
const (
	firstWindowBytes = 64 * hashBytes
	windowGrowth     = 8
	maxWindowBytes   = 256 << 10
)

// check parses the values of o for a hit with the given term. previous is what the cache had for the
// record, and may be zero.
func (m *matcher) check(o vclock.Object, now time.Time, encoded string, previous checkedRecord) checkedRecord {
	r := checkedRecord{digest: o.Digest(), validUntil: math.MaxInt64}
	r.windowBytes = min(max(firstWindowBytes, windowGrowth*previous.windowBytes), maxWindowBytes)
	r.terms = m.window(o, now, encoded, r.windowBytes)

	for i := range o.Siblings {
		if expiry := o.Siblings[i].Expiry; expiry <= now.UnixMilli() {
			r.validFrom = max(r.validFrom, expiry)
		} else {
			r.validUntil = min(r.validUntil, expiry)
		}
	}
	return r
}

// canDecide reports whether r suffices to check an entry with the given term. Unverified terms can
// confirm an entry, but cannot refute it.
func (r *checkedRecord) canDecide(encoded string) bool {
	if !r.isUnverified {
		return true
	}
	isHidden, ok := r.terms.find(encoded)
	return ok && !isHidden
}

// hasAfter reports whether the query will come back to the record after the given term.
func (r *checkedRecord) hasAfter(encoded string) bool { return r.terms.hasAfter(encoded) }

// checkedKey names a record, and everything besides the record and the time that its checkedRecord depends on.
type checkedKey struct {
	selection string // see matcher.selection
	name      string
	isMerged  bool
}

// selection returns a string that is equal for two matchers only if their ranges select the same terms.
func (m *matcher) selection() string {
	low := m.low.String()
	return fmt.Sprintf("%x %d %q %d %s%s", m.index.id, m.visibility, m.field, len(low), low, m.high)
}

// checkedCache keeps a window of a record's terms from its first hit to its last. The hits of a record with many terms are spread over
// the whole range, and would otherwise each cost a parse of the record. The cache belongs to the node, because a page may
// have only one hit of each record.
//
// A full cache evicts arbitrary records. A query visits its records in cycles, so the least recently used record would be
// the next one that it needs. The cache may exceed maxBytes by one record.
type checkedCache struct {
	maxBytes int

	mu      sync.Mutex
	records map[checkedKey]checkedRecord
	bytes   int
}

func cachedBytes(k checkedKey, r checkedRecord) int {
	const overhead = 300
	return overhead + len(k.selection) + len(k.name) + r.terms.size()
}

// get returns a record for its hit with the given term. The caller must compare the record's version or digest.
// If ok is false, r is good only as the argument of matcher.check.
func (c *checkedCache) get(k checkedKey, encoded string, now time.Time) (r checkedRecord, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if r, ok = c.records[k]; ok && !r.hasAfter(encoded) {
		c.removeLocked(k)
	}

	isCurrent := r.validFrom <= now.UnixMilli() && now.UnixMilli() < r.validUntil
	return r, ok && isCurrent && r.terms.covers(encoded)
}

func (c *checkedCache) put(k checkedKey, r checkedRecord) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(k)
	for victim := range c.records {
		if c.bytes <= c.maxBytes {
			break
		}
		c.removeLocked(victim)
	}
	if c.records == nil {
		c.records = map[checkedKey]checkedRecord{}
	}
	c.records[k], c.bytes = r, c.bytes+cachedBytes(k, r)
}

func (c *checkedCache) removeLocked(k checkedKey) {
	if r, ok := c.records[k]; ok {
		c.bytes -= cachedBytes(k, r)
		delete(c.records, k)
	}
}
