package keyops

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"slices"

	"cartwheel/internal/base/attempt"
	"cartwheel/ring"
)

// GenerateKey returns a key of 26 letters and digits for an object that is posted without one. The
// key is random, unless an Idempotency-Key makes it the same for every retry.
func GenerateKey(bucket ring.Key, idempotencyKey string) string {
	if idempotencyKey == "" {
		return rand.Text()
	}
	return encodeKey(hashIdempotencyKey(purposeKey, bucket, idempotencyKey))
}

// DeriveKey is like GenerateKey for a write with a request id. All attempts get the same key, so
// the derivation must not change between releases. The key also depends on the content, because a
// program may post different values with one id, and each of them must be stored.
func (op *Op) DeriveKey(body []byte) string {
	bodySum := sha256.Sum256(body)
	seed := slices.Concat(op.RequestID[:], bodySum[:])
	seed = appendWithLength(seed, op.ContentType)
	for _, pair := range op.Meta {
		seed = appendWithLength(seed, pair.Name)
		seed = appendWithLength(seed, pair.Value)
	}

	return encodeKey(hashIdempotencyKey(purposePost, op.Key, string(seed)))
}

// postRoundTrips is the time that a POST needs if it reads first. The read may take half of it. A
// forwarded write takes two round trips, and more after a ping or an expired lease.
const postRoundTrips = 8

// isHurriedPost reports whether a POST skips the search for an earlier attempt, because the write
// could then time out. A numbered retry always reads, because it could overwrite later writes.
func (op *Op) isHurriedPost() bool {
	isProbablyFirst := op.describeWrite().MayRepeatPost() && attempt.Of(op.Attempt) != attempt.CertainRetry
	return isProbablyFirst && op.Options.Timeout < op.Config.TimeFor(postRoundTrips)
}

func appendWithLength(b []byte, text string) []byte {
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

func encodeKey(sum [sha256.Size]byte) string {
	return base32.StdEncoding.EncodeToString(sum[:])[:26]
}
