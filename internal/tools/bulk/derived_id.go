package bulk

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"time"
)

// timedIDTag is in the bytes 6 to 8 of a request id that starts with its time.
const timedIDTag = "\x8c\xa7\x9e"

// requestIDOf turns the hash of a write into its request id. All releases must derive the same id.
func requestIDOf(sum [sha256.Size]byte) string {
	id := sum[:16]

	// Otherwise the id could look like an Idempotency-Key by chance, and owners remember those even after the key is gone.
	id[0] = 0

	// One hash in 16 million looks like a timed id from decades ago, which every node would refuse as a forgotten retry.
	if string(id[6:9]) == timedIDTag {
		id[0] = 0xff // A node stores an id whose time lies in the future.
	}
	return hex.EncodeToString(id)
}

// withTime turns a request id into a timed id, which the nodes need not store.
func withTime(id string, t time.Time) string {
	const randomDigits = 14
	return fmt.Sprintf("%012x%x%s", t.UnixMilli(), timedIDTag, id[len(id)-randomDigits:])
}
