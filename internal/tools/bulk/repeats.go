package bulk

import (
	"errors"
	"fmt"
	"hash/maphash"

	"cartwheel/internal/tools/recordfile"
)

// maxTrackedKeys bounds the memory for finding repeated keys. Later keys are only compared with the tracked keys.
const maxTrackedKeys = 200_000

// filterWords is the size of the Bloom filter for the keys that are not tracked. A false positive costs one read.
const filterWords = 1 << 20

// errRepeatedKey takes the place of errors that recommend --replace, which would discard the key's other record.
var errRepeatedKey = errors.New("the key already has a different value, and the input has several records with this key")

// Repeats describes the records of a load that have the same key as an earlier record.
type Repeats struct {
	Count   int64
	First   string // the position and key of the first such record, for a message
	Partial bool   // the input had too many keys to track, so Count may be too low
}

// keyTracker finds the keys that occur in several records. Its zero value is ready for use.
type keyTracker struct {
	Repeats
	seed     maphash.Seed
	repeated map[uint64]bool // by the hash of each tracked key
	filter   []uint64        // nil until Partial is set
}

// add reports whether an earlier record may have had the same key.
func (t *keyTracker) add(key string, at recordfile.Position) (mayRepeat bool) {
	if t.repeated == nil {
		t.seed, t.repeated = maphash.MakeSeed(), map[uint64]bool{}
	}
	hash := maphash.String(t.seed, key)
	switch _, seen := t.repeated[hash]; {
	case seen:
		t.repeated[hash] = true
		if t.Count++; t.Count == 1 {
			t.First = fmt.Sprintf("%v: key %.*q", at, maxKeyBytes, key)
		}
		return true
	case len(t.repeated) < maxTrackedKeys:
		t.repeated[hash] = false
		return false
	}

	if !t.Partial {
		t.Partial, t.filter = true, make([]uint64, filterWords)
	}
	word := &t.filter[hash%filterWords]
	bits := uint64(1)<<(hash>>58) | 1<<(hash>>52&63) | 1<<(hash>>46&63) | 1<<(hash>>40&63)
	mayRepeat = *word&bits == bits
	*word |= bits
	return mayRepeat
}

// explainConflict returns errRepeatedKey if another record of the input may have caused err, and otherwise returns err.
func (t *keyTracker) explainConflict(key string, err error) error {
	if t.Count > 0 && t.repeated[maphash.String(t.seed, key)] && isConflict(err) {
		return errRepeatedKey
	}
	return err
}
