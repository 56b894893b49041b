package antientropy

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"cartwheel/internal/repair/throttle"
	"cartwheel/vclock"
)

const (
	// maxPageRecords and maxPageTime limit the scan for one page. Without them, a page for a few
	// leaves could scan a whole partition, and the peer would wait too long.
	maxPageRecords = 16384
	maxPageTime    = 2 * time.Second
	// entryOverhead is the size of an entry without its name and object.
	entryOverhead = 16
)

// A pageQuery selects the keys of a page: those in the given leaves of one tree, with names greater
// than after and at most upto. An empty upto means that there is no upper bound.
type pageQuery struct {
	id          treeID
	leaves      *leafSet
	after, upto string
	withObjects bool // include the objects, and not only their digests
	forPeer     bool // the objects will be sent to a peer
	// peerEntries is the peer's page for the same range. An object that has the same digest there needs
	// no repair, so its entry may hold only an outline.
	peerEntries []entry
}

// readPage reads one page from the local store. The page reports the range of names that it covers.
// If ctx is done before the first record has been read, readPage returns an error. readPage waits
// for the throttle, and reports unreadable records with markCorrupt.
//
//	reason for the end of the page      upto                 done
//	it is full, or hit a scan limit     the last name read   false
//	the query has an upper bound        that bound           false
//	the partition has no more keys      ""                   true
func (ts *treeSet) readPage(ctx context.Context, query pageQuery) (page, error) {
	r := pageReader{trees: ts, query: query, deadline: time.Now().Add(maxPageTime)}
	err := ts.scanOutlines(query.id.partition, query.after, nil, r.needsValues, func(name string, o vclock.Object, err error) bool {
		return r.visitRecord(ctx, name, o, err)
	})
	ts.stats.scanned.Add(uint64(r.scanned))
	if err != nil {
		return page{}, fmt.Errorf("scan partition %d: %w", query.id.partition, err)
	}
	if r.debt.records > 0 && r.waitErr == nil {
		r.waitErr = r.waitForThrottle(ctx)
	}
	// A short page is still useful if it covers at least one record.
	if r.waitErr != nil && r.last == "" {
		return page{}, r.waitErr
	}
	switch {
	case r.truncated:
		r.page.upto = r.last
	case query.upto != "":
		r.page.upto = query.upto
	default:
		r.page.done = true
	}
	return r.page, nil
}

type pageReader struct {
	trees    *treeSet
	query    pageQuery
	deadline time.Time

	page           page
	size           int // bytes in the page
	scanned        int // records that the page covers
	debt           scanDebt
	chargedEntries int    // entries that the throttle has counted as transferred
	chargedSize    int    // bytes in those entries
	last           string // the last name that the page covers
	unselected     string // the last name whose values were not read because the query did not select it
	truncated      bool   // the page ends before the end of the query
	waitErr        error  // the error of the last wait for the throttle
}

// visitRecord adds one scanned record to the page if the query selects it, and returns false when
// the page is complete. err is the record's read error, which it reports with markCorrupt. It may
// wait for the throttle.
func (r *pageReader) visitRecord(ctx context.Context, name string, o vclock.Object, err error) (more bool) {
	partition := r.query.id.partition
	if err != nil {
		// This may be the first read that finds the corruption.
		r.trees.markCorrupt(partition, name)
		if !r.trees.isValidName(partition, name) {
			return true
		}
	}
	if r.query.upto != "" && name > r.query.upto {
		// The page covers the whole query, so it is not truncated.
		return false
	}
	if !r.waitForNextRecord(ctx) || !r.addRecord(name, o, err) {
		r.truncated = true
		return false
	}
	// The page also covers the records that the query does not select.
	r.last = name
	r.scanned++
	r.debt.records++
	r.debt.bytes += o.Size()
	return true
}

// waitForNextRecord waits for the throttle whenever the debt is due, and reports whether
// another record may be read. It returns false at the page's record or size limit, or if a wait
// fails or ends after the page's deadline. It stores the error of the wait in r.waitErr.
func (r *pageReader) waitForNextRecord(ctx context.Context) bool {
	if r.scanned == maxPageRecords || r.size >= maxPageBytes {
		return false
	}
	// The first records are read without waiting, so that every page makes progress even on a busy
	// node.
	if !r.debt.isDue() {
		return true
	}
	r.waitErr = r.waitForThrottle(ctx)
	return r.waitErr == nil && !time.Now().After(r.deadline)
}

// waitForThrottle charges the newly scanned records to the throttle, and waits. Objects
// that go to a peer count as full transfers. The sender has to throttle them, because a new member
// has no clients yet and cannot notice that copying slows requests down.
func (r *pageReader) waitForThrottle(ctx context.Context) error {
	cost := r.debt.takeCost()
	if r.query.forPeer {
		cost = max(cost, throttle.Cost(len(r.page.entries)-r.chargedEntries, r.size-r.chargedSize))
		r.chargedEntries, r.chargedSize = len(r.page.entries), r.size
	}
	return r.trees.cfg.Throttle.Wait(ctx, cost)
}

// selects reports whether the query selects a key.
func (r *pageReader) selects(name string) bool {
	q := &r.query
	return q.leaves.has(leafOfName(name)) && r.trees.cfg.N(name) == q.id.n && (q.upto == "" || name <= q.upto)
}

// needsValues reports whether the page needs more of a record than its outline.
func (r *pageReader) needsValues(name string, outline vclock.Object) bool {
	if !r.selects(name) {
		r.unselected = name
		return false
	}
	if p := r.trees.localPartition(r.query.id.partition); p == nil || p.mayHaveCorruptRecords() {
		return true
	}
	known := r.query.peerEntries
	i, found := slices.BinarySearchFunc(known, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
	return r.query.withObjects && (!found || known[i].digest != digestOf(outline))
}

// addRecord adds a record to the page if the query selects it. It returns false if the page is
// full. If the read error err is set, the entry gets corruptDigest.
func (r *pageReader) addRecord(name string, o vclock.Object, err error) bool {
	// The bucket's n_val may have changed since needsValues, and an outline must not pass for an object.
	if name == r.unselected || !r.selects(name) {
		return true
	}
	e := entry{name: name, digest: corruptDigest}
	if err == nil {
		if e.digest = digestOf(o); e.digest == 0 {
			return true // A record without an object, such as a dropped one, counts as missing.
		}
		if r.query.withObjects {
			e.object = o
		}
	}
	cost := len(name) + entryOverhead
	if r.query.withObjects && e.digest != corruptDigest {
		cost += o.Size()
	}
	// The first entry always fits, because a session could otherwise never get past a large object.
	if r.size > 0 && r.size+cost > maxPageBytes {
		return false
	}
	r.size += cost
	r.page.entries = append(r.page.entries, e)
	return true
}
