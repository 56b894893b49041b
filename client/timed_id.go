package client

import (
	"crypto/rand"
	"encoding/binary"
	"encoding/hex"
	"time"
)

// A timed id has the time in Unix milliseconds in its first six bytes, then this tag, and then seven random bytes.
const (
	timedIDTag       = "\x8c\xa7\x9e"
	timedIDTagOffset = 6
)

// newTimedID returns the id for a write that is about to be sent as attempt 1. From the time in the id, a node can tell
// whether it may have forgotten an earlier attempt. A node treats a timed id without the number 1 as a retry.
func newTimedID() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], uint64(time.Now().UnixMilli())<<16)
	copy(id[timedIDTagOffset:], timedIDTag)
	_, _ = rand.Read(id[timedIDTagOffset+len(timedIDTag):]) // See NewRequestID about the error.
	return hex.EncodeToString(id[:])
}
