package register

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
	"slices"
	"time"

	"cartwheel/internal/base/wire"
	"cartwheel/vclock"
)

// The table keeps the latest requests of a key within these limits. Known retries have the same number of places to
// themselves, so that ordinary traffic does not displace them before a delayed first attempt arrives. So have refusals, so
// that the losers of a race do not displace the winner.
const (
	TableSize           = 128
	entryLife           = 5 * time.Minute
	idempotencyKeyLife  = 24 * time.Hour
	minEncodedEntrySize = 15
)

// table lets a key recognize the retry of a request, and notice when it no longer can.
type table struct {
	entries []tableEntry // oldest first

	// These fields describe the entries that have left the table.
	leftVersion    uint64 // the highest version that one of them created
	leftStamp      int64  // their latest stamp
	leftRetryStamp int64  // the latest stamp of a known retry
}

type tableEntry struct {
	id        uint64 // a hash of the request id
	checksum  uint32
	outcome   Outcome
	condition uint8
	retry     bool // the attempt was known to be a retry
	lasting   bool // the request id is an idempotency key
	version   uint64
	stamp     int64
}

// The entries of one kind compete for the same places.
const (
	writeEntry = iota
	refusalEntry
	retryEntry
	entryKinds
)

func (e *tableEntry) kind() int {
	switch {
	case e.retry:
		return retryEntry
	case e.outcome == Applied:
		return writeEntry
	}
	return refusalEntry
}

func hashID(id vclock.RequestID) uint64 {
	sum := sha256.Sum256(id[:])
	return binary.BigEndian.Uint64(sum[:])
}

func (t *table) find(id vclock.RequestID) *tableEntry {
	hash := hashID(id)
	for i := range t.entries {
		if t.entries[i].id == hash {
			return &t.entries[i]
		}
	}
	return nil
}

func (t *table) add(r *Request, result Result) {
	t.entries = append(t.entries, tableEntry{
		id: hashID(r.ID), checksum: r.checksum(), outcome: result.Outcome, condition: uint8(result.Condition),
		retry: r.Since != 0, lasting: r.ID.IsLasting(), version: result.Version, stamp: r.Stamp,
	})
}

// mayPredateReaping reports whether an earlier attempt may be so old that its table has been reaped with the key. The key's
// present table cannot show that, because it has started empty.
func (r *Request) mayPredateReaping() bool {
	return r.Since != 0 && r.Since <= r.Stamp-entryLife.Milliseconds()
}

// mayHaveForgotten reports whether another attempt of a request that is not in the table may have had an entry.
func (t *table) mayHaveForgotten(r *Request) bool {
	// A write that requires a certain version creates a later one. If no later version has left the table, no attempt was
	// applied, whatever the clocks say. An attempt that was refused stays refused, because versions only rise.
	for _, c := range r.Conditions {
		if c.requiresOneVersion() && c.Versions[0] >= t.leftVersion {
			return false
		}
	}
	// Otherwise, an earlier attempt that another node has stamped may be among those versions, whatever the clocks say.
	if r.Since != 0 && r.Since < r.Stamp && slices.ContainsFunc(r.Conditions, Condition.requiresOneVersion) {
		return true
	}
	if r.mayPredateReaping() {
		return true
	}
	// In the first case, this attempt was delayed, and its retry has overtaken it. The other cases are the usual ones: an
	// earlier attempt, or an earlier proposal of this attempt, is older than what the table holds.
	return r.Stamp <= t.leftRetryStamp || r.Since != 0 && r.Since <= t.leftStamp || r.Proposed && r.Stamp <= t.leftStamp
}

// mayHaveApplied reports whether one of the writes that have left the table may be an earlier attempt by the client. It is
// stricter than mayHaveForgotten, because it decides only how a failure is reported, and never prevents a write.
func (t *table) mayHaveApplied(r *Request, current *Value) bool {
	if r.mayPredateReaping() {
		return true
	}
	if !r.MayBeRepeated || r.Since == r.Stamp || t.leftVersion == 0 {
		return false
	}
	for _, c := range r.Conditions {
		if !c.Negated && len(c.Versions) > 0 {
			return slices.ContainsFunc(c.Versions, func(v uint64) bool { return v != 0 && v < t.leftVersion })
		}
	}
	// Unless the request is known to be a retry, its id counts only for its lifetime. Otherwise an old key could never again
	// refuse a request that has an id.
	writtenAt := t.leftStamp
	if current != nil { // No write is newer than the current value, but leftStamp also covers refusals.
		writtenAt = min(writtenAt, current.Time.Wall().UnixMilli())
	}
	return r.Since != 0 || r.Stamp-writtenAt < lifetime(r.ID.IsLasting())
}

// lifetime returns for how many milliseconds a table with enough room keeps a request id.
func lifetime(lasting bool) int64 {
	if lasting {
		return idempotencyKeyLife.Milliseconds()
	}
	return entryLife.Milliseconds()
}

// expiry returns when the entry leaves the table at the latest, in Unix milliseconds.
func (e *tableEntry) expiry() int64 { return e.stamp + lifetime(e.lasting) }

// lastExpiry returns the time until which the table must be kept. mayPredateReaping relies on the entries that have left it too.
func (t *table) lastExpiry() (last int64) {
	if t.leftStamp != 0 {
		last = t.leftStamp + entryLife.Milliseconds()
	}
	for i := range t.entries {
		last = max(last, t.entries[i].expiry())
	}
	return last
}

// trim removes the entries that exceed the given size, or have expired at the given time in Unix milliseconds.
func (t *table) trim(now int64, size int) {
	var remaining [entryKinds]int // the entries of each kind that have not been visited yet
	for i := range t.entries {
		remaining[t.entries[i].kind()]++
	}
	t.entries = slices.DeleteFunc(t.entries, func(e tableEntry) bool {
		if remaining[e.kind()]--; remaining[e.kind()] < size && e.expiry() > now {
			return false
		}
		t.forget(&e)
		return true
	})
}

// forget records that an entry has left the table.
func (t *table) forget(e *tableEntry) {
	if t.leftStamp = max(t.leftStamp, e.stamp); e.retry {
		t.leftRetryStamp = max(t.leftRetryStamp, e.stamp)
	}
	if e.outcome == Applied {
		t.leftVersion = max(t.leftVersion, e.version)
	}
}

// forgetRestored records that a restore has created the given version. The backup's requests are not in the table.
func (t *table) forgetRestored(r *Request, version uint64) {
	savedAt := min(r.Value.Time.Wall().UnixMilli(), r.Stamp)
	t.leftStamp = max(t.leftStamp, savedAt)
	t.leftVersion = max(t.leftVersion, version-1)
}

// The header of a state has this layout. Integers are varints unless a size in bytes is given. The version and the stamp
// of an entry are signed differences from those of the previous entry.
//
//	header = 0x01 version left-version left-stamp left-retry-stamp count entry*
//	entry  = id[8] checksum[4] flags[1] version stamp
//	flags  = condition<<5 | lasting<<4 | retry<<3 | outcome
const (
	formatHeader   = 1
	outcomeMask    = 7
	flagRetry      = 1 << 3
	flagLasting    = 1 << 4
	conditionShift = 5
)

func (s *State) encodeHeader() []byte {
	t := &s.table
	b := append(make([]byte, 0, 48+20*len(t.entries)), formatHeader)
	for _, n := range [...]uint64{s.Version, t.leftVersion, uint64(t.leftStamp), uint64(t.leftRetryStamp), uint64(len(t.entries))} {
		b = binary.AppendUvarint(b, n)
	}
	var previous tableEntry
	for _, e := range t.entries {
		flags := e.condition<<conditionShift | byte(e.outcome)
		if e.retry {
			flags |= flagRetry
		}
		if e.lasting {
			flags |= flagLasting
		}
		b = append(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(b, e.id), e.checksum), flags)
		b = binary.AppendVarint(binary.AppendVarint(b, int64(e.version-previous.version)), e.stamp-previous.stamp)
		previous = e
	}
	return b
}

func (s *State) decodeHeader(header string, withTable bool) error {
	if !withTable {
		header = header[:min(len(header), 1+binary.MaxVarintLen64)] // Converting the string copies it.
	}
	r, t := wire.Read([]byte(header), ErrMalformed), &s.table
	if r.Uint(math.MaxUint8) != formatHeader {
		r.Fail("unknown format")
	}
	if s.Version = r.Uint(uint64(s.Ballot)); s.Value != nil && s.Version == 0 {
		r.Fail("a value has no version")
	}
	if !withTable {
		return r.Err()
	}
	t.leftVersion, t.leftStamp, t.leftRetryStamp = r.Uint(math.MaxInt64), int64(r.Uint(math.MaxInt64)), int64(r.Uint(math.MaxInt64))
	readSigned := func() int64 {
		u := r.Uint(math.MaxUint64)
		return int64(u>>1) ^ -int64(u&1)
	}
	t.entries = make([]tableEntry, r.Count(minEncodedEntrySize))
	var previous tableEntry
	for i := range t.entries {
		e := tableEntry{id: r.Uint64(), checksum: r.Uint32()}
		if flags := r.Take(1); flags != nil {
			e.outcome, e.condition = Outcome(flags[0]&outcomeMask), flags[0]>>conditionShift
			e.retry, e.lasting = flags[0]&flagRetry != 0, flags[0]&flagLasting != 0
		}
		if e.outcome < Applied || e.outcome > NotFound {
			r.Fail("bad outcome")
		}
		e.version, e.stamp = previous.version+uint64(readSigned()), previous.stamp+readSigned()
		if e.version > math.MaxInt64 { // It could not be stored as leftVersion.
			r.Fail("bad version")
		}
		t.entries[i], previous = e, e
	}
	return r.End()
}
