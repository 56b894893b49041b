package objects

import (
	"crypto/sha256"
	"encoding/base32"
	"encoding/binary"
	"net/http"

	"cartwheel/internal/server/web"
	"cartwheel/ring"
	"cartwheel/vclock"
)

// maxIdempotencyBytes limits the length of an Idempotency-Key.
const maxIdempotencyBytes = 255

// parseIdempotencyKey validates and returns the header Idempotency-Key, or "" if it is absent.
func parseIdempotencyKey(h http.Header) (string, *web.Error) {
	lines, ok := h["Idempotency-Key"]
	if !ok {
		return "", nil
	}
	if len(lines) != 1 || lines[0] == "" || len(lines[0]) > maxIdempotencyBytes {
		return "", web.BadRequest(web.BadHeader, "Idempotency-Key must be sent only once, and must be 1 to 255 bytes long")
	}
	if len(h["X-Cartwheel-Request-Id"]) > 0 {
		return "", web.BadRequest(web.BadHeader, "Idempotency-Key cannot be combined with X-Cartwheel-Request-Id; send only one of them")
	}
	return lines[0], nil
}

// These bytes separate the hashes that are derived from one Idempotency-Key, so that a put and a
// delete with the same key are different writes. They must not change, because all releases must
// derive the same ids.
const (
	purposePut    = 'p'
	purposeDelete = 'd'
	purposeUpdate = 'u'
	purposeKey    = 'k' // the generated key of an object
)

// hashIdempotencyKey hashes an Idempotency-Key together with its purpose and the object's key.
// Every node computes the same hash, so no state is needed to recognize a retry.
func hashIdempotencyKey(purpose byte, key ring.Key, idempotencyKey string) [sha256.Size]byte {
	object := key.Name()
	b := make([]byte, 0, 1+binary.MaxVarintLen64+len(object)+len(idempotencyKey))
	b = binary.AppendUvarint(append(b, purpose), uint64(len(object)))
	return sha256.Sum256(append(append(b, object...), idempotencyKey...))
}

// deriveRequestID returns the request id for a write with an Idempotency-Key. Replicas remember
// such an id for a while after its value has been replaced.
func deriveRequestID(purpose byte, key ring.Key, idempotencyKey string) vclock.RequestID {
	sum := hashIdempotencyKey(purpose, key, idempotencyKey)
	return vclock.RequestID(sum[:16]).Lasting()
}

// deriveObjectKey returns the generated key for an object that is posted with an Idempotency-Key.
// It has the same format as a random key.
func deriveObjectKey(bucket ring.Key, idempotencyKey string) string {
	sum := hashIdempotencyKey(purposeKey, bucket, idempotencyKey)
	return base32.StdEncoding.EncodeToString(sum[:])[:26]
}
