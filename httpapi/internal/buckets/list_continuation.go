package buckets

import (
	"encoding/base64"
	"encoding/binary"
	"hash/fnv"
	"slices"

	"cartwheel/internal/data/scan"
)

// A continuation is an opaque token that tells where the next page of a list starts. It encodes a
// version, the last name of the page, and a checksum of that name and the query. The checksum is
// not a signature. It only detects corruption and continuations of other lists, which would
// silently skip names.
const (
	continuationVersion = 1
	checksumBytes       = 8
)

var continuationCoding = base64.RawURLEncoding.Strict()

// encodeContinuation returns the continuation for a page of the list q that ends with the name
// last.
func encodeContinuation(q scan.Query, last string) string {
	return EncodeContinuation(last, q.Type, q.Bucket, q.Prefix)
}

// decodeContinuation returns the last name of the previous page. ok is false if text is not a valid
// continuation of the list q. The start and the limit do not matter, so a client may change the page size.
func decodeContinuation(q scan.Query, text string) (last string, ok bool) {
	return DecodeContinuation(text, q.Type, q.Bucket, q.Prefix)
}

// EncodeContinuation returns the continuation for a page that ends at the position last. scope identifies the list.
func EncodeContinuation(last string, scope ...string) string {
	b := make([]byte, 0, 1+len(last)+checksumBytes)
	b = append(append(b, continuationVersion), last...)
	return continuationCoding.EncodeToString(binary.BigEndian.AppendUint64(b, continuationSum(scope, last)))
}

// EmptyContinuation is the message for an empty continuation. If that meant the first page, a loop
// would start again after the last page.
const EmptyContinuation = "continuation query parameter is empty; omit it for the first page, and stop when a page has no continuation"

// DecodeContinuation is the inverse of EncodeContinuation. ok is false if text is corrupt or has another scope.
func DecodeContinuation(text string, scope ...string) (last string, ok bool) {
	b, err := continuationCoding.DecodeString(text)
	if err != nil || len(b) <= 1+checksumBytes || b[0] != continuationVersion {
		return "", false
	}
	end := len(b) - checksumBytes
	last = string(b[1:end])
	return last, binary.BigEndian.Uint64(b[end:]) == continuationSum(scope, last)
}

// continuationSum returns the checksum of a continuation.
func continuationSum(scope []string, last string) uint64 {
	h := fnv.New64a()
	for _, s := range append(slices.Clip(scope), last) {
		// The length prefix distinguishes ("ab", "c") from ("a", "bc"). Writes to a hash never
		// fail.
		var length [4]byte
		binary.BigEndian.PutUint32(length[:], uint32(len(s)))
		_, _ = h.Write(length[:])
		_, _ = h.Write([]byte(s))
	}
	return h.Sum64()
}
