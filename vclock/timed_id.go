package vclock

import (
	"bytes"
	"encoding/binary"
	"time"
)

// A timed id is a request id that a client has created immediately before the first attempt of its write. A node can then
// tell how far back another attempt may lie. Such an id is a UUID of version 8:
//
//	bytes 0 to 5    the client's time, in Unix milliseconds
//	bytes 6 to 8    timedIDTag, which includes the version and the variant
//	bytes 9 to 15   random
//
// A UUID of version 7 is not timed, because applications often create such ids for events, and send them much later.
const (
	timedIDTag       = "\x8c\xa7\x9e"
	timedIDTagOffset = 6
)

// ClientClockMargin is how long before the time in its id a write may be stored, unless the id [RequestID.IsEarly]. One half
// is for the client's clock, and the other half for the difference between the nodes' clocks.
const ClientClockMargin = 2 * time.Second

// TimedRequestID returns a timed id with the time t, and with the last seven bytes of random.
func TimedRequestID(t time.Time, random RequestID) RequestID {
	id := random
	binary.BigEndian.PutUint64(id[:], uint64(t.UnixMilli())<<16)
	copy(id[timedIDTagOffset:], timedIDTag)
	return id
}

// createdAt returns the time in a timed id, in Unix milliseconds.
func (id RequestID) createdAt() (_ int64, isTimed bool) {
	return int64(binary.BigEndian.Uint64(id[:]) >> 16), bytes.HasPrefix(id[timedIDTagOffset:], []byte(timedIDTag))
}

// Since returns a time, in Unix milliseconds, before which only an early attempt with the id can have been stored. The
// result is 0 if the id is not timed.
func (id RequestID) Since(now time.Time) int64 {
	createdAt, isTimed := id.createdAt()
	if !isTimed {
		return 0
	}
	return max(min(createdAt, now.UnixMilli())-ClientClockMargin.Milliseconds(), 1)
}

// IsEarly reports whether the id comes from a clock that is so far ahead that a later attempt could not rely on Since.
func (id RequestID) IsEarly(now time.Time) bool {
	createdAt, isTimed := id.createdAt()
	return isTimed && createdAt > now.Add(ClientClockMargin/2).UnixMilli()
}
