package bulk

import (
	"crypto/sha256"
	"encoding/hex"
	"time"

	"cartwheel/vclock"
)

// requestIDOf turns the hash of a write into its request id. All releases must derive the same id.
func requestIDOf(sum [sha256.Size]byte) string {
	id := vclock.RequestID(sum[:16])

	// Otherwise the id could look like an Idempotency-Key by chance, and owners remember those even after the key is gone.
	id[0] = 0

	// One hash in 16 million looks like a timed id from decades ago, which every node would refuse as a forgotten retry.
	if id.Since(time.Now()) != 0 {
		id[0] = 0xff
	}
	return hex.EncodeToString(id[:])
}
