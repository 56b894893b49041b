package keyops

import (
	"encoding/hex"

	"cartwheel/vclock"
)

// since returns a time, in Unix milliseconds, before which no node has stored the write. The result is 0 unless the
// write has an earlier claim or a timed id.
//
// A derived id has no time, so call since before identifyPut, identifyDelete or applyIdempotencyKey.
func (op *Op) since() int64 {
	if op.history.Since != 0 {
		return op.history.Since
	}
	return op.sentID().Since(op.now())
}

// sentID returns the request id, or an Idempotency-Key of 32 hexadecimal digits. Any other key gives the zero id.
func (op *Op) sentID() (id vclock.RequestID) {
	if op.IdempotencyKey == "" {
		return op.RequestID
	}
	if len(op.IdempotencyKey) != hex.EncodedLen(len(id)) {
		return vclock.RequestID{}
	}

	if _, err := hex.Decode(id[:], []byte(op.IdempotencyKey)); err != nil {
		return vclock.RequestID{}
	}
	return id
}
