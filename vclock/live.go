package vclock

import (
	"math"
	"time"
)

// RecordLives is [Object.Lives] for an encoded record. It decides most records by their first value, and allocates nothing
// for them. b may be the beginning of the encoding, as for [RecordLive]. lastWins is called only if there are siblings.
func RecordLives(b []byte, now time.Time, lastWins func() bool) (bool, error) {
	d := decode(b)
	flags, live, alone := d.firstValue()
	if !live {
		return false, d.Err()
	}
	expiry := d.expiry(flags)
	switch {
	case d.Err() != nil:
		return false, d.Err()
	case alone:
		return expiry == 0 || expiry > now.UnixMilli(), nil
	case expiry == 0 && !lastWins():
		return true, nil
	}
	r, err := DecodeRecord(b)
	return err == nil && r.Object.Lives(now, lastWins()), err
}

// RecordLive reports whether the object of an encoded record has a sibling that is no tombstone, and if so
// whether that is its only sibling. It
// allocates nothing and stops at the first one, so that b may be the beginning of the encoding: an
// error, which wraps [ErrDecode], says that b is malformed or ends before that can be told. What
// comes after that sibling's flags is not checked.
func RecordLive(b []byte) (live, alone bool, err error) {
	d := decode(b)
	_, live, alone = d.firstValue()
	return live, alone, d.Err()
}

// firstValue reads a record up to the flags of the first sibling that is no tombstone.
func (d *decoder) firstValue() (flags byte, found, alone bool) {
	// The actor that the record has outside of the object.
	d.Uint64()
	d.Uint(math.MaxUint64)
	if f := d.Take(1); f == nil || f[0] != formatObject {
		d.Fail("unknown format")
	}
	// The clock is skipped, entry by entry: only its end matters, where the siblings begin.
	for range d.Uint(math.MaxUint64) {
		d.Uint64()
		d.Uint(math.MaxUint64)
		d.Uint(math.MaxUint64)
		if d.Err() != nil {
			return 0, false, false
		}
	}
	siblings := d.Uint(math.MaxUint64)
	for range siblings {
		d.Uint(math.MaxUint64)
		d.Uint(math.MaxUint64)
		flags := d.Take(1)
		if flags == nil || flags[0]&^flagsKnown != 0 {
			d.Fail("unknown flags")
		}
		if d.Err() != nil {
			return 0, false, false
		}
		if flags[0]&flagDeleted == 0 {
			// The value itself may be long and may lie beyond b: nobody needs it to tell.
			return flags[0], true, siblings == 1
		}
		d.skipTombstone(flags[0])
	}
	return 0, false, false
}

// expiry reads a sibling whose flags were read, up to its expiry.
func (d *decoder) expiry(flags byte) int64 {
	if flags&flagRequest != 0 {
		d.Take(len(RequestID{}))
	}
	d.Uint64()
	if flags&flagExpiry == 0 {
		return 0
	}
	return int64(d.Uint(math.MaxUint64))
}

// skipTombstone goes to the end of a sibling without a value whose flags were read.
func (d *decoder) skipTombstone(flags byte) {
	d.expiry(flags)
	d.Bytes() // the type
	for range d.Uint(math.MaxUint64) {
		d.Bytes()
		d.Bytes()
		if d.Err() != nil {
			return
		}
	}
	d.Bytes() // no value
}
