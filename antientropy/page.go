package antientropy

import (
	"context"
	"fmt"
	"time"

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
	err := ts.cfg.Store.Scan(query.id.partition, query.after, nil, func(name string, o vclock.Object, err error) bool {
		return r.visitRecord(ctx, name, o, err)
	})
	if err != nil {
		return page{}, fmt.Errorf("scan partition %d: %w", query.id.partition, err)
	}
	if rest := r.scanned - r.chargedRecords; rest > 0 && r.waitErr == nil {
		r.waitErr = r.waitForThrottle(ctx, rest)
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
	size           int    // bytes in the page
	scanned        int    // records that the page covers
	chargedRecords int    // records that the throttle has counted as read
	chargedEntries int    // entries that the throttle has counted as transferred
	last           string // the last name that the page covers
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
	return true
}

// waitForNextRecord waits for the throttle after every scanStep records, and reports whether
// another record may be read. It returns false at the page's record or size limit, or if a wait
// fails or ends after the page's deadline. It stores the error of the wait in r.waitErr.
func (r *pageReader) waitForNextRecord(ctx context.Context) bool {
	if r.scanned == maxPageRecords || r.size >= maxPageBytes {
		return false
	}
	// The first records are read without waiting, so that every page makes progress even on a busy
	// node.
	if r.scanned == 0 || r.scanned%scanStep != 0 {
		return true
	}
	r.waitErr = r.waitForThrottle(ctx, scanStep)
	return r.waitErr == nil && !time.Now().After(r.deadline)
}

// waitForThrottle charges the given number of scanned records to the throttle, and waits. Objects
// that go to a peer count as full transfers. The sender has to throttle them, because a new member
// has no clients yet and cannot notice that copying slows requests down.
func (r *pageReader) waitForThrottle(ctx context.Context, records int) error {
	r.chargedRecords += records
	if r.query.forPeer {
		records += (len(r.page.entries) - r.chargedEntries) * (readsPerMove - 1)
		r.chargedEntries = len(r.page.entries)
	}
	return r.trees.waitToRead(ctx, records)
}

// addRecord adds a record to the page if the query selects it. It returns false if the page is
// full. If the read error err is set, the entry gets corruptDigest.
func (r *pageReader) addRecord(name string, o vclock.Object, err error) bool {
	if r.trees.cfg.N(name) != r.query.id.n || !r.query.leaves.has(leafOfName(name)) {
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
