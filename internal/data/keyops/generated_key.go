package keyops

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"slices"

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

func appendWithLength(b []byte, text string) []byte {
	b = binary.AppendUvarint(b, uint64(len(text)))
	return append(b, text...)
}

func encodeKey(sum [sha256.Size]byte) string {
	return base32.StdEncoding.EncodeToString(sum[:])[:26]
}
