package vclock

import (
	"math"
	"time"
)

// RecordLives is like [Object.Lives] for an encoded record. For most records it reads only up to
// the first value, and does not allocate. b may be a prefix of the encoding, as for [RecordLive].
// lastWins reports whether the bucket is last-write-wins, and is called only if the record has
// several siblings.
func RecordLives(b []byte, now time.Time, lastWins func() bool) (bool, error) {
	d := newDecoder(b)
	flags, live, alone := d.seekFirstValue()
	if !live {
		return false, d.Err()
	}
	expiry := d.readExpiry(flags)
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

// RecordLive reports whether an encoded record has a sibling that is not a tombstone, and if so,
// whether that is its only sibling. It ignores expiry and does not allocate.
//
// It stops at the flags of the first such sibling and does not check the rest, so b may be a prefix
// of the encoding. An error wraps [ErrDecode], and means that b is malformed or too short to
// decide.
func RecordLive(b []byte) (live, alone bool, err error) {
	d := newDecoder(b)
	_, live, alone = d.seekFirstValue()
	return live, alone, d.Err()
}

// seekFirstValue reads an encoded record up to and including the flags of its first sibling that is
// not a tombstone. alone says that the record has no other sibling.
func (d *decoder) seekFirstValue() (flags byte, found, alone bool) {
	// Skip the record's actor.
	d.Uint64()
	d.Uint(math.MaxUint64)
	if f := d.Take(1); f == nil || f[0] != formatObject {
		d.Fail("unknown format")
	}
	// Skip the clock.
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
			// Do not read the value, which may be large and may extend beyond the input.
			return flags[0], true, siblings == 1
		}
		d.skipTombstone(flags[0])
	}
	return 0, false, false
}

// readExpiry returns the expiry time of a sibling whose flags have just been read, or 0 if it has
// none. It skips the request id and the write time, which precede the expiry time.
func (d *decoder) readExpiry(flags byte) int64 {
	if flags&flagRequest != 0 {
		d.Take(len(RequestID{}))
	}
	d.Uint64()
	if flags&flagExpiry == 0 {
		return 0
	}
	return int64(d.Uint(math.MaxUint64))
}

// skipTombstone skips the rest of a tombstone whose flags have been read.
func (d *decoder) skipTombstone(flags byte) {
	d.readExpiry(flags)
	d.Bytes() // the content type
	for range d.Uint(math.MaxUint64) {
		d.Bytes()
		d.Bytes()
		if d.Err() != nil {
			return
		}
	}
	d.Bytes() // the empty value
}
