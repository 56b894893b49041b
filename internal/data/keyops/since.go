package keyops

import (
	"encoding/hex"

	"cartwheel/vclock"
)

// since returns a time, in Unix milliseconds, before which no node has received the write. The result is 0 unless the
// write has an earlier claim, or the client has sent a timed id as the request id or as an Idempotency-Key of 32 hexadecimal digits.
//
// A derived id has no time, so call since before identifyPut, identifyDelete or applyIdempotencyKey.
func (op *Op) since() int64 {
	if op.history.Since != 0 {
		return op.history.Since
	}
	if op.IdempotencyKey == "" {
		return op.RequestID.Since(op.now())
	}

	var id vclock.RequestID
	if len(op.IdempotencyKey) != hex.EncodedLen(len(id)) {
		return 0
	}
	if _, err := hex.Decode(id[:], []byte(op.IdempotencyKey)); err != nil {
		return 0 // Any other text is a valid key too.
	}
	return id.Since(op.now())
}
