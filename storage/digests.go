package storage

import "math/bits"

const (
	digestSlotBytes = 16
	minDigestSlots  = 64
	// A table grows when fullPercent of its slots are taken, and then grownPercent are. So a key takes 19 to 24 bytes.
	fullPercent  = 85
	grownPercent = 68
)

// digestTable maps the hash of a key to the digest of its object, by linear probing. It grows up to most slots. Then a new
// key takes the place of an arbitrary one.
//
// Two keys with the same hash share a slot, so one of them shows the digest of the other. That digest matches no copy of
// the key, and the coordinator asks for the object. No key ever shows a digest that it had earlier.
type digestTable struct {
	slots []digestSlot
	taken int
	most  int
}

// A digestSlot is free while its hash is 0. A forgotten key has the digest 0, and keeps its slot until the table grows.
type digestSlot struct{ hash, digest uint64 }

// get returns the digest under a hash, 0 if it is not known.
func (t *digestTable) get(hash uint64) uint64 {
	if t.slots == nil {
		return 0
	}
	return t.find(hash).digest
}

// set stores a digest under a hash, which is not 0. The digest 0 forgets it.
func (t *digestTable) set(hash, digest uint64) {
	if t.full() && len(t.slots) < t.most {
		t.grow()
	}
	if t.slots == nil {
		return
	}
	switch slot, home := t.find(hash), &t.slots[t.home(hash)]; {
	case slot.hash == hash:
		slot.digest = digest
	case digest == 0:
	case !t.full():
		*slot = digestSlot{hash, digest}
		t.taken++
	case home.hash != 0:
		*home = digestSlot{hash, digest} // the slot stays taken, so searches still pass it
	}
}

func (t *digestTable) full() bool { return t.taken >= len(t.slots)*fullPercent/100 }

// home returns where the search for a hash begins.
func (t *digestTable) home(hash uint64) int {
	i, _ := bits.Mul64(hash, uint64(len(t.slots)))
	return int(i)
}

// find returns the slot of a hash, or the free one where it belongs. One slot is always free.
func (t *digestTable) find(hash uint64) *digestSlot {
	i := t.home(hash)
	for t.slots[i].hash != hash && t.slots[i].hash != 0 {
		if i++; i == len(t.slots) {
			i = 0
		}
	}
	return &t.slots[i]
}

// grow moves the known digests into a table that fits their number. Both tables are in the order of the hashes, so this is
// little more than a copy.
func (t *digestTable) grow() {
	old := t.slots
	t.taken = 0
	for _, s := range old {
		if s.digest != 0 {
			t.taken++
		}
	}
	t.slots = make([]digestSlot, min(t.most, max(minDigestSlots, t.taken*100/grownPercent)))
	for _, s := range old {
		if s.digest != 0 {
			*t.find(s.hash) = s
		}
	}
}

// clear forgets everything.
func (t *digestTable) clear() { t.slots, t.taken = nil, 0 }
