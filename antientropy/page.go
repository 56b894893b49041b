package antientropy

import (
	"context"
	"fmt"
	"time"

	"cartwheel/vclock"
)

const (
	// pageScan and pageTime bound the work for one page. Without them a page for few leaves could
	// scan a whole partition, and the peer would wait too long.
	pageScan = 16384
	pageTime = 2 * time.Second
	// entryBytes is the size of an entry besides name and object.
	entryBytes = 16
)

// A span says which keys a page has: keys of a pair in some leaves, after a name and, if upto is
// not "", up to another.
type span struct {
	pair        pair
	leaves      *leafSet
	after, upto string
	objects     bool // with objects, not only digests
	sent        bool // the objects go to a peer
}

// page reads one page of the own store. A page that ends early says how far it came. If ctx ends
// before the first key, page returns an error.
//
//	why the page ends              upto             done
//	full, or too much was read     the last name    false
//	the span has an end            that end         false
//	no more keys in the partition  ""               true
func (k *Keeper) page(ctx context.Context, s span) (page, error) {
	r := pageReader{k: k, span: s, deadline: time.Now().Add(pageTime)}
	err := k.cfg.Store.Scan(s.pair.partition, s.after, nil, func(name string, o vclock.Object, err error) bool {
		return r.visit(ctx, name, o, err)
	})
	if err != nil {
		return page{}, fmt.Errorf("scan partition %d: %w", s.pair.partition, err)
	}
	if rest := r.scanned - r.counted; rest > 0 && r.waitErr == nil {
		r.waitErr = r.pay(ctx, rest)
	}
	// With one record or more the page is of use, although it is short.
	if r.waitErr != nil && r.last == "" {
		return page{}, r.waitErr
	}
	switch {
	case r.stopped:
		r.page.upto = r.last
	case s.upto != "":
		r.page.upto = s.upto
	default:
		r.page.done = true
	}
	return r.page, nil
}

// pageReader fills one page from a scan.
type pageReader struct {
	k        *Keeper
	span     span
	deadline time.Time

	page    page
	size    int    // bytes in the page
	scanned int    // records
	counted int    // records that the throttle has counted as read
	paid    int    // entries that the throttle has counted as moved
	last    string // the last name that the page covers
	stopped bool   // the page ends early
	waitErr error  // why the throttle let no more records be read
}

// visit takes one record of the scan and returns false when the page is complete.
func (r *pageReader) visit(ctx context.Context, name string, o vclock.Object, err error) (more bool) {
	partition := r.span.pair.partition
	if err != nil {
		// This may be the first reader that meets the damage.
		r.k.MarkCorrupt(partition, name)
		if !r.k.plausible(partition, name) {
			return true
		}
	}
	if r.span.upto != "" && name > r.span.upto {
		// The page is complete, so stopped stays false.
		return false
	}
	if !r.mayRead(ctx) || !r.add(name, o, err) {
		r.stopped = true
		return false
	}
	// Also for a record that the span does not want: the page says of it that it has no such key.
	r.last = name
	r.scanned++
	return true
}

// mayRead reports whether the page may cover another record.
func (r *pageReader) mayRead(ctx context.Context) bool {
	if r.scanned == pageScan || r.size >= pageBytes {
		return false
	}
	// The first record is free, so that each page gets a little further, however busy the node is.
	if r.scanned == 0 || r.scanned%scanStep != 0 {
		return true
	}
	r.waitErr = r.pay(ctx, scanStep)
	return r.waitErr == nil && !time.Now().After(r.deadline)
}

// pay waits at the throttle for records that were read. An object that goes to a peer has the full price: a new member has
// no clients yet, so only the senders notice when copying slows requests down.
func (r *pageReader) pay(ctx context.Context, records int) error {
	r.counted += records
	if r.span.sent {
		records += (len(r.page.entries) - r.paid) * (readsPerMove - 1)
		r.paid = len(r.page.entries)
	}
	return r.k.waitToRead(ctx, records)
}

// add puts a record into the page if the span wants it. It returns false if there is no room.
func (r *pageReader) add(name string, o vclock.Object, err error) bool {
	e, wanted := r.k.entryOf(r.span, name, o, err)
	if !wanted {
		return true
	}
	cost := len(name) + entryBytes
	if r.span.objects && e.digest != corruptDigest {
		cost += o.Size()
	}
	// One record always fits, however large. Otherwise the exchange would not get beyond that one.
	if r.size > 0 && r.size+cost > pageBytes {
		return false
	}
	r.size += cost
	r.page.entries = append(r.page.entries, e)
	return true
}

// entryOf returns the entry for one record; wanted is false if the record is not in the span.
func (k *Keeper) entryOf(s span, name string, o vclock.Object, err error) (e entry, wanted bool) {
	if k.cfg.N(name) != s.pair.n || !s.leaves.has(leafOfName(name)) {
		return entry{}, false
	}
	if err != nil {
		return entry{name: name, digest: corruptDigest}, true
	}
	e = entry{name: name, digest: digestOf(o)}
	if s.objects {
		e.object = o
	}
	// A record without an object, as after a drop, counts as missing.
	return e, e.digest != 0
}
