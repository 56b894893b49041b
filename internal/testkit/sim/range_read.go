package sim

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// This file describes the result of any range read in the form of an index query, so that one checker
// serves all of them. In a read of keys or buckets, every value has the single term 0.

// readKind names a user of the range read.
type readKind string

const (
	indexQuery   readKind = "index query"
	unsortedList readKind = "unsorted list"
	sortedList   readKind = "sorted list"
	keyCounting  readKind = "count"
	bucketList   readKind = "list of buckets"
	valueList    readKind = "list with values"
	keyQuery     readKind = "query of $key"
	backupRead   readKind = "backup"
	feedReplay   readKind = "replay"
	prefixDrop   readKind = "drop" // its hits are the values that it has removed
)

// termKey is a key with one of its terms.
type termKey struct {
	term int64
	key  string
}

func (a termKey) compare(b termKey) int {
	return cmp.Or(cmp.Compare(a.term, b.term), strings.Compare(a.key, b.key))
}

func (a termKey) String() string { return fmt.Sprintf("%d:%s", a.term, a.key) }

// rangeRead is one successful read with its result. Each page of an index query is a read of its own.
type rangeRead struct {
	kind        readKind
	typ, bucket string     // bucket is "" in a list of buckets, whose hits have buckets as their keys
	prefix      string     // of the keys
	field       indexField // "" unless the read is an index query
	low, high   int64
	limit       int
	values      bool
	after       *termKey // the last hit of the previous page, or nil
	position    string   // the index.Hit.Position of after
	isPartial   bool     // the read accepts gaps

	via        string
	start, end time.Time
	hits       []rangeHit
	count      int      // replaces hits in a count
	gaps       []uint16 // the partitions that a partial read has reported

	firstRing, lastRing uint64 // the read has used rings with versions in this range
	zone                string // the zone to which the read is restricted while N counts per zone, or ""
}

type rangeHit struct {
	termKey
	position string
	writes   map[vclock.RequestID]bool // the siblings of the hit's object, if the read has values
}

// nameOf returns the name under which the read shows a key. isSelected is false if the read does not select that key.
func (p *rangeRead) nameOf(key ring.Key) (name string, isSelected bool) {
	if p.kind == bucketList {
		return key.Bucket, key.Type == p.typ
	}
	return key.Key, key.Type == p.typ && key.Bucket == p.bucket && strings.HasPrefix(key.Key, p.prefix)
}

// termsOf returns the terms under which the read finds a write. A delete has none.
func (p *rangeRead) termsOf(w *write) []int64 {
	if p.field != "" || w.deleted || w.deletesAll {
		return w.terms
	}
	return []int64{0}
}

// isFull reports whether the page has reached its limit, so that more hits may follow.
func (p *rangeRead) isFull() bool { return p.limit > 0 && len(p.hits) >= p.limit }

// next returns the query that continues a full page.
func (p *rangeRead) next() *rangeRead {
	next, last := *p, p.hits[len(p.hits)-1]
	next.after, next.position, next.hits = &last.termKey, last.position, nil
	return &next
}

// covers reports whether t is in the part of the range that the page has read.
func (p *rangeRead) covers(t termKey) bool {
	return p.low <= t.term && t.term <= p.high && (p.after == nil || t.compare(*p.after) > 0) &&
		(!p.isFull() || t.compare(p.hits[len(p.hits)-1].termKey) <= 0)
}

func (p *rangeRead) String() string {
	selection := fmt.Sprintf("%s/%s/%s*", p.typ, p.bucket, p.prefix)
	if p.field != "" {
		selection += fmt.Sprintf(" with %s from %d to %d after %v", p.field, p.low, p.high, p.after)
	}
	return fmt.Sprintf("the %s of %s (zone %q, limit %d, values %v, gaps %v) at %s from %s to %s",
		p.kind, selection, p.zone, p.limit, p.values, p.gaps, p.via, p.start.Format(timeFormat), p.end.Format(timeFormat))
}
