// Package claims gives a time to the request ids that have none, such as an Idempotency-Key.
//
// Before an attempt with such an id may write, it stores a claim on a majority of replicas, and reads the claims of earlier
// attempts. The earliest claim says how far back another attempt can lie, so the rules for timed ids apply from then on.
// See docs/design/causality.md#retries.
//
// The claims of one write are the siblings of an ordinary expiring key, in a bucket type that clients cannot name.
// Replication, repair, membership changes and reaping therefore need no rules for them.
package claims

import (
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"cartwheel/ring"
	"cartwheel/vclock"
)

// Period is how long a claim is kept.
const Period = 24 * time.Hour

// The slash makes this an invalid name for a client's bucket type. Both names are part of the stored format.
const (
	bucketType = "/ids"
	bucketName = "v1"
)

var namePrefix = ring.Key{Type: bucketType, Bucket: bucketName}.Name()

// IsClaim reports whether the encoded name of a key belongs to this package.
func IsClaim(name string) bool { return strings.HasPrefix(name, namePrefix) }

// Write identifies all attempts of one write.
type Write struct {
	Key  ring.Key // the key that it changes
	Hash [16]byte // of that key, the kind of the write and its id
}

// claimKey returns the key for the claims of w. It lies in the partition of w.Key, so that a write depends on no other nodes
// than that key's owners. The search takes about as many hashes as the ring has partitions.
func (w Write) claimKey(partitionOf func(name string) uint16) ring.Key {
	wanted := partitionOf(w.Key.Name())
	name := slices.Grow(append([]byte(namePrefix), w.Hash[:]...), binary.MaxVarintLen64)

	for suffix := uint64(0); ; suffix++ {
		candidate := string(binary.AppendUvarint(name, suffix))
		if partitionOf(candidate) == wanted {
			return ring.Key{Type: bucketType, Bucket: bucketName, Key: candidate[len(namePrefix):]}
		}
	}
}

// History is what the claims say about the other attempts of a write.
type History struct {
	// Since is a time, in Unix milliseconds, before which no other attempt was stored. It is 0 if no other attempt is known.
	Since int64
	// Mark is what the acknowledged attempts promise for the scope of this attempt, or 0.
	Mark Mark
	// Anywhere says whether an owner in any scope, or only fallback nodes, have acknowledged another attempt. It is at most OnMinority.
	Anywhere Mark
}

// WasApplied reports whether another attempt has been acknowledged.
func (h History) WasApplied() bool { return h.Anywhere != 0 }

// longAgo is the Since of an applied write, whose mark has replaced the times of its claims.
const longAgo = 1

// historyOf evaluates the siblings of o for an attempt in the given scope, whose own claim has the given request id.
func historyOf(o vclock.Object, own vclock.RequestID, scope string, now time.Time) (h History) {
	others := otherClaims(o, own, now)
	if m := marksOf(others); len(m) > 0 {
		return m.history(scope)
	}

	for _, s := range others {
		// The node that has stored that attempt may have a slower clock than the node that has stored its claim.
		claimedAt := s.Time.Wall().Add(-vclock.ClientClockMargin).UnixMilli()
		if h.Since == 0 || claimedAt < h.Since {
			h.Since = claimedAt
		}
	}
	return h
}

// otherClaims returns the live siblings of o, except for the attempt's own claim.
func otherClaims(o vclock.Object, own vclock.RequestID, now time.Time) []vclock.Sibling {
	return slices.DeleteFunc(slices.Clone(o.Siblings), func(s vclock.Sibling) bool {
		return s.RequestID == own || s.Deleted || s.Expiry <= now.UnixMilli()
	})
}
