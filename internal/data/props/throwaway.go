package props

import (
	"encoding/hex"
	"regexp"
)

// A benchmark cannot reset the n_val of its buckets while they have tombstones. With N=1, the loss of any disk would then
// count as a loss of data. Such buckets have special names, so that their properties do not count as being in use.
var throwawayName = regexp.MustCompile(`-throwaway-[0-9a-f]{8}-`)

// ThrowawayPrefix returns the start of the names of a benchmark's buckets. A hyphen must follow it.
func ThrowawayPrefix(prefix string, random [4]byte) string {
	return prefix + "-throwaway-" + hex.EncodeToString(random[:])
}

func isThrowaway(bucket string) bool { return throwawayName.MatchString(bucket) }
