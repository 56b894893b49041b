package feed

import (
	"cmp"
	"hash/maphash"
	"slices"
	"time"

	"cartwheel/storage"
)

const (
	// holdTime is how long a key waits for a majority to log the same version.
	holdTime = 10 * time.Millisecond
	// retryDelay is how long a reader waits after a key or a member has failed.
	retryDelay = 500 * time.Millisecond
	// maxGroupKeys limits the keys that are read for one group of events.
	maxGroupKeys = 512
	// maxExpiryHold limits how long the entry of an expiry waits for the reader's clock. A clock that differs more is wrong.
	maxExpiryHold = 30 * time.Second
)

// entry is a log entry that a reader has fetched.
type entry struct {
	sequence uint64
	version  uint64 // see storage.LoggedVersion
	key      string

	votedIn epoch     // the result of admitVotes for the entry's poll
	due     time.Time // when the key is read even though no majority has logged this version
	failed  bool      // the key could not be read, so it is not read again before due
	done    bool      // the entry has been sent or skipped
}

// isExpiry reports whether the entry says that a value has expired. Such an entry names no version, and any read that starts
// after its due time includes it.
func (e *entry) isExpiry() bool { return e.version == storage.LoggedExpiry }

// clockLead returns how far the member's time of an entry is ahead of the reader's time now. An earlier read could still
// show a value that has expired for the member.
func (e *entry) clockLead(now time.Time) time.Duration {
	lead := time.UnixMicro(int64(e.sequence)).Sub(now)
	if lead < 0 || lead > maxExpiryHold {
		return 0
	}
	return lead
}

// queue holds the entries of one member's log that follow the cursor's position.
type queue struct {
	entries []entry
	through uint64 // the log has no other entries of the bucket up to this sequence number
	closes  bool   // the log ends at through for good

	inSyncRing uint64 // the member's ring version if it was in sync and the last poll reached the end of its log, or 0
}

func (q *queue) bytes() (n int) {
	for i := range q.entries {
		n += len(q.entries[i].key) + entryOverheadBytes
	}
	return n
}

// advance moves a position past the leading entries that are done.
func (q *queue) advance(p *position) {
	for len(q.entries) > 0 && q.entries[0].done {
		p.sequence, q.entries = q.entries[0].sequence, q.entries[1:]
	}
	if len(q.entries) == 0 {
		q.entries, p.sequence, p.closed = nil, q.through, p.closed || q.closes
	}
}

// sentVersions remembers, for recent keys, the version of the last event if a majority of the owners had that version.
// Further entries with that version need no event: the client has seen it, and any quorum read returns it.
type sentVersions struct {
	seed            maphash.Seed
	recent, earlier map[uint64]uint64 // by the hash of the key
}

// sentPerGeneration limits each of the two maps of sentVersions.
const sentPerGeneration = 4096

func newSentVersions() sentVersions { return sentVersions{seed: maphash.MakeSeed()} }

func (s *sentVersions) has(key string, version uint64) bool {
	hash := maphash.String(s.seed, key)
	sent, ok := s.recent[hash]
	if !ok {
		sent, ok = s.earlier[hash]
	}
	return ok && sent == version
}

// record notes that an event has been sent. The version counts only if it is agreed.
func (s *sentVersions) record(key string, version uint64, isAgreed bool) {
	hash := maphash.String(s.seed, key)
	if delete(s.earlier, hash); !isAgreed {
		delete(s.recent, hash)
		return
	}
	if s.recent == nil || len(s.recent) >= sentPerGeneration {
		s.recent, s.earlier = map[uint64]uint64{}, s.recent
	}
	s.recent[hash] = version
}

func (s *sentVersions) forgetAll() { s.recent, s.earlier = nil, nil }

// change is a key for which an event is to be produced.
type change struct {
	key   string
	first uint64 // the lowest sequence number among its entries
	// logged has the last entry of each member that has logged the key. An event that includes that entry's version also
	// includes those of the member's earlier entries.
	logged []loggedVersion
	isDue  bool
	// expiredBy is when the change was selected, if the entry of an expiry was due by then. Otherwise it is zero.
	expiredBy  time.Time
	willExpire bool // the event has a value that has yet to expire
	outcome
}

func (c *change) hasExpiry() bool { return !c.expiredBy.IsZero() }

type loggedVersion struct {
	member            memberID
	sequence, version uint64
	isVote            bool // see votes.go
	isIncluded        bool // set by the read: the event has this version or a later one
}

// outcome is the result of reading a key.
type outcome struct {
	event    *Event // nil if the key has not been read
	version  uint64
	isAgreed bool // a majority of the owners has had exactly this version
	isLocal  bool // the event is this node's replica, and has needed no quorum read
	err      error
}

// countLogged returns how many of the members' last entries have the given version and satisfy counts.
func (c *change) countLogged(version uint64, counts func(loggedVersion) bool) (n int) {
	for _, l := range c.logged {
		if l.version == version && counts(l) {
			n++
		}
	}
	return n
}

func anyEntry(loggedVersion) bool { return true }

func onlyVotes(l loggedVersion) bool { return l.isVote }

// withdrawVote notes that a member has a later entry for the key than the one in c.logged.
func (c *change) withdrawVote(member memberID) {
	for i := range c.logged {
		if c.logged[i].member == member {
			c.logged[i].isVote = false
		}
	}
}

// backlog holds the entries that a reader has fetched, and decides which of them need an event.
type backlog struct {
	queues map[memberID]*queue
	sent   sentVersions
	// expired has the keys whose expiry has been sent, and that have nothing left to expire. The entries of the other owners
	// for that expiry need no event.
	expired sentVersions
	reads   readHistory
}

// forgetSent makes every entry that the cursor has not passed need a new event. That includes the entries that are done but
// wait behind another entry, because a watcher that joins at the cursor has not got their events.
func (b *backlog) forgetSent() {
	b.sent.forgetAll()
	b.expired.forgetAll()
	for _, q := range b.queues {
		for i := range q.entries {
			q.entries[i].done = false
		}
	}
}

// selectChanges returns the keys to read now, oldest first. canSkip says that some entries need no event. next is when a
// further key becomes due, or zero.
func (b *backlog) selectChanges(now time.Time, majority int) (changes []*change, canSkip bool, next time.Time) {
	byKey := map[string]*change{}
	for member, q := range b.queues {
		for i := range q.entries {
			e := &q.entries[i]
			c := byKey[e.key]
			if c != nil {
				c.withdrawVote(member)
			}
			if e.done {
				continue
			}
			if b.sent.has(e.key, e.version) {
				canSkip = true
				continue
			}
			isDue := !now.Before(e.due)
			if !isDue && (next.IsZero() || e.due.Before(next)) {
				next = e.due
			}
			if !isDue && (e.failed || e.isExpiry()) {
				continue
			}
			if e.isExpiry() && b.expired.has(e.key, e.version) {
				e.done, canSkip = true, true
				continue
			}
			if c == nil {
				c = &change{key: e.key, first: e.sequence}
				byKey[e.key] = c
				changes = append(changes, c)
			}
			c.first = min(c.first, e.sequence)
			if e.isExpiry() {
				c.expiredBy, c.isDue = now, true
				continue
			}
			if last := len(c.logged) - 1; last >= 0 && c.logged[last].member == member {
				c.logged = c.logged[:last]
			}
			isVote := b.reads.isAfterLastRead(e.votedIn, e.key)
			c.logged = append(c.logged, loggedVersion{member: member, sequence: e.sequence, version: e.version, isVote: isVote})
			c.isDue = c.isDue || isDue || c.countLogged(e.version, anyEntry) >= majority
		}
	}
	changes = slices.DeleteFunc(changes, func(c *change) bool { return !c.isDue })
	slices.SortFunc(changes, func(a, b *change) int { return cmp.Or(cmp.Compare(a.first, b.first), cmp.Compare(a.key, b.key)) })
	return changes[:min(len(changes), maxGroupKeys)], canSkip, next
}

// settle applies the outcomes of the selected changes, and returns the events to send. It marks the entries that those
// events include, or that need none, as done, and moves the cursor past them. The queues must not have changed since
// selectChanges.
func (b *backlog) settle(c *cursor, changes []*change, now time.Time) (events []*Event) {
	byKey := make(map[string]*change, len(changes))
	for _, ch := range changes {
		byKey[ch.key] = ch
	}
	for member, q := range b.queues {
		for i := range q.entries {
			e := &q.entries[i]
			if e.done = e.done || b.sent.has(e.key, e.version); !e.done && byKey[e.key] != nil {
				byKey[e.key].settleEntry(member, e, now)
			}
		}
		q.advance(c.find(member))
	}
	for _, ch := range changes {
		if ch.event != nil && !ch.isLocal {
			b.reads.recordRead(ch.key)
		}
		// An entry with the version 0 may stand for another value with the version that was sent.
		mayLookDifferent := ch.hasExpiry() || ch.version != 0 && ch.countLogged(0, anyEntry) > 0
		if ch.event != nil && (mayLookDifferent || !b.sent.has(ch.key, ch.version)) {
			events = append(events, ch.event)
			b.recordEvent(ch)
		}
	}
	return events
}

func (b *backlog) recordEvent(c *change) {
	b.sent.record(c.key, c.version, c.isAgreed)
	if c.hasExpiry() || c.willExpire {
		b.expired.record(c.key, storage.LoggedExpiry, !c.willExpire)
	}
}

// settleEntry marks a member's entry for the key as done if the event includes it, and otherwise delays it.
func (c *change) settleEntry(member memberID, e *entry, now time.Time) {
	i := slices.IndexFunc(c.logged, func(l loggedVersion) bool { return l.member == member })
	isSelected := i >= 0 && e.sequence <= c.logged[i].sequence
	if e.isExpiry() {
		isSelected = !e.due.After(c.expiredBy)
	}

	switch {
	case !isSelected:
	case c.event != nil && (e.isExpiry() || c.logged[i].isIncluded):
		e.done = true
	case c.event != nil || c.err != nil:
		e.failed, e.due = true, now.Add(retryDelay)
	}
}

// hasFailedEntries reports whether any entry waits for another attempt to read its key.
func (b *backlog) hasFailedEntries() bool {
	for _, q := range b.queues {
		if slices.ContainsFunc(q.entries, func(e entry) bool { return e.failed && !e.done }) {
			return true
		}
	}
	return false
}
