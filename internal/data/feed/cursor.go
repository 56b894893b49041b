package feed

import (
	"cmp"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math"
	"slices"

	"cartwheel/internal/base/wire"
)

// memberID is a short form of a member's UUID. Its 42 bits take six bytes in a cursor.
type memberID uint64

const maxMemberID = 1<<42 - 1

func idOf(uuid string) memberID {
	h := fnv.New64a()
	h.Write([]byte(uuid)) // This never fails.
	return memberID(h.Sum64() >> 22)
}

// logID is a short form of storage.ChangeLog.ID. It is 0 for a member whose log has not been seen yet.
type logID uint32

// position is a reader's place in one member's log.
type position struct {
	member   memberID
	log      logID
	sequence uint64 // every entry up to this one has been sent or skipped
	// unknown says that the member did not respond when the cursor was created. The reader starts at the end of its log.
	unknown bool
	closed  bool // the member no longer stores keys, so its log is not read any more
	lost    bool // the log has lost entries, and that loss has not been forgotten yet
	// foreign says that the member is outside the zone of a local cursor. Such a position is closed, and is never lost.
	foreign bool
	// mark depends on cursor.phase. It is a time on the member's clock in microseconds, or a sequence number.
	mark uint64
}

// cursor is everything that a reader needs in order to continue, on any node.
type cursor struct {
	zone        string     // the only zone whose logs are read, or "" for all zones
	ringVersion uint64     // the ring whose members the positions belong to
	removed     int        // the number of former members in that ring
	positions   []position // sorted by member
	lostMembers int        // lost logs of members that have no position any more
	phase       phase
	// owners is the latest number of owners per key, and fewestOwners is the lowest number that a write after the cursor may
	// have had. New owners do not log their copies, so fewestOwners decides how many logs the reader can do without.
	owners, fewestOwners int

	// While listing is set, the reader sends the existing keys. It has sent those up to lastKey, and has not read any log yet.
	listing bool
	lastKey string
}

func (c *cursor) clone() *cursor {
	copied := *c
	copied.positions = slices.Clone(c.positions)
	return &copied
}

// find returns the position of a member, or nil.
func (c *cursor) find(member memberID) *position {
	i, ok := slices.BinarySearchFunc(c.positions, member, func(p position, m memberID) int { return cmp.Compare(p.member, m) })
	if !ok {
		return nil
	}
	return &c.positions[i]
}

// isComparable reports whether two cursors refer to the same logs and numbers of owners, and have lost the same logs.
func (c *cursor) isComparable(o *cursor) bool {
	return !c.listing && !o.listing && c.zone == o.zone && c.removed == o.removed && c.lostMembers == o.lostMembers &&
		c.owners == o.owners && c.fewestOwners == o.fewestOwners &&
		slices.EqualFunc(c.positions, o.positions, func(a, b position) bool {
			return a.member == b.member && a.log == b.log && a.unknown == b.unknown && a.lost == b.lost && a.foreign == b.foreign
		})
}

// covers reports whether a client that has reached c misses nothing if it continues at o.
func (c *cursor) covers(o *cursor) bool {
	return c.isComparable(o) && slices.EqualFunc(c.positions, o.positions, func(a, b position) bool {
		return a.sequence >= b.sequence && (a.closed || !b.closed)
	})
}

// isAheadOf reports whether c is more than lead sequence numbers ahead of o in the log of any member that is not ignored.
// The cursors must be comparable.
func (c *cursor) isAheadOf(o *cursor, lead uint64, ignored []memberID) bool {
	for i, p := range c.positions {
		if p.sequence > o.positions[i].sequence+lead && !slices.Contains(ignored, p.member) {
			return true
		}
	}
	return false
}

// A client's cursor is, in URL-safe base64:
//
//	format | ring version | removed | lost members | phase | listing | last key | count | position* | checksum
//	position = member | log (4 bytes) | sequence | flags | mark, unless the phase is phaseNone
//
// The checksum also covers the cluster, the bucket and the prefix. In a local cursor, the zone follows the format.
//
// Clients keep cursors, so this format cannot change. The two
// numbers of owners, of one byte each, are in a field that is otherwise unused. That is the last key, unless the
// cursor is listing. A listing cursor has no phase, so it adds the numbers to ownersMark and stores the sum as the first
// mark of phaseComparing.
const (
	cursorFormat      = 1
	localCursorFormat = 2
	ownersMark        = 1 << 62
)

// packOwners returns the cursor with its numbers of owners in the fields that encode them.
func (c cursor) packOwners() cursor {
	switch {
	case c.owners == 0:
	case c.listing:
		c.phase, c.positions = phaseComparing, slices.Clone(c.positions)
		c.positions[0].mark = ownersMark | uint64(c.owners<<8|c.fewestOwners)
	default:
		c.lastKey = string([]byte{byte(c.owners), byte(c.fewestOwners)})
	}
	return c
}

// unpackOwners reverses packOwners, and reports whether the numbers are valid. They stay 0 in a cursor of version 0.6.
func (c *cursor) unpackOwners() (ok bool) {
	switch {
	case !c.listing && len(c.lastKey) == 2:
		c.owners, c.fewestOwners = int(c.lastKey[0]), int(c.lastKey[1])
	case len(c.positions) > 0 && c.positions[0].mark >= ownersMark:
		c.owners, c.fewestOwners, c.phase = int(byte(c.positions[0].mark>>8)), int(byte(c.positions[0].mark)), phaseNone
		for i := range c.positions {
			c.positions[i].mark = 0
		}
	default:
		return true
	}
	if !c.listing {
		c.lastKey = ""
	}
	return 0 < c.fewestOwners && c.fewestOwners <= c.owners
}

const (
	flagUnknown = 1 << iota
	flagClosed
	flagLost
	flagForeign
)

// ErrBadCursor is wrapped by the error for a cursor that this feed has not issued.
var ErrBadCursor = errors.New("the cursor is invalid")

var cursorCoding = base64.RawURLEncoding.Strict()

// appendBody appends the encoding of the cursor without its checksum.
func (c cursor) appendBody(b []byte) []byte {
	c = c.packOwners()
	if c.zone == "" {
		b = append(b, cursorFormat)
	} else {
		b = wire.AppendBytes(append(b, localCursorFormat), c.zone)
	}
	b = wire.AppendUint(wire.AppendUint(wire.AppendUint(b, c.ringVersion), c.removed), c.lostMembers)
	b = wire.AppendBytes(wire.AppendBool(append(b, byte(c.phase)), c.listing), c.lastKey)
	b = wire.AppendUint(b, len(c.positions))
	for _, p := range c.positions {
		b = wire.AppendUint(binary.BigEndian.AppendUint32(wire.AppendUint(b, p.member), uint32(p.log)), p.sequence)
		var flags byte
		for i, isSet := range [...]bool{p.unknown, p.closed, p.lost, p.foreign} {
			if isSet {
				flags |= 1 << i
			}
		}
		if b = append(b, flags); c.phase != phaseNone {
			b = wire.AppendUint(b, p.mark)
		}
	}
	return b
}

// cursorBinding is the start of the checksum of one feed's cursors.
type cursorBinding uint32

func bindCursors(cluster, typ, bucket, prefix string) cursorBinding {
	var b []byte
	for _, s := range []string{cluster, typ, bucket, prefix} {
		b = wire.AppendBytes(b, s)
	}
	return cursorBinding(crc32.ChecksumIEEE(b))
}

func (bind cursorBinding) checksum(body []byte) uint32 {
	return crc32.Update(uint32(bind), crc32.IEEETable, body)
}

func (bind cursorBinding) encode(c *cursor) string {
	b := c.appendBody(make([]byte, 0, 128))
	return cursorCoding.EncodeToString(binary.BigEndian.AppendUint32(b, bind.checksum(b)))
}

func (bind cursorBinding) decode(text string) (*cursor, error) {
	b, err := cursorCoding.DecodeString(text)
	end := len(b) - 4
	if err != nil || end < 1 || binary.BigEndian.Uint32(b[end:]) != bind.checksum(b[:end]) {
		return nil, fmt.Errorf("%w: it is damaged, or belongs to another cluster, bucket or prefix", ErrBadCursor)
	}
	r := wire.Read(b[:end], ErrBadCursor)
	zone, knownFlags := "", uint64(flagUnknown|flagClosed|flagLost)
	switch r.Uint(math.MaxUint8) {
	case cursorFormat:
	case localCursorFormat:
		if zone, knownFlags = r.Text(), knownFlags|flagForeign; zone == "" {
			r.Fail("it has no zone")
		}
	default:
		r.Fail("it comes from a newer version")
	}
	c := &cursor{
		zone: zone, ringVersion: r.Uint(math.MaxUint64), removed: int(r.Uint(math.MaxInt32)), lostMembers: int(r.Uint(math.MaxUint16)),
		phase: phase(r.Uint(uint64(phaseReading))), listing: r.Bool(), lastKey: r.Text(), positions: make([]position, r.Count(7)),
	}
	for i := range c.positions {
		p := &c.positions[i]
		p.member, p.log, p.sequence = memberID(r.Uint(maxMemberID)), logID(r.Uint32()), r.Uint(math.MaxInt64)
		flags := r.Uint(knownFlags)
		p.foreign = flags&flagForeign != 0
		p.unknown, p.closed, p.lost = flags&flagUnknown != 0, flags&flagClosed != 0, flags&flagLost != 0
		if c.phase != phaseNone {
			p.mark = r.Uint(math.MaxInt64)
		}
		if i > 0 && p.member <= c.positions[i-1].member {
			r.Fail("its members are out of order")
		}
	}
	if len(c.positions) == 0 {
		r.Fail("it has no members")
	}
	if !c.unpackOwners() {
		r.Fail("its numbers of owners are impossible")
	}
	return c, r.End()
}
