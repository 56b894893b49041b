package web

import "cartwheel/internal/base/valuesize"

// This file decides which reservation gets memory next. Reservations are served in the order of
// their arrival, with two exceptions that keep slow clients from delaying quick requests:
//
//  1. Downloads share only a part of the response budget. A download that waits for that part
//     holds up only later downloads.
//  2. A quick reservation that fits may overtake one that does not. Overtaking stops as soon as the
//     first waiter lacks only the memory of the overtakers, so they cannot starve that waiter.

// downloadShare returns the part of a response budget that downloads may hold. The rest of the
// smallest budget is enough to look up one value of the largest size.
func downloadShare(limit int64) int64 { return limit / 4 * 3 }

// claim is what one reservation holds or wants.
type claim struct {
	bytes        int64 // see Budget.charge
	use          use
	hasOvertaken bool
}

// use says what determines how long a reservation is held.
type use uint8

const (
	forClient     use = iota // a client sends or receives the bytes, at any speed
	forSlowUpload            // the start of the body has shown that the client is slow
	forLookup                // the bytes are needed only while the replicas are read
	forUnqueued              // the holder cannot wait, so the share of the downloads does not apply
)

// isLong reports whether the claim is limited because a slow client could hold it for a long time.
func (c claim) isLong() bool {
	return c.use != forLookup && c.use != forUnqueued && c.bytes > valuesize.MaxOrdinary
}

func (c claim) isQuick() bool { return c.use != forSlowUpload && !c.isLong() }

func (c claim) longBytes() int64 {
	if c.isLong() {
		return c.bytes
	}
	return 0
}

func (c claim) overtakingBytes() int64 {
	if c.hasOvertaken {
		return c.bytes
	}
	return 0
}

// change is a request to replace one claim with another.
type change struct{ held, wanted claim }

func (c change) missing() int64 { return c.wanted.bytes - c.held.bytes }

// usage holds the sums of a budget on which admission depends.
type usage struct {
	maxLongBytes    int64 // the share of the downloads, or 0 if the budget has no such share
	longBytes       int64
	overtakingBytes int64 // includes the bytes of Budget.Take
	keptBytes       int64 // the bytes to which rule 2 of Budget applies
}

// waitersAhead summarizes the waiters that have arrived before a request.
type waitersAhead struct {
	hasDownload bool  // one of them waits for the share of the downloads
	missing     int64 // what the first of the others needs, or 0 if there is no other
}

type decision uint8

const (
	admit decision = iota
	admitOutOfOrder
	awaitShare
	awaitMemory
)

func (d decision) isAdmitted() bool { return d == admit || d == admitOutOfOrder }

// decide applies the rules to one request. free is the unused part of the budget.
func (u usage) decide(c change, ahead waitersAhead, free int64) decision {
	needsShare := u.maxLongBytes > 0 && c.wanted.longBytes() > c.held.longBytes()
	if needsShare && (ahead.hasDownload || !u.hasShareFor(c)) {
		return awaitShare
	}

	// A lookup must not use the memory with which it has overtaken for a download.
	needsTurn := c.missing() > 0 || needsShare && c.held.hasOvertaken
	switch {
	case c.missing() > free:
		return awaitMemory
	case !needsTurn || ahead.missing == 0:
		return admit
	case c.wanted.isQuick() && !u.isHeldUpByOvertakers(ahead, free):
		return admitOutOfOrder
	}
	return awaitMemory
}

// hasShareFor reports whether the share of the downloads has room for c. Memory that waiting
// requests keep never excludes a download, because those requests may be waiting behind it.
func (u usage) hasShareFor(c change) bool {
	others := u.longBytes - c.held.longBytes()
	return others+c.wanted.bytes <= u.maxLongBytes || others <= u.keptBytes
}

// isHeldUpByOvertakers reports whether the first waiter will fit once the overtakers have finished.
func (u usage) isHeldUpByOvertakers(ahead waitersAhead, free int64) bool {
	return ahead.missing > 0 && ahead.missing <= free+u.overtakingBytes
}
