package storage

import "math/bits"

const (
	digestSlotBytes = 16
	minDigestSlots  = 64
	// A table grows when fullPercent of its slots are used, to a size at which grownPercent are
	// used. Each key therefore takes 19 to 24 bytes.
	fullPercent  = 85
	grownPercent = 68
)

// digestTable is a hash table with linear probing that maps the hash of a key to the digest of its
// object. It grows up to maxSlots. After that, a new key evicts an arbitrary key.
//
// Two keys with the same hash share a slot, so one key gets the other's digest. That digest matches
// no replica of the key, so the coordinator requests the full object. A key never gets one of its
// own earlier digests.
type digestTable struct {
	slots    []digestSlot
	used     int
	maxSlots int
}

// digestSlot is free while its hash is 0. A removed key has the digest 0, and keeps its slot until
// the table grows.
type digestSlot struct{ hash, digest uint64 }

// get returns the digest for hash, or 0 if there is none.
func (t *digestTable) get(hash uint64) uint64 {
	if t.slots == nil {
		return 0
	}
	return t.findSlot(hash).digest
}

// set stores digest under hash, which must not be 0. A digest of 0 removes the entry. If the table
// is full, set evicts another entry or drops the new one.
func (t *digestTable) set(hash, digest uint64) {
	if t.isFull() && len(t.slots) < t.maxSlots {
		t.grow()
	}
	if t.slots == nil {
		return
	}
	switch slot, home := t.findSlot(hash), &t.slots[t.homeIndex(hash)]; {
	case slot.hash == hash:
		slot.digest = digest
	case digest == 0:
	case !t.isFull():
		*slot = digestSlot{hash, digest}
		t.used++
	case home.hash != 0:
		*home = digestSlot{hash, digest} // The slot stays in use, so probe sequences still pass it.
	}
}

func (t *digestTable) isFull() bool { return t.used >= len(t.slots)*fullPercent/100 }

// homeIndex returns the index of the slot at which probing for hash starts.
func (t *digestTable) homeIndex(hash uint64) int {
	i, _ := bits.Mul64(hash, uint64(len(t.slots)))
	return int(i)
}

// findSlot returns the slot that holds hash, or the free slot where hash belongs. The search
// terminates because at least one slot is always free.
func (t *digestTable) findSlot(hash uint64) *digestSlot {
	i := t.homeIndex(hash)
	for t.slots[i].hash != hash && t.slots[i].hash != 0 {
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	return &t.slots[i]
}

// grow moves the nonzero digests into a new table that is sized for their number. Both tables are
// ordered by hash, so this costs little more than a copy.
func (t *digestTable) grow() {
	old := t.slots
	t.used = 0
	for _, s := range old {
		if s.digest != 0 {
			t.used++
		}
	}
	t.slots = make([]digestSlot, min(t.maxSlots, max(minDigestSlots, t.used*100/grownPercent)))
	for _, s := range old {
		if s.digest != 0 {
			*t.findSlot(s.hash) = s
		}
	}
}

func (t *digestTable) clear() { t.slots, t.used = nil, 0 }
