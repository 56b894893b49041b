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

// ClientClockMargin is how far a client's clock may be ahead of the cluster's time.
const ClientClockMargin = 2 * time.Second

// TimedRequestID returns a timed id with the time t, and with the last seven bytes of random.
func TimedRequestID(t time.Time, random RequestID) RequestID {
	id := random
	binary.BigEndian.PutUint64(id[:], uint64(t.UnixMilli())<<16)
	copy(id[timedIDTagOffset:], timedIDTag)
	return id
}

// Since returns a time, in Unix milliseconds, before which no node has received the id. The result is 0 if the id is
// not timed, or if its time lies so far after now that the client's clock must be wrong.
func (id RequestID) Since(now time.Time) int64 {
	if !bytes.HasPrefix(id[timedIDTagOffset:], []byte(timedIDTag)) {
		return 0
	}

	createdAt := int64(binary.BigEndian.Uint64(id[:]) >> 16)
	since := createdAt - ClientClockMargin.Milliseconds()
	if since > now.UnixMilli() {
		return 0
	}
	return max(since, 1)
}
